import type { Bytes } from "../../lib/bytes.ts";
import type { GivenLifetime } from "../arguments/given-lifetime.ts";
import { type GivenRange, keyOf } from "../arguments/given-range.ts";
import type { ModifiedLifetime } from "../arguments/modified-lifetime.ts";
import {
  type CollectionCodec,
  checkReadsValues,
  checkString,
  type ReplaceOption,
} from "../collection/collection-codec.ts";
import type { CollectionEntry } from "../collection/collection-entry.ts";
import { jsonOf } from "../json-values.ts";
import type { Modifier } from "../writes/read-then-write.ts";
import type { TransactAttempt } from "./transact-attempt.ts";
import { TransactionKeys, type TransactionScanOptions } from "./transaction-keys.ts";
import { TransactionScan } from "./transaction-scan.ts";

/**
 * A collection within a transaction. Reads reject, and `put` throws, with the code `NotValid` for a value that fails the
 * schema. See `ActiveTransaction` for the rules of reads and writes.
 */
export class TransactionCollection<Value = unknown, Input = Value> {
  readonly #keys: TransactionKeys;
  readonly #codec: CollectionCodec<Value, Input>;

  /** @internal */
  constructor(attempt: TransactAttempt, prefix: Bytes, codec: CollectionCodec<Value, Input>) {
    this.#keys = new TransactionKeys(
      attempt,
      prefix,
      (key) => keyOf(checkString("a key", key as string)),
      codec.schema ?? "value",
    );
    this.#codec = codec;
  }

  /** Returns the value of a key, or undefined when the key does not exist. */
  get(key: string, noOptions?: undefined): Promise<Value | undefined> {
    return this.#keys.get(key, noOptions, ({ value }) => this.#codec.decode("get", key, value));
  }

  /** Like `get`, with the revision of the key's last change. That is 0 if this transaction has written the key. */
  getEntry(key: string, noOptions?: undefined): Promise<CollectionEntry<Value> | undefined> {
    return this.#keys.get(key, noOptions, (record) => this.#codec.entry("get", this.#keys.copyOf(record)));
  }

  /** Reads the entries in the order of their keys. */
  scan(options: Omit<TransactionScanOptions, "keysOnly"> = {}): TransactionScan<CollectionEntry<Value>> {
    checkReadsValues(options);
    return TransactionScan.map(this.#keys.scan(options), (record) => this.#codec.entry("read", record));
  }

  /** Counts the keys, also those with invalid values. */
  count(range: GivenRange = {}): Promise<number> {
    return this.#keys.count(range);
  }

  /**
   * Replaces a value with `next(value)`, as `modify` of the collection does: `next` gets the value as it is stored, and the
   * key keeps its TTL and its lease. Await the result.
   */
  async modify(
    key: string,
    next: Modifier<Input>,
    options: ModifiedLifetime = {},
  ): Promise<CollectionEntry<Value> | undefined> {
    const nextJson = this.#codec.onJson<undefined>("modify", key, next, (json) =>
      this.#keys.roundedNumbersFor(json),
    );
    const record = await this.#keys.modify(key, nextJson, options);
    return record && this.#codec.entry("modify", record);
  }

  /**
   * Sets the value of a key. To change a value that exists, prefer `modify`. After a read of the key, this throws TypeError
   * if writing back what was read would apply a transform twice, or drop a stored field, a TTL or a lease. It also
   * throws if it would move such an output from another key.
   */
  put(key: string, value: Input, options: GivenLifetime & ReplaceOption = {}): void {
    const json = jsonOf(value);
    this.#keys.putJson(key, json, options, (read) => this.#codec.encode("put", key, json, read));
  }

  /** Removes a key, also one with an invalid value. */
  delete(key: string, noOptions?: undefined): void {
    this.#keys.delete(key, noOptions);
  }

  /** Deletes the keys of a range. `{prefix: ""}` is the whole collection. */
  deleteRange(range: GivenRange, noOptions?: undefined): void {
    this.#keys.deleteRange(range, noOptions);
  }
}
