import type { Bytes } from "../../lib/bytes.ts";
import { headOf } from "../key-head.ts";

/** The directory has this many bytes of each key. Real keys often share 10 to 20 bytes, such as `/services/web/`. */
export const directoryKeyBytes = 32;
const keyWords = directoryKeyBytes / 4;

/**
 * The beginning of the first key of each leaf of a memtable's index, padded with zeros. All keys are in one array, which
 * stays in the processor's cache. So the search for a leaf rarely has to read a leaf or an entry.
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

  /** Stores the first key of a leaf, without its first `skipped` bytes. */
  set(leaf: number, key: Bytes, skipped: number): void {
    writeWords(this.#words, leaf * keyWords, key, skipped);
  }

  /** Sets the key that `compare` uses, without its first `skipped` bytes. */
  lookFor(key: Bytes, skipped: number): void {
    writeWords(this.#wanted, 0, key, skipped);
  }

  /** Negative if the leaf's first key is before the key of `lookFor`, positive if after, 0 if the stored bytes are equal. */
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
