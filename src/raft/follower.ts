import type { RaftLog } from "./raft-log.ts";
import type {
  AppendEntries,
  AppendEntriesReply,
  Entry,
  EntryId,
  Heartbeat,
  Index,
  InstallSnapshot,
  Term,
} from "./types.ts";

type Answer = Pick<AppendEntriesReply, "accepted" | "index" | "hint">;

/** Handles the entries, heartbeats and snapshot offers that a follower gets from the leader (paper 5.3, 7). */
export class Follower {
  readonly #log: RaftLog;
  readonly #onAppended: (entries: readonly Entry[]) => void;
  /**
   * `index` is the highest log index that this node has accepted from a leader. The accepted entries may not be on disk yet.
   * `term` is that leader's term, which may differ from the term of the entry at `index`.
   */
  #accepted: EntryId = { term: 0, index: 0 };

  /**
   * `onAppended` is called after each accepted AppendEntries with the entries that were new to `log`. Conflicting old
   * entries have been truncated by then.
   */
  constructor(log: RaftLog, onAppended: (entries: readonly Entry[]) => void) {
    this.#log = log;
    this.#onAppended = onAppended;
  }

  /** Returns the last index that this node has accepted from the leader of `term`, or 0 if there is none. */
  acceptedIndex(term: Term): Index {
    return this.#accepted.term === term ? this.#accepted.index : 0;
  }

  /**
   * Adds the leader's entries to the log, and returns the answer. If the answer is an acceptance, the caller must not
   * send it before the accepted entries are durable.
   */
  appendEntries(message: AppendEntries): Answer {
    const { prev, term } = message;
    // If the entry `prev` was compacted out of this log, its term cannot be compared. Reply that the logs match up to this
    // node's commit index, because committed entries are the same in all logs (paper 5.4.3).
    if (prev.index < this.#log.firstIndex - 1) return acceptance(this.#log.commit, term);
    if (!this.#log.has(message.prev))
      return { accepted: false, index: prev.index, hint: this.#log.lastAgreement(prev) };
    this.#onAppended(this.#log.merge(message.entries));
    const verified = message.prev.index + message.entries.length;
    this.#log.commitTo(Math.min(message.commit, verified));
    this.#accepted = { term, index: Math.max(verified, this.acceptedIndex(term)) };
    return acceptance(verified, term);
  }

  /** Moves the commit index forward. message-check.ts has already checked that the log reaches the new commit index. */
  heartbeat(message: Heartbeat): void {
    this.#log.commitTo(message.commit);
  }

  /**
   * Handles the leader's offer of a snapshot. `start` is the last entry that was compacted out of the leader's log. If this
   * node already has all entries up to `start`, returns a reply that acknowledges them. Otherwise returns undefined: this
   * node needs the snapshot.
   */
  installSnapshot({ start, term }: InstallSnapshot): Answer | undefined {
    // `start` is committed, because the leader compacts only committed entries. So if this node's log contains `start`, it
    // can commit up to there.
    if (this.#log.has(start)) this.#log.commitTo(start.index);
    const index = this.#log.commit;
    return index < start.index ? undefined : acceptance(index, term);
  }
}

/** Builds the message that carries `answer` back to the sender of `request`. */
export function replyTo(request: AppendEntries | InstallSnapshot, answer: Answer): AppendEntriesReply {
  const { from, to, term } = request;
  const { accepted, index, hint } = answer;
  return { kind: "append-entries-reply", from: to, to: from, term, accepted, index, hint };
}

/** Builds a successful AppendEntries reply, which says that this node's log matches the leader's up to `index`. */
export function acceptance(index: Index, term: Term): Answer {
  return { accepted: true, index, hint: { index, term } };
}
