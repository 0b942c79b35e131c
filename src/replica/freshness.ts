import type { Clock } from "../env/clock.ts";
import type { Index, Message } from "../raft/types.ts";

/**
 * The estimated age of a state in milliseconds, or "unknown" when this node has not caught up with a leader since its
 * start.
 */
export type Age = number | "unknown";

export interface FreshnessOptions {
  readonly clock: Clock;
  /** Whether this node leads and serves requests. */
  readonly isReady: () => boolean;
  readonly appliedIndex: () => Index;
  /** Returns the time (monotonic clock, in ms) at which this leader last had replies from a quorum. */
  readonly quorumAtMs: () => number;
  /** Returns the last time (monotonic clock, in ms) at which this process was certainly not paused. */
  readonly workedAtMs: () => number;
}

/**
 * Estimates the age of this node's state, for stale reads. The messages of the leader say how far the log is committed.
 * When this node has applied the log up to there, its state is as new as the state of the leader was when the heartbeat
 * arrived.
 *
 * A leader that has lost its connections notices this only after an election timeout. So the real age can be higher, by
 * this timeout and the time that a heartbeat needs to arrive.
 */
export class Freshness {
  readonly #options: FreshnessOptions;
  /** The highest commit index that a leader has reported to this node. */
  #commit: Index = 0;
  /** The last moment at which the state is known to have been up to date. */
  #freshAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The oldest heartbeat that this node has not caught up with. Once `commit` is applied, the state counts as up to date as
   * of `atMs`: the heartbeat's arrival, or an earlier time if this process was suspended then.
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

  /** Called when this node has lost the leadership. Its state was up to date when it last had replies from a quorum. */
  lostLeadership(): void {
    this.#freshAtMs = Math.max(this.#freshAtMs, this.#ledAtMs);
    this.#next = undefined;
  }

  /** Notes how far the log is committed. Called for each message of the leader that the core has accepted. */
  heard(message: Message): void {
    if (message.kind === "append-entries") this.#commit = Math.max(this.#commit, message.commit);
    // A heartbeat with `commit` 0 says nothing about how far behind this node is, so skip it. In other heartbeats, `held`
    // (the last committed entry on the leader's disk) may be ahead of `commit`, so use both.
    if (message.kind !== "heartbeat" || message.commit === 0) return;
    this.#commit = Math.max(this.#commit, message.commit, message.held ?? 0);
    this.#follow();
    // If an earlier heartbeat still waits for its commit index to be applied, keep it: this node reaches that index
    // first.
    this.#next ??= { commit: this.#commit, atMs: this.#options.workedAtMs() };
    this.#follow();
  }

  /**
   * When this leader last had replies from a quorum. If the process was just suspended, the replies may be old, so the
   * time before the suspension is used.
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
