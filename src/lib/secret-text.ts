/**
 * Whether `text` looks like a key, and not like the path of a file: PEM, or many hexadecimal or base64 digits. An operator
 * may write a key where its path belongs, and no message may then print it.
 */
export function looksLikeKey(text: string): boolean {
  return /-----|\n|^[\da-f]{32,}$|^(?!\/[a-z]+\/)[a-z\d+/]{43,}=*$/i.test(text);
}
