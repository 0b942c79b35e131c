import { type Bytes, copyBytes, emptyBytes } from "../../lib/bytes.ts";
import type { OperationResult, Row } from "../../wire/transaction/transaction-result.ts";
import { type CollectionRange, type GivenKey, givenKeyOf, givenRangeOf } from "../arguments/array-key.ts";
import { bytesOf, type GivenBytes, keepBytes } from "../arguments/given-bytes.ts";
import { checkTtl, type GivenLifetime, lifetimeOf } from "../arguments/given-lifetime.ts";
import { additionOf, type CounterBounds, checkLimit } from "../arguments/given-numbers.ts";
import { isRange, rangeOf, rangeToDelete, rangeToScan } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { keptRecord, keptValue } from "../reads/kept-value.ts";
import { type FoundRecord, RecordOfKey, ScannedRecord } from "../reads/scanned-record.ts";
import { withRemainingTime } from "../remaining-time.ts";
import { putOf } from "./compound-writes.ts";
import { Operation, type ResultContext } from "./operation.ts";
import { ReadyTransaction } from "./transaction-builder.ts";

export interface FoundRange {
  readonly records: readonly ScannedRecord[];
  /** True if `limit` cut the result short, so that the range has more keys than `records`. */
  readonly hasMore: boolean;
}

/** An option that makes a put or delete return the records that it overwrote or deleted. */
export interface Previous {
  readonly returnsPrevious: true;
}

/**
 * Makes the operations of a transaction, for example `operations.put("a", "1")`. They run in order, and each one sees the
 * effects of the earlier ones. A key, a prefix or a bound may be an array.
 */
export const operations = {
  /** Reads a key. The result is its record, or undefined when the key does not exist. */
  get(key: GivenKey): Operation<FoundRecord | undefined> {
    const asked = { type: "get", key: givenKeyOf(key) } as const;
    return new Operation(asked, recordOf(asked.key));
  },

  /**
   * Reads the keys of a range. `after` continues after the last key of a page. With `keysOnly`, it reads no values, and the
   * records have only a key.
   */
  range(
    range: CollectionRange & {
      readonly after?: GivenKey | undefined;
      readonly limit?: number;
      readonly keysOnly?: boolean;
    },
  ): Operation<FoundRange> {
    if (isRange(range)) checkOptions("read the range", range, optionsOf.rangeOperation);
    const reads = range.keysOnly === true ? "keys" : "records";
    return new Operation(
      { type: "range", range: rangeToScan(givenRangeOf(range)), reads, limit: checkLimit(range.limit) },
      ({ rows = [], hasMore = false }, context) => ({ records: recordsOf(rows, context), hasMore }),
    );
  },

  /** Counts the keys of a range. */
  count(range: CollectionRange): Operation<number> {
    const asked = { type: "range", range: rangeOf(givenRangeOf(range)), reads: "count", limit: 0 } as const;
    checkOptions("count", range, optionsOf.range);
    return new Operation(asked, countOf);
  },

  put,

  /**
   * Writes the present value of a key again, so that the key gets a new revision. As with `put`, the key loses its TTL
   * and its lease unless `lifetime` gives them. A missing key fails the whole transaction with `ErrNoKey`.
   */
  touch(key: GivenKey, lifetime: GivenLifetime = {}): Operation<undefined> {
    checkOptions("touch", lifetime, optionsOf.lifetime);
    return new Operation(putOf(givenKeyOf(key), undefined, lifetimeOf(lifetime)), nothing);
  },

  /** Sets a key's TTL in ms, keeping its value and lease. A missing key fails the transaction with `ErrNoKey`. */
  expire(key: GivenKey, ttlMs: number): Operation<undefined> {
    return operations.touch(key, { lease: "keep", ttlMs: checkTtl(ttlMs) });
  },

  /** Removes a key's TTL, keeping its value and lease. A missing key fails the transaction with `ErrNoKey`. */
  persist(key: GivenKey): Operation<undefined> {
    return operations.touch(key, { lease: "keep" });
  },

  delete: deleteKey,

  deleteRange,

  /**
   * Adds `by` to a key's value, a signed 64-bit integer stored as decimal text. A missing key counts as 0. The result is
   * the sum. The whole transaction fails with the code `ErrOutOfBounds` if the sum would be below `min` or above `max`,
   * with `ErrNotNumber` if the value is not a number, and with `ErrOverflow` if the sum does not fit.
   */
  add(key: GivenKey, by: bigint | number = 1, bounds: CounterBounds = {}): Operation<bigint> {
    checkOptions("add", bounds, optionsOf.addOperation);
    return new Operation(additionOf(givenKeyOf(key), by, bounds ?? {}), ({ sum }) => sum!);
  },

  /**
   * Runs a transaction inside another one. Make the inner one with `client.transaction()`, and do not await it. The inner
   * conditions are tested against the state from before the outer transaction, so they do not see its changes.
   */
  transaction<Result>(inner: ReadyTransaction<Result>): Operation<Result> {
    if (!(inner instanceof ReadyTransaction))
      throw new TypeError("Cannot use this as an inner transaction: wanted client.transaction().then(...)");
    if (inner.needsLock)
      throw new TypeError("Cannot use whileHeld in an inner transaction: give it to the outermost one");
    if (inner.givesLifetime)
      throw new TypeError(
        "Cannot use ttlMs, expires or lease in an inner transaction: give it to the outermost one",
      );
    return new Operation(
      { type: "transaction", transaction: inner.asked },
      ({ transaction }, context) => inner.resultOf(transaction!, context),
      inner.prefix,
    );
  },
} as const;

