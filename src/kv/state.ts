import type { BootRow } from "./boots.ts";
import { ExpiryIndex } from "./expiry/expiry-index.ts";
import { EventLog } from "./history/event-log.ts";
import { LeaseTable } from "./lease/lease-table.ts";
import type { Store } from "./store.ts";

/** The part of the replicated state that commands read and change: all of it except the sessions. */
export interface State {
  readonly store: Store;
  /**
   * The highest level that this server supports. The level of a cluster is a number that only rises. It says which commands
   * and formats the log and the state may contain.
   */
  readonly supportedLevel: number;
  /** The level of the state, which decides how commands are applied. It never falls. */
  level: number;
  /** The revision of the database. It grows by 1 with each command that changes a key. An empty database has revision 1. */
  revision: number;
  /** The oldest revision that can be read. */
  compactRevision: number;
  /** Which keys were changed by which revision. From level 2 on, each change of a key is noted there. */
  readonly events: EventLog;
  readonly leases: LeaseTable;
  /** Tells when to look at the keys that have a time to live. */
  readonly expiries: ExpiryIndex;
  /** The lease time of the last command, in ms. Lease time runs only while a leader works, and never goes back. */
  clockMs: number;
  /** Wall time minus lease time, in ms. Lease time is a clock of the cluster that runs only while a leader works. */
  wallOffsetMs: number;
  /** For each node id, the last start of the node's process (boot) that a leader has accepted: see boots.ts. */
  boots: Map<string, BootRow>;
  /** How many times `boots` has changed. With this number a caller sees whether it has to read `boots` again. */
  bootsChanges: number;
}

/** Returns the state of an empty database, without the content of the store. */
export function emptyState(store: Store, supportedLevel: number): State {
  const clocks = { clockMs: 0, wallOffsetMs: 0 };
  return Object.assign(clocks, {
    ...{ store, supportedLevel, level: 1, revision: 1, compactRevision: 1 },
    ...{ boots: new Map(), bootsChanges: 0, events: new EventLog(store, clocks) },
    ...{ leases: new LeaseTable(store), expiries: new ExpiryIndex(store) },
  });
}

/** Returns the wall time of the next command, which carries the lease time `timeMs`, in ms since 1970. */
export function wallMsAt({ clockMs, wallOffsetMs }: State, timeMs: number): number {
  return Math.max(clockMs, timeMs) + wallOffsetMs;
}
