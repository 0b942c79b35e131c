import { hashKey } from "../../leveldb/key-hash.ts";
import type { Bytes } from "../../lib/bytes.ts";

/** With 100,000 keys, nine of ten counters are 0. */
const counters = 1 << 20;
/** A counter that has reached this value stays there, because it has lost count. */
const countMax = 255;

/** Tells quickly that a key is not in a set. It counts the keys of the set by their hashes. */
export class KeyFilter {
  /** Undefined before the first key. */
  #counts: Uint8Array | undefined;

  mayHave(key: Bytes): boolean {
    return this.#counts !== undefined && this.#counts[placeOf(key)] !== 0;
  }

  /** Counts a key that enters the set (1) or leaves it (-1). */
  count(key: Bytes, change: 1 | -1): void {
    this.#counts ??= new Uint8Array(counters);
    const at = placeOf(key);
    if (this.#counts[at] !== countMax) this.#counts[at]! += change;
  }
}

function placeOf(key: Bytes): number {
  return hashKey(key) & (counters - 1);
}
