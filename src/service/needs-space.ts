import type { LogCommand } from "../kv/command.ts";
import { mustFail } from "../kv/lease/lease-memory.ts";
import type { Transaction, TxnOperation } from "../kv/transaction/transaction.ts";
import { unreachable } from "../lib/assert.ts";
import { equalBytes, toUtf8 } from "../lib/bytes.ts";
import type { Work } from "../replica/space/space-rules.ts";

/** Kubernetes' API server puts a revision, as digits, under this key before each compaction, and stops if that fails. */
const compactionKey = toUtf8("compact_rev_key");
const compactionValueBytesMax = 32;
const expiringKeyBytes = 192;
/** A put that does not count as data has expired already, and so deletes its key. */
const deletions: readonly TxnOperation["type"][] = ["delete", "delete-range", "clear", "put"];

/**
 * Returns which part of the disk space a command needs. "data" may add keys, values or leases, and is also refused while
 * the quota is exceeded. Checks both branches of a transaction, since either may run. `wallMs` is the cluster's time: a
 * put whose key expires before it only deletes.
 */
export function workOf(command: LogCommand, wallMs = 0): Work {
  switch (command.type) {
    case "put":
      return "data";
    case "delete":
      return "deletion";
    case "transaction":
      return workOfTransaction(command.transaction, wallMs);
    case "clock":
    case "boots":
    case "level":
    case "compact":
    case "purge":
    case "renew":
    case "expire":
    case "users":
    case "sweep":
    case "backups":
    case "role":
    case "follow":
    case "test":
      return "upkeep";
    default:
      return unreachable(command);
  }
}

function workOfTransaction(transaction: Transaction, wallMs: number): Work {
  if (mayGrow(transaction, wallMs)) return precedesCompaction(transaction) ? "compaction" : "data";
  return operationsOf(transaction).some(({ type }) => deletions.includes(type)) ? "deletion" : "upkeep";
}

/**
 * Returns what a command's keys take beyond their size in the command: the store keeps a name twice, and the reserve holds
 * the tombstone of a key that may expire.
 */
export function nameBytesOf(command: LogCommand | TxnOperation): number {
  if (command.type === "delete") return command.key.length;
  if (command.type === "put" || command.type === "add") return 2 * command.key.length + expiringKeyBytes;
  if (command.type !== "transaction") return 0;
  let bytes = 0;
  for (const operation of command.transaction.ifTrue) bytes += nameBytesOf(operation);
  for (const operation of command.transaction.ifFalse) bytes += nameBytesOf(operation);
  return bytes;
}

/** Returns the length of the longest name that a command may write. */
export function longestNameOf(command: LogCommand | TxnOperation): number {
  if (command.type === "delete" || command.type === "put" || command.type === "add")
    return command.key.length;
  if (command.type !== "transaction") return 0;
  let longest = 0;
  for (const operation of command.transaction.ifTrue) longest = Math.max(longest, longestNameOf(operation));
  for (const operation of command.transaction.ifFalse) longest = Math.max(longest, longestNameOf(operation));
  return longest;
}

/** Whether an operation writes bytes that are not in it: tombstones for a range, or a value that a put keeps. */
export function writesFromState(operation: TxnOperation): boolean {
  if (operation.type === "put") return operation.value === undefined;
  if (operation.type !== "transaction")
    return operation.type === "delete-range" || operation.type === "clear";
  const { ifTrue, ifFalse } = operation.transaction;
  return ifTrue.some(writesFromState) || ifFalse.some(writesFromState);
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
