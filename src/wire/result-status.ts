/**
 * How a request ended. A status is sent and stored as its index in this list, so never reorder the list.
 * Below, "nothing was appended" means that the request was refused before it reached the Raft log.
 *
 * - `OK`
 * - `ErrNoKey`          the key does not exist: a negative answer, not a failure
 * - `ErrWrongLeader`    this node does not lead, or not yet; nothing was appended
 * - `ErrLevelDB`        the local store could not answer a read
 * - `CommitTimeout`     the command was proposed, and its outcome is not known
 * - `NoKeyValue`        the request carries no key, or no value, or cannot be understood
 * - `ErrSessionEnded`   the session expired or was evicted; nothing was applied by this request
 * - `ErrOutOfOrder`     a command of the session that comes before this one is missing; nothing was applied
 * - `ErrBusy`           a queue is full; nothing was appended
 * - `ErrTooLarge`       the key or the value is over a limit; nothing was appended
 * - `ErrMembers`        the members cannot be changed like this; nothing was changed
 * - `ErrSnapshot`       the requested snapshot no longer exists
 * - `ErrBehind`         a learner cannot become a voter yet: it has not caught up; nothing was changed
 * - `ErrNotNumber`      a value that is added to, or compared as a number, is no 64-bit integer; nothing was changed
 * - `ErrOverflow`       the sum does not fit into 64 bits; nothing was changed
 * - `ErrTooMuch`        the command visits too many keys, or changes or returns too many bytes; nothing was changed
 * - `ErrResultGone`     the command was applied before, and its answer is not kept any more
 * - `ErrLevel`          the cluster's feature level is too low for the request, or too high for a joining server; nothing
 *                       was appended
 * - `ErrCompacted`      the requested revision is no longer kept; the reply names the oldest revision that is kept
 * - `ErrFutureRevision` the revision to read is newer than the present one
 * - `ErrRevision`       history cannot be compacted up to this revision: it is gone already, or does not exist yet; nothing
 *                       was changed
 * - `ErrNoLease`        the lease has expired, was revoked, or never existed; nothing was changed
 * - `ErrLeaseExists`    a lease with this id exists already; nothing was changed
 * - `ErrLeaseLimit`     there would be too many leases, or too many keys with a lease; nothing was changed
 * - `ErrUnauthenticated` the request has no valid login, or the credential of a login is wrong; nothing was appended
 * - `ErrPermission`     the user may not make this request; nothing was appended
 * - `ErrPermissionLost` the user lost the permission while the command was under way; nothing was changed
 * - `ErrUsers`          users or roles cannot be changed like this, and the payload says why; nothing was changed
 * - `ErrQuota`          the leader is over its quota or a disk is full, and the write needs space; nothing was appended
 * - `ErrStandby`        the cluster follows a source, or cannot change its role like this; nothing was changed
 * - `ErrFenced`         the cluster has stopped for its successor; nothing was changed
 * - `ErrKeyReused`      HTTP's Idempotency-Key or session number was used for another request; nothing was changed
 * - `ErrKeyLimit`       the user has too many recent idempotency keys; nothing was appended
 * - `ErrOutOfBounds`    the sum would be below the counter's `min` or above its `max`; nothing was changed
 */
export const statuses = [
  "OK",
  "ErrNoKey",
  "ErrWrongLeader",
  "ErrLevelDB",
  "CommitTimeout",
  "NoKeyValue",
  "ErrSessionEnded",
  "ErrOutOfOrder",
  "ErrBusy",
  "ErrTooLarge",
  "ErrMembers",
  "ErrSnapshot",
  "ErrBehind",
  "ErrNotNumber",
  "ErrOverflow",
  "ErrTooMuch",
  "ErrResultGone",
  "ErrLevel",
  "ErrCompacted",
  "ErrFutureRevision",
  "ErrRevision",
  "ErrNoLease",
  "ErrLeaseExists",
  "ErrLeaseLimit",
  "ErrUnauthenticated",
  "ErrPermission",
  "ErrPermissionLost",
  "ErrUsers",
  "ErrQuota",
  "ErrStandby",
  "ErrFenced",
  "ErrKeyReused",
  "ErrKeyLimit",
  "ErrOutOfBounds",
] as const;

export type Status = (typeof statuses)[number];

/**
 * Maps a status to true if it is the final result of an applied command. That result may be a success (`OK`) or a failure
 * (such as `ErrNotNumber`).
 */
const decided = {
  OK: true,
  ErrNoKey: true,
  ErrWrongLeader: false,
  ErrLevelDB: false,
  CommitTimeout: false,
  NoKeyValue: false,
  ErrSessionEnded: false,
  ErrOutOfOrder: false,
  ErrBusy: false,
  ErrTooLarge: false,
  ErrMembers: false,
  ErrSnapshot: false,
  ErrBehind: false,
  ErrNotNumber: true,
  ErrOverflow: true,
  ErrOutOfBounds: true,
  ErrTooMuch: true,
  ErrResultGone: true,
  ErrLevel: false,
  ErrCompacted: false,
  ErrFutureRevision: false,
  ErrRevision: true,
  ErrNoLease: true,
  ErrLeaseExists: true,
  ErrLeaseLimit: true,
  ErrUnauthenticated: false,
  ErrPermission: false,
  ErrPermissionLost: true,
  ErrUsers: true,
  ErrQuota: false,
  ErrStandby: false,
  ErrFenced: false,
  ErrKeyReused: true,
  ErrKeyLimit: false,
} as const satisfies Record<Status, boolean>;

export type DecidedStatus = { [Each in Status]: (typeof decided)[Each] extends true ? Each : never }[Status];

const numbers = new Map(statuses.map((status, number) => [status, number]));

/** Returns the numeric code that represents `status` in messages and stored results. */
export function statusNumber(status: Status): number {
  // Most results are OK. They need no look-up in the map.
  return status === "OK" ? 0 : numbers.get(status)!;
}

export function statusOf(number: number): Status | undefined {
  return statuses[number];
}

/**
 * Whether this status means that the state machine has run the command, successfully or not. If so, the client must not
 * resend the command with a new sequence number, because the command would run twice.
 */
export function isDecided(status: Status): status is DecidedStatus {
  return decided[status];
}

/** Whether the same request may succeed when it is sent again. */
export function isRetryable(status: Status): boolean {
  return (
    status === "ErrWrongLeader" ||
    status === "CommitTimeout" ||
    status === "ErrBusy" ||
    status === "ErrOutOfOrder"
  );
}
