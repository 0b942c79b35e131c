import type { Clock } from "../env/clock.ts";
import { Histogram } from "../lib/histogram.ts";
import type { Raft } from "../raft/raft.ts";
import type { Entry } from "../raft/types.ts";

/**
 * The timestamps of one write to the leader's log (monotonic clock, in ms). `syncedMs` and `committedMs` are Infinity until
 * the write is synced or committed, respectively.
 */
export interface TimedWrite {
  lastIndex: number;
  beganMs: number;
  syncedMs: number;
  committedMs: number;
}

/**
 * The meter remembers the times of this many recent log writes. To measure commit latency, it must keep a write's start time
 * until the write commits. Usually only a few writes are uncommitted at a time.
 */
const timedWritesMax = 1024;

/**
 * Collects counters and latency histograms of the Raft driver, for the server's metrics. To stay cheap, it times whole
 * batches of entries, never single entries.
 */
export class DriverMeter {
  turns = 0;
  logWrites = 0;
  logEntries = 0;
  appliedEntries = 0;
  /** The number of elections in which this node was a candidate. */
  elections = 0;
  /** The number of snapshots that this node has received and installed. */
  snapshots = 0;
  /** The number of AppendEntries messages sent, summed over all followers. */
  appends = 0;
  /** The number of Raft messages that could not be sent, because the peer was not connected or the send queue was full. */
  failedSends = 0;
  /**
   * The time in ms for which committed entries have been waiting for a stalled store, one whose worker thread makes no
   * progress. Normally 0.
   */
  storeHeldUpMs = 0;
  /** When the command that is being applied has paused first (monotonic clock, in ms). Infinity between two commands. */
  commandBeganMs = Number.POSITIVE_INFINITY;
  readonly logSync = Histogram.withDoublingTwin(1, 14);
  /** Commit latency on the leader: the time from the start of a log write until its entries are committed. */
  readonly commit = new Histogram();
  /** The time spent applying entries, per iteration of the event loop. */
  readonly apply = new Histogram();
  /** Event loop lag, measured as how late the timer of each Raft tick fires. */
  readonly loopDelay = new Histogram();
  /**
   * The same lag, counted once for each ms since the previous wake. A starved process wakes many times while it runs, and
   * only once after each long pause, so a mean over its wakes would hide the pauses.
   */
  readonly loopDelayByTime = { count: 0, sumMs: 0 };
  readonly #clock: Clock;
  readonly #raft: Pick<Raft, "isLeader" | "commitIndex">;
  /** A ring buffer with the timestamps of recent log writes. The n-th write is at index n % `timedWritesMax`. */
  readonly #writes: TimedWrite[] = Array.from({ length: timedWritesMax }, () => ({
    lastIndex: 0,
    beganMs: 0,
    syncedMs: 0,
    committedMs: 0,
  }));
  #nextWrite = 0;
  #firstUncommitted = 0;
  #unsynced: TimedWrite | undefined;
  #writeBeganMs = Number.POSITIVE_INFINITY;
  #applyBeganMs = 0;
  #wokeMs: number;

  constructor(clock: Clock, raft: Pick<Raft, "isLeader" | "commitIndex">) {
    this.#clock = clock;
    this.#raft = raft;
    this.#wokeMs = clock.monotonicMs();
  }

  woke(lateMs: number): void {
    const passedMs = this.#clock.monotonicMs() - this.#wokeMs;
    this.#wokeMs += passedMs;
    this.loopDelay.add(lateMs);
    this.loopDelayByTime.count += passedMs;
    this.loopDelayByTime.sumMs += passedMs * lateMs;
  }

  /** The start time of the log write that is in flight (monotonic clock, in ms). Infinity if none is in flight. */
  get writeBeganMs(): number {
    return this.#writeBeganMs;
  }

  writeBegins(entries: readonly Entry[]): void {
    this.logWrites++;
    this.logEntries += entries.length;
    this.#writeBeganMs = this.#clock.monotonicMs();
    if (entries.length === 0 || !this.#raft.isLeader) return;
    const write = this.#writes[this.#nextWrite++ % timedWritesMax]!;
    write.lastIndex = entries[entries.length - 1]!.index;
    write.beganMs = this.#writeBeganMs;
    write.syncedMs = Number.POSITIVE_INFINITY;
    write.committedMs = Number.POSITIVE_INFINITY;
    this.#unsynced = write;
    this.#firstUncommitted = Math.max(this.#firstUncommitted, this.#nextWrite - timedWritesMax);
  }

  writeEnded(): void {
    const nowMs = this.#clock.monotonicMs();
    this.logSync.add(nowMs - this.#writeBeganMs);
    this.#writeBeganMs = Number.POSITIVE_INFINITY;
    if (this.#unsynced !== undefined) this.#unsynced.syncedMs = nowMs;
    this.#unsynced = undefined;
  }

  /**
   * Called before the driver applies entries. On a leader, records the commit latency of each log write whose entries have
   * been committed since the last call.
   */
  applyBegins(): void {
    this.turns++;
    const nowMs = this.#clock.monotonicMs();
    this.#applyBeganMs = nowMs;
    if (!this.#raft.isLeader) this.#firstUncommitted = this.#nextWrite;
    if (this.#firstUncommitted === this.#nextWrite) return;
    const commit = this.#raft.commitIndex;
    for (; this.#firstUncommitted < this.#nextWrite; this.#firstUncommitted++) {
      const write = this.#writes[this.#firstUncommitted % timedWritesMax]!;
      if (write.lastIndex > commit) return;
      write.committedMs = nowMs;
      this.commit.add(nowMs - write.beganMs);
    }
  }

  commandPaused(): void {
    this.commandBeganMs = Math.min(this.commandBeganMs, this.#applyBeganMs);
  }

  commandEnded(): void {
    this.commandBeganMs = Number.POSITIVE_INFINITY;
  }

  /** When `applyBegins` was last called (monotonic clock, in ms). */
  get applyBeganMs(): number {
    return this.#applyBeganMs;
  }

  /**
   * Records that `entryCount` entries were applied since the call of `applyBegins`, and how long that took. The driver calls
   * this only if it has applied at least one entry.
   */
  applyEnded(entryCount: number): void {
    this.appliedEntries += entryCount;
    this.apply.add(this.#clock.monotonicMs() - this.#applyBeganMs);
  }

  /**
   * Returns the first log write that began at or after the monotonic time `ms`. A command proposed at `ms` is part of that
   * write. Returns undefined if no such write has begun, or if it is too old to be remembered.
   */
  writeAfter(ms: number): Readonly<TimedWrite> | undefined {
    let found: TimedWrite | undefined;
    for (let number = this.#nextWrite - 1; number >= 0; number--) {
      if (number < this.#nextWrite - timedWritesMax) return undefined;
      const write = this.#writes[number % timedWritesMax]!;
      if (write.beganMs < ms) break;
      found = write;
    }
    return found;
  }
}
