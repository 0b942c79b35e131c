import type { Failure } from "../api/call-reply.ts";
import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import { recognizeCopies } from "../lib/copies.ts";
import type { DecidedStatus, Status } from "../wire/result-status.ts";
import {
  changedBytesMax,
  leasesMax,
  readBytesMax,
  returnedBytesMax,
  visitedKeysMax,
  wideLeaseKeysMax,
} from "../wire/state-limits.ts";

/**
 * The effect of a failed call on the data:
 *
 * - `not-done`: nothing was changed, and a retry may succeed (example: no server was reachable)
 * - `refused`:  nothing was changed, and a server would refuse a retry too (example: the key is too long)
 * - `done`:     the servers ran the call, and its result is the error `code` (example: `ErrNotNumber`); do not retry
 * - `unknown`:  the change may have been made, or may still be made
 */
export type Outcome = "not-done" | "refused" | "done" | "unknown";

/** The code of a KVError. It may be any string, because later versions add codes. */
export type KVErrorCode =
  | Exclude<Status, "OK">
  | "Deadline"
  | "Aborted"
  | "Closed"
  | "Unreachable"
  | "TwoClusters"
  | "ErrStale"
  | "NotText"
  | "NotJson"
  | "NotValid"
  | "Locked"
  | "LockLost"
  | "LeaseLost"
  | "Released"
  | "Damaged"
  | (string & {});

/** One reason why a schema has refused a value. `path` leads to the field, and is empty for the whole value. */
export interface ValueIssue {
  readonly message: string;
  readonly path: readonly PropertyKey[];
}

/**
 * A call failed. `outcome` says whether the call may have changed anything. `code` names the reason:
 *
 * - a status of the servers, for example `ErrTooLarge` (wire/result-status.ts lists them)
 * - `Deadline`: the time limit of the call has passed
 * - `Aborted`: the signal of the call was aborted
 * - `Closed`: the client was closed
 * - `Unreachable`: no server answered a stale read, or with `failFast` nothing listens on any port
 * - `TwoClusters`: the addresses of the client lead to two clusters, and it does not choose between them
 * - `ErrStale`: servers answered a stale read, but the state of each was too old or had an unknown age
 * - `NotText`: `modify` or `update` found a value that is not UTF-8 text; use `updateBytes` instead
 * - `NotJson`: `getJson` or a collection found a value that is not JSON
 * - `NotValid`: a value does not match the schema of its collection; `issues` says where and why
 * - `Locked`: another client still held the lock after `waitMs`
 * - `LockLost`: the lock passed as `whileHeld` is not held any more, or that of `withLock` was lost while its function ran
 * - `LeaseLost`, `Released`: the abort reason of the signals `lease.lost` and `lock.signal`; `Released` is also the
 *   error of updating a released registration
 * - `Damaged`: the checksum of a snapshot is wrong
 */
export class KVError extends Error {
  override readonly name = "KVError";
  readonly outcome: Outcome;
  readonly code: KVErrorCode;
  /** If the call was about one key: that key as text, with the prefix of its namespace or collection. */
  declare readonly key?: string;
  /** Only with the code `NotValid`. */
  declare readonly issues?: readonly ValueIssue[];
  /** Only with the code `ErrCompacted`: the oldest revision that can still be read. */
  declare readonly oldestRevision?: number;
  /** Only with the code `ErrResultGone`: the revision of the database after the call. */
  declare readonly revision?: number;
  /** Only with the code `ErrResultGone`: whether the conditions were true. */
  declare readonly isTrue?: boolean;

  static {
    recognizeCopies(KVError, "KVError");
  }

  constructor(outcome: Outcome, code: KVErrorCode, message: string, oldestRevision?: number) {
    super(message);
    this.outcome = outcome;
    this.code = code;
    if (oldestRevision !== undefined) this.oldestRevision = oldestRevision;
  }
}

/** Returns the error of a call that was certainly not applied, and that is not retried. */
export function refusalError({ code, text, oldestRevision, lost }: Failure): KVError {
  if (lost === "two clusters")
    return new KVError("not-done", "TwoClusters", `Cannot choose a cluster: ${text}`);
  return new KVError("refused", code, text, oldestRevision);
}

