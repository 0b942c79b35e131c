import { unreachable } from "../../../src/lib/assert.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import type { RaftState } from "../../../src/raft/raft-options.ts";
import type {
  Entry,
  EntryId,
  NodeId,
  RaftMessage,
  ReadIndexState,
  RequestVote,
  Write,
} from "../../../src/raft/types.ts";

/**
 * Describes a message in one line: `n1→n2 append-entries term 2 prev 4/1 entries 5..7 commit 3`. Here `4/1` is the
 * entry with index 4 and term 1.
 */
export function describeMessage(message: RaftMessage): string {
  const head = `${message.from}→${message.to} ${message.kind} term ${message.term}`;
  switch (message.kind) {
    case "request-vote":
      return `${head}${describeCampaign(message)} last ${describeId(message.last)}`;
    case "request-vote-reply":
      return `${head}${message.preVote ? " pre-vote" : ""} ${message.granted ? "granted" : "refused"}`;
    case "append-entries":
      return `${head} prev ${describeId(message.prev)}${describeRange(message.entries)} commit ${message.commit}`;
    case "append-entries-reply":
      if (message.accepted) return `${head} accepted ${message.index}`;
      return `${head} refused ${message.index} hint ${describeId(message.hint)}`;
    case "heartbeat":
      return `${head} commit ${message.commit} context ${message.context}`;
    case "heartbeat-reply":
      return `${head} context ${message.context}`;
    case "install-snapshot":
      return `${head} start ${describeId(message.start)}`;
    case "timeout-now":
      return head;
    default:
      return unreachable(message);
  }
}

/** Describes an entry's identity, with the index first: `5/2` is index 5 of term 2. */
export function describeId(id: EntryId): string {
  return `${id.index}/${id.term}`;
}

/**
 * Describes an entry in one line, such as `5/2 command "x"` for index 5 and term 2. If the data is long or is not plain
 * text, shows only its length.
 */
export function describeEntry(entry: Entry): string {
  const head = `${describeId(entry)} ${entry.kind}`;
  return entry.data.length === 0 ? head : `${head} ${describeData(entry.data)}`;
}

/** Describes a write in one line: `write 3 term 2 vote n1 commit 4 entries 5/2 6/2`. Here `5/2` is index 5 of term 2. */
export function describeWrite(write: Write): string {
  const { hardState } = write;
  const state =
    hardState === undefined
      ? ""
      : ` term ${hardState.term} vote ${describeNode(hardState.vote)} commit ${hardState.commit}`;
  const start = write.start === undefined ? "" : ` start ${describeId(write.start)}`;
  const entries = write.entries.length === 0 ? "" : ` entries ${write.entries.map(describeId).join(" ")}`;
  return `write ${write.id}${state}${start}${entries}`;
}

/** Describes the state of a node in one line. `-` means that there is no vote or no leader. */
export function describeState(state: RaftState): string {
  const { id, role, term, vote, leader, commit, applied, durable, firstIndex, last } = state;
  const start = firstIndex === 1 ? "" : ` first ${firstIndex}`;
  return (
    `${id} ${role} term ${term} vote ${describeNode(vote)} leader ${describeNode(leader)} commit ${commit} ` +
    `applied ${applied} durable ${durable}${start} last ${describeId(last)}`
  );
}

/** Describes a confirmed read. `read 7 at 4` means: the read with id 7 may be answered once entry 4 is applied. */
export function describeRead(read: ReadIndexState): string {
  return `read ${read.context} at ${read.index}`;
}

/** `describeData` prints entry data up to this size. For longer data it prints only the length. */
const shownBytesMax = 32;

function describeData(data: Uint8Array): string {
  const isPlain = data.length <= shownBytesMax && data.every((byte) => byte >= 0x20 && byte < 0x7f);
  return isPlain ? JSON.stringify(fromUtf8(data)) : `${data.length} bytes`;
}

function describeCampaign({ preVote, isTransfer }: RequestVote): string {
  return `${preVote ? " pre-vote" : ""}${isTransfer ? " transfer" : ""}`;
}

function describeRange(entries: readonly Entry[]): string {
  if (entries.length === 0) return "";
  const [first, last] = [entries[0]!.index, entries[entries.length - 1]!.index];
  return first === last ? ` entries ${first}` : ` entries ${first}..${last}`;
}

function describeNode(id: NodeId | undefined): string {
  return id ?? "-";
}
