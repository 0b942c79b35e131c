import { isBehind } from "../api/conditions.ts";
import type { Index, RaftMessage } from "../raft/types.ts";
import type { ClusterTime } from "./cluster-time.ts";
import type { UsedParts } from "./member-parts.ts";
import { Stopwatch } from "./stopwatch.ts";

/**
 * How stale this node's data is estimated to be, in ms. "unknown" if the node has not caught up with a leader since it
 * started.
 */
export type Age = number | "unknown";

interface Neighbours extends UsedParts<"clock" | "config" | "raft" | "driver"> {
  readonly clusterSpace: { readonly avoidsLeading: boolean };
  readonly time: ClusterTime;
}

/** A follower that is behind, and has applied nothing for this long, does not count as catching up. */
const idleMsMax = 5_000;

/**
 * Estimates the age of this node's data, for stale reads. Example: a heartbeat with commit index 7 arrived 50 ms ago. If
 * this node has applied entry 7, its data is 50 ms old.
 *
 * The estimate can be too low, by one election timeout plus the heartbeat's travel time. The reason: a leader that has lost
 * its quorum still sends heartbeats for one election timeout, although a new leader may already commit newer entries.
 */
export class Freshness {
  /** Whether this node is behind and does not catch up, so that its watches would wait for ever. As of the last tick. */
  isStranded = false;
  readonly #replica: Neighbours;
  readonly #stopwatch: Stopwatch;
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
  /** What the last tick saw, and for how long nothing of that has changed. */
  #seen = { index: 0, freshAtMs: 0, idleMs: 0 };

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#stopwatch = new Stopwatch(replica.clock);
  }

  get ageMs(): Age {
    const { clock, driver } = this.#replica;
    const nowMs = clock.monotonicMs();
    if (driver.isReady) return ageSince(this.#ledAtMs, nowMs);
    this.#follow();
    return ageSince(this.#freshAtMs, nowMs);
  }

  tick(): void {
    const { config, driver, raft, clusterSpace } = this.#replica;
    const { electionMaxMs } = config.timings;
    const shouldApply =
      raft.leader !== undefined && !raft.isLeader && driver.meter.commandBeganMs === Infinity;
    const [ms, passedMs, index, seen] = [this.ageMs, this.#stopwatch.lap(), driver.applied.index, this.#seen];
    const isIdle = shouldApply && index === seen.index && this.#freshAtMs === seen.freshAtMs;
    const idleMs = isIdle ? seen.idleMs + passedMs : 0;
    this.#seen = { index, freshAtMs: this.#freshAtMs, idleMs };
    this.isStranded = (clusterSpace.avoidsLeading || idleMs >= idleMsMax) && isBehind({ ms, electionMaxMs });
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
    // little behind would never reach it. A heartbeat may have waited unread while the process was suspended, so its time
    // is `workedAtMs`.
    this.#next ??= { commit: this.#commit, atMs: this.#replica.driver.workedAtMs };
    this.#follow();
  }

  /**
   * The time at which a quorum last replied to this leader, in monotonic ms. Replies that arrive while this process is
   * suspended are read late, so they look newer than they are. Right after a suspension, the result is therefore capped at
   * the time of the last Raft tick before the suspension (`workedAtMs`).
   */
  get #ledAtMs(): number {
    return Math.min(this.#replica.time.quorumAtMs(), this.#replica.driver.workedAtMs);
  }

  #follow(): void {
    if (this.#next === undefined || this.#replica.driver.applied.index < this.#next.commit) return;
    this.#freshAtMs = this.#next.atMs;
    this.#next = undefined;
  }
}

/** Returns the ms from `atMs` to `nowMs`, or "unknown" if `atMs` is minus infinity, which means "never". */
function ageSince(atMs: number, nowMs: number): Age {
  return Number.isFinite(atMs) ? Math.max(0, nowMs - atMs) : "unknown";
}
