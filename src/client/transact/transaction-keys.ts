import {
  type Bytes,
  concatBytes,
  copyBytes,
  emptyBytes,
  equalBytes,
  fromUtf8,
  keyAsMapKey,
} from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { checkTtl, type GivenLifetime, lifetimeOf } from "../arguments/given-lifetime.ts";
import { additionOf, checkLimit } from "../arguments/given-numbers.ts";
import { shown } from "../arguments/given-options.ts";
import { type GivenRange, keyOf, rangeOf, rangeToDelete, rangeToScan } from "../arguments/given-range.ts";
import {
  checkStatesLifetime,
  type ModifiedLifetime,
  nextLifetimeOf,
} from "../arguments/modified-lifetime.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CounterOptions } from "../call-options.ts";
import { missingReplace, type PriorRead, type ReplaceOption } from "../collection/collection-codec.ts";
import { mayHaveLongNumber } from "../json-digits.ts";
import { storedJsonOf } from "../json-values.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import { ScannedRecord } from "../reads/scanned-record.ts";
import { valueBytes } from "../writes/compound-writes.ts";
import { prefixedRange } from "../writes/prefixed-transaction.ts";
import type { BytesModifier } from "../writes/read-then-write.ts";
import { bufferedRecord } from "./merging-cursor.ts";
import type { SeenPart } from "./seen-keys.ts";
import type { TransactAttempt } from "./transact-attempt.ts";
import { TransactionScan } from "./transaction-scan.ts";
import { lifetimeAfterAll } from "./write-buffer.ts";

/** The options of a scan within a transaction. */
export type TransactionScanOptions = GivenRange &
  Pick<ScanOptions, "after" | "reverse" | "limit" | "keysOnly">;

/** The options of `tx.rename`. */
export interface TransactionRenameOptions extends Omit<ModifiedLifetime, "ttlMsIfNew"> {
  readonly overwrite?: boolean;
}

/** The keys with one prefix, as an attempt sees them. Checks the arguments for `tx` and for its collections. */
export class TransactionKeys<Key = GivenBytes> {
  readonly attempt: TransactAttempt;
  readonly #prefix: Bytes;
  readonly #keyOf: (key: Key) => Bytes;
  readonly #seenPart: SeenPart;

  constructor(
    attempt: TransactAttempt,
    prefix: Bytes,
    checkedKey = keyOf as (key: Key) => Bytes,
    seenPart: SeenPart = "value",
  ) {
    this.#seenPart = seenPart;
    this.attempt = attempt;
    this.#prefix = prefix;
    this.#keyOf = checkedKey;
  }

  wholeKey(key: Key): Bytes {
    const own = this.#keyOf(key);
    return this.#prefix.length === 0 ? own : concatBytes([this.#prefix, own]);
  }

