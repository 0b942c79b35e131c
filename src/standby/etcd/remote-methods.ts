/** Every call that a standby makes to etcd. MemberLink makes no other call, and no call that the cluster is too old for. */
import type { Draft, Message, MessageName } from "../../etcd-format/wire/messages.ts";

/** The minor version of etcd 3.4, which is the oldest that a standby follows. */
export const oldestMinor = 4;

interface RemoteMethodRow {
  readonly service: string;
  readonly input: MessageName;
  readonly output: MessageName;
  /** The first minor version of etcd that has the call and every request field that kvraft sets. */
  readonly since: number;
  /**
   * Whether the call becomes an entry in etcd's log. All members then apply the entry, and a member that does not know the
   * call panics, also at each later start. So such a call depends on the cluster's version. Any other call depends only on
   * the version of the member that gets it.
   */
  readonly isLogged: boolean;
}

function row<const Input extends MessageName, const Output extends MessageName>(
  service: string,
  input: Input,
  output: Output,
  since: number,
  kind: "logged" | "local",
): RemoteMethodRow & { readonly input: Input; readonly output: Output } {
  return { service, input, output, since, isLogged: kind === "logged" };
}

/** Each comment says what the call costs etcd. Each logged call also costs a sync on every member. */
export const remoteMethods = {
  // ---- Following ----
  /** Costs a read index. A page of `standby verify` also walks the index of all keys after the page's start. */
  Range: row("KV", "RangeRequest", "RangeResponse", 4, "local"),
  /** Cheap while current. While a watch is behind, etcd reads its whole backlog every 100 ms, and writes wait. */
  Watch: row("Watch", "WatchRequest", "WatchResponse", 4, "local"),
  /** Costs a sequential read of the database. Meanwhile etcd reuses no page that it frees. */
  Snapshot: row("Maintenance", "Nothing", "SnapshotResponse", 4, "local"),
  /** Costs almost nothing. Only 3.6 and later fill `storageVersion`, `dbSizeQuota` and `downgradeInfo`. */
  Status: row("Maintenance", "Nothing", "StatusResponse", 4, "local"),
  /** Costs a read index. kvraft sends only the action VALIDATE, which changes nothing and is not logged. */
  Downgrade: row("Maintenance", "DowngradeRequest", "DowngradeResponse", 5, "local"),
  /** Costs a sort of all leases. */
  LeaseLeases: row("Lease", "Nothing", "LeaseLeasesResponse", 4, "local"),
  /** Costs a request to etcd's leader. */
  LeaseTimeToLive: row("Lease", "LeaseTimeToLiveRequest", "LeaseTimeToLiveResponse", 4, "local"),
  /** Costs a bcrypt hash. The call is logged only if it succeeds. */
  Authenticate: row("Auth", "AuthenticateRequest", "AuthenticateResponse", 4, "logged"),
  /** Costs only its log entry. */
  AuthStatus: row("Auth", "Nothing", "AuthStatusResponse", 5, "logged"),
  /** UserList and RoleList each read their whole bucket. */
  UserList: row("Auth", "Nothing", "AuthUserListResponse", 4, "logged"),
  RoleList: row("Auth", "Nothing", "AuthRoleListResponse", 4, "logged"),
  /** Costs only its log entry, which even the action GET makes. This call also raises and lifts the fence. */
  Alarm: row("Maintenance", "AlarmRequest", "AlarmResponse", 4, "logged"),

  // ---- Forwarding. Each call costs etcd the same as if the client had made it directly. ----
  Put: row("KV", "PutRequest", "PutResponse", 4, "logged"),
  DeleteRange: row("KV", "DeleteRangeRequest", "DeleteRangeResponse", 4, "logged"),
  Txn: row("KV", "TxnRequest", "TxnResponse", 4, "logged"),
  Compact: row("KV", "CompactionRequest", "Done", 4, "logged"),
  LeaseGrant: row("Lease", "LeaseGrantRequest", "LeaseGrantResponse", 4, "logged"),
  LeaseRevoke: row("Lease", "LeaseRevokeRequest", "Done", 4, "logged"),
  LeaseKeepAlive: row("Lease", "LeaseKeepAliveRequest", "LeaseKeepAliveResponse", 4, "local"),
} as const;

export type RemoteMethod = keyof typeof remoteMethods;
export type RemoteRequest<Method extends RemoteMethod> = Draft<(typeof remoteMethods)[Method]["input"]>;
export type RemoteResponse<Method extends RemoteMethod> = Message<(typeof remoteMethods)[Method]["output"]>;

/** Returns 5 for "3.5.21", and `oldestMinor` for a text that is no version of etcd 3. */
export function minorOf(version: string): number {
  return Math.max(oldestMinor, Number(/^3\.(\d{1,3})\b/.exec(version)?.[1] ?? 0));
}
