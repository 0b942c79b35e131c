/**
 * The client library, importable as `kvraft-client` and as `kvraft`.
 *
 * @example
 * import { getClientEnds, makeKVClient } from "kvraft";
 *
 * const client = makeKVClient(getClientEnds("config/client.yml"));
 * await client.put("greeting", "hello");
 * console.log(await client.get("greeting")); // hello
 * await client.close();
 *
 * @module
 */

import type { KeyRecord } from "./remaining-time.ts";

export type { Address } from "../address/address.ts";
export type { BackupStatus, HealthCondition, NodeStatus, SeenStandby, StandbyStatus } from "../api/status.ts";
export type { UpgradeMember, UpgradeStatus } from "../api/upgrade.ts";
export { type ErrorCode, KvraftError } from "../lib/error.ts";
export type {
  ClusterRole,
  DifferingKey,
  OtherCluster,
  PromotionPlan,
  Trouble,
} from "../lib/standby-status.ts";
export { ClientEnd } from "../rpc/client-end.ts";
export type { ConnectResult } from "../rpc/try-connect.ts";
export type { ListedLease } from "../wire/lease/lease-read.ts";
export type { CountedMember, LoadRates, RequestSender, SlowFacts } from "../wire/reports/activity-report.ts";
export type { Access } from "../wire/users/user-change.ts";
export {
  type ArrayKey,
  type CollectionKey,
  type CollectionRange,
  decodeKey,
  encodeKey,
  type GivenKey,
} from "./arguments/array-key.ts";
export type { GivenBytes } from "./arguments/given-bytes.ts";
export type { GivenLease, GivenLifetime } from "./arguments/given-lifetime.ts";
export type { GivenServers } from "./arguments/given-options.ts";
export type { GivenRange } from "./arguments/given-range.ts";
export type { ModifiedLifetime } from "./arguments/modified-lifetime.ts";
export type { PrefixOptions } from "./arguments/open-prefix.ts";
export type {
  CallOptions,
  CounterOptions,
  HeldLock,
  IncrementOptions,
  ModifyOptions,
  PutOptions,
  RenameOptions,
  WriteOptions,
} from "./call-options.ts";
export { KVClient, makeKVClient, makeKVClientFromEnv, type SnapshotOptions } from "./client.ts";
export { clientEndsOf, tryConnect } from "./client-ends.ts";
export type { ClientEnv, KVClientOptions, LoginOptions, Secret, TlsOptions } from "./client-options.ts";
export type { Activity } from "./cluster/activity.ts";
export type { MemberChange, MemberReference } from "./cluster/member-calls.ts";
export type { MemberList, MemberStatus } from "./cluster/member-list.ts";
export type { PurgedMember, PurgeOptions, PurgeReport } from "./cluster/purge.ts";
export type {
  DetachOptions,
  PromoteOptions,
  StandbyControl,
  Verification,
  VerifyOptions,
} from "./cluster/standby-control.ts";
export type { Space, Usage, UsageOptions } from "./cluster/usage.ts";
export type { Collection, CollectionOptions } from "./collection/collection.ts";
export type {
  CollectionCache,
  CollectionCacheOptions,
  CollectionEvent,
  CollectionUpdate,
} from "./collection/collection-cache.ts";
export type { ReplaceOption } from "./collection/collection-codec.ts";
export type { CollectionEntry } from "./collection/collection-entry.ts";
export type {
  CollectionScanOptions,
  CollectionWatch,
  CollectionWatchEvent,
  CollectionWatchOptions,
} from "./collection/collection-reads.ts";
export type { StandardSchema } from "./collection/schema.ts";
export { getClientEnds } from "./configured-ends.ts";
export type { ConnectionEvent, TracedCall } from "./diagnostics.ts";
export { KVError, type KVErrorCode, type Outcome, type ValueIssue } from "./kv-error.ts";
export type { Lease } from "./lease/lease.ts";
export type { GrantOptions, LeaseOptions, Leases } from "./lease/leases.ts";
export type { LockOptions } from "./lock/acquisition.ts";
export type { Leadership, Lock } from "./lock/lock.ts";
export type { KeySpace, Namespace } from "./namespace.ts";
export type { ChangedKey, ChangesOptions, RevisionChanges } from "./reads/changes.ts";
export type {
  CountOptions,
  RangeOptions,
  ReadOptions,
  ScanOptions,
  VersionsOptions,
} from "./reads/range-reads.ts";
export type { Scan } from "./reads/scan.ts";
export type { FoundRecord, KeyVersion, ScannedRecord } from "./reads/scanned-record.ts";
export type { SnapshotStream } from "./reads/snapshot-stream.ts";
export type { Stale, StaleOptions } from "./reads/stale-read.ts";
export type { RegisterOptions, Registration } from "./registration/registration.ts";
export type { KeyRecord } from "./remaining-time.ts";
export type { ActiveTransaction } from "./transact/active-transaction.ts";
export type { TransactFunction, TransactOptions } from "./transact/transact-call.ts";
export type { TransactionCollection } from "./transact/transaction-collection.ts";
export type { TransactionRenameOptions, TransactionScanOptions } from "./transact/transaction-keys.ts";
export type { TransactionScan } from "./transact/transaction-scan.ts";
export type { Auth, Token } from "./users/client-auth.ts";
export type { PermittedKeys, Roles } from "./users/client-roles.ts";
export type { Users } from "./users/client-users.ts";
export type { AuthStatus, Role, RolePermission, User } from "./users/user-list.ts";
export type { FollowUpdate } from "./watch/follow.ts";
export type { CacheOptions, KeyCache } from "./watch/key-cache.ts";
export type { Watch } from "./watch/open-watch.ts";
export type { WatchEvent, WatchUpdate } from "./watch/watch-event.ts";
export type { FollowOptions, WatchOptions } from "./watch/watch-options.ts";
export { type Comparable, type Comparison, compare } from "./writes/comparisons.ts";
export type { BatchChange } from "./writes/compound-writes.ts";
export type { Operation } from "./writes/operation.ts";
export { type FoundRange, operations, type Previous } from "./writes/operations.ts";
export type { DeleteRangeOptions } from "./writes/range-deletion.ts";
export { deleteKey, type Modifier, type NextValue } from "./writes/read-then-write.ts";
export type {
  CompleteTransaction,
  ConditionalTransaction,
  ElseResult,
  NewTransaction,
  ReadyTransaction,
  ThenResult,
} from "./writes/transaction-builder.ts";

/** Another name of `KeyRecord`. */
export type KVRecord = KeyRecord;
