import { toUtf8 } from "../lib/bytes.ts";

/**
 * Returns whether the text is a valid server name: 1 to 63 lowercase letters, digits, `-`, `_` and `.`, starting with a
 * letter.
 *
 * Commands accept a name, an address or a node id in the same argument. To keep these distinct, a name must not contain a
 * colon (like an address) or consist of 16 hexadecimal digits (like a node id).
 */
export function isServerName(text: string): boolean {
  return /^[a-z][a-z0-9_.-]{0,62}$/.test(text) && !/^[0-9a-f]{16}$/.test(text);
}

/** Whether a member may have this name from level 6 on, where it can come from etcd's flags: `10.0.0.7`, `PG-Node2`. */
export function isMemberName(text: string): boolean {
  return /^[^\p{C}]+$/u.test(text) && toUtf8(text).length <= 253;
}