/** Sets the value of a key. With `returnsPrevious`, the result is the record that the key had before. */
function put(
  key: GivenKey,
  value: GivenBytes,
  options: Previous & GivenLifetime,
): Operation<FoundRecord | undefined>;
function put(key: GivenKey, value: GivenBytes, options?: GivenLifetime): Operation<undefined>;
function put(
  key: GivenKey,
  value: GivenBytes,
  options: { readonly returnsPrevious?: boolean } & GivenLifetime = {},
): Operation<FoundRecord | undefined> {
  checkOptions("put", options, optionsOf.putOperation);
  const { returnsPrevious = false } = options;
  const asked = { type: "put", key: givenKeyOf(key), value: bytesOf(keepBytes("value", value)) } as const;
  return new Operation({ ...asked, returnsPrevious, ...lifetimeOf(options) }, recordOf(asked.key));
}

/** Deletes a key. The result is whether the key existed or, with `returnsPrevious`, the deleted record. */
function deleteKey(key: GivenKey): Operation<boolean>;
function deleteKey(key: GivenKey, options: Previous): Operation<FoundRecord | undefined>;
function deleteKey(
  key: GivenKey,
  options: { readonly returnsPrevious?: boolean } = {},
): Operation<boolean | FoundRecord | undefined> {
  checkOptions("delete", options, optionsOf.deleteOperation);
  const { returnsPrevious = false } = options;
  const asked = { type: "delete", key: givenKeyOf(key), returnsPrevious } as const;
  return returnsPrevious
    ? new Operation(asked, recordOf(asked.key))
    : new Operation(asked, ({ status }) => status === "OK");
}

/** Deletes the keys of a range. The result is the number of deleted keys, or with `returnsPrevious`, their records. */
function deleteRange(range: CollectionRange): Operation<number>;
function deleteRange(range: CollectionRange, options: Previous): Operation<readonly ScannedRecord[]>;
function deleteRange(
  range: CollectionRange,
  options: { readonly returnsPrevious?: boolean } = {},
): Operation<number | readonly ScannedRecord[]> {
  checkOptions("delete", options, optionsOf.deleteOperation);
  const { returnsPrevious = false } = options;
  const asked = { type: "delete-range", range: rangeToDelete(givenRangeOf(range)), returnsPrevious } as const;
  return returnsPrevious
    ? new Operation(asked, ({ rows = [] }, context) => recordsOf(rows, context))
    : new Operation(asked, countOf);
}

function nothing(): undefined {}

function countOf({ count }: OperationResult): number {
  return count ?? 0;
}

function recordOf(key: Bytes) {
  return ({ record }: OperationResult, { source, wallMs }: ResultContext): FoundRecord | undefined =>
    record && new RecordOfKey(key, withRemainingTime(keptRecord(record, source), wallMs));
}

function recordsOf(rows: readonly Row[], { source, wallMs }: ResultContext): ScannedRecord[] {
  return rows.map(({ key, record }) => {
    if (record === undefined) return new ScannedRecord(copyBytes(key), emptyBytes, 0, 0, 0);
    const { value, created, modified, count } = record;
    const kept = new ScannedRecord(
      copyBytes(key),
      keptValue(value, source),
      created,
      modified,
      count,
      record,
    );
    return withRemainingTime(kept, wallMs);
  });
}
