import type { BootRow } from "./admitted-boots.ts";
import type { Author } from "./command-head.ts";
import { ExpiryIndex } from "./expiry/expiry-index.ts";
import { EventLog } from "./history/event-log.ts";
import { LeaseTable } from "./lease/lease-table.ts";
import type { Store } from "./store.ts";
import type { UserChange } from "./users/user-change.ts";
import { UserTable } from "./users/user-table.ts";

/** Callbacks for the audit log. The state machine calls them when users or roles change, and when it denies a command. */
export interface UsersListener {
  /** Users or roles have changed. `author` is the name of the user who sent the command, if there is one. */
  changed(command: Author & { readonly change: UserChange }, author: string | undefined): void;
  /** Called when a committed command or lease renewal is skipped, because the user `principal` lacks the permission. */
  denied(type: string, principal: number): void;
}

/** The part of the replicated state that commands read and change: all of it except the sessions. */
export interface State {
  readonly store: Store;
  /** The highest feature level that this server supports. A level defines which commands and formats may be used. */
  readonly supportedLevel: number;
  /** The cluster's current feature level, which decides how commands are applied. It never decreases. */
  level: number;
  /** The revision of the database. It grows by 1 with each command that changes a key. An empty database has revision 1. */
  revision: number;
  /** The oldest revision that can be read. */
  compactRevision: number;
  /** The history of which keys each revision has changed. Recorded from feature level 2 on. */
  readonly events: EventLog;
  readonly leases: LeaseTable;
  readonly users: UserTable;
  usersListener: UsersListener | undefined;
  /** The keys that have a time to live, sorted by approximate expiry time. */
  readonly expiries: ExpiryIndex;
  /** The cluster's lease clock as of the last applied command, in ms. It never goes back. */
  clockMs: number;
  /** Add this to `clockMs` to get the cluster's wall time, in ms since 1970. */
  wallOffsetMs: number;
  /** Maps each node id to the node's last boot (process start) that a leader has accepted. See admitted-boots.ts. */
  boots: Map<string, BootRow>;
  /** A change counter for `boots`. Callers compare it to detect that their cached copy is stale. */
  bootsChanges: number;
}

/** Returns the state of an empty database. It does not load anything from `store`. */
export function emptyState(store: Store, supportedLevel: number): State {
  const clocks = { clockMs: 0, wallOffsetMs: 0 };
  const leases = new LeaseTable(store);
  return Object.assign(clocks, {
    ...{ store, supportedLevel, level: 1, revision: 1, compactRevision: 1 },
    ...{ boots: new Map(), bootsChanges: 0, events: new EventLog(store, clocks) },
    ...{ leases, expiries: new ExpiryIndex(store) },
    ...{ users: new UserTable(store, leases), usersListener: undefined },
  });
}

/**
 * Converts a command's timestamp (`timeMs`) from the cluster's lease clock to wall time, in ms since 1970. The lease clock
 * never goes back. So if the state's `clockMs` is later than the timestamp, converts `clockMs` instead.
 */
export function wallMsAt({ clockMs, wallOffsetMs }: State, timeMs: number): number {
  return Math.max(clockMs, timeMs) + wallOffsetMs;
}
