import type { KeyHead, WholeHead } from "../../leveldb/record.ts";
import { type Bytes, copyBetween, equalBytes } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { effortOf } from "../../wire/state-limits.ts";
import { userKey, userKeysEnd } from "../keys.ts";
import type { ReadState } from "../state.ts";
import type { AtSequence, StoredRow, StoreIterator } from "../state-store.ts";
import { type RowFilter, StoreWalk } from "../store-walk.ts";
import { PassedTombstones } from "./passed-tombstones.ts";

/** What a transaction can read of a key, from the cheapest to the dearest. */
export interface Parts {
  readonly head: KeyHead;
  readonly wholeHead: WholeHead;
  readonly record: KeyRecord;
}

/**
 * The clients' keys in the store, as one transaction reads them. The store does not change meanwhile, so what was read of
 * the last key is remembered.
 */
export class StoredKeys {
  readonly spend: (effort: number) => void;
  readonly #state: ReadState;
  #tombstones: PassedTombstones | undefined;
  #key: Bytes | undefined;
  /** The iterator of a range scan, while it is on `#key`. Reading its row saves a lookup. */
  #iterator: StoreIterator | undefined;
  #parts: { -readonly [Part in keyof Parts]?: Parts[Part] | null } = {};

  /** `spend` is called only for keys that all replicas have, so that all reach `effortMax` at the same key. */
  constructor(state: ReadState, spend: (effort: number) => void) {
    this.spend = spend;
    this.#state = state;
  }

  /** Prepares `get`. Returns false if the transaction must pause and call this again. */
  load(key: Bytes, part: keyof Parts): boolean {
    this.#turnTo(key);
    return this.#parts[part] !== undefined || this.#state.waits.attempt(this.#load, part);
  }

  get<Part extends keyof Parts>(key: Bytes, part: Part): Parts[Part] | undefined {
    this.#turnTo(key);
    this.#load(part);
    return (this.#parts[part] as Parts[Part] | null) ?? undefined;
  }

  /** Yields the keys of a range, at a revision or at the present one. Undefined is a chance to pause. */
  *keysIn(
    range: KeyRange,
    at?: AtSequence,
    spend = this.spend,
    filter?: RowFilter,
  ): Generator<Bytes | undefined, void> {
    const end = range.end === undefined ? userKeysEnd : userKey(range.end);
    const walk = new StoreWalk(this.#state, userKey(range.start), { readsHeads: true, ...at });
    const { iterator } = walk;
    const passes: RowFilter | undefined =
      filter &&
      ((row) => {
        if (iterator.compareKey(end) >= 0) return false;
        if (row.isDeleted) return !iterator.hasNewer();
        if (!filter(row)) return false;
        spend((row.keyEnd - row.keyStart) * effortOf.keyByte);
        return true;
      });
    try {
      for (;;) {
        while (!walk.arrive()) yield undefined;
        const jumpedSince = iterator.takeJumpedSince();
        if (!iterator.valid() || iterator.compareKey(end) >= 0)
          return this.#tombstones?.stopAt(end, jumpedSince);
        const [key, isMissing] = [iterator.key(), iterator.isDeleted()];
        walk.leave(isMissing ? undefined : passes);
        if (isMissing && !iterator.hasNewer()) this.#passTombstone(walk, jumpedSince, at);
        else {
          this.#tombstones?.stopAt(key, jumpedSince);
          spend(key.length * effortOf.keyByte + (isMissing ? effortOf.laterKey : 0));
        }
        const found = isMissing ? undefined : copyBetween(key, 1, key.length);
        if (found !== undefined && at === undefined) this.#turnTo(found, iterator);
        yield found;
        this.#iterator = undefined;
      }
    } finally {
      this.#iterator = undefined;
      this.#tombstones?.walkEnded();
      walk.close();
    }
  }

  #passTombstone(walk: StoreWalk, jumpedSince: number, at: AtSequence | undefined): void {
    const { iterator } = walk;
    this.#tombstones ??= new PassedTombstones();
    const end = this.#tombstones.endOf(iterator.key(), at?.sequence ?? Number.POSITIVE_INFINITY);
    if (end === undefined)
      return this.#tombstones.add(iterator.key(), Math.max(jumpedSince, iterator.row().modified));
    this.#tombstones.stopAt(iterator.key(), jumpedSince);
    walk.jumpTo(end);
  }

  #turnTo(key: Bytes, iterator?: StoreIterator): void {
    if (this.#key !== undefined && equalBytes(key, this.#key)) return;
    this.#key = key;
    this.#iterator = iterator;
    this.#parts = {};
  }

  #takeRow(row: StoredRow, part: keyof Parts): void {
    const { created, modified, count, lease, expires, valueStart, valueEnd, valueBytes } = row;
    if (part !== "record") this.#parts[part] = { created, modified, count, lease, expires, valueBytes };
    else if (valueEnd - valueStart === valueBytes)
      this.#parts.record = {
        value: copyBetween(row.bytes, valueStart, valueEnd),
        created,
        modified,
        count,
        lease,
        expires,
      };
  }

  readonly #load = (part: keyof Parts): void => {
    const parts = this.#parts;
    if (parts[part] === undefined && this.#iterator !== undefined) this.#takeRow(this.#iterator.row(), part);
    if (parts[part] !== undefined) return;
    const { store } = this.#state;
    const key = userKey(this.#key!);
    if (part === "head") parts.head = parts.wholeHead ?? store.getHead(key) ?? null;
    else if (part === "wholeHead") parts.wholeHead = store.getWholeHead(key) ?? null;
    else parts.record = store.getRecord(key) ?? null;
  };
}
