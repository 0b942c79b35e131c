import type { InflightWrite } from "./inflight-write.ts";
import type { Leader } from "./leader.ts";
import type { RaftLog } from "./raft-log.ts";

export interface StallOptions {
  readonly heartbeatTicks: number;
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  readonly diskStallTicks: number;
}

/**
 * A leader transfers its leadership when its store makes no progress for this many election timeouts (`electionTicksMax`).
 * The value is meant to be high enough that a single slow disk sync causes no transfer.
 */
const storeStallElections = 2;
/** On a slow disk, the store gets the time of this many writes instead: one piece of its work syncs several files. */
const storeStallWrites = 6;
/** A leader's disk counts as much slower than its quorum when a write takes this many times as long as a commit. */
const slowerFactor = 3;
/** The same for a disk that stays slow. A commit may wait for two writes, so the others are up to four times as fast. */
const steadilySlowerFactor = 2;

/**
 * Detects a stalled disk: a log write that does not finish, or a store that stops applying committed entries. A stalled
 * node should not lead, because it would block a cluster that could continue under another leader.
 */
export class Stalls {
  /** Whether the log write in flight waits for disk space. */
  isDiskFull = false;
  isSpaceLow = false;
  /** See `Raft.abstain`. */
  abstains = false;
  readonly #options: StallOptions;
  readonly #log: RaftLog;
  readonly #write: InflightWrite;
  #storeTicks = 0;
  /** For how long this leader's disk has been much slower than its quorum. */
  #slowTicks: number | undefined;

  constructor(options: StallOptions, log: RaftLog, write: InflightWrite) {
    this.#options = options;
    this.#log = log;
    this.#write = write;
  }

  /**
   * Tracks how long the store has been stalled. Call before each tick. `isHeldUp` is true if committed entries wait to be
   * applied and the store has made no progress since the last tick.
   */
  reportStore(isHeldUp: boolean): void {
    this.#storeTicks = isHeldUp ? this.#storeTicks + 1 : 0;
  }

  tick(): void {
    if (this.#slowTicks !== undefined) this.#slowTicks++;
  }

  /**
   * Call after each write. `wasBehind` says that the others have committed without it. Returns why this leader should
   * transfer the leadership, at most once in `diskStallTicks`: it answers a client only after its own write.
   */
  reasonToHandOver(leadership: Leader | undefined, wasBehind: boolean): string | undefined {
    const { heartbeatTicks, diskStallTicks } = this.#options;
    const { ticks, usualTicks } = this.#write;
    const commitTicks = leadership?.commitTimer.usual.ticks ?? Number.POSITIVE_INFINITY;
    const ticksMin = Math.max(heartbeatTicks, steadilySlowerFactor * commitTicks);
    this.#slowTicks = usualTicks < ticksMin ? undefined : (this.#slowTicks ?? 0);
    if ((this.#slowTicks ?? 0) < diskStallTicks || ticks < ticksMin || !wasBehind) return undefined;
    this.#slowTicks = undefined;
    return `its disk is slow: a write takes ${ticks} ticks, and the others commit within ${commitTicks + 1}`;
  }

  /** How many ticks a durable write usually takes: on this node, or on the quorum of `leadership` if that is slower. */
  writeTicks(leadership: Leader | undefined): number {
    // Halve the commit time to estimate one write, because a commit waits for up to two writes.
    const quorumTicks = Math.floor((leadership?.commitTimer.usual.ticks ?? 0) / 2);
    return Math.min(Math.max(this.#write.usualTicks, quorumTicks), this.#options.diskStallTicks);
  }

  /**
   * Whether the log write may fail for lack of space, or has. A leader then commits nothing that its own disk lacks: it
   * would have to step down, and the other disks may have no space for an election. A long write is merely slow.
   */
  get mayFindNoSpace(): boolean {
    return this.isSpaceLow && (this.isDiskFull || !this.#write.hangsFor(this.#options.heartbeatTicks));
  }

  /** Whether the disk has begun to be slow, or the store has stalled for an election timeout. */
  get isSlowOrStalled(): boolean {
    return this.#slowTicks !== undefined || this.#storeTicks >= this.#options.electionTicksMin;
  }

  /** Whether this node may campaign. False if it abstains, or if its log or store has stalled for an election timeout. */
  get mayLead(): boolean {
    const { electionTicksMin } = this.#options;
    if (this.abstains) return false;
    return !this.#write.hangsFor(electionTicksMin) && this.#storeTicks < electionTicksMin;
  }

  /**
   * Returns the reason why this leader must step down, or undefined if it may go on. There are two cases:
   *
   * - A write to the log hangs. The leader steps down after `diskStallTicks`. If its own disk still lacks committed entries,
   *   it steps down as soon as the write is much slower than the quorum and has taken `electionTicksMax`. If the write
   *   only waits for space and the others commit nothing either, no election could succeed, so it stays and serves reads.
   * - The store hangs. The leader first tries to transfer the leadership, and steps down if no other node takes over in
   *   time. In a cluster with a single voter, it stays the leader.
   */
  reasonToStepDown(leadership: Leader, voterCount: number): string | undefined {
    const { diskStallTicks, electionTicksMin, electionTicksMax } = this.#options;
    const isBehind = this.#log.commit > this.#log.durable;
    const { lastTicks, usual } = leadership.commitTimer;
    const behindTicks = Math.max(electionTicksMax, slowerFactor * Math.max(lastTicks, usual.ticks));
    const aloneTicks = this.isDiskFull ? Number.POSITIVE_INFINITY : diskStallTicks;
    if (this.#write.hangsFor(isBehind ? Math.min(diskStallTicks, behindTicks) : aloneTicks))
      return `its write takes more than ${this.#write.ticks} ticks`;
    const slowTicks = Math.min(storeStallWrites * this.#write.usualTicks, diskStallTicks);
    const stallTicks = Math.max(storeStallElections * electionTicksMax, slowTicks);
    if (this.#storeTicks < stallTicks || voterCount === 1) return undefined;
    if (this.#storeTicks < stallTicks + electionTicksMin && leadership.transferTo(undefined))
      return undefined;
    return `its store took no committed entries for ${this.#storeTicks} ticks`;
  }
}
