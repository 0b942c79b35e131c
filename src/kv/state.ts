import type { BootRow } from "../wire/admitted-boots.ts";
import type { Author } from "../wire/command-head.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import { plainPrimary, type RoleRecord } from "../wire/standby/role-record.ts";
import type { UserChange } from "../wire/users/user-change.ts";
import { DiskWaits } from "./disk-waits.ts";
import { ExpiryIndex } from "./expiry/expiry-index.ts";
import { EventLog } from "./history/event-log.ts";
import { LeaseTable } from "./lease/lease-table.ts";
import { type FollowProgress, noProgress } from "./standby/progress.ts";
import type { ReadStore, StateStore } from "./state-store.ts";
import { noBackupRecord, type StoredBackupRecord } from "./stored-backup-record.ts";
import { UserTable } from "./users/user-table.ts";

/** Callbacks for the audit log. The state machine calls them when users or roles change, and when it denies a command. */
export interface UsersListener {
  /**
   * Called after a command has changed users or roles. `author` is the name of the user who sent the command, or undefined
   * if there is no such name. `targetId` is the id of the user whom the change concerns, if it concerns one.
   */
  changed(
    command: Author & { readonly change: UserChange },
    author: string | undefined,
    targetId: number | undefined,
  ): void;
  /**
   * Called when the state machine skips a committed command or a lease renewal because its user lacks the permission.
   * `principal` is the id of that user.
   */
  denied(type: string, principal: number): void;
}

interface OpenFeed {
  readonly pinsObsoleteFiles: boolean;
  evict(): void;
}

/** The part of the replicated state that commands read and change: all of it except the sessions. */
export interface State {
  readonly store: StateStore;
  /** Lets a command pause while it waits for the disk. Not replicated. */
  readonly waits: DiskWaits;
  /** The highest feature level that this server supports. A level defines which commands and formats may be used. */
  readonly supportedLevel: FeatureLevel;
  /** The cluster's current feature level, which decides how commands are applied. It never decreases. */
  featureLevel: FeatureLevel;
  /** The revision of the database. It grows by 1 with each command that changes a key. An empty database has revision 1. */
  revision: number;
  /** The oldest revision that can be read. */
  compactRevision: number;
  /** The log index of the last `purge` command, or 0. */
  purgeIndex: number;
  /** The event history: for each revision, the keys that it has changed. It is recorded from feature level 2 on. */
  readonly events: EventLog;
  readonly leases: LeaseTable;
  readonly users: UserTable;
  usersListener: UsersListener | undefined;
  /** The keys that have a time to live, sorted by approximate expiry time. */
  readonly expiries: ExpiryIndex;
  /** The time of the last applied command, in ms, on the clock by which leases expire. It never decreases. */
  clockMs: number;
  /** Add this to `clockMs` to get the cluster's wall time, in ms since 1970. */
  wallOffsetMs: number;
  /**
   * For each node id, the node's latest boot (process start) that a leader has written to the log. Members use it to detect
   * a rolled-back data directory. See admitted-boots.ts.
   */
  boots: Map<string, BootRow>;
  /** Grows by 1 at each update of `boots`. A caller can remember the number to notice later updates. */
  bootsChanges: number;
  /**
   * A random id that tells apart clusters with the same cluster id and revisions, and that no backup has. A restored cluster
   * gets one with its first boots, because etcdutl repeats the id. A copy of the disks gets one by a `backups` command.
   */
  incarnation: string | undefined;
  backups: StoredBackupRecord;
  /** The cluster's role. Unless it is a primary, the cluster takes no writes, and expires no keys or leases by itself. */
  role: RoleRecord;
  progress: FollowProgress;
  /** Each is called just before the history older than `revision` is discarded. Not replicated. */
  readonly compactionListeners: Set<(revision: number) => void>;
  /** The open feeds. Not replicated. */
  readonly feeds: Set<OpenFeed>;
}

/** What a transaction reads: the state itself, or one revision of it (pinned/pin.ts). */
export interface ReadState
  extends Readonly<
    Pick<State, "waits" | "featureLevel" | "revision" | "compactRevision" | "leases" | "expiries">
  > {
  readonly store: ReadStore;
}

/** Returns the state of an empty database. It does not load anything from `store`. */
export function emptyState(store: StateStore, supportedLevel: FeatureLevel): State {
  const clocks = { clockMs: 0, wallOffsetMs: 0, featureLevel: 1 };
  const leases = new LeaseTable(store);
  return Object.assign(clocks, {
    store,
    waits: new DiskWaits(store),
    supportedLevel,
    revision: 1,
    compactRevision: 1,
    purgeIndex: 0,
    boots: new Map(),
    bootsChanges: 0,
    incarnation: undefined,
    backups: noBackupRecord,
    role: plainPrimary,
    progress: noProgress,
    compactionListeners: new Set<(revision: number) => void>(),
    feeds: new Set<OpenFeed>(),
    events: new EventLog(store, clocks),
    leases,
    expiries: new ExpiryIndex(store),
    users: new UserTable(store, leases),
    usersListener: undefined,
  });
}

/**
 * Converts a command's timestamp `timeMs` to wall time, in ms since 1970. `timeMs` is a time on the lease clock, the
 * cluster's own clock for lease expiry. That clock must never go back. So if `timeMs` is before the clock's current time
 * (`clockMs`), `clockMs` is used instead.
 */
export function wallMsAt({ clockMs, wallOffsetMs }: State, timeMs: number): number {
  return Math.max(clockMs, timeMs) + wallOffsetMs;
}
