import type { LogCommand } from "../wire/log-command.ts";
import type { TxnOperation } from "../wire/transaction/transaction.ts";

const expiringKeyBytes = 192;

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
