import { type Bytes, equalBytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { type Method, method } from "../../rpc/method.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { encodeCommand } from "../../wire/command.ts";
import type { IdempotencyStamp, SessionStamp } from "../../wire/command-head.ts";
import { transactionDepthMax, transactionPartsMax } from "../../wire/state-limits.ts";
import { isReadOnly, type Transaction } from "../../wire/transaction/transaction.ts";
import type { UserChange } from "../../wire/users/user-change.ts";
import { type KeptBytes, pooledBytesOf } from "../arguments/given-bytes.ts";
import type { WriteOptions } from "../call-options.ts";

/** Describes what one write does, for example a put. The client encodes it as a command (wire/command.ts). */
export type Change = Effect & { readonly idempotency?: IdempotencyStamp };

type Effect =
  | { readonly type: "put"; readonly key: KeptBytes; readonly value: KeptBytes }
  | { readonly type: "delete"; readonly key: KeptBytes }
  | {
      readonly type: "transaction";
      readonly transaction: Transaction;
      readonly bytes: number;
      /** True when the caller needs only the revision, and not the results of the operations. */
      readonly ignoresResults?: boolean;
      /** True if this transaction checks a lock (`whileHeld`), and has the caller's transaction as its first operation. */
      readonly isGuard?: boolean;
      /** What to send to a cluster whose feature level is too low for `transaction`. Its result has the same form. */
      readonly fallback?: Transaction | undefined;
    }
  | { readonly type: "users"; readonly change: UserChange }
  /** Removes the history before `revision`. 0 stands for the present revision. */
  | { readonly type: "compact" | "purge"; readonly revision: number };

/**
 * Sends a change to the servers, and returns what `read` decodes from their answer. `name` describes the call in error
 * messages.
 */
export type SendChange = <Result>(
  name: string,
  change: Change,
  read: (payload: ByteReader, head: AnswerHead) => Result,
  options: WriteOptions,
) => Promise<Result>;

/** Wraps a transaction in a `Change`. Throws TypeError if the transaction has too many parts or is nested too deeply. */
export function changeOf(transaction: Transaction, ignoresResults = false): Change {
  return { type: "transaction", transaction, bytes: bytesIn(transaction), ignoresResults };
}

export function fallbackOf(change: Change): Change | undefined {
  return change.type === "transaction" && change.fallback
    ? { ...change, transaction: change.fallback }
    : undefined;
}

/** Estimates the size of a change in bytes, assuming one byte per character of a string. */
export function sizeOf(change: Change): number {
  if (change.type === "put") return change.key.length + change.value.length;
  if (change.type === "delete") return change.key.length;
  return change.type === "transaction" ? change.bytes : 0;
}

/** Returns the key of a change whose operations are all about one key. */
export function soleKeyOf(change: Change): KeptBytes | undefined {
  if (change.type !== "transaction") return "key" in change ? change.key : undefined;
  const [first, ...others] = keysIn(change.transaction);
  return first && others.every((key) => key && equalBytes(key, first)) ? first : undefined;
}

/** The list has undefined for a range. */
function keysIn({ ifTrue, ifFalse }: Transaction): (Bytes | undefined)[] {
  return [...ifTrue, ...ifFalse].flatMap((operation) => {
    if (operation.type === "transaction") return keysIn(operation.transaction);
    return operation.type === "grant" ? [] : ["key" in operation ? operation.key : undefined];
  });
}

/** A change with an idempotency key is never a mere read, because the log must record its outcome. */
export function onlyReads(change: Change): boolean {
  return change.type === "transaction" && change.idempotency === undefined && isReadOnly(change.transaction);
}

export function methodOf({ type }: Change): Method {
  if (type === "put") return method.put;
  return type === "delete" ? method.delete : method.propose;
}

/**
 * Encodes the change as a command into `body`. The timestamp and the user's identity are left at 0 for the leader to fill
 * in.
 */
export function encodeChange(body: ByteWriter, change: Change, session: SessionStamp | undefined): void {
  const { type, idempotency } = change;
  // Puts and transactions, the most frequent writes, avoid the object spread below, which costs more than their encoding.
  if (type === "put") {
    const key = pooledBytesOf(change.key);
    const value = pooledBytesOf(change.value);
    return encodeCommand(body, {
      type,
      timeMs: 0,
      session,
      idempotency,
      principal: 0,
      userGeneration: 0,
      permissionRevision: 0,
      key,
      value,
    });
  }
  if (type === "transaction")
    return encodeCommand(body, {
      type,
      timeMs: 0,
      session,
      idempotency,
      principal: 0,
      userGeneration: 0,
      permissionRevision: 0,
      transaction: change.transaction,
    });
  const head = { timeMs: 0, session, idempotency, principal: 0, userGeneration: 0, permissionRevision: 0 };
  if (type === "delete") encodeCommand(body, { type, ...head, key: pooledBytesOf(change.key) });
  else if (type === "users") encodeCommand(body, { type, ...head, change: change.change });
  else encodeCommand(body, { type, ...head, revision: change.revision });
}

/** Estimates the size of a transaction in bytes. Throws TypeError when it has too many comparisons and operations. */
function bytesIn(transaction: Transaction): number {
  const size = { parts: 0, bytes: 0 };
  addSize(size, transaction, 1);
  if (size.parts <= transactionPartsMax) return size.bytes;
  throw new TypeError(
    `Cannot run the transaction: it has ${size.parts} comparisons and operations, ` +
      `at most ${transactionPartsMax} are allowed`,
  );
}

function addSize(
  size: { parts: number; bytes: number },
  { comparisons, ifTrue, ifFalse }: Transaction,
  depth: number,
): void {
  if (depth > transactionDepthMax)
    throw new TypeError(`Cannot run the transaction: it is nested more than ${transactionDepthMax} deep`);
  size.parts += comparisons.length + ifTrue.length + ifFalse.length;
  for (const comparison of comparisons)
    if (comparison.subject === "value") size.bytes += comparison.operand.length;
  for (const operations of [ifTrue, ifFalse])
    for (const operation of operations) {
      if ("key" in operation) size.bytes += operation.key.length;
      if (operation.type === "put") size.bytes += operation.value?.length ?? 0;
      if (operation.type === "transaction") addSize(size, operation.transaction, depth + 1);
    }
}