/** Gives a KVError its `key`, unless it has one. */
export function withKey<Failure>(error: Failure, key: string | Bytes | undefined): Failure {
  if (!(error instanceof KVError) || key === undefined) return error;
  return Object.assign(error, { key: error.key ?? (typeof key === "string" ? key : fromUtf8(key)) });
}

/** Replaces the stack of a KVError with that of the running async function, which has the functions that await it. */
export function withCaller(error: unknown): unknown {
  if (error instanceof KVError) Error.captureStackTrace(error, withCaller);
  return error;
}

/** The remedy when all servers belong to another cluster. */
export const restartAdvice = "if the cluster was restored or made anew, restart this application";

const problems = new WeakMap<KVError, string>();

/** Returns the error of a call that has certainly changed nothing. */
export function unchanged(outcome: Outcome, code: KVErrorCode, name: string, why: string): KVError {
  const error = new KVError(outcome, code, `Cannot ${name}, and nothing was changed: ${why}`);
  problems.set(error, `Cannot ${name}: ${why}`);
  return error;
}

/** The message without the promise that nothing was changed, for work whose earlier calls have changed something. */
export function withoutPromise(error: KVError): string {
  return problems.get(error) ?? error.message;
}

export function hasCode(error: unknown, code: KVErrorCode): boolean {
  return error instanceof KVError && error.code === code;
}

/** A `catch` handler for calls whose failure is harmless. Ignores a KVError, and rethrows anything else as a bug. */
export function ignoreKVError(error: unknown): void {
  if (!(error instanceof KVError)) throw error;
}

/** Returns the KVError for a write that was committed, but whose result is an error status such as `ErrNotNumber`. */
export function failureOf(name: string, status: keyof typeof reasons, reason?: string): KVError {
  const why = reason || reasons[status];
  // `ErrPermissionLost` means that the permission was revoked while the write was in flight. Report it as an ordinary
  // `ErrPermission`, because the difference does not matter to the caller.
  return status === "ErrPermissionLost"
    ? unchanged("refused", "ErrPermission", name, why)
    : unchanged("done", status, name, why);
}

/** Returns the KVError for a write that an earlier attempt has applied, and whose results the servers do not keep. */
export function resultGone(name: string, revision: number, isTrue: boolean | undefined): KVError {
  const branch =
    isTrue === undefined ? "" : isTrue ? "; its conditions were true" : "; a condition was false";
  const text = `The servers have applied the attempt to ${name} at revision ${revision}, and no longer keep its result`;
  const facts = isTrue === undefined ? { revision } : { revision, isTrue };
  return Object.assign(new KVError("done", "ErrResultGone", text + branch), facts);
}

const reasons: Record<Exclude<DecidedStatus, "OK" | "ErrResultGone">, string> = {
  ErrNoKey: "a key whose value should stay the same does not exist",
  ErrNotNumber: "the present value is not a decimal number of 64 bits, for example -12",
  ErrOverflow: "the sum does not fit into 64 bits",
  ErrOutOfBounds: "the sum would be below min or above max",
  ErrRevision: "history is already compacted beyond this revision, or the revision does not exist yet",
  ErrNoLease: "the lease has expired, was revoked, or never existed; grant a new one",
  ErrLeaseExists: "a lease with this id exists already; choose another id",
  ErrLeaseLimit:
    `there would be more than ${leasesMax} leases, more than ${wideLeaseKeysMax} keys with one lease, ` +
    "or too many bytes of keys with leases; revoke leases, or give the keys a time to live instead",
  ErrKeyReused: "its Idempotency-Key was used for another request; draw a new key for each new request",
  ErrPermissionLost: "the user has lost the permission while the call was under way",
  ErrUsers: "users or roles cannot be changed like this",
  ErrTooMuch:
    `it visits more than ${visitedKeysMax} keys, reads more than ${readBytesMax / 2 ** 20} MiB of stored values, ` +
    `changes more than ${changedBytesMax / 2 ** 20} MiB, or returns more than ${returnedBytesMax / 2 ** 20} MiB; ` +
    "divide it into smaller parts",
};
