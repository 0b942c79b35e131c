import { type Bytes, compareBytes, compareRange, equalBytes } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { endless, type KeyRecord, type Lifetime } from "../../wire/key-record.ts";
import { effortOf } from "../../wire/state-limits.ts";
import type { OnChange } from "../execution.ts";
import { userKey } from "../keys.ts";
import type { StateStore } from "../state-store.ts";
import type { RowFilter } from "../store-walk.ts";
import type { Parts, StoredKeys } from "./stored-keys.ts";

/** A key's lease and expiry, and whether the key is pinned to the lease. */
export interface HeldLifetime extends Lifetime {
  readonly isPinned?: boolean;
}

/** The latest pending put or deletion of one key in a running transaction. */
export interface BufferedChange {
  /** The key as the store holds it: the client's key with the prefix that marks clients' data. */
  readonly key: Bytes;
  /** The key as the client sees it, without the store's prefix. */
  readonly userKey: Bytes;
  /** Undefined when the key is deleted. */
  readonly value: Bytes | undefined;
  readonly lifetime: HeldLifetime;
  /**
   * True if the transaction deleted the key and then put it again. The key then counts as new: its creation revision
   * (`created`) and its version count (`count`) are reset.
   */
  readonly isNewLife: boolean;
  /** Whether the key existed before the transaction. Undefined if that has not been looked up. */
  readonly isStored: boolean | undefined;
  /** The position of this change in the transaction: later changes have higher numbers. */
  readonly order: number;
}

/**
 * The deletion of many stored keys, which the buffer does not list one by one. It leaves alone the keys that have a
 * `BufferedChange`.
 */
export interface BulkDeletion {
  has(key: Bytes): boolean;
  /** Yields the keys in order, without those that an earlier clearance has deleted. Undefined is a chance to pause. */
  keys(): Iterable<Bytes | undefined>;
  readonly count: number;
  /** Its position among the changes. */
  readonly order: number;
}

/** What a `ChangeBuffer` needs from its transaction. */
export interface BufferOwner {
  /** The transaction's reader of the store, which all its buffers share. */
  readonly stored: StoredKeys;
  /** Called when a scan passes a key that a change, a clearance or its time has ended, to count that work. */
  passed(by: "change" | "clearance" | "time"): void;
  readonly mayHaveOverdue: boolean;
  /** A stored key for which this is true counts as missing. */
  isOverdue(key: Bytes): boolean;
  /** Prepares `isOverdue`. Returns false if the transaction must pause and call this again. */
  mayAskOverdue(key: Bytes): boolean;
}

/**
 * One entry of the undo log. `change` is the buffered change that `key` had before, which `undoTo` restores. It is undefined
 * if the transaction had not changed the key before.
 */
interface Undo {
  readonly key: Bytes;
  readonly change: BufferedChange | undefined;
}

/**
 * Buffers the puts and deletions of one transaction. Reads through this class see the buffered changes on top of the store.
 * The store itself changes only in `write`.
 */
export class ChangeBuffer {
  /** The revision that the changes will have. */
  readonly #revision: number;
  readonly #owner: BufferOwner;
  readonly clearances: BulkDeletion[] = [];
  /** The changes so far, in the order of their keys. */
  readonly #changes: BufferedChange[] = [];
  readonly #undo: (Undo | "clearance")[] = [];
  #readBytes = 0;
  #headBytes = 0;
  #changesMade = 0;
  #lastPlace = 0;

  constructor(revision: number, owner: BufferOwner) {
    this.#revision = revision;
    this.#owner = owner;
  }

  /** Bytes of the values of the keys that were read from the store. They count also if only a head was read. */
  get readBytes(): number {
    return this.#readBytes;
  }

  /** The part of `readBytes` that belongs to keys of which only a head was read. */
  get headBytes(): number {
    return this.#headBytes;
  }

  get(key: Bytes): Bytes | undefined {
    const change = this.#find(key);
    return change === undefined ? this.#read(key, "record")?.value : change.value;
  }

