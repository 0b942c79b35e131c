import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { hashKey } from "../../lib/key-hash.ts";

/**
 * The number of counters in a `KeyFilter`. If the filter holds 100,000 keys, `mayHave` wrongly returns true for about 10% of
 * all other keys.
 */
const counters = 1 << 20;
/**
 * The maximum of a counter, which has one byte. A counter that reaches this value is never decremented again, because the
 * true count may be higher.
 */
const countMax = 255;

/** A counting Bloom filter with one hash function. It tells quickly whether a key is certainly absent from a set of keys. */
export class KeyFilter {
  /** The number of keys in each hash bucket. Allocated when the first key is added. */
  #counts: Uint8Array | undefined;

  mayHave(key: Bytes): boolean {
    return this.#counts !== undefined && this.#counts[placeOf(key)] !== 0;
  }

  /** Adds `key` to the filter if `change` is 1, or removes it if `change` is -1. */
  count(key: Bytes, change: 1 | -1): void {
    this.#counts ??= new Uint8Array(counters);
    const at = placeOf(key);
    assert(this.#counts[at]! + change >= 0, "only a key that was added is removed");
    if (this.#counts[at] !== countMax) this.#counts[at]! += change;
  }
}

function placeOf(key: Bytes): number {
  return hashKey(key) & (counters - 1);
}
