import { assert } from "../../lib/assert.ts";
import { type Bytes, emptyBytes, keyAsMapKey } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { attachedOverheadBytes } from "../../wire/state-limits.ts";
import { isLargeWrite } from "../execution.ts";
import { attachedPrefix, leasePrefix } from "../keys.ts";
import type { StateStore, StoreIterator } from "../state-store.ts";
import type { KeySet } from "../users/key-set.ts";
import { DeadlineHeap } from "./deadline-heap.ts";
import { KeyFilter } from "./key-filter.ts";
import {
  attachedKeyIn,
  attachedRowKey,
  decodeLeaseTimes,
  encodeLeaseTimes,
  type LeaseTimes,
  leaseIdIn,
  leaseRowKey,
  noDeadlineMs,
  pinnedMark,
} from "./lease-rows.ts";
import { SortedNames } from "./sorted-names.ts";

export interface StoredLease extends LeaseTimes {
  /** The lease's id: 16 hexadecimal digits. */
  readonly id: string;
  readonly keyCount: number;
  /** Tells leases apart that have had the same id: a later one has a higher number. Not replicated. */
  readonly serial: number;
  /** The estimated memory of the lease's keys, in bytes: see `attachedBytesOf`. */
  readonly keyBytes: number;
}

class HeldLease implements StoredLease {
  readonly id: string;
  readonly serial: number;
  ttlMs: number;
  deadlineMs: number;
  place = 0;
  /** The keys attached to this lease, as Latin-1 strings. Undefined until the first key is attached, to save memory. */
  keys: Set<string> | undefined;
  keyBytes = 0;
  /**
   * A cache for the permission check `hasOnlyKeysIn`, which tests whether a user may access all keys of this lease. In each
   * element, `set` holds the keys that the user may access, and `outside` counts this lease's keys that are not in `set`.
   */
  checks: { readonly set: KeySet; outside: number }[] | undefined;
  /** Exists while the keys are being listed in pages. */
  listing: SortedNames | undefined;

  constructor(id: string, { ttlMs, deadlineMs }: LeaseTimes, serial: number) {
    this.serial = serial;
    this.id = id;
    this.ttlMs = ttlMs;
    this.deadlineMs = deadlineMs;
  }

  get keyCount(): number {
    return this.keys?.size ?? 0;
  }
}

/**
 * All leases and their keys, in memory. Each change is also written to the store at once (lease-rows.ts), with the revision
 * that the caller passes. The caller is responsible for checking limits, and for deleting the keys of a lease that ends.
 */
export class LeaseTable {
  /** Metrics counters since this process started; not replicated. Each `grant` counts as both `granted` and `extended`. */
  readonly counts = { granted: 0, extended: 0, ended: 0 };
  lastSerial = 0;
  /** Callbacks that get the id of a lease that is granted or ends, or undefined when all are replaced. Not for renewals. */
  readonly listeners = new Set<(id: string | undefined) => void>();
  readonly #store: StateStore;
  readonly #byId = new Map<string, HeldLease>();
  readonly #byKey = new Map<string, HeldLease>();
  readonly #large = new Set<HeldLease>();
  readonly #pinned = new Set<string>();
  /** A Bloom filter of the keys that have a lease. It lets most puts skip the slower lookup in `#byKey`. */
  #filter = new KeyFilter();
  #deadlines = new DeadlineHeap<HeldLease>();
  #attachedBytes = 0;

  constructor(store: StateStore) {
    this.#store = store;
  }

  get size(): number {
    return this.#byId.size;
  }

  /** The estimated memory used by the keys of all leases, in bytes: the sum of each lease's `keyBytes`. */
  get attachedBytes(): number {
    return this.#attachedBytes;
  }

  /** The lease with the earliest deadline. */
  get first(): StoredLease | undefined {
    return this.#deadlines.first;
  }

