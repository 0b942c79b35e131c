import type { Limits } from "../config/config.ts";
import { formatSize } from "../config/units.ts";
import type { Clock } from "../env/clock.ts";
import type { LevelDB } from "../leveldb/level-db.ts";
import { fileBytesOf } from "../leveldb/properties.ts";
import type { Persister } from "../raftlog/persister.ts";
import type { Driver } from "./driver.ts";

export interface QuotaOptions {
  readonly clock: Clock;
  /** The quota may change while the server runs. */
  readonly limits: Pick<Limits, "quotaBytes" | "segmentBytes" | "memtableBytes">;
  readonly store: LevelDB;
  readonly persister: Pick<Persister, "bytes">;
  readonly driver: Pick<Driver, "applied" | "sealUpTo" | "isInstalling">;
  readonly log: (level: "warn" | "info", line: string) => void;
}

/** Milliseconds between two attempts to free space. Each one may write a small run. */
const freeEveryMs = 1_000;
/** A flush or a merge can pass the quota for a moment. That must not cost the history, so this many ms have to pass. */
const staysExceededMs = 2_000;
/** A node that stays beyond its quota merges all runs for at most this part of the time. */
const mergeShare = 1 / 4;

/**
 * Compares the size of log and store with `limits.quotaBytes`, and frees space when it gets short. The result is no part of
 * the replicated state: the leader refuses writes before it proposes them, and every member applies all that is committed.
 */
export class Quota {
  /** While this is true, a leader refuses writes that need space. */
  isExceeded = false;
  /** Whether a shorter log has not helped. A leader then keeps as little history as it may. */
  staysExceeded = false;
  /** While this is true, the log keeps no entries for followers that are behind. */
  isTight = false;
  /** Says that the quota is exceeded, and what helps. Empty while the folder is within its quota. */
  problem = "";
  readonly #options: QuotaOptions;
  #exceededAtMs = 0;
  #freedAtMs = Number.NEGATIVE_INFINITY;
  /** The history floor for which the last merge was planned. */
  #mergedFloor = 0;
  /** The planned merge waits until the store has flushed this entry, because only a durable floor frees space. */
  #mergeIndex: number | undefined;
  /** No merge begins before this monotonic time. Each second of a merge moves it, so that the disk also has rest. */
  #restsUntilMs = 0;

  constructor(options: QuotaOptions) {
    this.#options = options;
  }

  get usedBytes(): number {
    return this.#options.persister.bytes + fileBytesOf(this.#options.store.state);
  }

  /** 0 means no quota. */
  get bytesMax(): number {
    return this.#options.limits.quotaBytes;
  }

  /** Called several times a second. */
  check(): void {
    const { bytesMax, isExceeded: wasExceeded } = this;
    if (bytesMax === 0 && !this.isTight) return;
    const { clock, store, log, limits } = this.#options;
    const { usedBytes } = this;
    // The memtables will need room on the disk before the log can drop their entries.
    const { memtableBytes, sealedBytes } = store.state;
    this.isTight =
      bytesMax > 0 && usedBytes + memtableBytes + sealedBytes > bytesMax - reserveBytesOf(limits);
    this.isExceeded = bytesMax > 0 && usedBytes > bytesMax;
    if (!wasExceeded) this.#exceededAtMs = clock.monotonicMs();
    this.staysExceeded = this.isExceeded && clock.monotonicMs() - this.#exceededAtMs >= staysExceededMs;
    this.problem = this.isExceeded
      ? `The data folder holds ${(Math.ceil((10 * usedBytes) / 2 ** 20) / 10).toFixed(1)}MiB, and its quota is ` +
        `${formatSize(bytesMax)}; delete keys, or raise limits.quotaBytes on the servers`
      : "";
    if (this.isExceeded && !wasExceeded)
      log("warn", `${this.problem}. As the leader, this node refuses writes that need space`);
    if (wasExceeded && !this.isExceeded) log("info", "The data folder is within its quota again");
    if (this.isTight) this.#freeSpace();
  }

  #freeSpace(): void {
    const { clock, store, persister, driver, limits } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#freedAtMs < freeEveryMs || driver.isInstalling || store.failure !== undefined) return;
    this.#freedAtMs = nowMs;
    // The log can drop a segment only after the store has flushed its entries.
    if (persister.bytes > limits.segmentBytes) driver.sealUpTo(driver.applied.index);
    if (store.isCompacting)
      this.#restsUntilMs = Math.max(this.#restsUntilMs, nowMs) + freeEveryMs / mergeShare;
    if (!this.staysExceeded || nowMs < this.#restsUntilMs) return;
    // The store's own merges follow an estimate, which can miss a few large values. A merge of all runs misses nothing.
    if (this.#mergeIndex === undefined && store.historyFloor > this.#mergedFloor) {
      this.#mergedFloor = store.historyFloor;
      this.#mergeIndex = driver.applied.index;
      driver.sealUpTo(this.#mergeIndex);
    } else if (this.#mergeIndex !== undefined && store.applied.index >= this.#mergeIndex) {
      this.#mergeIndex = undefined;
      store.beginCompactRange();
    }
  }
}

/**
 * With less room than this, the node keeps its log short, so that old log entries rarely cause a refusal. The reserve does
 * not grow with a large quota, because a short log can cost a lagging follower a snapshot of the whole store.
 */
function reserveBytesOf({ quotaBytes, memtableBytes, segmentBytes }: QuotaOptions["limits"]): number {
  return Math.min(quotaBytes / 4, 2 * (memtableBytes + segmentBytes));
}
