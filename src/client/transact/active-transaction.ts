import { type Bytes, copyBytes, fromUtf8 } from "../../lib/bytes.ts";
import { type GivenKey, givenKeyOf } from "../arguments/array-key.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import type { GivenLifetime } from "../arguments/given-lifetime.ts";
import { shown } from "../arguments/given-options.ts";
import { type GivenRange, keyOf } from "../arguments/given-range.ts";
import type { ModifiedLifetime } from "../arguments/modified-lifetime.ts";
import { checkedPrefix, type PrefixOptions } from "../arguments/open-prefix.ts";
import type { CounterOptions } from "../call-options.ts";
import { Collection } from "../collection/collection.ts";
import type { CollectionEntry } from "../collection/collection-entry.ts";
import { withStoredDigits } from "../json-digits.ts";
import { jsonOf, parseJsonOf } from "../json-values.ts";
import { type FoundRecord, RecordOfKey, type ScannedRecord } from "../reads/scanned-record.ts";
import { type Modifier, onText } from "../writes/read-then-write.ts";
import { TransactionCollection } from "./transaction-collection.ts";
import {
  TransactionKeys,
  type TransactionRenameOptions,
  type TransactionScanOptions,
} from "./transaction-keys.ts";
import type { TransactionScan } from "./transaction-scan.ts";

/**
 * The `tx` that the function of `transact` gets. All its reads see one revision of the database, and the writes that the
 * function has made so far. Writes return nothing, and are applied together after the function has returned. Using `tx`
 * after the commit is a TypeError. After an attempt has failed, its reads are still answered, and its writes have no effect.
 *
 * The options `timeoutMs`, `signal` and `whileHeld` belong to `transact`, and not to these methods.
 */
export class ActiveTransaction {
  readonly #keys: TransactionKeys;

  /** @internal */
  constructor(keys: TransactionKeys) {
    this.#keys = keys;
  }

  /**
   * Returns a collection as a part of this transaction. The collection keeps its own prefix, also if `tx` is a namespace.
   * Throws TypeError if the collection belongs to another client.
   */
  collection<Value, Input>(collection: Collection<Value, Input>): TransactionCollection<Value, Input> {
    const { attempt } = this.#keys;
    attempt.checkOpen("use the collection");
    const parts = Collection.partsOf(collection);
    if (parts?.context === attempt.core) return new TransactionCollection(attempt, parts.prefix, parts.codec);
    const found = parts === undefined ? shown(collection) : "a collection of another client";
    throw new TypeError(
      `Cannot use ${found} in the transaction: wanted the result of collection(prefix) on the client that runs it`,
    );
  }

  /** Returns the keys that begin with `prefix`, as a part of this transaction. */
  namespace(prefix: GivenKey, options: PrefixOptions = {}): ActiveTransaction {
    const { attempt } = this.#keys;
    attempt.checkOpen("use the namespace");
    return new ActiveTransaction(
      new TransactionKeys(attempt, this.#keys.wholeKey(checkedPrefix(prefix, options))),
    );
  }

  /** Returns the value of a key as text, or undefined when the key does not exist. */
  get(key: GivenBytes, noOptions?: undefined): Promise<string | undefined> {
    return this.#keys.get(key, noOptions, ({ valueText }) => valueText);
  }

  /** Returns the value of a key as bytes, or undefined when the key does not exist. */
  getBytes(key: GivenBytes, noOptions?: undefined): Promise<Bytes | undefined> {
    return this.#keys.get(key, noOptions, ({ value }) => copyBytes(value));
  }

  /** Returns the parsed JSON value of a key, or undefined when the key does not exist. May reject with `NotJson`. */
  getJson<Value = unknown>(key: GivenBytes, noOptions?: undefined): Promise<Value | undefined> {
    return this.#keys.get(key, noOptions, (record) => parseJsonOf(record.key, record.value) as Value);
  }

