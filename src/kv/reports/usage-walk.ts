import type { ShownRow } from "../../leveldb/read/shown-row.ts";
import type { VersionVisitor } from "../../leveldb/read/version-walk.ts";
import type { Store } from "../../leveldb/store.ts";
import { type Bytes, compareBytes, compareRange, copyBetween } from "../../lib/bytes.ts";
import { keySeparatorOf } from "../../lib/key-separators.ts";
import { isInRange, rangeWithin } from "../../wire/key-range.ts";
import {
  addSize,
  largestKeysMax,
  type NamedSize,
  spaceOf,
  type UsagePage,
  type UsageRequest,
} from "../../wire/reports/usage-page.ts";
import { userKey, userKeysEnd } from "../keys.ts";
import { GrantedRights } from "../users/granted-rights.ts";
import { allKeys, type Rights } from "../users/permissions.ts";

/** A slice visits so many rows, which takes a millisecond or two. Each 256 bytes that it reads count as one more. */
const sliceRows = 2048;
const pageBytesMax = 64 * 1024;
const newest = Number.MAX_SAFE_INTEGER;

/** Measures one page in slices. It holds nothing of the store between them, and sees each key as it is at that moment. */
export class UsageWalk implements VersionVisitor {
  /** The key that is being measured, in the store's form. */
  key: Bytes;
  below: number;
  end = userKeysEnd;
  readonly #size = { keys: 0, liveBytes: 0, historyBytes: 0 };
  readonly #request: UsageRequest;
  readonly #separators: Bytes;
  readonly #prefixes: NamedSize[] = [];
  readonly #largest: NamedSize[] = [];
  #isDone = false;
  #floor = 0;
  #rowsLeft = 0;
  #pageBytes = 0;

  constructor(request: UsageRequest, separators: Bytes) {
    const { prefix, place } = request;
    this.#request = request;
    this.#separators = separators;
    this.key = userKey(place?.name ?? prefix);
    this.below = place?.below ?? newest;
    if (place !== undefined)
      this.#size = { keys: place.keys, liveBytes: place.liveBytes, historyBytes: place.historyBytes };
  }

  get isPageFull(): boolean {
    return this.#isDone || this.#pageBytes >= pageBytesMax;
  }

  get page(): Omit<UsagePage, "diskBytes"> {
    const next = this.#isDone ? undefined : { ...this.#size, name: this.key.subarray(1), below: this.below };
    return { prefixes: this.#prefixes, largest: this.#largest, next };
  }

  /** Visits only readable keys, because even the place of the next page names a key. After a ColdRead it can go on. */
  slice(store: Pick<Store, "walkVersions" | "historyFloor">, rights: Rights): void {
    const { prefix } = this.#request;
    const own = this.key.subarray(1);
    const from = compareBytes(own, prefix) < 0 ? prefix : own;
    const whole = rights.mayUse("read", allKeys) ? allKeys : undefined;
    const readable = rights instanceof GrantedRights ? rights.readableFrom(from) : whole;
    if (readable === undefined) return this.#finish();
    const range = rangeWithin(
      prefix,
      compareBytes(readable.start, from) > 0 ? readable.start : from,
      readable.end,
    );
    if (!isInRange(range, range.start)) return this.#finish();
    if (!isInRange(range, own)) this.nextKey(userKey(range.start));
    this.end = range.end === undefined ? userKeysEnd : userKey(range.end);
    this.#floor = store.historyFloor;
    this.#rowsLeft = sliceRows;
    if (!store.walkVersions(this)) return;
    if (range.end === undefined) this.#finish();
    else this.nextKey(this.end);
  }

  version(row: ShownRow, sequence: number): boolean {
    const keyBytes = this.key.length - 1;
    if (sequence < this.below) {
      if (row.isDeleted) this.#size.historyBytes += sequence > this.#floor ? keyBytes : 0;
      else if (this.below === newest) {
        this.#size.keys = 1;
        this.#size.liveBytes = keyBytes + row.valueBytes;
      } else if (this.below > this.#floor) this.#size.historyBytes += keyBytes + row.valueBytes;
      this.below = sequence;
    }
    this.#rowsLeft -= 1 + ((keyBytes + (row.isDeleted ? 0 : row.valueEnd - row.valueStart)) >> 8);
    return this.#rowsLeft > 0 && !this.isPageFull;
  }

  nextKey(key: Bytes): void {
    const size = this.#size;
    if (size.keys + size.historyBytes > 0) {
      addSize(this.#prefixSum(), size);
      this.#rank();
    }
    size.keys = size.liveBytes = size.historyBytes = 0;
    this.key = key;
    this.below = newest;
  }

  #finish(): void {
    this.nextKey(userKeysEnd);
    this.#isDone = true;
  }

  #prefixSum(): NamedSize {
    const { key } = this;
    let end = Math.min(key.length, 1 + this.#request.prefix.length);
    const separator = keySeparatorOf(key, this.#separators, 1);
    // A separator at the very start of a key ends no prefix.
    for (let at = Math.max(2, end), left = this.#request.depth; left > 0 && at < key.length; at++) {
      if (key[at] !== separator) continue;
      end = at + 1;
      left--;
    }
    const last = this.#prefixes.at(-1);
    if (last !== undefined && compareRange(key, 1, end, last.name) === 0) return last;
    this.#pageBytes += end + 8;
    this.#prefixes.push({ name: copyBetween(key, 1, end), keys: 0, liveBytes: 0, historyBytes: 0 });
    return this.#prefixes.at(-1)!;
  }

  #rank(): void {
    const largest = this.#largest;
    let at = largest.length;
    while (at > 0 && spaceOf(largest[at - 1]!) < spaceOf(this.#size)) at--;
    if (at === largestKeysMax) return;
    largest.splice(at, 0, { name: copyBetween(this.key, 1, this.key.length), ...this.#size });
    this.#pageBytes += this.key.length - 1;
    if (largest.length > largestKeysMax) this.#pageBytes -= largest.pop()!.name.length;
  }
}
