import type { Command } from "../kv/command.ts";
import type { Operation, Transaction } from "../kv/transaction/transaction.ts";

/**
 * Whether a command may add keys, values or leases, and must therefore be refused while the disk quota is exceeded. Checks
 * both branches of a transaction, since either may run. Lease renewals stay allowed, so that clients keep their locks.
 */
export function needsSpace(command: Command): boolean {
  return command.type === "put" || (command.type === "transaction" && mayGrow(command.transaction));
}

function mayGrow({ ifTrue, ifFalse, continuesAfterFailure }: Transaction): boolean {
  return [ifTrue, ifFalse].some(
    (branch) => branch.some(grows) && (continuesAfterFailure || !mustFail(branch)),
  );
}

/** Whether a branch begins by granting one lease twice. A write under a lock does that when the lock is lost. */
function mustFail([first, second]: readonly Operation[]): boolean {
  return first?.type === "grant" && second?.type === "grant" && first.lease === second.lease;
}

function grows(operation: Operation): boolean {
  if (operation.type === "transaction") return mayGrow(operation.transaction);
  return operation.type === "put" || operation.type === "add" || operation.type === "grant";
}
