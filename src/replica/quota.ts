import type { Limits } from "../config/config.ts";
import { formatSize } from "../config/units.ts";
import type { Clock } from "../env/clock.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import { fileBytesOf } from "../leveldb/properties.ts";
import type { Store } from "../leveldb/store.ts";
import { advice, type Dialect, worded } from "../lib/advice.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Defragmentation, Done } from "./defragmentation.ts";
import type { Driver } from "./driver.ts";
import { GarbageLimit } from "./garbage-limit.ts";
import type { ClusterSpace } from "./space/cluster-space.ts";
import type { DiskSpace } from "./space/disk-space.ts";

export interface QuotaOptions {
  readonly clock: Clock;
  /** The server's limits. Do not cache the values, because `quotaBytes` may change while the server runs. */
  readonly limits: Pick<Limits, "quotaBytes" | "segmentBytes" | "memtableBytes">;
  readonly dialect?: Dialect | undefined;
  readonly store: Store;
  readonly machine: Pick<StateMachine, "freedCount">;
  readonly persister: Pick<Persister, "bytes" | "written">;
  readonly driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling">;
  readonly space: Pick<DiskSpace, "isFull" | "isTight" | "freeBytes">;
  readonly clusterSpace: Pick<ClusterSpace, "refusal" | "retiredRefusal">;
  readonly defragmentation: Defragmentation;
  readonly log: (level: "warn" | "info", line: string) => void;
}

/** The minimum time between two attempts to free disk space, in ms. Each attempt may flush the memtable to a small file. */
const freeEveryMs = 1_000;
/**
 * The leader discards old revisions to free space only after disk usage has stayed over the quota for this many ms. So a
 * brief spike, such as during a flush or merge, does not make it discard any.
 */
const staysExceededMs = 2_000;
/** A node over its disk quota runs full compactions of its store, but spends at most this fraction of its time on them. */
const mergeShare = 1 / 4;

/**
 * Checks the disk usage of the Raft log and the store against `limits.quotaBytes`, and frees space near that limit. Only the
 * leader enforces the quota, by refusing to propose writes. Committed entries are always applied, even over the quota.
 *
 * A full disk (space/) has the same effects as an exceeded quota, so this class also reports it and frees space for it.
 */
export class Quota {
  /** Whether disk usage has been over the quota for `staysExceededMs`. If so, a leader discards old revisions early. */
  staysExceeded = false;
  /** Whether the disk of this or another voter has been full for `staysExceededMs`. */
  staysFull = false;
  /** Whether disk usage is near or over the quota. If so, old log entries are no longer kept for lagging followers. */
  isTight = false;
  /** Why a leader refuses writes that need more space, with advice for the operator. Empty if it does not. */
  problem = "";
  /** The text for `problem` if this node's own quota is exceeded, otherwise empty. */
  ownProblem = "";
  readonly defragmentation: Defragmentation;
  readonly #options: QuotaOptions;
  readonly #garbageLimit = new GarbageLimit();
  #exceededAtMs = 0;
  #fullSinceMs: number | undefined;
  #freedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The value of `store.historyFloor` (the oldest readable revision) when this class last asked the store to merge all its
   * files. A merge frees the versions below that floor, so another one is useful only after the floor has risen.
   */
  #mergedFloor = 0;
  /** Whether the store is idle on a nearly full disk. Then no further write would flush a deletion, or start a merge. */
  #isIdleAndTight = false;
  /**
   * `machine.freedCount` at the last full merge. Expired leases and removed index rows leave garbage even if `historyFloor`
   * stays.
   */
  #mergedFreedCount = 0;
  /**
   * Set while a full compaction is planned: the log index up to which the store must flush before the compaction starts. The
   * flush comes first because it saves `historyFloor`. The compaction needs that value to know which old revisions it may
   * drop.
   */
  #mergeIndex: number | undefined;
  /**
   * The earliest time for the next full compaction (monotonic ms). Each compaction moves this time forward, so that the disk
   * gets a pause between compactions.
   */
  #restsUntilMs = 0;

  constructor(options: QuotaOptions) {
    this.#options = options;
    this.defragmentation = options.defragmentation;
  }

  get isExceeded(): boolean {
    return this.problem !== "";
  }

  get usedBytes(): number {
    return this.#options.persister.bytes + fileBytesOf(this.#options.store.state);
  }

  /** The disk quota in bytes, or 0 if there is none. */
  get bytesMax(): number {
    return this.#options.limits.quotaBytes;
  }

