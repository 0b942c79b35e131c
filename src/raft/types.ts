import type { Bytes } from "../lib/bytes.ts";

/** The identity of a node: 64 random bits, written as 16 hexadecimal digits. */
export type NodeId = string & { readonly brand: "node" };
/** A Raft term. It is 0 before the first election. The first entry of a new cluster has term 1. */
export type Term = number;
/**
 * The highest term. Messages with a higher term are refused, and no node campaigns in a higher one. The value is far
 * below 2^53, where numbers become inexact.
 */
export const termMax = 2 ** 52;
/**
 * The highest index that a message may contain. Numbers are exact up to 2^53, so all allowed indexes are exact. No
 * cluster reaches this limit: with a million entries per second it would take more than 140 years.
 */
export const indexMax = 2 ** 52;
/** The position of an entry in the log. The first entry has index 1. A new log without entries has the last index 0. */
export type Index = number;

/**
 * Identifies a log entry. Term and index are enough, because a term has at most one leader, which creates at most one entry
 * per index (paper 5.3).
 */
export interface EntryId {
  readonly term: Term;
  readonly index: Index;
}

/**
 * The kind of an entry:
 *
 * - `noop`: the first entry of each leader, without data
 * - `command`: a command for the state machine; Raft does not read its data
 * - `config`: a configuration of the cluster
 */
export type EntryKind = "noop" | "command" | "config";

export interface Entry extends EntryId {
  readonly kind: EntryKind;
  readonly data: Bytes;
}

/**
 * The state that must survive a restart (paper figure 2, persistent state). With `commit`, a restarted node can apply
 * committed entries before a leader contacts it. The stored `commit` may lag behind, because a new commit index alone
 * causes no write.
 */
export interface HardState {
  readonly term: Term;
  readonly vote: NodeId | undefined;
  readonly commit: Index;
}

/**
 * The members of the cluster. `outgoing` is empty except in a joint configuration (paper 6), where each decision needs
 * a majority of both `incoming` and `outgoing`. Learners receive the log but have no vote (thesis 4.2.1).
 */
export interface Configuration {
  readonly incoming: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
}

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

/**
 * Asks for a vote (paper 5.2, 5.4.1). With `preVote` it only asks whether the receiver would vote for the sender (thesis
 * 9.6). In a pre-vote, `term` is the term in which the sender would campaign.
 */
export interface RequestVote extends Envelope {
  readonly kind: "request-vote";
  readonly preVote: boolean;
  /**
   * True if a leadership transfer caused this election (thesis 3.10). Voters normally ignore vote requests while the leader
   * is alive; this flag overrides that rule.
   */
  readonly isTransfer: boolean;
  readonly last: EntryId;
}

/**
 * The answer to RequestVote. `term` is the request's term if the vote is granted, otherwise the voter's own.
 *
 * `timeMs` is the voter's wall clock, in ms since 1970. Raft ignores it; replica/cluster-time.ts sets and reads it.
 */
export interface RequestVoteReply extends Envelope {
  readonly kind: "request-vote-reply";
  readonly preVote: boolean;
  readonly granted: boolean;
  timeMs?: number | undefined;
}

/**
 * Sends entries to a follower (paper 5.3). They are contiguous and start at index prev.index + 1. The follower accepts
 * them only if its log has the entry `prev`. The leader sends a message without entries to find out whether the
 * follower has `prev`.
 */
export interface AppendEntries extends Envelope {
  readonly kind: "append-entries";
  readonly prev: EntryId;
  readonly entries: readonly Entry[];
  readonly commit: Index;
}

/**
 * The reply to AppendEntries. A follower also sends it in reply to InstallSnapshot, once its log or an installed snapshot
 * reaches `InstallSnapshot.start`.
 *
 * - Accepted: the follower's log equals the leader's log up to `index`, and this part is durable.
 * - Refused: the follower does not have the entry `prev` of the request. `index` is the index of `prev`. `hint` is the
 *   last entry of the follower's log that may still be in the leader's log.
 */
export interface AppendEntriesReply extends Envelope {
  readonly kind: "append-entries-reply";
  readonly accepted: boolean;
  readonly index: Index;
  readonly hint: EntryId;
}

/**
 * Tells followers that the leader is alive, and carries the commit index. The answers of a quorum prove that the sender
 * still leads, which confirms waiting reads (thesis 6.4). A heartbeat contains no log entries.
 */
