import type { LogCommand } from "../kv/command.ts";
import type { KeyRange } from "../kv/key-range.ts";
import { mustFail } from "../kv/lease/lease-memory.ts";
import type { Transaction, TxnOperation } from "../kv/transaction/transaction.ts";

/**
 * Whether a command may add keys, values or leases, and must therefore be refused while the disk quota is exceeded. Checks
 * both branches of a transaction, since either may run. Lease renewals stay allowed, so that clients keep their locks.
 * `wallMs` is the cluster's time: a put whose key expires before it only deletes.
 */
export function needsSpace(command: LogCommand, wallMs = 0): boolean {
  return command.type === "put" || (command.type === "transaction" && mayGrow(command.transaction, wallMs));
}

/** Returns the ranges that a command may delete: none for single keys, and undefined if it deletes no key. */
export function deletedRangesOf(command: LogCommand): readonly KeyRange[] | undefined {
  if (command.type !== "transaction") return command.type === "delete" ? [] : undefined;
  const operations = operationsOf(command.transaction);
  const ranges = operations.flatMap((each) =>
    each.type === "delete-range" || each.type === "clear" ? each.range : [],
  );
  return ranges.length > 0 || operations.some(({ type }) => type === "delete") ? ranges : undefined;
}

function operationsOf({ ifTrue, ifFalse }: Transaction): TxnOperation[] {
  return [...ifTrue, ...ifFalse].flatMap((each) =>
    each.type === "transaction" ? operationsOf(each.transaction) : each,
  );
}

function mayGrow(transaction: Transaction, wallMs: number): boolean {
  return [transaction.ifTrue, transaction.ifFalse].some(
    (branch) => branch.some((operation) => grows(operation, wallMs)) && !mustFail(transaction, branch),
  );
}

function grows(operation: TxnOperation, wallMs: number): boolean {
  if (operation.type === "transaction") return mayGrow(operation.transaction, wallMs);
  if (operation.type !== "put") return operation.type === "add" || operation.type === "grant";
  const { expiry } = operation;
  return typeof expiry !== "object" || !("atMs" in expiry) || expiry.atMs > wallMs;
}
