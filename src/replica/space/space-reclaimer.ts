import { fileBytesOf } from "../../leveldb/properties.ts";
import type { UsedParts } from "../member-parts.ts";
import type { DiskSpace } from "./disk-space.ts";
import { GarbageLimit } from "./garbage-limit.ts";

export interface ReclaimerParts
  extends UsedParts<"env" | "clock" | "config" | "log" | "store" | "persister" | "machine" | "driver"> {
  readonly space: DiskSpace;
}

/** The fields of `Quota` that say how urgently space is needed. */
interface QuotaState {
  readonly bytesMax: number;
  readonly usedBytes: number;
  readonly isNear: boolean;
  readonly staysExceeded: boolean;
  readonly isFull: boolean;
  readonly staysFull: boolean;
}

/** The minimum time between two attempts to free disk space, in ms. Each attempt may flush the memtable to a small file. */
const freeEveryMs = 1_000;
/** Unless a disk is full, a node spends at most this fraction of its time on defragmentations. */
const mergeShare = 1 / 4;

/**
 * Decides how much garbage the store keeps. Near the quota and on a nearly full disk, it also starts the flushes and
 * defragmentations that free the space of old log entries and discarded revisions.
 */
export class SpaceReclaimer {
  readonly #replica: ReclaimerParts;
  readonly #quota: QuotaState;
  readonly #garbageLimit = new GarbageLimit();
  #freedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The value of `store.historyFloor` (the oldest readable revision) when this class last planned a defragmentation. That
   * frees the versions below that floor, so another one is useful only after the floor has risen.
   */
  #mergedFloor = 0;
  /** `#mergedFloor` when the last defragmentation began. */
  #defragmentedFloor = 0;
  /** `store.historyFloor` when a disk was last full. */
  #fullFloor = 0;
  /** `store.historyFloor` when a disk last refused writes, until the next compaction. */
  #refusedFloor = Infinity;
  /** Whether the store is idle on a nearly full disk. Then no further write would flush a deletion, or start a merge. */
  #isIdleAndTight = false;
  /**
   * `machine.freedCount` at the last full merge. Expired leases and removed index rows leave garbage even if `historyFloor`
   * stays.
   */
  #mergedFreedCount = 0;
  /**
   * Set while a defragmentation is planned: the log index up to which the store must flush first. The flush saves
   * `historyFloor`, which tells the defragmentation which old revisions it may drop.
   */
  #mergeIndex: number | undefined;
  /** The earliest time for the next defragmentation (monotonic ms). Each one moves it forward, to give the disk a pause. */
  #restsUntilMs = 0;

  constructor(replica: ReclaimerParts, quota: QuotaState) {
    this.#replica = replica;
    this.#quota = quota;
  }

  tick(): void {
    const { space, store } = this.#replica;
    // A full disk often takes a few writes again by itself. The compaction that answers its refusal is urgent all the same.
    const isAnswer = store.historyFloor > this.#refusedFloor;
    if (isAnswer || this.#quota.staysFull || (space.isFull && space.holdsUpChanges))
      this.#fullFloor = store.historyFloor;
    if (this.#quota.isFull) this.#refusedFloor = store.historyFloor;
    else if (isAnswer || !space.isTight) this.#refusedFloor = Infinity;
    if (this.#quota.isNear || this.#isUrgent || this.#isIdleAndTight) this.#freeSpace();
    this.#limitGarbage();
  }

  /**
   * Whether a disk is full, or revisions that were discarded while one was full are still in the store. Writes may resume
   * as soon as one member has freed its space, and the others must not stop there.
   */
  get #isUrgent(): boolean {
    return this.#quota.staysFull || this.#defragmentedFloor < this.#fullFloor;
  }

  get isBusy(): boolean {
    return this.#isUrgent && this.#replica.store.waitsForSpace.size === 0 && this.hasGarbage;
  }

  /** Whether revisions were discarded that no finished defragmentation has freed. A full disk starts one. */
  get hasGarbage(): boolean {
    const { historyFloor, isCompacting } = this.#replica.store;
    return isCompacting || this.#defragmentedFloor < historyFloor;
  }

  /**
   * The reserve has a file's space for each run. So a standby with more runs than its source is full before the source is,
   * and no client notices that and deletes keys. A defragmentation leaves two runs at most.
   */
  get #needsFewerRuns(): boolean {
    const { machine, store } = this.#replica;
    return this.#quota.staysFull && machine.role.role === "following" && store.state.runs.runs.length > 2;
  }

  #limitGarbage(): void {
    const { clock, store, persister, space } = this.#replica;
    const { bytesMax, usedBytes } = this.#quota;
    const tolerance = this.#garbageLimit.toleranceAt(clock.monotonicMs(), {
      loggedBytes: persister.written.entries,
      storeBytes: fileBytesOf(store.state),
      spareBytes: Math.min(space.freeBytes, bytesMax > 0 ? bytesMax - usedBytes : Infinity),
    });
    store.tolerateGarbage(tolerance);
    this.#isIdleAndTight = tolerance === "low" && space.isTight;
  }

  #freeSpace(): void {
    const { clock, store, persister, driver, config, machine, space } = this.#replica;
    const nowMs = clock.monotonicMs();
    const pauseMs = space.holdsUpChanges && this.isBusy ? 0 : freeEveryMs;
    if (nowMs - this.#freedAtMs < pauseMs || driver.applier.isInstalling || store.failure !== undefined)
      return;
    this.#freedAtMs = nowMs;
    // Flush the memtable, so that old Raft log segments can be deleted. A segment is needed until the store has written the
    // changes from all its entries to disk.
    if (this.#quota.isNear && persister.bytes > config.limits.segmentBytes)
      driver.applier.sealUpTo(driver.applied.index);
    // A full disk gets no pause. It takes no new data, so its garbage comes to an end, and clients wait for the space.
    if (this.#isUrgent) this.#restsUntilMs = 0;
    else if (store.isCompacting && store.waitsForSpace.size === 0)
      this.#restsUntilMs = Math.max(this.#restsUntilMs, nowMs) + freeEveryMs / mergeShare;
    if (!(this.#quota.staysExceeded || this.#isUrgent || this.#isIdleAndTight) || store.isCompacting) return;
    // Defragment the store if revisions were discarded since the last time. They use disk space until their files are
    // merged, and automatic merges can miss a few large old values, because they only sample the keys. The work takes two
    // calls of this method: the first flushes the memtable, and a later one starts the defragmentation. Flushes go on
    // during a pause, because they show a large deletion to the automatic merges.
    const isResting = nowMs < this.#restsUntilMs;
    const hasNewGarbage =
      store.historyFloor > this.#mergedFloor || machine.freedCount > this.#mergedFreedCount;
    if ((hasNewGarbage || this.#needsFewerRuns) && (this.#mergeIndex === undefined || isResting)) {
      this.#mergedFreedCount = machine.freedCount;
      this.#mergedFloor = store.historyFloor;
      this.#mergeIndex = driver.applied.index;
      driver.applier.sealUpTo(this.#mergeIndex);
    } else if (this.#mergeIndex !== undefined && store.applied.index >= this.#mergeIndex && !isResting) {
      this.#mergeIndex = undefined;
      this.#defragmentedFloor = this.#mergedFloor;
      store.beginDefragment();
    }
  }
}