  /**
   * Compares disk usage with the quota, and updates `isTight`, `isExceeded`, `staysExceeded` and `problem`. Frees space if
   * the usage is near or above the quota. Called several times a second.
   */
  tick(): void {
    const { log, clusterSpace } = this.#options;
    const wasExceeded = this.ownProblem !== "";
    if (this.bytesMax > 0 || this.isTight) this.#checkOwn();
    this.problem = this.ownProblem || clusterSpace.refusal;
    if (this.ownProblem !== "" && !wasExceeded)
      log("warn", `${this.problem}. As the leader, this node refuses writes that need space`);
    if (wasExceeded && this.ownProblem === "") log("info", "The data directory is within its quota again");
    this.#checkDisks();
    if (this.isTight || this.staysFull || this.#isIdleAndTight) this.#freeSpace();
    this.#limitGarbage();
    this.defragmentation.check();
  }

  /** Frees all space that can be freed. Calls `done` when `isExceeded` shows the effect. */
  reclaim(done: Done): void {
    this.defragmentation.request(done);
  }

  #checkOwn(): void {
    const { clock, store, limits } = this.#options;
    const { usedBytes, bytesMax } = this;
    // Count the memtables as used disk space too. A flush will write their data to table files before the node can delete it
    // from the Raft log, so for a while the data is on disk twice.
    const { memtableBytes, sealedBytes } = store.state;
    this.isTight =
      bytesMax > 0 && usedBytes + memtableBytes + sealedBytes > bytesMax - reserveBytesOf(limits);
    const isExceeded = bytesMax > 0 && usedBytes > bytesMax;
    if (this.ownProblem === "") this.#exceededAtMs = clock.monotonicMs();
    this.staysExceeded = isExceeded && clock.monotonicMs() - this.#exceededAtMs >= staysExceededMs;
    this.ownProblem = isExceeded
      ? `The data directory holds ${(Math.ceil((10 * usedBytes) / 2 ** 20) / 10).toFixed(1)}MiB, and its quota is ` +
        `${formatSize(bytesMax)}; ${worded(advice.freeSpace, this.#options.dialect)}; ` +
        "kvraft du shows what takes the space"
      : "";
  }

  #checkDisks(): void {
    const { clock, space, clusterSpace } = this.#options;
    const isFull = space.isFull || (clusterSpace.refusal !== "" && clusterSpace.retiredRefusal === "");
    this.#fullSinceMs = isFull ? (this.#fullSinceMs ?? clock.monotonicMs()) : undefined;
    this.staysFull =
      this.#fullSinceMs !== undefined && clock.monotonicMs() - this.#fullSinceMs >= staysExceededMs;
  }

  #limitGarbage(): void {
    const { clock, store, persister, space } = this.#options;
    const tolerance = this.#garbageLimit.toleranceAt(clock.monotonicMs(), {
      loggedBytes: persister.written.entries,
      storeBytes: fileBytesOf(store.state),
      spareBytes: Math.min(space.freeBytes, this.bytesMax > 0 ? this.bytesMax - this.usedBytes : Infinity),
    });
    store.tolerateGarbage(tolerance);
    this.#isIdleAndTight = tolerance === "low" && space.isTight;
  }

  #freeSpace(): void {
    const { clock, store, persister, driver, limits, machine } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#freedAtMs < freeEveryMs || driver.isInstalling || store.failure !== undefined) return;
    this.#freedAtMs = nowMs;
    // Flush the memtable, so that old Raft log segments can be deleted. A segment is needed until the store has written the
    // changes from all its entries to disk.
    if (this.isTight && persister.bytes > limits.segmentBytes) driver.sealUpTo(driver.applied.index);
    if (store.isCompacting && store.waitsForSpace.size === 0)
      this.#restsUntilMs = Math.max(this.#restsUntilMs, nowMs) + freeEveryMs / mergeShare;
    const refusesWrites = this.staysExceeded || this.staysFull;
    if (!(refusesWrites || this.#isIdleAndTight) || store.isCompacting || nowMs < this.#restsUntilMs) return;
    // Run a full compaction of the store if revisions were discarded since the last one. They use disk space until their
    // files are compacted, and automatic compaction can miss a few large old values, because it only samples the keys.
    // The work takes two calls of this method: the first flushes the memtable, and a later one starts the compaction.
    const hasGarbage = store.historyFloor > this.#mergedFloor || machine.freedCount > this.#mergedFreedCount;
    if (this.#mergeIndex === undefined && hasGarbage) {
      this.#mergedFreedCount = machine.freedCount;
      this.#mergedFloor = store.historyFloor;
      this.#mergeIndex = driver.applied.index;
      driver.sealUpTo(this.#mergeIndex);
    } else if (this.#mergeIndex !== undefined && store.applied.index >= this.#mergeIndex) {
      this.#mergeIndex = undefined;
      if (refusesWrites) store.beginCompactRange();
      else store.beginDefragment();
    }
  }
}

/**
 * Returns how many bytes of the disk quota the node tries to keep free. If less is free, the node compacts its Raft log
 * early, to avoid having to refuse writes. The reserve is small because early compaction has a cost: with a shorter log,
 * more followers need a snapshot.
 */
function reserveBytesOf({ quotaBytes, memtableBytes, segmentBytes }: QuotaOptions["limits"]): number {
  return Math.min(quotaBytes / 4, 2 * (memtableBytes + segmentBytes));
}
