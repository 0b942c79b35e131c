import { type Bytes, compareBytes, keyAsMapKey } from "../../lib/bytes.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import type { AddOperation } from "../../wire/transaction/add-operation.ts";
import { addToNumber, exceededBoundOf } from "../../wire/transaction/decimal-number.ts";
import type { TxnOperation } from "../../wire/transaction/transaction.ts";
import type { PutLifetime } from "../arguments/given-lifetime.ts";
import { deleteOf, putOf } from "../writes/compound-writes.ts";
import { additionError } from "../writes/counter-error.ts";

/** The last write to one key. Without a value and an addition, it is a deletion. */
export interface BufferedWrite {
  readonly key: Bytes;
  readonly value: Bytes | undefined;
  readonly lifetime?: PutLifetime;
  readonly addition?: AddOperation;
  /** From the first addition to a key on, each of its writes is sent, because the servers check each sum. */
  readonly earlier?: BufferedWrite | undefined;
}

/** What the buffer changes in a range. */
export interface BufferedRange {
  /** In the order of their keys. They are newer than the deleted ranges. */
  readonly writes: BufferedWrite[];
  readonly deletedRanges: readonly KeyRange[];
}

/** The writes of one attempt, which wait for its commit. */
export class WriteBuffer {
  readonly #writes = new Map<string, BufferedWrite>();
  readonly #deletedRanges: KeyRange[] = [];
  /** The writes with additions whose keys a range has deleted since. */
  readonly #deletedCounters: BufferedWrite[] = [];

  get isEmpty(): boolean {
    return this.#writes.size === 0 && this.#deletedRanges.length === 0;
  }

  /** The size of the keys and values that are put or deleted one by one. */
  get byteCount(): number {
    let count = 0;
    for (const { key, value } of this.#writes.values()) count += key.length + (value?.length ?? 0);
    return count;
  }

  /** The keys that are put or deleted one by one, as `keyAsMapKey` gives them. */
  get names(): Iterable<string> {
    return this.#writes.keys();
  }

  put(key: Bytes, value: Bytes, lifetime: PutLifetime): void {
    // The servers never see an earlier write, so "keep" is resolved here.
    const earlier = this.find(key);
    if (hasAdditions(earlier))
      return void this.#writes.set(keyAsMapKey(key), { key, value, lifetime, earlier });
    this.#writes.set(keyAsMapKey(key), {
      key,
      value,
      lifetime: earlier ? lifetimeAfter(earlier.lifetime, lifetime) : lifetime,
    });
  }

  delete(key: Bytes): void {
    const name = keyAsMapKey(key);
    const earlier = this.#writes.get(name);
    this.#writes.set(name, { key, value: undefined, earlier: hasAdditions(earlier) ? earlier : undefined });
  }

  add(addition: AddOperation): void {
    const { key } = addition;
    this.#writes.set(keyAsMapKey(key), { key, value: undefined, addition, earlier: this.find(key) });
  }

  deleteRange(range: KeyRange): void {
    for (const [name, write] of this.#writes) {
      if (!isInRange(range, write.key)) continue;
      this.#writes.delete(name);
      if (hasAdditions(write)) this.#deletedCounters.push(write);
    }
    this.#deletedRanges.push(range);
  }

  /** Returns undefined if the buffer leaves the stored key as it is. */
  find(key: Bytes): BufferedWrite | undefined {
    if (this.isEmpty) return undefined;
    const write = this.#writes.get(keyAsMapKey(key));
    if (write !== undefined) return write;
    return this.#deletedRanges.some((range) => isInRange(range, key)) ? { key, value: undefined } : undefined;
  }

  writesInto(range: KeyRange): boolean {
    for (const { key } of this.#writes.values()) if (isInRange(range, key)) return true;
    return this.#deletedRanges.some((deleted) => overlap(deleted, range));
  }

  /** Returns a copy, which later writes do not change. */
  within(range: KeyRange): BufferedRange {
    const writes = [...this.#writes.values()].filter(({ key }) => isInRange(range, key));
    return {
      writes: writes.sort((one, other) => compareBytes(one.key, other.key)),
      deletedRanges: this.#deletedRanges.filter((deleted) => overlap(deleted, range)),
    };
  }

  /** The ranges come before the remaining writes to their keys, which are newer. */
  operations(): TxnOperation[] {
    const operations: TxnOperation[] = [];
    const append = (last: BufferedWrite): void => {
      for (const { key, value, lifetime, addition } of historyOf(last))
        operations.push(addition ?? (value === undefined ? deleteOf(key) : putOf(key, value, lifetime)));
    };
    for (const write of this.#deletedCounters) append(write);
    for (const range of this.#deletedRanges)
      operations.push({ type: "delete-range", range, returnsPrevious: false });
    for (const write of this.#writes.values()) append(write);
    return operations;
  }
}

function hasAdditions(write: BufferedWrite | undefined): boolean {
  return write?.addition !== undefined || write?.earlier !== undefined;
}

/** Returns the writes of a key that the commit sends, the oldest first. */
function historyOf(last: BufferedWrite): BufferedWrite[] {
  const writes = [last];
  for (let write = last.earlier; write !== undefined; write = write.earlier) writes.push(write);
  return writes.reverse();
}

/** Whether the key's value after this write depends on the stored one. */
export function needsStored(write: BufferedWrite | undefined): boolean {
  return (
    write === undefined ||
    (write.addition !== undefined && historyOf(write).every(({ addition }) => addition))
  );
}

/** Returns the value of a key after its writes. Throws the error with which an addition would fail the commit. */
export function valueAfter(last: BufferedWrite, stored: Bytes | undefined): Bytes | undefined {
  if (last.addition === undefined) return last.value;
  const writes = historyOf(last);
  const start = writes.findLastIndex(({ addition }) => addition === undefined);
  let value = start < 0 ? stored : writes[start]!.value;
  for (const { addition } of writes.slice(start + 1)) {
    const sum = addToNumber(value, addition!);
    if (typeof sum === "string")
      throw additionError(
        "increment",
        sum,
        addition!,
        sum === "ErrOutOfBounds" ? exceededBoundOf(value, addition!) : 0,
      );
    value = sum.text;
  }
  return value;
}

/** Returns the lifetime of a key after its writes, or undefined if it is missing then. An unread key may have "keep". */
export function lifetimeAfterAll(
  last: BufferedWrite,
  stored: PutLifetime | undefined,
): PutLifetime | undefined {
  let present = stored;
  for (const [at, { lifetime, addition }] of historyOf(last).entries()) {
    if (addition === undefined)
      present = lifetime && (at > 0 || present) ? lifetimeAfter(present, lifetime) : lifetime;
    else if (present?.lease === undefined && present?.expiry === undefined)
      present = addition.ttlMs === undefined ? {} : { expiry: { ttlMs: addition.ttlMs } };
  }
  return present;
}

/** Replaces "keep" by what the key had before. */
function lifetimeAfter(kept: PutLifetime | undefined, { lease, expiry }: PutLifetime): PutLifetime {
  return { lease: lease === "keep" ? kept?.lease : lease, expiry: expiry === "keep" ? kept?.expiry : expiry };
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  return isInRange(one, other.start) || isInRange(other, one.start);
}
