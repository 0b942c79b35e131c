/** Replaces control and other invisible characters with "?", so that text from the network is safe to log or print. */
export function printable(text: string): string {
  return text.replace(/\p{C}/gu, "?");
}
