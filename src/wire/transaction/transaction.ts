/**
 * A transaction. If all its comparisons are true, the operations `ifTrue` run. Otherwise the operations `ifFalse` run.
 *
 *     transaction := flags u8 (0 or 1), list of comparisons, list of operations `ifTrue`, list of operations `ifFalse`
 *     list        := count varint, item*
 *     operation   := get 1, key bytes
 *                  | range 2, reads u8 (0 records, 1 keys, 2 their count), range, limit varint
 *                  | put 3, put (put-operation.ts)
 *                  | delete 4, flags u8 (1: returnsPrevious), key bytes
 *                  | delete-range 5, flags u8 (1: returnsPrevious), range
 *                  | add 6, add (add-operation.ts)
 *                  | transaction 7, transaction
 *                  | grant 8, lease id, ttlMs varint
 *                  | revoke 9, lease id
 *                  | query 10, query (../query.ts)
 *                  | clear 11, flags u8 (1: returnsPrevious), range
 *                  | bounded-add 12, bounded-add (add-operation.ts)
 *
 * The number after an operation's name is its type byte. A transaction's `flags` is 1 if it continues after a failed
 * operation, and 0 if the first failure aborts it.
 *
 * Grants, revocations, and puts with a lease or an expiry need feature level 3. Queries, clears and puts that pin their key
 * need level 5. Bounded additions, and comparisons of numbers and of the number of keys, need level 9.
 *
 * Example, put "a" = "b" without a comparison: 00 00 01 03 00 01 61 01 62 00.
 */

import { unreachable } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { FeatureLevel } from "../feature-level.ts";
import { historyLevel, leaseLevel, numbersLevel, wideLevel } from "../feature-level.ts";
import { checkRange, decodeRange, encodeRange, type KeyRange } from "../key-range.ts";
import { decodeTtl, noLease } from "../lease/lease-id.ts";
import { decodeQuery, encodeQuery, type Query } from "../query.ts";
import { transactionDepthMax, transactionPartsMax } from "../state-limits.ts";
import { type AddOperation, decodeBoundedAdd, encodeAddOperation, isPlainAdd } from "./add-operation.ts";
import {
  checkComparison,
  decodeComparison,
  encodeComparison,
  levelOfSubject,
  type TxnComparison,
} from "./comparison.ts";
import {
  checkPutOperation,
  decodePutOperation,
  encodePutOperation,
  levelOfPut,
  type PutOperation,
} from "./put-operation.ts";

export interface Transaction {
  /**
   * If true, an operation that fails changes nothing, and the other operations still run. If false, the first failure makes
   * the whole transaction fail.
   */
  readonly continuesAfterFailure: boolean;
  readonly comparisons: readonly TxnComparison[];
  readonly ifTrue: readonly TxnOperation[];
  readonly ifFalse: readonly TxnOperation[];
}

/** Reads the record of one key. */
export interface GetOperation {
  readonly type: "get";
  readonly key: Bytes;
}

export interface RangeOperation {
  readonly type: "range";
  readonly range: KeyRange;
  readonly reads: "records" | "keys" | "count";
  /** The maximum number of keys to return or to count; 0 for all of them. */
  readonly limit: number;
}

export type { AddOperation, PutOperation };

export interface DeleteOperation {
  readonly type: "delete";
  readonly key: Bytes;
  readonly returnsPrevious: boolean;
}

/** Fails with ErrRevision if the revision of the query is compacted, or does not exist yet. */
export interface QueryOperation {
  readonly type: "query";
  readonly query: Query;
}

/**
 * Both types delete the keys of a range. `delete-range` fails with ErrTooMuch above `visitedKeysMax` keys, which clients
 * rely on to divide their work. `clear` deletes up to `scannedKeysMax`, and later commands wait meanwhile.
 */
export interface DeleteRangeOperation {
  readonly type: "delete-range" | "clear";
  readonly range: KeyRange;
  readonly returnsPrevious: boolean;
}

/** Creates a lease. Fails with ErrLeaseExists or ErrLeaseLimit. A grant alone does not increase the revision. */
export interface GrantOperation {
  readonly type: "grant";
  /**
   * The new lease's id: 16 random hexadecimal digits, not all 0. The client chooses the id itself, so that it can use the id
   * in later operations of the same transaction.
   */
  readonly lease: string;
  readonly ttlMs: number;
}

/** Removes a lease, and deletes its keys in key order. Fails with ErrNoLease if the lease does not exist. */
export interface RevokeOperation {
  readonly type: "revoke";
  readonly lease: string;
}

export interface NestedTransaction {
  readonly type: "transaction";
  readonly transaction: Transaction;
}

