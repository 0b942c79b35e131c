/**
 * The Raft messages as bodies of frames. The method of the frame names the kind of message (see rpc/frame.ts). The body does
 * not name the sender and the receiver, because the connection's handshake (hello) has identified them.
 *
 *     RequestVote         = term varint, preVote u8, isTransfer u8, last id
 *     RequestVoteReply    = term varint, preVote u8, granted u8, wallMs varint
 *     AppendEntries       = term varint, prev id, commit varint, count varint, entry*
 *     AppendEntriesReply  = term varint, accepted u8, index varint, hint id
 *     Heartbeat           = term varint, commit varint, context varint, leaseMs varint, held varint
 *     HeartbeatReply      = term varint, context varint, wallMs varint, [revisionInUse varint]
 *     InstallSnapshot     = term varint, start id
 *     TimeoutNow          = term varint
 *     id                  = term varint, index varint                terms and indexes are at most 2^52
 *     entry               = as in the log on disk: see raftlog/records.ts
 *
 * - `isTransfer`: 1 if a leadership transfer caused the election.
 * - `index` in AppendEntriesReply: if accepted, the logs match up to this index. Otherwise it is the index of `prev`.
 * - `hint`: the last entry of the follower that may also be in the leader's log.
 * - `context`: the number of the heartbeat round. The reply repeats it. Replies from a quorum confirm the reads that wait
 *   for this round.
 * - `leaseMs`: the cluster's lease clock. `wallMs`: the sender's wall clock. In both, 0 means "no time".
 * - `revisionInUse`: the oldest revision that clients of the follower are reading. Sent from feature level 2 on.
 * - `held`: the last committed index that the leader has on its own disk.
 * - `start`: the leader's log begins after this entry, so the follower must fetch a snapshot.
 *
 * Example: a heartbeat of term 3 with commit 200, context 1, lease time 300 and held 198 is 03 C8 01 01 AC 02 C6 01.
 */

