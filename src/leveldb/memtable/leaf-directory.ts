import type { Bytes } from "../../lib/bytes.ts";
import { headOf } from "../key-head.ts";

/**
 * Number of bytes that `LeafDirectory` caches of each key. This is enough to tell apart keys with a long common prefix,
 * such as `/services/web/`.
 */
export const directoryKeyBytes = 32;
const keyWords = directoryKeyBytes / 4;

/**
 * Speeds up the binary search over the leaves of a memtable's index. It caches a part of each leaf's first key: the
 * `directoryKeyBytes` bytes after the common key prefix, padded with zeros. All these parts are in one array that fits into
 * the CPU cache. Most comparisons then do not have to read the full key.
 */
export class LeafDirectory {
  #words = new Uint32Array(keyWords);
  #count = 1;
  readonly #wanted = new Uint32Array(keyWords);

  /** Makes room for a new leaf at position `leaf`. */
  insert(leaf: number): void {
    const used = this.#count++ * keyWords;
    if (used === this.#words.length) {
      const grown = new Uint32Array(2 * used);
      grown.set(this.#words);
      this.#words = grown;
    }
    this.#words.copyWithin((leaf + 1) * keyWords, leaf * keyWords, used);
  }

  /** Caches `key` as the first key of leaf number `leaf`. Omits the common key prefix, which is `skipped` bytes long. */
  set(leaf: number, key: Bytes, skipped: number): void {
    writeWords(this.#words, leaf * keyWords, key, skipped);
  }

  /** Sets the key that `compare` searches for. All keys share their first `skipped` bytes, so those bytes are ignored. */
  lookFor(key: Bytes, skipped: number): void {
    writeWords(this.#wanted, 0, key, skipped);
  }

  /**
   * Compares the first key of `leaf` with the search key set by `lookFor`. Returns a negative number if the leaf's key is
   * smaller, and a positive one if it is larger. Only the cached bytes of the keys are compared, so if the result is 0, the
   * caller must compare the full keys.
   */
  compare(leaf: number): number {
    for (let at = 0; at < keyWords; at++) {
      const word = this.#words[leaf * keyWords + at]!;
      if (word !== this.#wanted[at]) return word < this.#wanted[at]! ? -1 : 1;
    }
    return 0;
  }
}

function writeWords(words: Uint32Array, offset: number, key: Bytes, skipped: number): void {
  for (let at = 0, from = skipped; at < keyWords; at++, from += 4)
    words[offset + at] = from < key.length ? headOf(key, from, key.length) : 0;
}
