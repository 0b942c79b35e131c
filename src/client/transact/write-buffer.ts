import { type Bytes, compareBytes, keyAsMapKey } from "../../lib/bytes.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import type { TxnOperation } from "../../wire/transaction/transaction.ts";
import type { PutLifetime } from "../arguments/given-lifetime.ts";
import { deleteOf, putOf } from "../writes/compound-writes.ts";

/** The last write to one key. Without a value, it is a deletion. */
export interface BufferedWrite {
  readonly key: Bytes;
  readonly value: Bytes | undefined;
  readonly lifetime?: PutLifetime;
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
    this.#writes.set(keyAsMapKey(key), {
      key,
      value,
      lifetime: earlier ? lifetimeAfter(earlier.lifetime, lifetime) : lifetime,
    });
  }

  delete(key: Bytes): void {
    this.#writes.set(keyAsMapKey(key), { key, value: undefined });
  }

  deleteRange(range: KeyRange): void {
    for (const [name, { key }] of this.#writes) if (isInRange(range, key)) this.#writes.delete(name);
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

  /** The ranges come first, because the remaining writes to their keys are newer. */
  operations(): TxnOperation[] {
    const operations = this.#deletedRanges.map(
      (range): TxnOperation => ({ type: "delete-range", range, returnsPrevious: false }),
    );
    for (const { key, value, lifetime } of this.#writes.values())
      operations.push(value === undefined ? deleteOf(key) : putOf(key, value, lifetime));
    return operations;
  }
}

/** Replaces "keep" by what the key had before. */
export function lifetimeAfter(kept: PutLifetime | undefined, { lease, expiry }: PutLifetime): PutLifetime {
  return { lease: lease === "keep" ? kept?.lease : lease, expiry: expiry === "keep" ? kept?.expiry : expiry };
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  return isInRange(one, other.start) || isInRange(other, one.start);
}