  /**
   * Returns a key's value with its metadata, or undefined when the key does not exist. If this transaction has put the key,
   * `created`, `modified` and `count` are 0, and the record shows no TTL and no lease.
   */
  getRecord(key: GivenBytes, noOptions?: undefined): Promise<FoundRecord | undefined> {
    return this.#keys.get(key, noOptions, (record) => {
      const copy = this.#keys.copyOf(record);
      return new RecordOfKey(copy.key, copy);
    });
  }

  /** Returns the records of several keys in the order of `keys`, with undefined for each missing key. */
  getMany(keys: Iterable<GivenBytes>, noOptions?: undefined): Promise<(ScannedRecord | undefined)[]> {
    return this.#keys.getMany(keys, noOptions);
  }

  /**
   * Reads the keys of a range with their values, in the order of the keys. If another writer inserts, changes or deletes a
   * key in the part that was read, the function runs again. A transaction that writes can scan about 5,000 keys, or about
   * 3,300 if it also writes each of them.
   */
  scan(options: TransactionScanOptions = {}): TransactionScan<ScannedRecord> {
    return this.#keys.scan(options);
  }

  /** Counts the keys of a range. It has the conflicts and the limit of a scan of that range. */
  count(range: GivenRange = {}): Promise<number> {
    return this.#keys.count(range);
  }

  /**
   * Replaces a key's value with `next(value)`, as `modify` of the client does. The key keeps its TTL and its lease. Await
   * the result, whose revision is 0 if this transaction has written the key.
   */
  async modify(
    key: GivenBytes,
    next: Modifier<string>,
    options: ModifiedLifetime = {},
  ): Promise<CollectionEntry<string> | undefined> {
    const record = await this.#keys.modify(key, onText(next), options);
    return record && { key: record.keyText, value: record.valueText, revision: record.modified };
  }

  /**
   * Sets the value of a key. A TTL counts from the commit. Throws TypeError if the transaction has read the key with a TTL
   * or a lease, and `options` do not say what becomes of it, for example with "keep" or "none".
   */
  put(key: GivenBytes, value: GivenBytes, options: GivenLifetime = {}): void {
    this.#keys.put(key, value, options);
  }

  /** Does the same as `put` with the JSON text of `value`. Throws TypeError if JSON cannot hold the value. */
  putJson(key: GivenBytes, value: unknown, options: GivenLifetime = {}): void {
    const json = jsonOf(value);
    this.#keys.putJson(key, json, options, ({ stored, roundedNumbers }) =>
      withStoredDigits(typeof key === "string" ? key : fromUtf8(keyOf(key)), json, stored, roundedNumbers),
    );
  }

  /**
   * Adds `by` to a counter, as `increment` of the client does. It reads nothing, and so causes no conflict. If the sum is
   * beyond a bound at the commit, nothing is written, and `transact` rejects with `ErrOutOfBounds`. A later read of the key
   * sees the sum, and can conflict as any read does.
   */
  increment(key: GivenKey, by: bigint | number = 1, options: CounterOptions = {}): void {
    this.#keys.increment(givenKeyOf(key), by, options);
  }

  /**
   * Moves a key with its stored text, its TTL and its lease, as `rename` of the client does. It reads both keys, so await
   * the result. That is false if `from` is missing, or if `to` exists and `overwrite` is not true.
   */
  async rename(from: GivenKey, to: GivenKey, options: TransactionRenameOptions = {}): Promise<boolean> {
    return this.#keys.rename(givenKeyOf(from), givenKeyOf(to), options);
  }

  /** Removes a key if it exists. */
  delete(key: GivenBytes, noOptions?: undefined): void {
    this.#keys.delete(key, noOptions);
  }

  /** Deletes the keys that the range has at the commit, at most 10,000. It reads nothing, and so causes no conflict. */
  deleteRange(range: GivenRange, noOptions?: undefined): void {
    this.#keys.deleteRange(range, noOptions);
  }
}
