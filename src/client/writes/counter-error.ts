/** The errors of a transaction that has failed at a number. They name the key and the bound. */
import { type Bytes, equalBytes, fromUtf8 } from "../../lib/bytes.ts";
import type { AddOperation } from "../../wire/transaction/add-operation.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";
import {
  type CounterStatus,
  decodeCounterFailure,
  failureFlags,
} from "../../wire/transaction/counter-failure.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { shown } from "../arguments/given-options.ts";
import { failureOf, type KVError, withKey } from "../kv-error.ts";

type Part = TxnComparison | TxnOperation;

/** Below level 10, `payload` is empty. The error then names the key only if no other can be the cause. */
export function transactionCounterError(
  name: string,
  status: CounterStatus,
  transaction: Transaction,
  payload: Bytes,
): KVError {
  const { flags, part = soleSuspectOf(transaction, status) } =
    decodeCounterFailure(payload, transaction) ?? {};
  if (part === undefined) return failureOf(name, status);
  if ("by" in part) return additionError(name, status, part, flags);
  if (!("keys" in part)) return failureOf(name, status);
  const { keys } = part;
  if (keys instanceof Uint8Array)
    return withKey(failureOf(`${name} at the key ${quoted(keys)}`, status), keys);
  return failureOf(`${name} at a key of the range that begins with ${quoted(keys.start)}`, status);
}

/** `flags` is undefined if the servers have not told them. */
export function additionError(
  name: string,
  status: CounterStatus,
  addition: AddOperation,
  flags: number | undefined,
): KVError {
  const action = `${name}${name === "increment" ? "" : " at the key"} ${quoted(addition.key)}`;
  const reason = status === "ErrOutOfBounds" ? boundsText(addition, flags) : undefined;
  return withKey(failureOf(action, status, reason), addition.key);
}

function boundsText({ min, max, ttlMs }: AddOperation, flags: number | undefined): string {
  const mayHave = (flag: number): boolean => flags === undefined || (flags & flag) !== 0;
  const bounds = [
    ...(min !== undefined && mayHave(failureFlags.belowMin) ? [`below min ${min}`] : []),
    ...(max !== undefined && mayHave(failureFlags.aboveMax) ? [`above max ${max}`] : []),
  ];
  const text = `the sum would be ${bounds.join(" or ")}`;
  if (ttlMs === undefined || !mayHave(failureFlags.lacksTtl)) return text;
  const cause = flags === undefined ? "if the key has no TTL, it" : "the key has no TTL, so it";
  return `${text}; ${cause} never expires, because a refused increment sets none; give the key a TTL with expire`;
}

function soleSuspectOf(transaction: Transaction, status: CounterStatus): Part | undefined {
  const suspects = partsOf(transaction).filter((part) => {
    if (!("by" in part)) return status === "ErrNotNumber" && "subject" in part && part.subject === "number";
    return status !== "ErrOutOfBounds" || part.min !== undefined || part.max !== undefined;
  });
  const last = suspects.at(-1);
  const isSame = (part: Part): boolean =>
    part === last ||
    ("by" in part &&
      "by" in last! &&
      equalBytes(part.key, last.key) &&
      part.min === last.min &&
      part.max === last.max);
  return suspects.every(isSame) ? last : undefined;
}

function partsOf({ comparisons, ifTrue, ifFalse }: Transaction): Part[] {
  return [...comparisons, ...ifTrue, ...ifFalse].flatMap((part) =>
    "transaction" in part ? partsOf(part.transaction) : [part],
  );
}

function quoted(key: Bytes): string {
  return shown(fromUtf8(key));
}
