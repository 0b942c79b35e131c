import { unreachable } from "../../lib/assert.ts";
import { type Encoding, toUtf8 } from "../../lib/bytes.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import type { OperationResult, TransactionResult } from "../../wire/transaction/transaction-result.ts";
import { jsonField, recordJson } from "./records.ts";

/** Returns how many keys a delete operation removed, whether it targeted one key or a range. */
export function deletedBy({ status, count }: OperationResult): number {
  return count ?? (status === "OK" ? 1 : 0);
}

/** Returns the JSON object for the result of a transaction. */
export function resultJson(
  transaction: Transaction,
  result: TransactionResult & { readonly revision: number },
  encoding: Encoding = "bytes",
): object {
  const { branch, results } = resultFields(encoding, transaction, result);
  return { branch, revision: result.revision, results };
}

function resultFields(
  encoding: Encoding,
  transaction: Transaction,
  { isTrue, results }: TransactionResult,
): Record<string, unknown> {
  const operations = isTrue ? transaction.ifTrue : transaction.ifFalse;
  return {
    branch: isTrue ? "then" : "else",
    results: operations.map((operation, index) => fieldsOf(encoding, operation, results[index]!)),
  };
}

function fieldsOf(
  encoding: Encoding,
  operation: TxnOperation,
  result: OperationResult,
): Record<string, unknown> | null {
  switch (operation.type) {
    case "get":
      return result.record === undefined ? null : recordJson(operation.key, result.record, encoding);
    case "query":
      return { count: result.count };
    case "range":
      if (operation.reads === "count") return { count: result.count };
      return {
        records: result.rows!.map(({ key, record }) =>
          record === undefined ? jsonField("key", key, encoding) : recordJson(key, record, encoding),
        ),
        hasMore: result.hasMore,
      };
    case "grant":
    case "put":
      return { ok: true };
    case "revoke":
    case "delete":
    case "clear":
    case "delete-range":
      return { deleted: deletedBy(result) };
    case "add":
      return {
        ...jsonField("key", operation.key, encoding),
        ...jsonField("value", toUtf8(`${result.sum}`), encoding),
      };
    case "transaction":
      return resultFields(encoding, operation.transaction, result.transaction!);
    default:
      return unreachable(operation);
  }
}
