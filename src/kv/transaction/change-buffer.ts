import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import type { OnChange } from "../execution.ts";
import type { KeyRange } from "../key-range.ts";
import { endless, type KeyRecord, type Lifetime } from "../key-record.ts";
import { userKey, userKeysEnd } from "../keys.ts";
import type { Store } from "../store.ts";
import { type DeletedParts, StoredKeys } from "./stored-keys.ts";

/** A key's lease and expiry, and whether the key is pinned to the lease. */
export interface HeldLifetime extends Lifetime {
  readonly isPinned?: boolean;
}

/** The latest pending put or deletion of one key in a running transaction. */
export interface Change {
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
 * One entry of the undo log. `change` is the buffered change that `key` had before, which `undoTo` restores. It is undefined
 * if the transaction had not changed the key before.
 */
interface Undo {
  readonly key: Bytes;
  readonly change: Change | undefined;
}

/**
 * Buffers the puts and deletions of one transaction. Reads through this class see the buffered changes on top of the store.
 * The store itself changes only in `write`.
 */
export class ChangeBuffer {
  readonly #store: Store;
  /** The revision that the changes will have. */
  readonly #revision: number;
  readonly #deletedParts: DeletedParts;
  readonly #passedDeletion: () => void;
  readonly #isOverdue: (key: Bytes) => boolean;
  /** The changes so far, in the order of their keys. */
  readonly #changes: Change[] = [];
  readonly #undo: Undo[] = [];
  #readBytes = 0;
  #changesMade = 0;

  /**
   * `deletedParts` lets scans skip key ranges that hold only tombstones. All buffers of one transaction may share it.
   *
   * `passedDeletion` is called each time a scan skips a key that this buffer has deleted, so that the transaction can count
   * that work. A stored key for which `isOverdue` is true counts as missing.
   */
  constructor(
    store: Store,
    revision: number,
    deletedParts: DeletedParts,
    passedDeletion: () => void,
    isOverdue: (key: Bytes) => boolean,
  ) {
    this.#isOverdue = isOverdue;
    this.#store = store;
    this.#revision = revision;
    this.#deletedParts = deletedParts;
    this.#passedDeletion = passedDeletion;
  }

  /** Bytes of the values that were read from the store. */
  get readBytes(): number {
    return this.#readBytes;
  }

  get(key: Bytes): Bytes | undefined {
    const change = this.#find(userKey(key));
    return change === undefined ? this.#read(key) : change.value;
  }

  getRecord(key: Bytes): KeyRecord | undefined {
    const change = this.#find(userKey(key));
    if (change === undefined) return this.#readRecord(key);
    if (change.value === undefined) return undefined;
    const older = change.isNewLife ? undefined : this.#readRecord(key);
    return {
      value: change.value,
      created: older?.created ?? this.#revision,
      modified: this.#revision,
      count: (older?.count ?? 0) + 1,
      ...change.lifetime,
    };
  }

  /** Returns the lease and expiry that the transaction has given to a key; undefined when it has not changed the key. */
  changedLifetime(key: Bytes): HeldLifetime | undefined {
    return this.#find(userKey(key))?.lifetime;
  }

  /** Sets the value of a key. The bytes of `value` must not change until `write` was called. */
  put(key: Bytes, value: Bytes, lifetime: HeldLifetime): void {
    const stored = userKey(key);
    const before = this.#find(stored);
    const isNewLife = before !== undefined && (before.value === undefined || before.isNewLife);
    this.#become(
      { key: stored, userKey: key, value, lifetime, isNewLife, isStored: before?.isStored },
      before,
    );
  }

  /** Deletes a key. The key has to exist. */
  delete(key: Bytes): void {
    const stored = userKey(key);
    const before = this.#find(stored);
    // Find out whether the key existed before this transaction. The caller guarantees that it exists now. So if the
    // transaction has not changed it yet (`before` is undefined), it must be in the store, and no lookup is needed.
    const isStored = before === undefined || (before.isStored ?? this.#read(key) !== undefined);
    this.#become(
      { key: stored, userKey: key, value: undefined, lifetime: endless, isNewLife: false, isStored },
      before,
    );
  }

