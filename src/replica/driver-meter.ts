import type { Clock } from "../env/clock.ts";
import { Histogram } from "../lib/histogram.ts";
import type { Raft } from "../raft/raft.ts";
import type { Entry } from "../raft/types.ts";

/** One write of the leader's log. The times are on the monotonic clock, in ms, and Infinity until they have come. */
export interface TimedWrite {
  lastIndex: number;
  beganMs: number;
  syncedMs: number;
  committedMs: number;
}

/** The meter remembers this many of the newest log writes. A leader rarely has more than a few uncommitted ones. */
const timedWritesMax = 1024;

/** Counts and times the work of the driver. It reads the clock for a turn or a log write, never for an entry. */
export class DriverMeter {
  turns = 0;
  logWrites = 0;
  logEntries = 0;
  appliedEntries = 0;
  /** Elections in which this node was a candidate. */
  elections = 0;
  /** Snapshots that have replaced the state. */
  snapshots = 0;
  /** AppendEntries messages, to all followers together. */
  appends = 0;
  /** Messages that could not be sent, because the connection was missing or full. */
  failedSends = 0;
  /** For how long the store has kept committed entries waiting without any progress, in ms. */
  storeHeldUpMs = 0;
  readonly logSync = new Histogram();
  /** From the start of a log write on the leader until its entries are committed. */
  readonly commit = new Histogram();
  /** The time that one turn has spent applying entries. */
  readonly apply = new Histogram();
  /** By how much each tick was late. */
  readonly loopDelay = new Histogram();
  readonly #clock: Clock;
  readonly #raft: Pick<Raft, "isLeader" | "getState">;
  /** A ring: the write with the number n is at n modulo `timedWritesMax`. */
  readonly #writes: TimedWrite[] = [];
  #nextWrite = 0;
  #firstUncommitted = 0;
  #unsynced: TimedWrite | undefined;
  #writeBeganMs = Number.POSITIVE_INFINITY;
  #applyBeganMs = 0;

  constructor(clock: Clock, raft: Pick<Raft, "isLeader" | "getState">) {
    this.#clock = clock;
    this.#raft = raft;
  }

  /** When the log write under way began (monotonic clock, in ms). Infinity if there is none. */
  get writeBeganMs(): number {
    return this.#writeBeganMs;
  }

  writeBegins(entries: readonly Entry[]): void {
    this.logWrites++;
    this.logEntries += entries.length;
    this.#writeBeganMs = this.#clock.monotonicMs();
    if (entries.length === 0 || !this.#raft.isLeader) return;
    const at = this.#nextWrite++ % timedWritesMax;
    this.#writes[at] ??= { lastIndex: 0, beganMs: 0, syncedMs: 0, committedMs: 0 };
    const write = this.#writes[at];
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

  /** Called once in each turn, before the driver applies entries. */
  applyBegins(): void {
    this.turns++;
    const nowMs = this.#clock.monotonicMs();
    this.#applyBeganMs = nowMs;
    if (!this.#raft.isLeader) this.#firstUncommitted = this.#nextWrite;
    if (this.#firstUncommitted === this.#nextWrite) return;
    const { commit } = this.#raft.getState();
    for (; this.#firstUncommitted < this.#nextWrite; this.#firstUncommitted++) {
      const write = this.#writes[this.#firstUncommitted % timedWritesMax]!;
      if (write.lastIndex > commit) return;
      write.committedMs = nowMs;
      this.commit.add(nowMs - write.beganMs);
    }
  }

  /** When `applyBegins` was last called (monotonic clock, in ms). */
  get applyBeganMs(): number {
    return this.#applyBeganMs;
  }

  /** Called only in a turn that has applied entries. */
  applyEnded(entryCount: number): void {
    this.appliedEntries += entryCount;
    this.apply.add(this.#clock.monotonicMs() - this.#applyBeganMs);
  }

  /**
   * Returns the log write that took the commands which were proposed at `ms`: the first write that began then or later.
   * Returns undefined if there is none, or if the meter has forgotten it.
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
