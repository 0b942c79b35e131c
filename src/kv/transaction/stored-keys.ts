import { type Bytes, compareBytes, copyBetween } from "../../lib/bytes.ts";
import type { KeyRange } from "../key-range.ts";
import { userKey, userKeysEnd } from "../keys.ts";
import type { AtSequence, StateStore, StoreIterator } from "../state-store.ts";

/** A key range of the store that contains only tombstones, from `start` (inclusive) to `end` (exclusive). */
interface DeletedPart {
  readonly start: Bytes;
  readonly end: Bytes;
}

/** When a scan passes at least this many consecutive tombstones, it remembers their range, so that later scans skip it. */
const rememberedKeysMin = 16;

/**
 * Remembers key ranges that contain only tombstones, so that a transaction scans them only once. This is safe, because the
 * store does not change during a transaction. One transaction can have thousands of range operations. If each scanned
 * millions of tombstones, the transaction could block all writes for hours.
 */
export class DeletedParts {
  /** Key ranges that contain only tombstones. They are sorted and do not overlap. */
  readonly #parts: DeletedPart[] = [];

  /** If `key` lies in a cached range of tombstones, returns the end of that range (exclusive). Otherwise undefined. */
  endAt(key: Bytes): Bytes | undefined {
    const part = this.#parts[this.#firstEndingAfter(key)];
    return part !== undefined && compareBytes(part.start, key) <= 0 ? part.end : undefined;
  }

  add(start: Bytes, end: Bytes): void {
    const parts = this.#parts;
    const from = this.#firstEndingAfter(start);
    let to = from;
    while (to < parts.length && compareBytes(parts[to]!.start, end) <= 0) to++;
    const [first, last] = [parts[from], parts[to - 1]];
    const joined =
      to === from ? { start, end } : { start: lower(first!.start, start), end: higher(last!.end, end) };
    parts.splice(from, to - from, joined);
  }

  #firstEndingAfter(key: Bytes): number {
    let [from, to] = [0, this.#parts.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(this.#parts[middle]!.end, key) <= 0) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

function lower(one: Bytes, other: Bytes): Bytes {
  return compareBytes(one, other) < 0 ? one : other;
}

function higher(one: Bytes, other: Bytes): Bytes {
  return compareBytes(one, other) > 0 ? one : other;
}

/**
 * Iterates over the store's keys from `start` on. The current key may be a tombstone, so check `isDeleted`. When the
 * iterator passes many tombstones in a row, it records their key range in the cache `deleted`. It skips the ranges that are
 * already in that cache, so the same tombstones are not scanned again.
 */
export class StoredKeys {
  readonly #iterator: StoreIterator;
  readonly #deleted: DeletedParts;
  /**
   * `#rowStart` is the first key of the current series of consecutive tombstones, and `#rowKeys` counts these tombstones.
   * The scan remembers a long series, so that later scans can skip it.
   */
  #rowStart: Bytes | undefined;
  #rowKeys = 0;

  constructor(store: StateStore, start: Bytes, deleted: DeletedParts) {
    this.#iterator = store.newIterator({ showsDeletions: true });
    this.#deleted = deleted;
    this.#iterator.seek(start);
    this.#arrive();
  }

  /** The current key; undefined after the last one. */
  get key(): Bytes | undefined {
    return this.#iterator.valid() ? this.#iterator.key() : undefined;
  }

  /** Whether the current key is a tombstone. Requires that `key` is defined. */
  get isDeleted(): boolean {
    return this.#iterator.isDeleted();
  }

  next(): void {
    this.#iterator.next();
    this.#arrive();
  }

  close(): void {
    this.#endRow();
    this.#iterator.close();
  }

  #arrive(): void {
    const iterator = this.#iterator;
    if (!iterator.valid() || !iterator.isDeleted()) return this.#endRow();
    const key = iterator.key();
    this.#rowStart ??= key;
    this.#rowKeys++;
    const end = this.#deleted.endAt(key);
    if (end === undefined) return;
    iterator.seek(end);
    this.#rowKeys += rememberedKeysMin;
    if (!iterator.valid() || !iterator.isDeleted()) this.#endRow();
  }

  #endRow(): void {
    if (this.#rowStart !== undefined && this.#rowKeys >= rememberedKeysMin)
      this.#deleted.add(this.#rowStart, this.key ?? userKeysEnd);
    this.#rowStart = undefined;
    this.#rowKeys = 0;
  }
}

/**
 * Yields the clients' keys in a range of the store, at a revision or at the present one. Undefined stands for a tombstone.
 */
export function* storedKeysIn(
  store: StateStore,
  range: KeyRange,
  at?: AtSequence,
): Generator<Bytes | undefined> {
  const end = range.end === undefined ? userKeysEnd : userKey(range.end);
  const iterator = store.newIterator({ showsDeletions: true, ...at });
  try {
    for (iterator.seek(userKey(range.start)); iterator.valid(); iterator.next()) {
      const row = iterator.row();
      if (row.compareKey(end) >= 0) return;
      yield row.isDeleted ? undefined : copyBetween(row.bytes, row.keyStart + 1, row.keyEnd);
    }
  } finally {
    iterator.close();
  }
}
