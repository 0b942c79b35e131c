/**
 * Returns whether the text can be the name of a server: 1 to 63 lowercase letters, digits, `-`, `_` and `.`, with a letter
 * at the beginning.
 *
 * Commands accept a name, an address or a node id, and must tell them apart. So a name has no colon, because every address
 * has one. It is not 16 hexadecimal digits, because this would be a node id.
 */
export function isServerName(text: string): boolean {
  return /^[a-z][a-z0-9_.-]{0,62}$/.test(text) && !/^[0-9a-f]{16}$/.test(text);
}
