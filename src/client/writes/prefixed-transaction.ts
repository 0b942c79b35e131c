/** Moves a transaction into a namespace, and its results out of it. */

import { assert } from "../../lib/assert.ts";
import { type Bytes, concatBytes } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import type { TransactionResult } from "../../wire/transaction/transaction-result.ts";

export function prefixedTransaction(transaction: Transaction, prefix: Bytes): Transaction {
  if (prefix.length === 0) return transaction;
  const keyOf = (key: Bytes) => concatBytes([prefix, key]);
  const rangeOf = (range: KeyRange) => prefixedRange(range, prefix);
  const operationOf = (operation: TxnOperation): TxnOperation => {
    if ("key" in operation) return { ...operation, key: keyOf(operation.key) };
    if ("range" in operation) return { ...operation, range: rangeOf(operation.range) };
    assert(operation.type === "transaction", "`operations` makes no other type");
    return { ...operation, transaction: prefixedTransaction(operation.transaction, prefix) };
  };
  return {
    ...transaction,
    comparisons: transaction.comparisons.map((each) =>
      each.subject === "keys" || !(each.keys instanceof Uint8Array)
        ? { ...each, keys: rangeOf(each.keys as KeyRange) }
        : { ...each, keys: keyOf(each.keys) },
    ),
    ifTrue: transaction.ifTrue.map(operationOf),
    ifFalse: transaction.ifFalse.map(operationOf),
  };
}

export function prefixedRange({ start, end }: KeyRange, prefix: Bytes): KeyRange {
  return {
    start: concatBytes([prefix, start]),
    end: end === undefined ? rangeOfPrefix(prefix).end : concatBytes([prefix, end]),
  };
}

export function unprefixedResult(result: TransactionResult, prefix: Bytes): TransactionResult {
  if (prefix.length === 0) return result;
  const results = result.results.map(({ rows, transaction, ...rest }) => ({
    ...rest,
    ...(rows && { rows: rows.map(({ key, record }) => ({ key: key.subarray(prefix.length), record })) }),
    ...(transaction && { transaction: unprefixedResult(transaction, prefix) }),
  }));
  return { isTrue: result.isTrue, results };
}
