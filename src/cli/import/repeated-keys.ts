/** Finds the keys that an input has more than once, in bounded memory. */
import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { abridged } from "../../lib/text.ts";
import { quoteWord } from "../output/quoting.ts";
import { damaged, type ImportedPut, type Reading } from "./reading.ts";

/** The first keys of an input are remembered, and every key is compared with those. */
export const rememberedKeysMax = 1_000_000;
/** A hash table with linear probing. It takes 32 MiB, which the system provides only as they are used. */
const slots = 2 ** 21;

export const repeatedAdvice = "give --repeated first or --repeated last to choose one";

export class RepeatedKeys {
  readonly #reading: Reading;
  readonly #keyHashes = new BigUint64Array(slots);
  readonly #valueHashes = new Uint32Array(slots);
  /** 0 marks a free slot. */
  readonly #lines = new Uint32Array(slots);
  #count = 0;
  /** The last key, while all keys have ascended. That proves them distinct, as in an export of any size. */
  #highest: Bytes | undefined = emptyBytes;

  constructor(reading: Reading) {
    this.#reading = reading;
  }

  /** Returns whether an earlier line has the key. Throws if that line has another value, unless --repeated chooses. */
  isRepeated({ key, value, expires, ttlMs }: ImportedPut, line: number): boolean {
    const { repeated } = this.#reading.options;
    const keyHash = Bun.hash.wyhash(key);
    const lifetime = expires === undefined && ttlMs === undefined ? 0 : Bun.hash.crc32(`${expires} ${ttlMs}`);
    const valueHash = Bun.hash.xxHash32(value, lifetime);
    const isHighest =
      this.#highest !== undefined && (this.#count === 0 || compareBytes(key, this.#highest) > 0);
    this.#highest = isHighest ? key : undefined;
    let slot = Number(BigInt.asUintN(32, keyHash)) % slots;
    while (this.#lines[slot] !== 0 && this.#keyHashes[slot] !== keyHash) slot = (slot + 1) % slots;
    if (this.#lines[slot] !== 0) {
      if (repeated !== undefined || this.#valueHashes[slot] === valueHash) return true;
      const name = abridged(quoteWord(key), 200);
      throw damaged(
        `the key ${name} has another value or expiry in line ${this.#lines[slot]}; ${repeatedAdvice}`,
      );
    }
    if (++this.#count <= rememberedKeysMax) {
      this.#keyHashes[slot] = keyHash;
      this.#valueHashes[slot] = valueHash;
      this.#lines[slot] = line;
    } else if (!isHighest && this.#count > rememberedKeysMax + 1) this.#cannotCheck(line);
    return false;
  }

  #cannotCheck(line: number): void {
    const { repeated } = this.#reading.options;
    const limit = `only the first ${rememberedKeysMax} keys are remembered`;
    if (repeated === "first")
      throw damaged(
        `${limit}, so --repeated first cannot continue; sort the input by key, and remove the repeated keys`,
      );
    if (repeated === undefined)
      this.#reading.warn(line, `${limit}; if a later key is repeated, its last value wins`);
  }
}