  /** The number of changes so far. Pass it to `undoTo` to roll back all later changes. */
  get mark(): number {
    return this.#undo.length;
  }

  /** Keeps the first `mark` changes, and rolls back all later ones. */
  undoTo(mark: number): void {
    while (this.#undo.length > mark) {
      const { key, change } = this.#undo.pop()!;
      const at = this.#placeOf(key);
      if (change === undefined) this.#changes.splice(at, 1);
      else this.#changes[at] = change;
    }
  }

  /**
   * Yields the keys in `range` in order, with the buffered changes applied. Yields undefined for each deleted key, so that
   * the caller can pause in a long series of tombstones. The caller may put or delete the key just yielded.
   */
  *keysIn(range: KeyRange): IterableIterator<Bytes | undefined> {
    const end = range.end === undefined ? userKeysEnd : userKey(range.end);
    const start = userKey(range.start);
    const inStore = new StoredKeys(this.#store, start, this.#deletedParts);
    try {
      let at = this.#placeOf(start);
      for (;;) {
        const stored = inStore.key ?? end;
        const changed = this.#changes[at]?.key ?? end;
        const order = compareBytes(stored, changed);
        const key = order <= 0 ? stored : changed;
        if (compareBytes(key, end) >= 0) return;
        const isLive =
          order < 0
            ? !inStore.isDeleted && !this.#isOverdue(key.subarray(1))
            : this.#changes[at]!.value !== undefined;
        if (order >= 0 && !isLive) this.#passedDeletion();
        if (order <= 0) inStore.next();
        yield isLive ? key.subarray(1) : undefined;
        // Find the position again: during the `yield`, the caller may have inserted this key into `#changes`.
        at = this.#placeOf(key);
        const change = this.#changes[at];
        if (change !== undefined && compareBytes(change.key, key) === 0) at++;
      }
    } finally {
      inStore.close();
    }
  }

  /**
   * Writes the buffered changes to the store in key order, and calls `changed` for each. Returns the written changes in the
   * order in which the transaction made them.
   */
  write(changed: OnChange): readonly Change[] {
    const written: Change[] = [];
    for (const change of this.#changes) {
      const { key, value, lifetime, isNewLife, isStored } = change;
      // Skip a key that the transaction has created and then deleted: the store needs no change.
      if (value === undefined && isStored === false) continue;
      if (value === undefined || (isNewLife && isStored === true)) this.#store.delete(key, this.#revision);
      if (value !== undefined) this.#store.put(key, value, this.#revision, lifetime);
      changed(key, value, lifetime);
      written.push(change);
    }
    return written.sort((one, other) => one.order - other.order);
  }

  #read(key: Bytes): Bytes | undefined {
    const value = this.#isOverdue(key) ? undefined : this.#store.get(userKey(key));
    if (value !== undefined) this.#readBytes += value.length;
    return value;
  }

  #readRecord(key: Bytes): KeyRecord | undefined {
    const record = this.#isOverdue(key) ? undefined : this.#store.getRecord(userKey(key));
    if (record !== undefined) this.#readBytes += record.value.length;
    return record;
  }

  #become(next: Omit<Change, "order">, before: Change | undefined): void {
    const change = { ...next, order: ++this.#changesMade };
    const at = this.#placeOf(change.key);
    if (before === undefined) this.#changes.splice(at, 0, change);
    else this.#changes[at] = change;
    this.#undo.push({ key: change.key, change: before });
  }

  #find(key: Bytes): Change | undefined {
    const change = this.#changes[this.#placeOf(key)];
    return change !== undefined && compareBytes(change.key, key) === 0 ? change : undefined;
  }

  /** Returns the position in `#changes` of the first change whose key is equal to `key` or comes after it. */
  #placeOf(key: Bytes): number {
    let [from, to] = [0, this.#changes.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(this.#changes[middle]!.key, key) < 0) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