import { unreachable } from "../../lib/assert.ts";
import { copyBytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import {
  type Entry,
  type EntryId,
  indexMax,
  type NodeId,
  type RaftMessage,
  termMax,
} from "../../raft/types.ts";
import { EntryReader, writeEntry } from "../../raftlog/records.ts";
import { method } from "../../rpc/method.ts";
import { commandTimeMsMax } from "../../wire/state-limits.ts";

/** The connection that a message takes. Large messages take the bulk connection, so that they do not delay a heartbeat. */
export type PeerPurpose = "control" | "bulk";

export const raftMethods = {
  "request-vote": method.requestVote,
  "request-vote-reply": method.requestVoteReply,
  "append-entries": method.appendEntries,
  "append-entries-reply": method.appendEntriesReply,
  heartbeat: method.heartbeat,
  "heartbeat-reply": method.heartbeatReply,
  "install-snapshot": method.installSnapshot,
  "timeout-now": method.timeoutNow,
} as const;

export function purposeOf(message: RaftMessage): PeerPurpose {
  return message.kind === "append-entries" || message.kind === "append-entries-reply" ? "bulk" : "control";
}

export function carriesEntries(message: RaftMessage): boolean {
  return message.kind === "append-entries" && message.entries.length > 0;
}

export function encodeMessage(body: ByteWriter, message: RaftMessage): void {
  body.varint(message.term);
  switch (message.kind) {
    case "request-vote":
      body.u8(Number(message.preVote));
      body.u8(Number(message.isTransfer));
      writeId(body, message.last);
      return;
    case "request-vote-reply":
      body.u8(Number(message.preVote));
      body.u8(Number(message.granted));
      body.varint(message.timeMs ?? 0);
      return;
    case "append-entries":
      writeId(body, message.prev);
      body.varint(message.commit);
      body.varint(message.entries.length);
      for (const entry of message.entries) writeEntry(body, entry);
      return;
    case "append-entries-reply":
      body.u8(Number(message.accepted));
      body.varint(message.index);
      writeId(body, message.hint);
      return;
    case "heartbeat":
      body.varint(message.commit);
      body.varint(message.context);
      body.varint(message.timeMs ?? 0);
      body.varint(message.held ?? 0);
      return;
    case "heartbeat-reply":
      body.varint(message.context);
      body.varint(message.timeMs ?? 0);
      if (message.revisionInUse !== undefined) body.varint(message.revisionInUse);
      return;
    case "install-snapshot":
      writeId(body, message.start);
      return;
    case "timeout-now":
      return;
    default:
      unreachable(message);
  }
}

/**
 * Decodes a Raft message. `number` is the method number from its frame. Decoded entries may share memory with `reader`.
 * Throws a DecodeError if the body is malformed, or the method is not a Raft message.
 */
export function decodeMessage(number: number, reader: ByteReader, from: NodeId, to: NodeId): RaftMessage {
  const message = decodeBody(number, reader, { from, to, term: readTerm(reader) });
  reader.end();
  return message;
}

type Envelope = { readonly from: NodeId; readonly to: NodeId; readonly term: number };

function decodeBody(number: number, reader: ByteReader, envelope: Envelope): RaftMessage {
  const { from, to, term } = envelope;
  switch (number) {
    case method.requestVote:
      return {
        kind: "request-vote",
        from,
        to,
        term,
        preVote: readFlag(reader),
        isTransfer: readFlag(reader),
        last: readId(reader),
      };
    case method.requestVoteReply:
      return {
        kind: "request-vote-reply",
        from,
        to,
        term,
        preVote: readFlag(reader),
        granted: readFlag(reader),
        timeMs: readTime(reader),
      };
    case method.appendEntries: {
      const prev = readId(reader);
      const commit = readIndex(reader);
      return {
        kind: "append-entries",
        from,
        to,
        term,
        prev,
        commit,
        entries: readEntries(reader, prev, envelope),
      };
    }
    case method.appendEntriesReply: {
      const accepted = readFlag(reader);
      return {
        kind: "append-entries-reply",
        from,
        to,
        term,
        accepted,
        index: readIndex(reader),
        hint: readId(reader),
      };
    }
    case method.heartbeat:
      return {
        kind: "heartbeat",
        from,
        to,
        term,
        commit: readIndex(reader),
        context: reader.varint(),
        timeMs: readTime(reader),
        held: readIndex(reader),
      };
    case method.heartbeatReply:
      return {
        kind: "heartbeat-reply",
        from,
        to,
        term,
        context: reader.varint(),
        timeMs: readTime(reader),
        revisionInUse: reader.remaining > 0 ? readRevision(reader) : undefined,
      };
    case method.installSnapshot:
      return { kind: "install-snapshot", from, to, term, start: readId(reader) };
    case method.timeoutNow:
      return { kind: "timeout-now", from, to, term };
    default:
      throw new DecodeError(`method ${number} is no message between peers`);
  }
}

/**
 * Reads the entries that follow `prev`. Throws a DecodeError if they cannot come from a leader's log: an index is skipped,
 * an entry has a lower term than the entry before it, or an entry has a higher term than the sender.
 */
function readEntries(reader: ByteReader, prev: EntryId, envelope: Envelope): Entry[] {
  const count = reader.varint();
  const source = new EntryReader(reader);
  const entries: Entry[] = [];
  let termBefore = prev.term;
  let bytes = 0;
  for (let wanted = prev.index + 1; entries.length < count; wanted++) {
    if (!source.next()) throw new DecodeError(`a message has ${entries.length} entries, and says ${count}`);
    const { kind, term, index, data } = source;
    if (index !== wanted || index > indexMax)
      throw new DecodeError(`a message has entry ${index} where entry ${wanted} belongs`);
    if (term < termBefore || term > envelope.term)
      throw new DecodeError("an entry's term is out of order with the terms of its message");
    termBefore = term;
    bytes += data.length;
    entries.push({ kind, term, index, data });
  }
  // Each `data` is a view that keeps the whole receive buffer alive. If the entries fill less than a quarter of the
  // buffer, copy them so that it can be freed.
  if (4 * bytes >= reader.source.length) return entries;
  return entries.map((entry) => ({ ...entry, data: copyBytes(entry.data) }));
}

function writeId(body: ByteWriter, id: EntryId): void {
  body.varint(id.term);
  body.varint(id.index);
}

function readId(reader: ByteReader): EntryId {
  return { term: readTerm(reader), index: readIndex(reader) };
}

/** Reads a term. Throws a DecodeError if it is higher than `termMax`. */
function readTerm(reader: ByteReader): number {
  const term = reader.varint();
  if (term > termMax) throw new DecodeError(`a term is ${term}, at most ${termMax} is allowed`);
  return term;
}

function readIndex(reader: ByteReader): number {
  const index = reader.varint();
  if (index > indexMax) throw new DecodeError(`an index is ${index}, at most ${indexMax} is allowed`);
  return index;
}

function readTime(reader: ByteReader): number | undefined {
  const timeMs = reader.varint();
  if (timeMs > commandTimeMsMax) throw new DecodeError(`a Raft message has the invalid timestamp ${timeMs}`);
  return timeMs === 0 ? undefined : timeMs;
}

function readRevision(reader: ByteReader): number {
  const revision = reader.varint();
  if (revision === 0) throw new DecodeError("a message says that revision 0 is in use, which does not exist");
  return revision;
}

function readFlag(reader: ByteReader): boolean {
  const value = reader.u8();
  if (value > 1) throw new DecodeError(`a flag is ${value}, it must be 0 or 1`);
  return value === 1;
}
