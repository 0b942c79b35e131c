import type { Bytes } from "../../lib/bytes.ts";
import {
  type CollectionKey,
  type CollectionRange,
  encodeKeys,
  encodeRangeKeys,
  keyTextOf,
} from "../arguments/array-key.ts";
import type { GivenLifetime } from "../arguments/given-lifetime.ts";
import { keyOf } from "../arguments/given-range.ts";
import type { ModifiedLifetime } from "../arguments/modified-lifetime.ts";
import { optionsOf } from "../arguments/unknown-options.ts";
import type { CounterOptions } from "../call-options.ts";
import {
  type CollectionCodec,
  checkReadsValues,
  type ReplaceOption,
} from "../collection/collection-codec.ts";
import type { CollectionEntry } from "../collection/collection-entry.ts";
import { type CollectionScanOptions, entryReaderOf } from "../collection/collection-reads.ts";
import { jsonOf } from "../json-values.ts";
import type { Modifier } from "../writes/read-then-write.ts";
import type { TransactAttempt } from "./transact-attempt.ts";
import { TransactionKeys, type TransactionRenameOptions } from "./transaction-keys.ts";
import { TransactionScan } from "./transaction-scan.ts";

/**
 * A collection within a transaction. Reads reject, and `put` throws, with the code `NotValid` for a value that fails the
 * schema. See `ActiveTransaction` for the rules of reads and writes.
 */
export class TransactionCollection<Value = unknown, Input = Value> {
  readonly #keys: TransactionKeys<CollectionKey>;
  readonly #codec: CollectionCodec<Value, Input>;

  /** @internal */
  constructor(attempt: TransactAttempt, prefix: Bytes, codec: CollectionCodec<Value, Input>) {
    this.#keys = new TransactionKeys<CollectionKey>(
      attempt,
      prefix,
      (key) => keyOf(keyTextOf(key)),
      codec.hasSchema ? "output" : "value",
    );
    this.#codec = codec;
  }

  /** Returns the value of a key, or undefined when the key does not exist. */
  get(key: CollectionKey, noOptions?: undefined): Promise<Value | undefined> {
    return this.#keys.get(
      key,
      noOptions,
      (record) => this.#codec.entry("get", this.#keys.copyOf(record)).value,
    );
  }

  /** Like `get`, with the revision of the key's last change. That is 0 if this transaction has written the key. */
  getEntry(key: CollectionKey, noOptions?: undefined): Promise<CollectionEntry<Value> | undefined> {
    return this.#keys.get(key, noOptions, (record) => this.#codec.entry("get", this.#keys.copyOf(record)));
  }

  /** Returns the values in the order of `keys`, with undefined for each missing key. */
  getMany(keys: Iterable<CollectionKey>, noOptions?: undefined): Promise<(Value | undefined)[]> {
    return this.#keys.attempt.read("get", async () => {
      const records = await this.#keys.getMany(encodeKeys(keys), noOptions);
      return records.map((record) => record && this.#codec.entry("get", record).value);
    });
  }

  /** Reads the entries in the order of their keys. */
  scan(
    options: Pick<
      CollectionScanOptions,
      keyof CollectionRange | "after" | "reverse" | "limit" | "onInvalid"
    > = {},
  ): TransactionScan<CollectionEntry<Value>> {
    checkReadsValues(options);
    const [entryOf, others] = entryReaderOf(this.#codec, "read", options, optionsOf.transactCollectionScan);
    return TransactionScan.map(
      this.#keys.scan(encodeRangeKeys(others)),
      entryOf,
      options.onInvalid !== undefined,
    );
  }

  /** Counts the keys, also those with invalid values. */
  count(range: CollectionRange = {}): Promise<number> {
    return this.#keys.attempt.read("count", async () => this.#keys.count(encodeRangeKeys(range)));
  }

  /**
   * Replaces a value with `next(value)`, as `modify` of the collection does: `next` gets the value as it is stored, and the
   * key keeps its TTL and its lease. Await the result.
   */
  async modify(
    key: CollectionKey,
    next: Modifier<Input>,
    options: ModifiedLifetime = {},
  ): Promise<CollectionEntry<Value> | undefined> {
    const own = keyTextOf(key);
    const nextJson = this.#codec.onJson<undefined>("modify", own, next, {
      unknownFields: this.#keys.attempt.seen.unknownFields,
      roundedNumbersFor: (json) => this.#keys.roundedNumbersFor(json),
    });
    const record = await this.#keys.modify(own, nextJson, options);
    return record && this.#codec.entry("modify", record);
  }

  /**
   * Creates a key or replaces its whole value. With a schema, it needs the option `replace` if the transaction has read the
   * key's value through a schema. It also throws TypeError if it would drop a TTL or a lease that was read.
   */
  put(key: CollectionKey, value: Input, options: GivenLifetime & ReplaceOption = {}): void {
    const [own, json] = [keyTextOf(key), jsonOf(value)];
    this.#keys.putJson(own, json, options, (read) => this.#codec.encode("put", own, json, read));
  }

  /** Adds `by` to a counter, without reading it. See `ActiveTransaction.increment` and `Collection.increment`. */
  increment(key: CollectionKey, by: bigint | number = 1, options: CounterOptions = {}): void {
    const own = keyTextOf(key);
    this.#codec.checkCounter(own, by, options);
    this.#keys.increment(own, by, options);
  }

  /** Moves a key within the collection, also one with an invalid value. See `ActiveTransaction.rename`. */
  async rename(
    from: CollectionKey,
    to: CollectionKey,
    options: TransactionRenameOptions = {},
  ): Promise<boolean> {
    return this.#keys.rename(from, to, options);
  }

  /** Removes a key, also one with an invalid value. */
  delete(key: CollectionKey, noOptions?: undefined): void {
    this.#keys.delete(key, noOptions);
  }

  /** Deletes the keys of a range. `{prefix: ""}` is the whole collection. */
  deleteRange(range: CollectionRange, noOptions?: undefined): void {
    this.#keys.deleteRange(encodeRangeKeys(range), noOptions);
  }
}
