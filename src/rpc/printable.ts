/** Replaces control and other invisible characters with "?", so that text from the network is safe to log or print. */
export function printable(text: string): string {
  return text.replace(/\p{C}/gu, "?");
}

/**
 * For a text that may quote keys and names. Replaces only what could control a terminal or forge a line.
 * Joiners stay, because Persian words and emoji need them.
 */
export function printableQuote(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/gu, "?");
}
