import type { StoreSnapshot } from "../../leveldb/options.ts";
import type { Counted } from "../../leveldb/read/key-counter.ts";
import type { Span } from "../../leveldb/read/span-list.ts";
import type { WholeHead } from "../../leveldb/record.ts";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { StoreRecord } from "../../lib/store-record.ts";
import type { Lifetime } from "../../wire/key-record.ts";
import { DiskWaits } from "../disk-waits.ts";
import { userKey } from "../keys.ts";
import type { LeaseTable } from "../lease/lease-table.ts";
import type { ReadState, State } from "../state.ts";
import type { AtSequence, ReadStore, StoreIterator, StoreIteratorOptions } from "../state-store.ts";

/** The state that readers get now. While a large command writes, that is the state before the command. */
interface Shown {
  /** `LeaseTable.lastSerial` of that state. */
  readonly lastSerial: number;
  /** Whether the lease table and the expiry index match that state. False while a large command changes them. */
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
    // Leases have no history. So a lease that has ended since the pin was made counts as overdue, even if its id is reused.
    const held = this.#leases.get(lease);
    return held === undefined || held.serial > this.#lastSerial || held.deadlineMs <= this.#leaseMs;
  }
}

/**
 * One revision of the state, with its history. A read that outlasts its turn calls `keep`. From then on until `release`, no
 * write, compaction or install changes what it sees.
 */
export class Pin implements ReadState, ReadStore {
  readonly revision: number;
  readonly compactRevision: number;
  readonly featureLevel: number;
  readonly leases: State["leases"];
  readonly expiries: State["expiries"];
  readonly store: ReadStore = this;
  readonly waits: DiskWaits;
  /** Undefined if nothing can be overdue. */
  readonly deadline: Deadline | undefined;
  /** The overdue keys that the read has met. Its answer counts only if there are none. */
  readonly overdueKeys: Bytes[] = [];
  readonly #state: State;
  #snapshot: StoreSnapshot | undefined;
  #holders = 1;

  constructor(state: State, revision: number, deadline: Deadline | undefined) {
    this.#state = state;
    this.revision = revision;
    this.compactRevision = state.compactRevision;
    this.featureLevel = state.featureLevel;
    this.leases = state.leases;
    this.expiries = state.expiries;
    this.deadline = deadline;
    this.waits = new DiskWaits(state.store, false);
  }

  /**
   * Takes a store snapshot, so that the pin outlasts this event loop iteration. Call it in the iteration that made the pin.
   */
  keep(): void {
    assert(this.#holders > 0, "a released pin is not kept");
    this.#snapshot ??= this.#state.store.getSnapshot();
  }

  /** Whether it keeps files on the disk that the store no longer needs. */
  get pinsObsoleteFiles(): boolean {
    return this.#snapshot?.view.pinsObsoleteFiles === true;
  }

  /** Keeps the pin for one more holder, who must release it too. */
  share(): Pin {
    this.keep();
    this.#holders++;
    return this;
  }

  release(): void {
    assert(this.#holders > 0, "each holder releases a pin once");
    if (--this.#holders > 0) return;
    // A store that closes releases its snapshots itself.
    if (this.#snapshot?.view.isReleased === false) this.#state.store.releaseSnapshot(this.#snapshot);
  }

  getRecord(key: Bytes, at?: AtSequence): StoreRecord | undefined {
    return this.#state.store.getRecord(key, this.#at(at?.sequence));
  }

  getHead(key: Bytes): WholeHead | undefined {
    return this.getWholeHead(key);
  }

  getWholeHead(key: Bytes, at?: AtSequence): WholeHead | undefined {
    return this.#state.store.getWholeHead(key, this.#at(at?.sequence));
  }

  newIterator({ sequence, ...options }: AtSequence & StoreIteratorOptions = {}): StoreIterator {
    return this.#state.store.newIterator(Object.assign(options, this.#at(sequence)));
  }

  /** Whether `countSome` may be called. The store remembers counts only of the history that it keeps for everybody. */
  canCount(revision: number): boolean {
    return revision >= this.#state.store.historyFloor;
  }

  countSome(span: Span, at: AtSequence = { sequence: this.revision }): Counted {
    return this.#state.store.countSome(span, at);
  }

  /** Returns the store's options for a read at `sequence`. The newest state is read without a number, which is faster. */
  #at(sequence = this.revision): AtSequence {
    assert(this.#holders > 0, "a released pin is not read");
    assert(sequence <= this.revision, "a pin shows no later revision");
    const snapshot = this.#snapshot;
    if (snapshot === undefined) return sequence === this.#state.revision ? {} : { sequence };
    return sequence < snapshot.sequence ? { snapshot, sequence } : { snapshot };
  }

  /** Whether the key is overdue. If so, adds it to `overdueKeys`. */
  readonly meets = (key: Bytes): boolean => {
    const isOverdue = this.deadline?.hasPassed(this.getHead(userKey(key))) === true;
    if (isOverdue && this.overdueKeys.at(-1) !== key) this.overdueKeys.push(key);
    return isOverdue;
  };
}