export type TxnOperation =
  | GetOperation
  | RangeOperation
  | QueryOperation
  | PutOperation
  | DeleteOperation
  | DeleteRangeOperation
  | AddOperation
  | GrantOperation
  | RevokeOperation
  | NestedTransaction;

type OperationType = TxnOperation["type"] | "bounded-add";

/** The types of operations. The position of a type in this list is its number in an encoded transaction. */
const types: readonly (OperationType | undefined)[] = [
  undefined,
  "get",
  "range",
  "put",
  "delete",
  "delete-range",
  "add",
  "transaction",
  "grant",
  "revoke",
  "query",
  "clear",
  "bounded-add",
];
const reads = ["records", "keys", "count"] as const;
const returnsPreviousFlag = 1;

export function encodeTransaction(writer: ByteWriter, transaction: Transaction): void {
  writer.u8(transaction.continuesAfterFailure ? 1 : 0);
  writer.varint(transaction.comparisons.length);
  for (const comparison of transaction.comparisons) encodeComparison(writer, comparison);
  for (const operations of [transaction.ifTrue, transaction.ifFalse]) {
    writer.varint(operations.length);
    for (const operation of operations) encodeOperation(writer, operation);
  }
}

/** Decodes a transaction. Keys and values are parts of the encoded bytes, not copies. Throws DecodeError. */
export function decodeTransaction(reader: ByteReader, size = new Size()): Transaction {
  size.enter();
  const continuesAfterFailure = decodeFlags(reader, 1) === 1;
  const comparisons: TxnComparison[] = [];
  for (let count = size.take(reader.varint()); count > 0; count--) comparisons.push(decodeComparison(reader));
  const transaction = {
    continuesAfterFailure,
    comparisons,
    ifTrue: decodeOperations(reader, size),
    ifFalse: decodeOperations(reader, size),
  };
  size.leave();
  return transaction;
}

/** Whether neither branch has a write, at any depth. */
export function isReadOnly({ ifTrue, ifFalse }: Transaction): boolean {
  return ifTrue.every(isReadOperation) && ifFalse.every(isReadOperation);
}

export function isReadOperation(operation: TxnOperation): boolean {
  const { type } = operation;
  return type === "transaction"
    ? isReadOnly(operation.transaction)
    : type === "get" || type === "range" || type === "query";
}

/** Returns the lowest feature level that has all comparisons, and all operations of both branches. */
export function levelOfTransaction({ comparisons, ifTrue, ifFalse }: Transaction): FeatureLevel {
  let level = historyLevel;
  for (const { subject } of comparisons) level = Math.max(level, levelOfSubject(subject));
  for (const operation of ifTrue) level = Math.max(level, levelOfOperation(operation));
  for (const operation of ifFalse) level = Math.max(level, levelOfOperation(operation));
  return level;
}

function levelOfOperation(operation: TxnOperation): FeatureLevel {
  switch (operation.type) {
    case "transaction":
      return levelOfTransaction(operation.transaction);
    case "put":
      return levelOfPut(operation);
    case "query":
    case "clear":
      return wideLevel;
    case "grant":
    case "revoke":
      return leaseLevel;
    case "get":
    case "range":
    case "delete":
    case "delete-range":
      return historyLevel;
    case "add":
      return isPlainAdd(operation) ? historyLevel : numbersLevel;
    default:
      return unreachable(operation);
  }
}

/**
 * Checks an encoded transaction, and returns what `levelOfTransaction` would. Throws the same errors as `decodeTransaction`,
 * but creates hardly any objects.
 */
export function checkTransaction(reader: ByteReader, size = new Size()): number {
  size.enter();
  decodeFlags(reader, 1);
  for (let count = size.take(reader.varint()); count > 0; count--) size.need(checkComparison(reader));
  for (let branch = 0; branch < 2; branch++)
    for (let count = size.take(reader.varint()); count > 0; count--) checkOperation(reader, size);
  size.leave();
  return size.level;
}

/**
 * Counts the comparisons, operations and nesting depth of a transaction during decoding. Throws DecodeError when a count
 * exceeds its limit. The limits are needed because decoding blocks the event loop.
 */
class Size {
  /** The feature level that the parts need which `checkTransaction` has seen. */
  level = historyLevel;
  #parts = transactionPartsMax;
  #depth = transactionDepthMax;

  need(level: FeatureLevel): void {
    this.level = Math.max(this.level, level);
  }

