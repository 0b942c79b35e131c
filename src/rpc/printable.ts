/**
 * Replaces the characters that could control a terminal or forge a line with "?", so that text from the network is safe to
 * log or print. Joiners stay, because Persian words and emoji need them.
 */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/gu, "?");
}
