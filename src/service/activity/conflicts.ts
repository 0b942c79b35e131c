/**
 * A conflict is a transaction whose conditions were false, and whose `else` branch writes nothing. One that writes either
 * way, as when a client joins the queue of a lock, has lost no work.
 */
import type { Bytes } from "../../lib/bytes.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import { isReadOperation, type Transaction } from "../../wire/transaction/transaction.ts";

/** Which branches a transaction has taken. A `TransactionResult` fits. */
export interface Branches {
  readonly isTrue: boolean;
  readonly results?: readonly { readonly transaction?: { readonly isTrue: boolean } }[];
}

/** Returns the transaction that is the only operation of this one. `whileHeld` wraps the application's in this way. */
export function wrappedIn({ ifTrue }: Transaction): Transaction | undefined {
  return ifTrue.length === 1 && ifTrue[0]!.type === "transaction" ? ifTrue[0]!.transaction : undefined;
}

/** Reads the branches from the first bytes of an encoded result (transaction-result.ts). */
export function takenBranchesOf(payload: Bytes, wraps: boolean): Branches | undefined {
  if (payload[0] === 0) return { isTrue: false };
  const isInnerFalse = wraps && payload[1] === 0 && payload[2] === 0;
  return isInnerFalse ? { isTrue: true, results: [{ transaction: { isTrue: false } }] } : undefined;
}

/** Returns the conditions of which at least one has caused a conflict, or undefined if there was no conflict. */
export function conflictOf(
  transaction: Transaction,
  { isTrue, results }: Branches,
): readonly TxnComparison[] | undefined {
  if (isTrue && results?.[0]?.transaction?.isTrue !== false) return undefined;
  const failed = isTrue ? wrappedIn(transaction) : transaction;
  return failed?.ifFalse.every(isReadOperation) ? failed.comparisons : undefined;
}