  take(count: number): number {
    this.#parts -= count;
    if (this.#parts < 0)
      throw new DecodeError(`a transaction has more than ${transactionPartsMax} comparisons and operations`);
    return count;
  }

  enter(): void {
    if (--this.#depth < 0)
      throw new DecodeError(`transactions are nested more than ${transactionDepthMax} deep`);
  }

  leave(): void {
    this.#depth++;
  }
}

function encodeOperation(writer: ByteWriter, operation: TxnOperation): void {
  writer.u8(
    types.indexOf(operation.type === "add" && !isPlainAdd(operation) ? "bounded-add" : operation.type),
  );
  switch (operation.type) {
    case "get":
      return writer.bytes(operation.key);
    case "range":
      writer.u8(reads.indexOf(operation.reads));
      encodeRange(writer, operation.range);
      return writer.varint(operation.limit);
    case "put":
      return encodePutOperation(writer, operation);
    case "grant":
      writer.id(operation.lease);
      return writer.varint(operation.ttlMs);
    case "revoke":
      return writer.id(operation.lease);
    case "delete":
      writer.u8(operation.returnsPrevious ? 1 : 0);
      return writer.bytes(operation.key);
    case "query":
      return encodeQuery(writer, operation.query);
    case "clear":
    case "delete-range":
      writer.u8(operation.returnsPrevious ? 1 : 0);
      return encodeRange(writer, operation.range);
    case "add":
      return encodeAddOperation(writer, operation);
    case "transaction":
      return encodeTransaction(writer, operation.transaction);
    default:
      return unreachable(operation);
  }
}

function decodeOperations(reader: ByteReader, size: Size): TxnOperation[] {
  const operations: TxnOperation[] = [];
  for (let count = size.take(reader.varint()); count > 0; count--)
    operations.push(decodeOperation(reader, size));
  return operations;
}

function decodeOperation(reader: ByteReader, size: Size): TxnOperation {
  const type = decodeType(reader);
  switch (type) {
    case "get":
      return { type, key: reader.bytes() };
    case "range":
      return {
        type,
        reads: reads[decodeReads(reader)]!,
        range: decodeRange(reader),
        limit: reader.varint(),
      };
    case "put":
      return decodePutOperation(reader);
    case "grant":
    case "revoke":
      return decodeLeaseOperation(type, reader);
    case "delete":
      return { type, returnsPrevious: decodeFlags(reader, returnsPreviousFlag) !== 0, key: reader.bytes() };
    case "query":
      return { type, query: decodeQuery(reader) };
    case "clear":
    case "delete-range":
      return {
        type,
        returnsPrevious: decodeFlags(reader, returnsPreviousFlag) !== 0,
        range: decodeRange(reader),
      };
    case "add":
      return { type, key: reader.bytes(), by: reader.i64() };
    case "bounded-add":
      return decodeBoundedAdd(reader);
    case "transaction":
      return { type, transaction: decodeTransaction(reader, size) };
    default:
      return unreachable(type);
  }
}

function checkOperation(reader: ByteReader, size: Size): void {
  const type = decodeType(reader);
  switch (type) {
    case "get":
      reader.skip();
      return;
    case "range":
      decodeReads(reader);
      checkRange(reader);
      reader.varint();
      return;
    case "put":
      return size.need(checkPutOperation(reader));
    case "grant":
    case "revoke":
      decodeLeaseOperation(type, reader);
      return size.need(leaseLevel);
    case "delete":
      decodeFlags(reader, returnsPreviousFlag);
      reader.skip();
      return;
    case "query":
      decodeQuery(reader);
      return size.need(wideLevel);
    case "clear":
    case "delete-range":
      if (type === "clear") size.need(wideLevel);
      decodeFlags(reader, returnsPreviousFlag);
      return checkRange(reader);
    case "add":
      reader.skip();
      reader.u32();
      reader.u32();
      return;
    case "bounded-add":
      decodeBoundedAdd(reader);
      return size.need(numbersLevel);
    case "transaction":
      checkTransaction(reader, size);
      return;
    default:
      return unreachable(type);
  }
}

function decodeLeaseOperation(type: "grant" | "revoke", reader: ByteReader): TxnOperation {
  const lease = reader.id();
  if (type === "revoke") return { type, lease };
  if (lease === noLease) throw new DecodeError("a new lease has the id 0, which stands for no lease");
  return { type, lease, ttlMs: decodeTtl(reader) };
}

function decodeType(reader: ByteReader): OperationType {
  const number = reader.u8();
  const type = types[number];
  if (type === undefined) throw new DecodeError(`an operation has the unknown type ${number}`);
  return type;
}

function decodeFlags(reader: ByteReader, known: number): number {
  const flags = reader.u8();
  if ((flags & ~known) !== 0) throw new DecodeError(`a transaction has the unknown flags ${flags}`);
  return flags;
}

function decodeReads(reader: ByteReader): number {
  const number = reader.u8();
  if (number >= reads.length) throw new DecodeError(`a read of a range has the unknown mode ${number}`);
  return number;
}
