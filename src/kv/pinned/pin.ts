import type { Bytes } from "../../lib/bytes.ts";
import { DiskWaits } from "../disk-waits.ts";
import type { Lifetime } from "../key-record.ts";
import { userKey } from "../keys.ts";
import type { LeaseTable } from "../lease/lease-table.ts";
import type { ReadState, State } from "../state.ts";
import type { AtSequence, ReadStore } from "../state-store.ts";

/** The state that readers get now. While a large command writes, that is the state before the command. */
interface Shown {
  /** `LeaseTable.lastSerial` of that state. */
  readonly lastSerial: number;
  /** Whether the tables of leases and expiry times are those of that state. */
  readonly isWhole: boolean;
}

/** Judges which keys of the shown state are overdue at a lease time. It stays right while later commands are applied. */
export class Deadline {
  readonly areTimesDue: boolean;
  readonly areLeasesDue: boolean;
  readonly #leases: LeaseTable;
  readonly #lastSerial: number;
  readonly #leaseMs: number;
  readonly #wallMs: number;

  constructor(
    { leases, expiries, clockMs, wallOffsetMs }: State,
    { isWhole, lastSerial }: Shown,
    leaseMs: number,
  ) {
    this.#leases = leases;
    this.#lastSerial = lastSerial;
    this.#leaseMs = Math.max(clockMs, leaseMs);
    this.#wallMs = this.#leaseMs + wallOffsetMs;
    this.areTimesDue = !isWhole || expiries.firstMs <= this.#wallMs;
    this.areLeasesDue = !isWhole || (leases.first?.deadlineMs ?? Number.POSITIVE_INFINITY) <= this.#leaseMs;
  }

  hasPassed({ lease, expires = Number.POSITIVE_INFINITY }: Lifetime = {}): boolean {
    if (expires <= this.#wallMs) return true;
    if (lease === undefined || !this.areLeasesDue) return false;
    // Leases have no history. One that has ended meanwhile may have been overdue, also if its id is in use again.
    const held = this.#leases.get(lease);
    return held === undefined || held.serial > this.#lastSerial || held.deadlineMs <= this.#leaseMs;
  }
}

/** One revision of the state, for a read that takes several turns. Its store throws COMPACTED once the revision is gone. */
export class Pin implements ReadState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly featureLevel: number;
  readonly leases: State["leases"];
  readonly expiries: State["expiries"];
  readonly store: ReadStore;
  readonly waits: DiskWaits;
  /** Undefined if nothing can be overdue. */
  readonly deadline: Deadline | undefined;
  /** The overdue keys that the read has met. Its answer counts only if there are none. */
  readonly overdueKeys: Bytes[] = [];

  constructor(state: State, revision: number, deadline: Deadline | undefined) {
    const { store } = state;
    const pinned = (): AtSequence => (state.revision === revision ? {} : { sequence: revision });
    this.revision = revision;
    this.compactRevision = state.compactRevision;
    this.featureLevel = state.featureLevel;
    this.leases = state.leases;
    this.expiries = state.expiries;
    this.deadline = deadline;
    this.waits = new DiskWaits(store, false);
    this.store = {
      getRecord: (key, at = pinned()) => store.getRecord(key, at),
      getHead: (key) => store.getWholeHead(key, pinned()),
      getWholeHead: (key, at = pinned()) => store.getWholeHead(key, at),
      newIterator: (options) => store.newIterator({ ...pinned(), ...options }),
    };
  }

  /** Whether the key is overdue. If so, adds it to `overdueKeys`. */
  readonly meets = (key: Bytes): boolean => {
    const isOverdue = this.deadline?.hasPassed(this.store.getHead(userKey(key))) === true;
    if (isOverdue && this.overdueKeys.at(-1) !== key) this.overdueKeys.push(key);
    return isOverdue;
  };
}