  /** Whether a lease is due at `timeMs` that has too many keys to delete them in one step. */
  hasLargeDue(timeMs: number): boolean {
    for (const { deadlineMs } of this.#large) if (deadlineMs <= timeMs) return true;
    return false;
  }

  get(id: string): StoredLease | undefined {
    return this.#byId.get(id);
  }

  /** Iterates over all leases. The table may change during the iteration. */
  all(): Iterable<StoredLease> {
    return this.#byId.values();
  }

  /** Returns the id of the lease to which `key` is attached, or undefined if it has no lease. */
  leaseOf(key: Bytes): string | undefined {
    return this.#filter.mayHave(key) ? this.#byKey.get(keyAsMapKey(key))?.id : undefined;
  }

  /** Returns the keys attached to a lease as `keyAsMapKey` gives them, sorted. Copies no key. */
  namesOf(id: string): string[] {
    return [...(this.#byId.get(id)?.keys ?? [])].sort();
  }

  /** Yields the keys that are attached to a lease now, sorted. */
  keysOf(id: string): Generator<Bytes> {
    return keysNamed(this.namesOf(id));
  }

  /**
   * Yields the keys of a lease from `first` on, sorted, for one page of a list. Their order is kept for the next page, until
   * a page reaches the last key. The table must not change meanwhile.
   */
  *keysFrom(id: string, first: Bytes): Generator<Bytes> {
    const lease = this.#byId.get(id);
    if (lease?.keys === undefined) return;
    lease.listing ??= new SortedNames(lease.keys);
    yield* keysNamed(lease.listing.from(keyAsMapKey(first)));
    lease.listing = undefined;
  }

  /** Yields the keys of one lease, or of all. The table may change meanwhile. */
  *unsortedKeysOf(id: string | undefined): Generator<Bytes> {
    yield* keysNamed(id === undefined ? this.#byKey.keys() : (this.#byId.get(id)?.keys ?? []));
  }

  /**
   * Whether all keys of the lease `id` are in `set`. The result is cached, and updated when a key is attached or detached.
   * So repeated permission checks do not have to scan a large lease.
   */
  hasOnlyKeysIn(id: string, set: KeySet): boolean {
    const lease = this.#byId.get(id);
    if (lease?.keys === undefined) return true;
    const known = lease.checks?.find((check) => check.set === set);
    if (known !== undefined) return known.outside === 0;
    let outside = 0;
    for (const name of lease.keys) if (!set.has(keyOf(name))) outside++;
    if (lease.keyCount > 1) lease.checks = [{ set, outside }, ...(lease.checks ?? [])].slice(0, checksMax);
    return outside === 0;
  }

  /** Returns the lease to which `key` is pinned, if there is one (wire/transaction/put-operation.ts). */
  pinnedLeaseOf(key: Bytes): string | undefined {
    if (this.#pinned.size === 0 || !this.#filter.mayHave(key)) return undefined;
    const name = keyAsMapKey(key);
    return this.#pinned.has(name) ? this.#byKey.get(name)!.id : undefined;
  }

  /**
   * Rebuilds the table from the store, and yields after each row. The table is incomplete until the generator ends. Throws
   * DecodeError if the stored leases are corrupt.
   */
  *load(): Generator<undefined, void, undefined> {
    for (const listener of this.listeners) listener(undefined);
    this.#byId.clear();
    this.#byKey.clear();
    this.#pinned.clear();
    this.#large.clear();
    this.#filter = new KeyFilter();
    this.#deadlines = new DeadlineHeap();
    this.#attachedBytes = 0;
    for (const row of rowsWithPrefix(this.#store, leasePrefix)) {
      this.#add(leaseIdIn(row.key()), decodeLeaseTimes(row.value()));
      yield;
    }
    for (const row of rowsWithPrefix(this.#store, attachedPrefix)) {
      const lease = this.#byId.get(leaseIdIn(row.key()));
      if (lease === undefined) throw new DecodeError("a key belongs to a lease that does not exist");
      this.#link(lease, attachedKeyIn(row.key()), row.value().length > 0);
      yield;
    }
  }

  /** Creates a lease that expires at `nowMs + ttlMs` on the lease clock. If `id` exists, resets its TTL and deadline. */
  grant(id: string, ttlMs: number, nowMs: number, revision: number): void {
    const lease = this.#byId.get(id) ?? this.#add(id, { ttlMs, deadlineMs: nowMs + ttlMs });
    this.counts.granted++;
    for (const listener of this.listeners) listener(id);
    lease.ttlMs = ttlMs;
    this.renew(id, nowMs, revision);
  }

  /** Creates or changes a lease so that it has no deadline until it is renewed. */
  suspend(id: string, ttlMs: number, revision: number): void {
    const lease = this.#byId.get(id);
    if (lease?.ttlMs !== ttlMs || lease.deadlineMs !== noDeadlineMs)
      this.grant(id, ttlMs, noDeadlineMs - ttlMs, revision);
  }

  /** Restarts a lease's time to live at `nowMs`. Returns the time to live in ms, or 0 if there is no such lease. */
  renew(id: string, nowMs: number, revision: number): number {
    const lease = this.#byId.get(id);
    if (lease === undefined) return 0;
    this.counts.extended++;
    lease.deadlineMs = nowMs + lease.ttlMs;
    this.#deadlines.moved(lease);
    this.#store.put(leaseRowKey(id), encodeLeaseTimes(lease), revision);
    return lease.ttlMs;
  }

  /** Removes a lease, if it exists. Requires that it has no keys. */
  remove(id: string, revision: number): void {
    const lease = this.#byId.get(id);
    if (lease === undefined) return;
    assert(lease.keyCount === 0, "no key outlives its lease");
    assert(lease.keyBytes === 0, "a lease without keys counts nothing against the limit of memory");
    this.counts.ended++;
    for (const listener of this.listeners) listener(id);
    this.#byId.delete(id);
    this.#deadlines.remove(lease);
    this.#store.delete(leaseRowKey(id), revision);
  }

  /**
   * Attaches `key` to the lease `id`, which must exist. If the key has another lease, detaches the key from that lease
   * first.
   */
  attach(key: Bytes, id: string, revision: number, isPinned = false): void {
    if (this.leaseOf(key) === id && isPinned === (this.pinnedLeaseOf(key) !== undefined)) return;
    this.detach(key, revision);
    const lease = this.#byId.get(id);
    assert(lease !== undefined, "a key is attached only to a lease that exists");
    this.#link(lease, key, isPinned);
    this.#store.put(attachedRowKey(id, key), isPinned ? pinnedMark : emptyBytes, revision);
  }

  /**
   * Detaches a key from its lease, if it has one. This method must be fast and must not read the store, because every put
   * calls it.
   */
  detach(key: Bytes, revision: number): void {
    if (!this.#filter.mayHave(key)) return;
    const name = keyAsMapKey(key);
    const lease = this.#byKey.get(name);
    if (lease === undefined) return;
    this.#byKey.delete(name);
    this.#pinned.delete(name);
    this.#filter.count(key, -1);
    lease.keys!.delete(name);
    if (lease.listing?.changed(name) === false) lease.listing = undefined;
    countOutside(lease, key, -1);
    lease.keyBytes -= attachedBytesOf(key);
    if (this.#large.size > 0 && !isLargeWrite(lease.keyCount, lease.keyBytes)) this.#large.delete(lease);
    this.#attachedBytes -= attachedBytesOf(key);
    this.#store.delete(attachedRowKey(lease.id, key), revision);
  }

  #add(id: string, times: LeaseTimes): HeldLease {
    const lease = new HeldLease(id, times, ++this.lastSerial);
    this.#byId.set(id, lease);
    this.#deadlines.add(lease);
    return lease;
  }

  #link(lease: HeldLease, key: Bytes, isPinned: boolean): void {
    const name = keyAsMapKey(key);
    this.#byKey.set(name, lease);
    if (isPinned) this.#pinned.add(name);
    this.#filter.count(key, 1);
    lease.keys ??= new Set();
    lease.keys.add(name);
    if (lease.listing?.changed(name) === false) lease.listing = undefined;
    countOutside(lease, key, 1);
    lease.keyBytes += attachedBytesOf(key);
    if (isLargeWrite(lease.keyCount, lease.keyBytes)) this.#large.add(lease);
    this.#attachedBytes += attachedBytesOf(key);
  }
}

/**
 * The maximum number of permission checks that are cached per lease. Each check says whether one user may read (or write)
 * all keys of the lease. A small cache is enough, because few users share a lease.
 */
const checksMax = 8;

function countOutside({ checks }: HeldLease, key: Bytes, by: number): void {
  if (checks !== undefined) for (const check of checks) if (!check.set.has(key)) check.outside += by;
}

/** Estimates the memory of a key that is attached to a lease, for the limits `leaseKeyBytesMax` and `attachedBytesMax`. */
export function attachedBytesOf(key: Bytes): number {
  return key.length + attachedOverheadBytes;
}

/** Reverses `keyAsMapKey`, one key at a time. */
export function* keysNamed(names: Iterable<string>): Generator<Bytes> {
  for (const name of names) yield keyOf(name);
}

function keyOf(name: string): Bytes {
  const key = new Uint8Array(name.length);
  Buffer.prototype.latin1Write.call(key as Buffer, name, 0, name.length);
  return key;
}

/**
 * Scans the rows whose key begins with the byte `prefix`, and skips deleted ones. For each row, it yields the same iterator
 * object, positioned on that row.
 */
export function* rowsWithPrefix(store: StateStore, prefix: number): Generator<StoreIterator> {
  const iterator = store.newIterator({ showsDeletions: true, isLazy: true });
  try {
    for (
      iterator.seek(Uint8Array.of(prefix));
      iterator.valid() && iterator.key()[0] === prefix;
      iterator.next()
    )
      if (!iterator.isDeleted()) yield iterator;
  } finally {
    iterator.close();
  }
}
