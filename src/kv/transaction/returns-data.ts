import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";

/** Whether the result of a transaction may contain keys or values. */
export function returnsData({ ifTrue, ifFalse }: Transaction): boolean {
  return ifTrue.some(isAnsweredWithData) || ifFalse.some(isAnsweredWithData);
}

function isAnsweredWithData(operation: TxnOperation): boolean {
  if (operation.type === "transaction") return returnsData(operation.transaction);
  if ("returnsPrevious" in operation) return operation.returnsPrevious;
  return operation.type !== "grant" && operation.type !== "revoke";
}
