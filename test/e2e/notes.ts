/** What commands print on stderr when all goes well. */
import { expect } from "bun:test";

/** The lines for the configurations after a change of the members, and nothing else. */
export const fileLines = expect.stringMatching(/^kvraft: Write these lines into .*\n( {2}.*\n)+$/);

/** What a restore prints for a cluster of this size. */
export function restoreNote(servers: number) {
  return servers === 1 ? expect.stringMatching(/^kvraft: warning: .* makes a cluster of one\. .*\n$/) : "";
}
