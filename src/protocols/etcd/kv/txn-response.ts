import { keyValueOf, showsLease } from "../../../etcd-format/translation.ts";
import type { Draft, Message } from "../../../etcd-format/wire/messages.ts";
import type { Bytes } from "../../../lib/bytes.ts";
import type { Transaction, TxnOperation } from "../../../wire/transaction/transaction.ts";
import type {
  OperationResult,
  Row,
  TransactionResult,
} from "../../../wire/transaction/transaction-result.ts";

export function putResponseOf(key: Bytes, { record }: OperationResult): Draft<"PutResponse"> {
  return { prevKv: record && keyValueOf(key, record) };
}

export function deleteResponseOf(key: Bytes, result: OperationResult): Draft<"DeleteRangeResponse"> {
  return {
    deleted: BigInt(countOf(result)),
    prevKvs: rowsOf(key, result).map((row) => keyValueOf(row.key, row.record!)),
  };
}

/** `transaction` is the translation of `request`, and `revision` is the revision after it. */
export function txnResponseOf(
  request: Message<"TxnRequest">,
  transaction: Transaction,
  result: TransactionResult,
  revision: number,
): Draft<"TxnResponse"> {
  // Each operation's header names the revision that the transaction has reached by then.
  let header = { revision: BigInt(hasWritten(transaction, result) ? revision - 1 : revision) };
  const wrote = () => (header = { revision: BigInt(revision) });
  const responseOf = (
    asked: Message<"TxnRequest">,
    translated: Transaction,
    { isTrue, results }: TransactionResult,
  ): Draft<"TxnResponse"> => {
    const operations = isTrue ? translated.ifTrue : translated.ifFalse;
    let at = 0;
    const responses = (isTrue ? asked.success : asked.failure).map((each): Draft<"ResponseOp"> => {
      const { requestRange, requestPut, requestDeleteRange, requestTxn } = each;
      const [operation, found] = [operations[at]!, results[at++]!];
      if (requestRange !== undefined)
        return { responseRange: { header, ...rangeResponseOf(requestRange.key, operation, found) } };
      if (requestPut !== undefined) {
        if (requestPut.ignoreLease && !requestPut.ignoreValue) at++;
        return { responsePut: { header: wrote(), ...putResponseOf(requestPut.key, found) } };
      }
      if (operation.type === "transaction")
        return {
          responseTxn: { header: {}, ...responseOf(requestTxn!, operation.transaction, found.transaction!) },
        };
      return {
        responseDeleteRange: {
          header: countOf(found) > 0 ? wrote() : header,
          ...deleteResponseOf(requestDeleteRange!.key, found),
        },
      };
    });
    return { succeeded: isTrue, responses };
  };
  return responseOf(request, transaction, result);
}

function rangeResponseOf(
  key: Bytes,
  operation: TxnOperation,
  result: OperationResult,
): Draft<"RangeResponse"> {
  const withLease = operation.type !== "query" || showsLease(operation.query);
  const kvs = rowsOf(key, result).map((row) => keyValueOf(row.key, row.record!, withLease));
  return { kvs, more: result.hasMore, count: BigInt(countOf(result)) };
}

function rowsOf(key: Bytes, { rows, record }: OperationResult): readonly Row[] {
  return rows ?? (record === undefined ? [] : [{ key, record }]);
}

/** The number of keys that an operation has found or deleted. */
function countOf({ count, status }: OperationResult): number {
  return count ?? Number(status === "OK");
}

function hasWritten({ ifTrue, ifFalse }: Transaction, { isTrue, results }: TransactionResult): boolean {
  return (isTrue ? ifTrue : ifFalse).some((operation, at) => {
    if (operation.type === "transaction") return hasWritten(operation.transaction, results[at]!.transaction!);
    return operation.type !== "get" && operation.type !== "query" && countOf(results[at]!) > 0;
  });
}
