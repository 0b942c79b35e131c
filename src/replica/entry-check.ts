import { DecodeError } from "../lib/codec.ts";
import type { Entry, RaftMessage } from "../raft/types.ts";
import { checkCommand, levelOfType } from "../wire/command.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { decodeMembers, type Members } from "./members/members.ts";
import { commandBytesMax, membersMax } from "./replica-limits.ts";

/**
 * Checks a peer's entries before they are appended to the log. Throws a DecodeError if this node could not apply one of
 * them. Such an entry in the log would stop the node at every start.
 * `level` is the highest feature level that this node supports.
 */
export function checkEntries(message: RaftMessage, level: FeatureLevel): void {
  if (message.kind !== "append-entries") return;
  for (const entry of message.entries) checkEntry(entry, level);
}

function checkEntry({ kind, index, data }: Entry, level: FeatureLevel): void {
  if (data.length > commandBytesMax)
    throw new DecodeError(`entry ${index} has ${data.length} bytes, at most ${commandBytesMax} are allowed`);
  if (kind === "command" && levelOfType(data) > level)
    throw new DecodeError(
      `entry ${index} has a command of a higher level than ${level}; upgrade this server`,
    );
  if (kind === "command") checkCommand(data);
  else if (kind === "config") checkMembers(decodeMembers(data), index);
  else if (data.length > 0) throw new DecodeError(`entry ${index} has no command, but ${data.length} bytes`);
}

/** Throws a DecodeError if the list of members in entry `index` has no voter, has a duplicate, or is too long. */
function checkMembers({ list, incoming }: Members, index: number): void {
  const ids = new Set(list.map(({ nodeId }) => nodeId));
  if (incoming.length === 0) throw new DecodeError(`the members of entry ${index} have no voter`);
  if (ids.size < list.length) throw new DecodeError(`the members of entry ${index} name a node twice`);
  if (list.length > membersMax)
    throw new DecodeError(`entry ${index} names ${list.length} members, at most ${membersMax} are allowed`);
}
