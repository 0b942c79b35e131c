import type { GarbageTolerance } from "../../leveldb/compaction/merge-policy.ts";

export interface StoreLoad {
  /** The bytes of entries that the log has written so far. */
  readonly loggedBytes: number;
  readonly storeBytes: number;
  /** How much the data directory may still grow, by the quota and by the disk. */
  readonly spareBytes: number;
}

const mebibyte = 1024 * 1024;
/**
 * The store counts as idle after a quiet period of this many ms per stored byte, because a larger store costs more to merge.
 */
const quietMsPerByte = 1_000 / mebibyte;
const [quietMsMin, quietMsMax] = [2_000, 60_000];
/** A period is quiet if its writes stay below this part of the store, or below `quietBytesMin`. */
const quietPart = 1 / 500;
const quietBytesMin = mebibyte / 4;

/**
 * Decides how much garbage a member's store keeps. Removing garbage early costs many writes, so it is done only when the
 * store is idle. Under load, a store with enough free space to double keeps more garbage to save writes.
 */
export class GarbageLimit {
  #period: { readonly sinceMs: number; readonly loggedBytes: number } | undefined;
  #isResting = false;

  toleranceAt(nowMs: number, { loggedBytes, storeBytes, spareBytes }: StoreLoad): GarbageTolerance {
    this.#period ??= { sinceMs: nowMs, loggedBytes };
    const quietMs = Math.min(Math.max(storeBytes * quietMsPerByte, quietMsMin), quietMsMax);
    const isQuiet = loggedBytes - this.#period.loggedBytes <= Math.max(storeBytes * quietPart, quietBytesMin);
    if (!isQuiet || nowMs - this.#period.sinceMs >= quietMs) {
      this.#isResting = isQuiet;
      this.#period = { sinceMs: nowMs, loggedBytes };
    }
    if (this.#isResting) return "low";
    return spareBytes > storeBytes ? "high" : "usual";
  }
}
