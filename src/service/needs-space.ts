import type { Command } from "../kv/command.ts";
import type { Operation, Transaction } from "../kv/transaction/transaction.ts";

/**
 * Whether a command may add keys, values or leases, and is therefore refused beyond the quota. Both branches of a
 * transaction count, because the decision comes before the comparisons. Renewals pass, so that no lock is lost.
 */
export function needsSpace(command: Command): boolean {
  return command.type === "put" || (command.type === "transaction" && mayGrow(command.transaction));
}

function mayGrow({ ifTrue, ifFalse }: Transaction): boolean {
  return ifTrue.some(grows) || ifFalse.some(grows);
}

function grows(operation: Operation): boolean {
  if (operation.type === "transaction") return mayGrow(operation.transaction);
  return operation.type === "put" || operation.type === "add" || operation.type === "grant";
}
