import { fromUtf8 } from "../../../src/lib/bytes.ts";
import type { KeyRange } from "../../../src/wire/key-range.ts";
import type { KeyRecord } from "../../../src/wire/key-record.ts";
import type { TxnComparison } from "../../../src/wire/transaction/comparison.ts";
import type { Transaction, TxnOperation } from "../../../src/wire/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import type {
  ModelAnswer,
  ModelComparison,
  ModelOperation,
  ModelResult,
  ModelTransaction,
} from "./transaction-model.ts";
import type { ModelRecord, Span } from "./versions.ts";

// The requests and answers of the database in the words of the model, which works on texts.

export function modelOf({
  comparisons,
  ifTrue,
  ifFalse,
  continuesAfterFailure,
}: Transaction): ModelTransaction {
  return {
    continuesAfterFailure,
    comparisons: comparisons.map(comparisonOf),
    ifTrue: ifTrue.map(operationOf),
    ifFalse: ifFalse.map(operationOf),
  };
}

export function modelOfAnswer({ isTrue, results }: TransactionResult): ModelAnswer {
  return { isTrue, results: results.map(resultOf) };
}

export function modelOfRecord({ value, created, modified, count }: KeyRecord): ModelRecord {
  return { value: fromUtf8(value), created, modified, count };
}

function comparisonOf({ subject, relation, keys, operand }: TxnComparison): ModelComparison {
  if (subject === "lease") throw new Error("the model has no leases");
  return {
    subject,
    relation,
    keys: keys instanceof Uint8Array ? fromUtf8(keys) : spanOf(keys),
    operand: typeof operand === "object" ? fromUtf8(operand) : operand,
  };
}

function operationOf(operation: TxnOperation): ModelOperation {
  const { type } = operation;
  switch (type) {
    case "range":
      return { type, span: spanOf(operation.range), reads: operation.reads, limit: operation.limit };
    case "delete-range":
      return { type, span: spanOf(operation.range) };
    case "put": {
      const { key, value } = operation;
      return { type, key: fromUtf8(key), value: value === undefined ? undefined : fromUtf8(value) };
    }
    case "add":
      return { type, key: fromUtf8(operation.key), by: Number(operation.by) };
    case "transaction":
      return { type, transaction: modelOf(operation.transaction) };
    case "grant":
    case "revoke":
      throw new Error("This model has no leases");
    default:
      return { type, key: fromUtf8(operation.key) };
  }
}

function spanOf({ start, end }: KeyRange): Span {
  return { start: fromUtf8(start), end: end === undefined ? undefined : fromUtf8(end) };
}

function resultOf({ status, record, rows, hasMore, count, sum, transaction }: OperationResult): ModelResult {
  return {
    status,
    ...(record !== undefined && { record: modelOfRecord(record) }),
    ...(rows !== undefined && {
      rows: rows.map((row) =>
        row.record === undefined
          ? ([fromUtf8(row.key)] as const)
          : ([fromUtf8(row.key), modelOfRecord(row.record)] as const),
      ),
    }),
    ...(hasMore !== undefined && { hasMore }),
    ...(count !== undefined && { count }),
    ...(sum !== undefined && { sum: Number(sum) }),
    ...(transaction !== undefined && { answer: modelOfAnswer(transaction) }),
  };
}
