import { ServiceError, TooManyToSort } from "../api/service-error.ts";
import { KvraftError } from "../lib/error.ts";
import type { Status } from "../wire/result-status.ts";
import {
  attachedBytesMax,
  leasesMax,
  returnedRowsMax,
  scannedKeysMax,
  wideLeaseKeysMax,
} from "../wire/state-limits.ts";

/** The status codes of gRPC. */
export const code = {
  ok: 0,
  canceled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

/** The failure of a call, as its client gets it. */
export class EtcdError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

function etcd(number: number, text: string): EtcdError {
  return new EtcdError(number, `etcdserver: ${text}`);
}

/** The errors that etcd has too. Clients recognise them by their exact texts. */
export const errors = {
  emptyKey: etcd(code.invalidArgument, "key is not provided"),
  keyNotFound: etcd(code.invalidArgument, "key not found"),
  valueProvided: etcd(code.invalidArgument, "value is provided"),
  leaseProvided: etcd(code.invalidArgument, "lease is provided"),
  tooManyOperations: etcd(code.invalidArgument, "too many operations in txn request"),
  duplicateKey: etcd(code.invalidArgument, "duplicate key given in txn request"),
  invalidSort: etcd(code.invalidArgument, "invalid sort option"),
  tooLarge: etcd(code.invalidArgument, "request is too large"),
  userEmpty: etcd(code.invalidArgument, "user name is empty"),
  compacted: etcd(code.outOfRange, "mvcc: required revision has been compacted"),
  futureRevision: etcd(code.outOfRange, "mvcc: required revision is a future revision"),
  ttlTooLarge: etcd(code.outOfRange, "too large lease TTL"),
  noSpace: etcd(code.resourceExhausted, "mvcc: database space exceeded"),
  leaseNotFound: etcd(code.notFound, "requested lease not found"),
  leaseExists: etcd(code.failedPrecondition, "lease already exists"),
  permissionDenied: etcd(code.permissionDenied, "permission denied"),
  invalidToken: etcd(code.unauthenticated, "invalid auth token"),
  roleEmpty: etcd(code.invalidArgument, "role name is empty"),
  authFailed: etcd(code.invalidArgument, "authentication failed, invalid user ID or password"),
  permissionNotGiven: etcd(code.invalidArgument, "permission not given"),
  invalidAuthManagement: etcd(code.invalidArgument, "invalid auth management"),
  noRootUser: etcd(code.failedPrecondition, "root user does not exist"),
  noRootRole: etcd(code.failedPrecondition, "root user does not have root role"),
  userExists: etcd(code.failedPrecondition, "user name already exists"),
  userNotFound: etcd(code.failedPrecondition, "user name not found"),
  roleExists: etcd(code.failedPrecondition, "role name already exists"),
  roleNotFound: etcd(code.failedPrecondition, "role name not found"),
  roleNotGranted: etcd(code.failedPrecondition, "role is not granted to the user"),
  permissionNotGranted: etcd(code.failedPrecondition, "permission is not granted to the role"),
  authNotEnabled: etcd(code.failedPrecondition, "authentication is not enabled"),
  memberNotFound: etcd(code.notFound, "member not found"),
  peerUrlExists: etcd(code.failedPrecondition, "Peer URLs already exists"),
  badMemberUrls: etcd(code.invalidArgument, "given member URLs are invalid"),
  tooManyLearners: etcd(code.failedPrecondition, "too many learner members in cluster"),
  notLearner: etcd(code.failedPrecondition, "can only promote a learner member"),
  learnerNotReady: etcd(
    code.failedPrecondition,
    "can only promote a learner member which is in sync with leader",
  ),
  tooFewStarted: etcd(code.failedPrecondition, "re-configuration failed due to not enough started members"),
  unhealthy: etcd(code.unavailable, "unhealthy cluster"),
  notLeader: etcd(code.failedPrecondition, "not leader"),
  badTransferee: etcd(code.failedPrecondition, "bad leader transferee"),
  /** Only for calls that ask for a leader: etcd's Go client ends a watch for good when it gets this. */
  noLeader: etcd(code.unavailable, "no leader"),
  stopped: etcd(code.unavailable, "server stopped"),
  timedOut: etcd(code.unavailable, "request timed out"),
  deadline: new EtcdError(code.deadlineExceeded, "context deadline exceeded"),
  canceled: etcd(code.canceled, "request canceled"),
} as const;

/** An error that only kvraft has. */
export function ownError(number: number, text: string): EtcdError {
  return new EtcdError(number, `kvraft: ${text}`);
}

const byStatus: Partial<Record<string, EtcdError>> = {
  ErrNoKey: errors.keyNotFound,
  ErrWrongLeader: errors.timedOut,
  CommitTimeout: errors.timedOut,
  // ErrBusy gets here only after the service has retried until the deadline, so it counts as a timeout.
  ErrBusy: errors.timedOut,
  ErrCompacted: errors.compacted,
  ErrFutureRevision: errors.futureRevision,
  ErrNoLease: errors.leaseNotFound,
  ErrLeaseExists: errors.leaseExists,
  ErrPermission: errors.permissionDenied,
  ErrPermissionLost: errors.permissionDenied,
  ErrQuota: errors.noSpace,
  ErrTooMuch: ownError(
    code.resourceExhausted,
    `the request passes more than ${scannedKeysMax} keys, returns more than ${returnedRowsMax} from a write, or has too ` +
      "many bytes; nothing was changed, divide it into smaller parts",
  ),
  ErrLeaseLimit: ownError(
    code.resourceExhausted,
    `there would be more than ${leasesMax} leases, ${wideLeaseKeysMax} keys with one lease, or ${attachedBytesMax} bytes ` +
      "of keys with leases; nothing was changed, revoke leases first",
  ),
} satisfies Partial<Record<Status, EtcdError>>;

const codesByStatus: Partial<Record<string, number>> = {
  ErrTooLarge: code.invalidArgument,
  NoKeyValue: code.invalidArgument,
  ErrLevelDB: code.unavailable,
  ErrLevel: code.unavailable,
  ErrFenced: code.unavailable,
} satisfies Partial<Record<Status, number>>;

/** Translates a failure of the service. Returns undefined for any other error, which is a bug. */
export function etcdErrorOf(error: unknown, hasLogin: boolean): EtcdError | undefined {
  if (error instanceof EtcdError) return error;
  if (error instanceof TooManyToSort) return ownError(code.resourceExhausted, error.message);
  // After a fault, a server closes its store before etcd's port.
  if (error instanceof KvraftError && error.code === "CLOSED") return errors.stopped;
  if (!(error instanceof ServiceError)) return undefined;
  const { status } = error;
  if (status === "ErrUnauthenticated") return hasLogin ? errors.invalidToken : errors.userEmpty;
  return byStatus[status] ?? ownError(codesByStatus[status] ?? code.failedPrecondition, error.message);
}

/** Whether a read that has failed with this error may succeed a little later. */
export function isTransient(error: unknown): boolean {
  return (
    error instanceof ServiceError && ["ErrWrongLeader", "ErrBusy", "CommitTimeout"].includes(error.status)
  );
}
