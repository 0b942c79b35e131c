import type { Clock } from "../env/clock.ts";
import type { Index, RaftMessage } from "../raft/types.ts";

/**
 * How stale this node's data is estimated to be, in ms. "unknown" if the node has not caught up with a leader since it
 * started.
 */
export type Age = number | "unknown";

export interface FreshnessOptions {
  readonly clock: Clock;
  /** Whether this node leads and serves requests. */
  readonly isReady: () => boolean;
  readonly appliedIndex: () => Index;
  /** Returns the time (monotonic clock, in ms) at which this leader last had replies from a quorum. */
  readonly quorumAtMs: () => number;
  /**
   * Returns the time to record as a heartbeat's arrival time (monotonic clock, in ms). Normally this is the current time. If
   * this process has just resumed from a suspension, returns the time of the last Raft tick instead. A heartbeat may have
   * waited unread during the suspension, and the current time would make it look new.
   */
  readonly workedAtMs: () => number;
}

/**
 * Estimates the age of this node's data, for stale reads. Example: a heartbeat with commit index 7 arrived 50 ms ago. If
 * this node has applied entry 7, its data is 50 ms old.
 *
 * The estimate can be too low, by one election timeout plus the heartbeat's travel time. The reason: a leader that has lost
 * its quorum still sends heartbeats for one election timeout, although a new leader may already commit newer entries.
 */
export class Freshness {
  readonly #options: FreshnessOptions;
  /** The highest commit index that a leader has reported to this node. */
  #commit: Index = 0;
  /** The last time at which this node's data was known to be up to date, in monotonic ms. */
  #freshAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The commit index that this follower has yet to reach, taken from a heartbeat. `atMs` is the arrival time of that
   * heartbeat (from `workedAtMs`). Once the follower has applied the log up to `commit`, the age of its data is measured
   * from `atMs`.
   */
  #next: { readonly commit: Index; readonly atMs: number } | undefined;

  constructor(options: FreshnessOptions) {
    this.#options = options;
  }

  get ageMs(): Age {
    const { clock, isReady } = this.#options;
    const nowMs = clock.monotonicMs();
    if (isReady()) return ageSince(this.#ledAtMs, nowMs);
    this.#follow();
    return ageSince(this.#freshAtMs, nowMs);
  }

  /** Called when this node stops leading. The age of its data then counts from the last time that a quorum replied. */
  lostLeadership(): void {
    this.#freshAtMs = Math.max(this.#freshAtMs, this.#ledAtMs);
    this.#next = undefined;
  }

  /** Records the leader's commit index. Called for each valid message received from the current leader. */
  heard(message: RaftMessage): void {
    if (message.kind === "append-entries") this.#commit = Math.max(this.#commit, message.commit);
    // Take the leader's commit index from a heartbeat. `commit` alone would make a lagging node seem up to date, because the
    // leader caps it at the last index that this node has acknowledged. So also use `held`, the highest committed index on
    // the leader's disk. Skip heartbeats with `commit` 0, which a new leader sends: they do not show how far behind this
    // node is.
    if (message.kind !== "heartbeat" || message.commit === 0) return;
    this.#commit = Math.max(this.#commit, message.commit, message.held ?? 0);
    this.#follow();
    // Set the next target: once this node has applied the log up to `commit`, its data counts as up to date at the time
    // `atMs`. Keep an earlier target that is not reached yet. If every heartbeat raised the target, a node that is always a
    // little behind would never reach it.
    this.#next ??= { commit: this.#commit, atMs: this.#options.workedAtMs() };
    this.#follow();
  }

  /**
   * The time at which a quorum last replied to this leader, in monotonic ms. Replies that arrive while this process is
   * suspended are read late, so they look newer than they are. Right after a suspension, the result is therefore capped at
   * the time of the last Raft tick before the suspension (`workedAtMs`).
   */
  get #ledAtMs(): number {
    return Math.min(this.#options.quorumAtMs(), this.#options.workedAtMs());
  }

  #follow(): void {
    if (this.#next === undefined || this.#options.appliedIndex() < this.#next.commit) return;
    this.#freshAtMs = this.#next.atMs;
    this.#next = undefined;
  }
}

/** Returns the ms from `atMs` to `nowMs`, or "unknown" if `atMs` is minus infinity, which means "never". */
function ageSince(atMs: number, nowMs: number): Age {
  return Number.isFinite(atMs) ? Math.max(0, nowMs - atMs) : "unknown";
}