  /** `decode` gets a record that it must not pass on, because the transaction may still need its bytes. */
  get<Result>(
    key: Key,
    options: unknown,
    decode: (record: ScannedRecord) => Result,
  ): Promise<Result | undefined> {
    return this.attempt.read("get", async () => {
      checkOptions("get", options, optionsOf.none);
      const [record] = await this.attempt.records([this.wholeKey(key)]);
      return record && decode(this.#see(record));
    });
  }

  getMany(keys: Iterable<Key>, options: unknown): Promise<(ScannedRecord | undefined)[]> {
    return this.attempt.read("get", async () => {
      checkOptions("get", options, optionsOf.none);
      if (typeof keys === "string" || ArrayBuffer.isView(keys))
        throw new TypeError("Cannot get several keys: found a single key, wanted a list");
      const records = await this.attempt.records(Array.from(keys, (key) => this.wholeKey(key)));
      return records.map((record) => record && this.copyOf(this.#see(record)));
    });
  }

  scan(options: TransactionScanOptions): TransactionScan<ScannedRecord> {
    this.attempt.checkOpen("scan");
    const range = this.#wholeRange(rangeToScan(options));
    checkOptions("scan", options, optionsOf.transactScan);
    const [isReverse, needsValues] = [options.reverse === true, options.keysOnly !== true];
    return new TransactionScan(
      this.attempt,
      { name: "read", range, isReverse, limit: checkLimit(options.limit), needsValues },
      (record) =>
        this.copyOf(
          needsValues
            ? this.#see(record)
            : new ScannedRecord(this.#see(record, "key").key, emptyBytes, 0, 0, 0),
        ),
    );
  }

  count(given: GivenRange): Promise<number> {
    return this.attempt.read("count", async () => {
      const range = this.#wholeRange(rangeOf(given));
      checkOptions("count", given, optionsOf.range);
      const cursor = this.attempt.cursor({
        name: "count",
        range,
        isReverse: false,
        limit: 0,
        needsValues: false,
      });
      let count = 0;
      for (let next = cursor.next(); next !== "end"; next = cursor.next())
        if (next === "load") await cursor.load();
        else count++;
      return count;
    });
  }

  put(key: Key, value: GivenBytes, options: GivenLifetime): void {
    this.attempt.checkOpen("put");
    checkOptions("put", options, optionsOf.lifetime);
    this.#put(this.wholeKey(key), value, options);
  }

  /** `encode` returns the text to store for `json`. */
  putJson(
    key: Key,
    json: string,
    options: GivenLifetime & ReplaceOption,
    encode: (read: PriorRead) => string,
  ): void {
    this.attempt.checkOpen("put");
    checkOptions("put", options, optionsOf.transactJsonPut);
    const whole = this.wholeKey(key);
    const { value, hasSeenOutput } = this.attempt.seen.find(whole) ?? {};
    if (hasSeenOutput && this.#seenPart === "output" && options?.replace !== true)
      throw missingReplace(fromUtf8(whole));
    if (value === "forgotten")
      throw new TypeError(
        `Cannot put ${shown(fromUtf8(whole))}: the transaction has read too much since it read this key; use modify`,
      );
    this.#put(
      whole,
      encode({ stored: storedJsonOf(value), roundedNumbers: this.roundedNumbersFor(json) }),
      options,
    );
  }

  /** Returns the numbers that this attempt has read without all their digits, if `json` may have one of them. */
  roundedNumbersFor(json: string): ReadonlySet<number> | undefined {
    return mayHaveLongNumber(json) ? this.attempt.seen.roundedNumbers() : undefined;
  }

  /** Resolves with the key's record as it is afterwards. */
  modify(key: Key, next: BytesModifier, options: ModifiedLifetime): Promise<ScannedRecord | undefined> {
    const { attempt } = this;
    checkOptions("modify", options, optionsOf.transactModify);
    const [whole, nextLifetime] = [this.wholeKey(key), nextLifetimeOf("modify", options)];
    return attempt.modify([whole], async () => {
      const [record] = await attempt.read("modify", () => attempt.records([whole]));
      const given = await next(record && this.#see(record).value);
      if (given === undefined) return record && this.copyOf(record);
      attempt.checkOpen("modify");
      const value = valueBytes(given);
      attempt.buffer.put(whole, value, nextLifetime(attempt.lifetimeOf(whole)));
      return this.copyOf(this.#see(bufferedRecord({ key: whole, value })!));
    });
  }

  increment(key: Key, by: bigint | number, options: CounterOptions): void {
    this.attempt.checkOpen("increment");
    checkOptions("increment", options, optionsOf.transactIncrement);
    const addition = additionOf(this.wholeKey(key), by, options);
    this.attempt.buffer.add(
      options.ttlMs === undefined ? addition : { ...addition, ttlMs: checkTtl(options.ttlMs) },
    );
  }

  rename(from: Key, to: Key, options: TransactionRenameOptions): Promise<boolean> {
    const { attempt } = this;
    const { buffer, seen } = attempt;
    checkOptions("rename", options, optionsOf.transactRename);
    const [source, target] = [this.wholeKey(from), this.wholeKey(to)];
    const nextLifetime = nextLifetimeOf("rename", options);
    return attempt.modify([source, target], async () => {
      // Even a key that the function has put needs this read, because the put may keep the stored lifetime.
      const stored = await attempt.read("rename", () => attempt.storedRecords([source, target]));
      attempt.checkOpen("rename");
      const [moved, replaced] = [source, target].map((key) => {
        const [write, record] = [buffer.find(key), stored.get(keyAsMapKey(key))];
        return write === undefined ? record : bufferedRecord(write, record);
      });
      if (moved === undefined || (replaced !== undefined && options.overwrite !== true)) return false;
      if (equalBytes(source, target)) return true;
      const [write, kept] = [buffer.find(source), lifetimeOf(stored.get(keyAsMapKey(source)) ?? {})];
      const lifetime = nextLifetime(write === undefined ? kept : lifetimeAfterAll(write, kept));
      buffer.delete(source);
      buffer.put(target, moved.value, lifetime);
      seen.move(source, target);
      return true;
    });
  }

  delete(key: Key, options: unknown): void {
    this.attempt.checkOpen("delete");
    checkOptions("delete", options, optionsOf.none);
    this.attempt.buffer.delete(this.wholeKey(key));
  }

  deleteRange(range: GivenRange, options: unknown): void {
    this.attempt.checkOpen("delete the range");
    checkOptions("delete the range", options, optionsOf.none);
    this.attempt.buffer.deleteRange(this.#wholeRange(rangeToDelete(range)));
  }

  /** Returns the record without the prefix, in bytes that the application may change. */
  copyOf(record: ScannedRecord): ScannedRecord {
    const { key, value, created, modified, count, remainingMs } = record;
    const own = copyBytes(key.subarray(this.#prefix.length));
    const copy = new ScannedRecord(own, copyBytes(value), created, modified, count, record);
    return remainingMs === undefined ? copy : Object.assign(copy, { remainingMs });
  }

  #see(record: ScannedRecord, seenPart = this.#seenPart): ScannedRecord {
    this.attempt.seen.add(record, seenPart);
    return record;
  }

  #put(key: Bytes, value: GivenBytes, options: GivenLifetime): void {
    const { attempt } = this;
    if (attempt.seen.find(key) !== undefined)
      checkStatesLifetime(() => shown(fromUtf8(key)), attempt.lifetimeOf(key), options);
    attempt.buffer.put(key, valueBytes(value), lifetimeOf(options));
  }

  #wholeRange(range: KeyRange): KeyRange {
    return prefixedRange(range, this.#prefix);
  }
}
