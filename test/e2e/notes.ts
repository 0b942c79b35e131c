/** What commands print on stderr when all goes well. */
import { expect } from "bun:test";

/** The lines for the configurations after a change of the members, and nothing else. */
export const fileLines = expect.stringMatching(/^kvraft: Write these lines into .*\n( {2}.*\n)+$/);

/** What a restore prints for a cluster of this size, from a backup with these users and authentication, or neither. */
export function restoreNote(servers: number, users?: readonly string[]) {
  const access =
    users === undefined
      ? "authentication is disabled in this backup, so every client may do everything unless the server is secure; it has no users\n"
      : `authentication is enabled in this backup; its users, with the passwords and roles of that time: "${users.join('", "')}"\n`;
  const ofOne = new RegExp(`^${access}kvraft: warning: .* makes a cluster of one\\. .*\\n$`);
  return servers === 1 ? expect.stringMatching(ofOne) : access;
}
