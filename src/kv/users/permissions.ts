import { unreachable } from "../../lib/assert.ts";
import { type Bytes, compareBytes, emptyBytes, toHex } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import { leaseIdBytes } from "../../wire/lease/lease-id.ts";
import { isList, type RangeRead } from "../../wire/range-read.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { type PlainRequestType, rankOf } from "../../wire/users/plain-requests.ts";
import type { Rank } from "../../wire/users/rank.ts";
import type { UserChange } from "../../wire/users/user-change.ts";

/** A decoded request, as input to `isPermitted`. Every `Command` and every `Read` is assignable to this type. */
export type Request =
  | { readonly type: "transaction"; readonly transaction: Transaction }
  | { readonly type: "users"; readonly change: UserChange }
  | { readonly type: "put" | "delete" | "key"; readonly key: Bytes }
  | { readonly type: "page" | "query"; readonly range: RangeRead }
  | { readonly type: "watch"; readonly range: KeyRange }
  /** The renewal of a single lease. Each lease in a `renew` command is checked separately. */
  | { readonly type: "renew-lease"; readonly lease: string }
  | { readonly type: PlainRequestType };
export type Use = "read" | "write";

/** Says what the sender of a request may do. `isPermitted` uses it to allow or deny the request. */
export interface Rights {
  /** Whether there is any key that the sender may write. */
  readonly mayWriteAny?: boolean;
  is(rank: Rank): boolean;
  mayUse(use: Use, keys: Bytes | KeyRange): boolean;
  /** Whether the sender may read or write (as `use` says) every key that is currently attached to the lease. */
  mayUseLease(use: Use, lease: string): boolean;
}

const serverChanges: readonly UserChange["type"][] = ["reset", "add-signing-key", "change-own-password"];

export const allKeys: KeyRange = { start: emptyBytes, end: undefined };

/**
 * Decides whether a sender with these rights may make a request. All authorization rules are in this file, and a type of
 * request or operation without a rule is a compile error. The table in the manual is generated from this function.
 */
export function isPermitted(request: Request, rights: Rights): boolean {
  switch (request.type) {
    case "put":
    case "delete":
      return rights.mayUse("write", request.key);
    case "key":
      return rights.mayUse("read", request.key);
    case "transaction":
      return rights.is("user") && mayRun(request.transaction, rights);
    case "query":
    case "page":
      return rights.is("user") && mayReadPage(request.range, rights);
    case "watch":
      return rights.mayUse("read", request.range);
    case "renew-lease":
      return rights.mayUseLease("write", request.lease);
    case "users":
      return rights.is(serverChanges.includes(request.change.type) ? "server" : "admin");
    default: {
      const rank = rankOf(request.type);
      return rank === "anybody" || rights.is(rank);
    }
  }
}

/** Whether `rights` permit a transaction. Checks both branches, so that the answer does not depend on which one runs. */
function mayRun({ comparisons, ifTrue, ifFalse }: Transaction, rights: Rights): boolean {
  for (const { keys } of comparisons) if (!rights.mayUse("read", keys)) return false;
  for (const operation of ifTrue) if (!mayDo(operation, rights)) return false;
  for (const operation of ifFalse) if (!mayDo(operation, rights)) return false;
  return true;
}

function mayDo(operation: TxnOperation, rights: Rights): boolean {
  switch (operation.type) {
    case "get":
      return rights.mayUse("read", operation.key);
    case "range":
      return rights.mayUse("read", operation.range);
    case "put": {
      const { key, returnsPrevious, lease } = operation;
      if (!mayChange(key, returnsPrevious, rights)) return false;
      return lease === undefined || lease === "keep" || rights.mayUseLease("write", lease);
    }
    case "delete":
      return mayChange(operation.key, operation.returnsPrevious, rights);
    case "query":
      return rights.mayUse("read", operation.query.range);
    case "clear":
    case "delete-range":
      return mayChange(operation.range, operation.returnsPrevious, rights);
    case "add":
      return mayChange(operation.key, true, rights);
    case "grant":
      return rights.is("user");
    case "revoke":
      return rights.mayUseLease("write", operation.lease);
    case "transaction":
      return mayRun(operation.transaction, rights);
    default:
      return unreachable(operation);
  }
}

function mayChange(keys: Bytes | KeyRange, showsValue: boolean, rights: Rights): boolean {
  return rights.mayUse("write", keys) && (!showsValue || rights.mayUse("read", keys));
}

function mayReadPage({ reads, keys }: RangeRead, rights: Rights): boolean {
  switch (reads) {
    case "records":
    case "heads":
    case "keys":
    case "count":
    case "versions":
    case "changes":
      return isList(keys) ? keys.every((key) => rights.mayUse("read", key)) : rights.mayUse("read", keys);
    case "leases":
    case "lease-keys": {
      const lease = isList(keys) ? undefined : onlyLeaseIn(keys);
      return lease === undefined ? rights.mayUse("read", allKeys) : rights.mayUseLease("read", lease);
    }
    default:
      return unreachable(reads);
  }
}

/**
 * Returns the id of the one lease that the range covers, or undefined if the range may cover several leases. The range comes
 * from a `leases` or `lease-keys` read, in which each key begins with a lease id.
 */
export function onlyLeaseIn({ start, end }: KeyRange): string | undefined {
  if (start.length < leaseIdBytes) return undefined;
  const id = Uint8Array.from(start.subarray(0, leaseIdBytes));
  const after = rangeOfPrefix(id).end;
  return after === undefined || (end !== undefined && compareBytes(end, after) <= 0) ? toHex(id) : undefined;
}
