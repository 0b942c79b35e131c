import type { Clock } from "../env/clock.ts";
import type { Index, Message } from "../raft/types.ts";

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
  /** Returns the current time (monotonic clock, in ms). If the process was just suspended, returns its last tick's time. */
  readonly workedAtMs: () => number;
}

/**
 * Estimates how stale this node's data is, for stale reads. Each heartbeat carries the leader's commit index. Once this
 * node has applied that index, its data counts as up to date as of the heartbeat's arrival.
 *
 * The estimate can be too low by one election timeout plus the heartbeat's travel time, because a partitioned leader takes
 * an election timeout to notice the partition.
 */
export class Freshness {
  readonly #options: FreshnessOptions;
  /** The highest commit index that a leader has reported to this node. */
  #commit: Index = 0;
  /** The last moment at which the state is known to have been up to date. */
  #freshAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The commit index and the arrival time of a heartbeat. Once this node has applied the log up to `commit`, the age of its
   * data is counted from `atMs`. If the process was just suspended, `atMs` is the time of its last tick instead.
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

  /** Records the leader's commit index. Called for each valid message received from the current leader. */
  heard(message: Message): void {
    if (message.kind === "append-entries") this.#commit = Math.max(this.#commit, message.commit);
    // A new leader sends heartbeats with `commit` 0. Skip them: they do not show how far behind this node is.
    // In other heartbeats, `commit` may be too low, because it never exceeds the index that this node has acknowledged. So
    // also use `held`, the last committed index on the leader's disk.
    if (message.kind !== "heartbeat" || message.commit === 0) return;
    this.#commit = Math.max(this.#commit, message.commit, message.held ?? 0);
    this.#follow();
    // This node may still be catching up with an earlier heartbeat (`#next`). Keep that target, because it is nearer.
    this.#next ??= { commit: this.#commit, atMs: this.#options.workedAtMs() };
    this.#follow();
  }

  /**
   * The last time at which a quorum confirmed this leader. After a pause of the process, old replies from the sockets look
   * new. So right after a pause, the result is never later than the start of the pause.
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
