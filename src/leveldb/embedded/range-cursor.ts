import { type Bytes, compareBytes, concatBytes, copyBytes } from "../../lib/bytes.ts";
import { type Data, keyBytesOf } from "./data.ts";
import type { LevelDBIterator } from "./iterator.ts";

/**
 * A key range, given as the range options of the package abstract-level. If both `gte` and `gt` are set, `gt` is ignored. If
 * both `lte` and `lt` are set, `lt` is ignored.
 */
export interface LevelRange {
  readonly gt?: Data | undefined;
  readonly gte?: Data | undefined;
  readonly lt?: Data | undefined;
  readonly lte?: Data | undefined;
  readonly reverse?: boolean | undefined;
}

/** Moves an iterator through a range, in one direction. Only `advance` reads from the disk. */
export class RangeCursor {
  readonly iterator: LevelDBIterator;
  /** The range includes `#start` and excludes `#end`. Undefined means no limit. */
  readonly #start: Bytes | undefined;
  readonly #end: Bytes | undefined;
  readonly #isReverse: boolean;
  #state: "seeking" | "moving" | "ended" = "seeking";
  /**
   * Where the next seek goes. A forward cursor moves to the first key at or after `#from`. A reverse cursor moves to the
   * last key before `#from`.
   */
  #from: Bytes | undefined;

  constructor({ gt, gte, lt, lte, reverse }: LevelRange, newIterator: () => LevelDBIterator) {
    this.#start = copyOf(gte) ?? successorOf(gt);
    this.#end = successorOf(lte) ?? copyOf(lt);
    this.#isReverse = reverse === true;
    this.#from = this.#isReverse ? this.#end : this.#start;
    this.iterator = newIterator();
  }

  /** Makes the next `advance` start at `target`. If `target` is outside of the range, `advance` returns false. */
  seek(target: Data): void {
    const key = keyBytesOf(target);
    const isInside =
      (this.#start === undefined || compareBytes(key, this.#start) >= 0) &&
      (this.#end === undefined || compareBytes(key, this.#end) < 0);
    this.#state = isInside ? "seeking" : "ended";
    this.#from = this.#isReverse ? successorOf(key) : copyOf(key);
  }

  /** Moves the iterator to the next key of the range, in the cursor's direction. Returns false if there is none. */
  advance(): boolean {
    const { iterator } = this;
    if (this.#state === "ended") return false;
    if (this.#state === "seeking") this.#moveToFirst();
    else if (!iterator.valid()) throw iterator.status();
    else if (this.#isReverse) iterator.prev();
    else iterator.next();
    const isFound = iterator.valid() && this.#isBeforeLimit();
    this.#state = isFound ? "moving" : "ended";
    return isFound;
  }

  #moveToFirst(): void {
    const { iterator } = this;
    if (this.#from === undefined) return this.#isReverse ? iterator.seekToLast() : iterator.seekToFirst();
    iterator.seek(this.#from);
    if (!this.#isReverse) return;
    if (iterator.valid()) iterator.prev();
    else iterator.seekToLast();
  }

  #isBeforeLimit(): boolean {
    if (this.#isReverse) return this.#start === undefined || this.iterator.compareKey(this.#start) >= 0;
    return this.#end === undefined || this.iterator.compareKey(this.#end) < 0;
  }
}

/** Returns the bounds of a range in memory of their own, which the caller of a method cannot change. */
export function copyOfRange({ gt, gte, lt, lte }: LevelRange): LevelRange {
  return { gt: copyOf(gt), gte: copyOf(gte), lt: copyOf(lt), lte: copyOf(lte) };
}

const zeroByte = new Uint8Array(1);

function copyOf(key: Data | undefined): Bytes | undefined {
  return key === undefined || key === null ? undefined : copyBytes(keyBytesOf(key));
}

/** Returns the smallest key that sorts after `key`, which is `key` followed by a zero byte. */
function successorOf(key: Data | undefined): Bytes | undefined {
  return key === undefined || key === null ? undefined : concatBytes([keyBytesOf(key), zeroByte]);
}