  has(key: Bytes): boolean {
    const change = this.#find(key);
    return (change === undefined ? this.#read(key, "head") : change.value) !== undefined;
  }

  /** Returns the `part` of a key, or more. */
  getPart<Part extends keyof Parts>(key: Bytes, part: Part): Parts[Part] | KeyRecord | undefined {
    const change = this.#find(key);
    if (change === undefined) return this.#read(key, part);
    if (change.value === undefined) return undefined;
    const older = change.isNewLife ? undefined : this.#readStored(key, "wholeHead");
    return {
      value: change.value,
      created: older?.created ?? this.#revision,
      modified: this.#revision,
      count: (older?.count ?? 0) + 1,
      ...change.lifetime,
    };
  }

  /** Whether a read of this key leaves its stored value alone. */
  hidesStored(key: Bytes): boolean {
    return this.#find(key) !== undefined || this.isCleared(key) || this.#owner.isOverdue(key);
  }

  getRecord(key: Bytes): KeyRecord | undefined {
    return this.getPart(key, "record");
  }

  /** Returns the lease and expiry that the transaction has given to a key; undefined when it has not changed the key. */
  changedLifetime(key: Bytes): HeldLifetime | undefined {
    return this.#find(key)?.lifetime;
  }

  /** Sets the value of a key. The bytes of `value` must not change until `write` was called. */
  put(key: Bytes, value: Bytes, lifetime: HeldLifetime): void {
    const before = this.#find(key);
    const wasCleared = before === undefined && this.isCleared(key) && this.#isStored(key);
    const isNewLife =
      wasCleared || (before !== undefined && (before.value === undefined || before.isNewLife));
    const isStored = wasCleared || before?.isStored;
    const order = ++this.#changesMade;
    this.#become({ key: userKey(key), userKey: key, value, lifetime, isNewLife, isStored, order }, before);
  }

  /** Deletes a key. The key has to exist. */
  delete(key: Bytes): void {
    const before = this.#find(key);
    // Find out whether the key existed before this transaction. The caller guarantees that it exists now. So if the
    // transaction has not changed it yet (`before` is undefined), it must be in the store, and no lookup is needed.
    const isStored =
      before === undefined ||
      (before.isStored ??
        (this.isCleared(key) ? this.#isStored(key) : this.#read(key, "head") !== undefined));
    const order = ++this.#changesMade;
    this.#become(
      {
        key: userKey(key),
        userKey: key,
        value: undefined,
        lifetime: endless,
        isNewLife: false,
        isStored,
        order,
      },
      before,
    );
  }

  clear(clearance: Omit<BulkDeletion, "order">): void {
    this.clearances.push({ ...clearance, order: ++this.#changesMade });
    this.#undo.push("clearance");
  }

  /** Whether a clearance covers the key. A `BufferedChange` of the key takes precedence. */
  isCleared(key: Bytes): boolean {
    return this.clearances.length > 0 && this.clearances.some((clearance) => clearance.has(key));
  }

  /** The number of changes so far. Pass it to `undoTo` to roll back all later changes. */
  get mark(): number {
    return this.#undo.length;
  }

  /** Keeps the first `mark` changes, and rolls back all later ones. */
  undoTo(mark: number): void {
    while (this.#undo.length > mark) {
      const undo = this.#undo.pop()!;
      if (undo === "clearance") {
        this.clearances.pop();
        continue;
      }
      const { key, change } = undo;
      const at = this.#placeOf(key);
      if (change === undefined) this.#changes.splice(at, 1);
      else this.#changes[at] = change;
    }
  }

  /**
   * Yields the keys in `range` in order, with the buffered changes applied. Yields undefined for each deleted key, so that
   * the caller can pause in a long series of tombstones. The caller may put or delete the key just yielded.
   *
   * `filter` is offered stored keys that nothing can hide, each at its place in the order. What it takes counts as read.
   */
  *keysIn(range: KeyRange, filter?: RowFilter): IterableIterator<Bytes | undefined> {
    const changes = this.#changes;
    let at = this.#placeOf(range.start);
    const isBefore = (end: Bytes | undefined) =>
      at < changes.length && (end === undefined || compareBytes(changes[at]!.userKey, end) < 0);
    const offer: RowFilter = (row) => {
      if (at < changes.length && compareRange(row.bytes, row.keyStart, row.keyEnd, changes[at]!.key) >= 0)
        return false;
      if (!filter!(row)) return false;
      this.#readBytes += row.valueBytes;
      this.#headBytes += row.valueBytes;
      return true;
    };
    const { stored, mayHaveOverdue } = this.#owner;
    const mayOffer = filter !== undefined && !mayHaveOverdue && this.clearances.length === 0;
    for (const key of stored.keysIn(range, undefined, stored.spend, mayOffer ? offer : undefined)) {
      if (key === undefined) {
        yield undefined;
        continue;
      }
      while (isBefore(key)) yield this.#unstoredKey(changes[at++]!);
      while (!this.#owner.mayAskOverdue(key)) yield undefined;
      if (this.#isAt(at, key)) yield this.#keyIfLive(changes[at]!);
      else yield this.#isShown(key) ? key : undefined;
      if (this.#isAt(at, key)) at++;
    }
    while (isBefore(range.end)) yield this.#unstoredKey(changes[at++]!);
  }

  #unstoredKey(change: BufferedChange): Bytes | undefined {
    this.#owner.stored.spend(change.key.length * effortOf.keyByte);
    return this.#keyIfLive(change);
  }

  #keyIfLive({ userKey, value }: BufferedChange): Bytes | undefined {
    if (value !== undefined) return userKey;
    this.#owner.passed("change");
    return undefined;
  }

  /**
   * Writes the buffered changes to the store in key order, and calls `changed` for each. Returns the written changes in the
   * order in which the transaction made them.
   */
  write(store: StateStore, changed: OnChange): readonly BufferedChange[] {
    const written: BufferedChange[] = [];
    for (const change of this.#changes) {
      const { key, value, lifetime, isNewLife, isStored } = change;
      // Skip a key that the transaction has created and then deleted: the store needs no change.
      if (value === undefined && isStored === false) continue;
      if (value === undefined || (isNewLife && isStored === true)) store.delete(key, this.#revision);
      if (value !== undefined) store.put(key, value, this.#revision, lifetime);
      changed(key, value, lifetime);
      written.push(change);
    }
    return written.sort((one, other) => one.order - other.order);
  }

  #isShown(key: Bytes): boolean {
    const isCleared = this.isCleared(key);
    if (!isCleared && !this.#owner.isOverdue(key)) return true;
    this.#owner.passed(isCleared ? "clearance" : "time");
    return false;
  }

  #isStored(key: Bytes): boolean {
    return !this.#owner.isOverdue(key) && this.#owner.stored.get(key, "head") !== undefined;
  }

  #read<Part extends keyof Parts>(key: Bytes, part: Part): Parts[Part] | undefined {
    return this.isCleared(key) ? undefined : this.#readStored(key, part);
  }

  #readStored<Part extends keyof Parts>(key: Bytes, part: Part): Parts[Part] | undefined {
    const found = this.#owner.isOverdue(key) ? undefined : this.#owner.stored.get(key, part);
    const bytes = found === undefined ? 0 : valueBytesOf(found);
    this.#readBytes += bytes;
    if (part !== "record") this.#headBytes += bytes;
    return found;
  }

  #become(change: BufferedChange, before: BufferedChange | undefined): void {
    const at = this.#placeOf(change.userKey);
    if (before === undefined) this.#changes.splice(at, 0, change);
    else this.#changes[at] = change;
    this.#undo.push({ key: change.userKey, change: before });
  }

  #find(key: Bytes): BufferedChange | undefined {
    const at = this.#placeOf(key);
    return this.#isAt(at, key) ? this.#changes[at] : undefined;
  }

  #isAt(at: number, key: Bytes): boolean {
    return at < this.#changes.length && equalBytes(this.#changes[at]!.userKey, key);
  }

  /** Returns the position in `#changes` of the first change whose key is equal to `key` or comes after it. */
  #placeOf(key: Bytes): number {
    const changes = this.#changes;
    let [from, to] = [0, changes.length];
    // Start the binary search near the last result: keys are looked up repeatedly, and those of a range in order.
    for (let guess = this.#lastPlace - 1; from < to; guess++) {
      const middle = guess <= this.#lastPlace && guess >= from && guess < to ? guess : (from + to) >>> 1;
      if (compareBytes(changes[middle]!.userKey, key) < 0) from = middle + 1;
      else to = middle;
    }
    this.#lastPlace = from;
    return from;
  }
}

export function valueBytesOf(found: Parts[keyof Parts]): number {
  return "value" in found ? found.value.length : found.valueBytes;
}
