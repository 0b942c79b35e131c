/**
 * The encoding of what a successful transaction returns (`Result.payload`). The form of each `answer` depends on the type of
 * the operation, which is named on the right.
 *
 *     results := branch u8 (1 ifTrue, 0 ifFalse), result*   one for each operation of the branch, in order
 *     result  := status u8, answer                          the answer only when the status is OK
 *     answer  := record                                     get
 *              | row*, end u8                               range that reads records or only keys
 *              | count varint, end u8                       range that only counts the keys
 *              | row*, end u8, count varint                 query; each row has a record
 *              | [previous]                                 put, delete: `previous` only with `returnsPrevious`
 *              | [row*, 0], count varint                    delete-range, clear: the rows only with `returnsPrevious`
 *              | sum i64                                    add
 *              | nothing                                    grant
 *              | count varint                               revoke: the number of deleted keys
 *              | results                                    nested transaction
 *     row     := 1, key bytes, [record]                     no record if the range reads only keys
 *     end     := 0 | 2                                      2: the range has more keys than the limit of the operation
 *     previous := 0 | 1, record                             the key's old record; 0: there was no such key
 *
 * A transaction that fails with ErrRevision returns the revision that its query wanted, as a varint. One that fails at a
 * number returns what counter-failure.ts describes.
 */
import { unreachable } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import { decodeKeyRecord, type KeyRecord } from "../key-record.ts";
import { type Status, statusOf } from "../result-status.ts";
import type { Transaction, TxnOperation } from "./transaction.ts";

export const rowMark = 1;
export const endMark = 0;
export const moreMark = 2;

export interface Row {
  readonly key: Bytes;
  /** The key's record. Undefined if the operation asked only for keys. */
  readonly record: KeyRecord | undefined;
}

/** The result of one operation. It has only the fields that belong to the type of the operation. */
export interface OperationResult {
  readonly status: Status;
  /** The record that a get has read, or that a put or a delete has replaced. */
  readonly record?: KeyRecord | undefined;
  readonly rows?: readonly Row[];
  readonly hasMore?: boolean;
  /** The number of keys that a `range` has counted, or that a `delete-range` or `revoke` has deleted. */
  readonly count?: number;
  readonly sum?: bigint;
  readonly transaction?: TransactionResult;
}

export interface TransactionResult {
  /** Whether all comparisons were true. */
  readonly isTrue: boolean;
  readonly results: readonly OperationResult[];
}

/**
 * Decodes the result of `transaction`. Keys and values are parts of the encoded bytes, not copies. Throws DecodeError when
 * the bytes are not a result of this transaction.
 */
export function decodeTransactionResult(reader: ByteReader, transaction: Transaction): TransactionResult {
  const isTrue = decodeMark(reader, [0, 1]) === 1;
  const operations = isTrue ? transaction.ifTrue : transaction.ifFalse;
  return { isTrue, results: operations.map((operation) => decodeOperationResult(reader, operation)) };
}

function decodeOperationResult(reader: ByteReader, operation: TxnOperation): OperationResult {
  const status = statusOf(reader.u8());
  if (status === undefined) throw new DecodeError("the result of an operation has an unknown status");
  return status === "OK" ? { status, ...decodeAnswer(reader, operation) } : { status };
}

function decodeAnswer(reader: ByteReader, operation: TxnOperation): Omit<OperationResult, "status"> {
  switch (operation.type) {
    case "get":
      return { record: decodeKeyRecord(reader) };
    case "range":
      if (operation.reads === "count")
        return { count: reader.varint(), hasMore: decodeMark(reader, [endMark, moreMark]) === moreMark };
      return decodeRows(reader, operation.reads === "records");
    case "put":
    case "delete":
      if (!operation.returnsPrevious) return {};
      return { record: decodeMark(reader, [0, 1]) === 1 ? decodeKeyRecord(reader) : undefined };
    case "query":
      return { ...decodeRows(reader, true), count: reader.varint() };
    case "clear":
    case "delete-range": {
      const { rows } = operation.returnsPrevious ? decodeRows(reader, true) : {};
      return { ...(rows === undefined ? {} : { rows }), count: reader.varint() };
    }
    case "grant":
      return {};
    case "revoke":
      return { count: reader.varint() };
    case "add":
      return { sum: reader.i64() };
    case "transaction":
      return { transaction: decodeTransactionResult(reader, operation.transaction) };
    default:
      return unreachable(operation);
  }
}

function decodeRows(reader: ByteReader, hasRecords: boolean): { rows: Row[]; hasMore: boolean } {
  const rows: Row[] = [];
  for (;;) {
    const mark = decodeMark(reader, [rowMark, endMark, moreMark]);
    if (mark !== rowMark) return { rows, hasMore: mark === moreMark };
    rows.push({ key: reader.bytes(), record: hasRecords ? decodeKeyRecord(reader) : undefined });
  }
}

function decodeMark(reader: ByteReader, known: readonly number[]): number {
  const mark = reader.u8();
  if (!known.includes(mark))
    throw new DecodeError(`the result of a transaction has the unknown mark ${mark}`);
  return mark;
}
