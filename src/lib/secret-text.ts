/**
 * Whether `text` looks like a secret key and not like a file path: it is PEM, or has many hexadecimal or base64 digits. An
 * operator may by mistake give the key itself instead of the path of its file. Messages must not print such a text.
 */
export function looksLikeKey(text: string): boolean {
  return /-----|\n|^[\da-f]{32,}$|^(?!\/[a-z]+\/)[a-z\d+/]{43,}=*$/i.test(text);
}
