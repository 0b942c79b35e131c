import { unreachable } from "../lib/assert.ts";
import { equalBytes, toUtf8 } from "../lib/bytes.ts";
import type { Transaction, TxnOperation } from "./transaction/transaction.ts";

/** Kubernetes' API server puts a revision, as digits, under this key before each compaction, and stops if that fails. */
const compactionKey = toUtf8("compact_rev_key");
const compactionValueBytesMax = 32;
/** A put that does not count as data has expired already, and so deletes its key. */
const deletions: readonly TxnOperation["type"][] = ["delete", "delete-range", "clear", "put"];

/**
 * "data" may add keys, values or leases, and is also refused while the quota is exceeded. Checks both branches, since either
 * may run. `wallMs` is the cluster's time: a put whose key expires before it only deletes.
 */
export function workOfTransaction(transaction: Transaction, wallMs: number): Work {
  if (mayGrow(transaction, wallMs)) return precedesCompaction(transaction) ? "compaction" : "data";
  return operationsOf(transaction).some(({ type }) => deletions.includes(type)) ? "deletion" : "upkeep";
}

function precedesCompaction({ ifTrue, ifFalse }: Transaction): boolean {
  const put = ifTrue[0];
  if (put?.type !== "put" || ifTrue.length > 1 || !equalBytes(put.key, compactionKey)) return false;
  const onlyReads = ifFalse.every(({ type }) => type === "get" || type === "query");
  return onlyReads && put.value !== undefined && put.value.length <= compactionValueBytesMax;
}

export function operationsOf({ ifTrue, ifFalse }: Transaction): TxnOperation[] {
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
  switch (operation.type) {
    case "transaction":
      return mayGrow(operation.transaction, wallMs);
    case "put": {
      const { expiry } = operation;
      return typeof expiry !== "object" || !("atMs" in expiry) || expiry.atMs > wallMs;
    }
    case "add":
    case "grant":
      return true;
    case "get":
    case "range":
    case "query":
    case "delete":
    case "delete-range":
    case "clear":
    case "revoke":
      return false;
    default:
      return unreachable(operation);
  }
}

/**
 * The kinds of work, in the order in which a filling disk stops them. "compaction" is a small write without which a client
 * does not compact. "upkeep" adds nothing to the store: renewals, time, expiry, compaction itself, and administration.
 */
export type Work = "data" | "deletion" | "compaction" | "upkeep";

/**
 * Whether a branch is certain to change nothing, because it begins by granting one lease twice. A write under a lock uses
 * such a branch to fail when the lock is lost.
 */
export function mustFail(
  { continuesAfterFailure }: Transaction,
  [first, second]: readonly TxnOperation[],
): boolean {
  return (
    !continuesAfterFailure &&
    first?.type === "grant" &&
    second?.type === "grant" &&
    first.lease === second.lease
  );
}