export interface Heartbeat extends Envelope {
  readonly kind: "heartbeat";
  /**
   * The index up to which the follower may commit: the smaller of the leader's commit index and the last index that this
   * follower has acknowledged. If the follower's log ends before this index, its disk has lost acknowledged entries. The
   * value is 0 until the leader has committed an entry in its own term.
   */
  readonly commit: Index;
  /** The number of this heartbeat round. Followers send it back. Replies from a quorum confirm the reads of this round. */
  readonly context: number;
  /**
   * The current reading, in ms, of the cluster's lease clock, which runs only while there is a working leader. Raft ignores
   * it; replica/cluster-time.ts sets and reads it.
   */
  timeMs?: number | undefined;
  /**
   * The highest index that is both committed and durable on the leader's own disk. The other members remember this index, so
   * that they can detect later whether the leader's disk has lost entries.
   */
  readonly held?: Index;
}

export interface HeartbeatReply extends Envelope {
  readonly kind: "heartbeat-reply";
  readonly context: number;
  /** The follower's wall clock, in ms since 1970. Raft ignores it; replica/cluster-time.ts sets and reads it. */
  timeMs?: number | undefined;
  /**
   * The oldest database revision that the follower's clients are still reading. The leader waits before it discards that
   * revision from the history. The Raft core ignores this field.
   */
  revisionInUse?: number | undefined;
}

/**
 * Tells a follower to fetch a snapshot, because the leader has compacted its log up to and including `start`. Unlike in the
 * paper (7), this message carries no snapshot data. The follower may fetch the snapshot from any member, as long as the
 * snapshot includes the entry `start`. The follower then sends an AppendEntriesReply.
 */
export interface InstallSnapshot extends Envelope {
  readonly kind: "install-snapshot";
  readonly start: EntryId;
}

/** Asks the receiver to campaign at once, because the leader wants to transfer its leadership (thesis 3.10). */
export interface TimeoutNow extends Envelope {
  readonly kind: "timeout-now";
}

export type RaftMessage =
  | RequestVote
  | RequestVoteReply
  | AppendEntries
  | AppendEntriesReply
  | Heartbeat
  | HeartbeatReply
  | InstallSnapshot
  | TimeoutNow;

/** Whether the message is of a kind that only leaders send. */
export function isFromLeader({ kind }: RaftMessage): boolean {
  return (
    kind === "append-entries" || kind === "heartbeat" || kind === "install-snapshot" || kind === "timeout-now"
  );
}

/**
 * A change to the log on disk. `Raft.takeWrite` returns it, and the caller must write it, and call `Raft.wrote(id)` once it
 * is durable. Until then, Raft holds back the messages that depend on the change (thesis 3.8).
 *
 * `entries` replace all log entries from the index of `entries[0]` on. They never leave a gap in the log. If `start` is set,
 * the log is first emptied, and then continues after the entry `start`.
 */
export interface Write {
  /** Writes are numbered 1, 2, 3 and so on. */
  readonly id: number;
  readonly hardState: HardState | undefined;
  readonly start: EntryId | undefined;
  readonly entries: readonly Entry[];
}

/**
 * A linearizable read that a quorum has confirmed. It may be answered once the state machine has applied all entries up to
 * `index`. `context` is the id that was passed to `Raft.readIndex`.
 */
export interface ReadIndexState {
  readonly context: number;
  readonly index: Index;
}

/**
 * The log on disk, as the Raft core reads it. Reads are synchronous, and do not see a write that is still in flight. An
 * implementation keeps only a bounded part of the log in memory.
 */
export interface LogView {
  /** The index of the oldest entry that is still in the log, or lastIndex + 1 if the log is empty. */
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /**
   * Returns the term of the entry at `index`, from firstIndex - 1 to lastIndex, and undefined outside of this range.
   * The log remembers the term of the entry before its start. Index 0 has term 0.
   */
  term(index: Index): Term | undefined;
  /**
   * Returns consecutive entries from index `from` up to, but excluding, `limit`. Stops before their data exceeds `bytesMax`
   * bytes, but returns the first entry whatever its size.
   */
  slice(from: Index, limit: Index, bytesMax: number): Entry[];
  /** The indexes of the entries that hold a configuration, in ascending order. */
  readonly configurations: readonly Index[];
}

/** The source of random election timeouts. `int` returns an integer from `min` to `max`, inclusive. */
export interface Randomness {
  int(min: number, max: number): number;
}

export type RaftRole = "follower" | "pre-candidate" | "candidate" | "leader";
