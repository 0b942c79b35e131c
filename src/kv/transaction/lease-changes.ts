import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { Status } from "../../wire/result-status.ts";
import { attachedBytesMax } from "../../wire/state-limits.ts";
import { attachedBytesOf, keysNamed, type LeaseTable } from "../lease/lease-table.ts";

/** The state of a lease, including the pending changes of the running transaction. */
interface ChangedLease {
  readonly exists: boolean;
  /** The lease's time to live in ms, if the running transaction has created the lease. Otherwise 0. */
  readonly grantedMs: number;
  readonly keyCount: number;
  readonly keyBytes: number;
  /** A linked list of the keys that the transaction has attached to this lease, newest first. */
  readonly added: AddedKey | undefined;
}

interface AddedKey {
  readonly key: Bytes;
  readonly earlier: AddedKey | undefined;
}

/** The most leases, and the most keys and bytes of keys for one lease. */
export interface LeaseLimits {
  readonly leases: number;
  readonly keys: number;
  readonly keyBytes: number;
}

const missing: ChangedLease = { exists: false, grantedMs: 0, keyCount: 0, keyBytes: 0, added: undefined };

/**
 * Buffers one transaction's changes to leases, and enforces the limits on leases. A method that returns an error status has
 * changed nothing. The `LeaseTable` itself changes only in `writeGrants` and `writeRevocations`.
 */
export class LeaseChanges {
  readonly #table: LeaseTable;
  readonly #limits: LeaseLimits;
  readonly #isOverdue: (id: string) => boolean;
  readonly #changed = new Map<string, ChangedLease>();
  readonly #undo: { readonly id: string; readonly before: ChangedLease }[] = [];
  #leaseCount: number;
  #attachedBytes: number;

  /** A stored lease for which `isOverdue` is true counts as missing. */
  constructor(table: LeaseTable, limits: LeaseLimits, isOverdue: (id: string) => boolean) {
    this.#limits = limits;
    this.#isOverdue = isOverdue;
    this.#table = table;
    this.#leaseCount = table.size;
    this.#attachedBytes = table.attachedBytes;
  }

  has(id: string): boolean {
    return this.#get(id).exists;
  }

  grant(id: string, ttlMs: number): Status {
    if (this.has(id)) return "ErrLeaseExists";
    if (this.#leaseCount >= this.#limits.leases) return "ErrLeaseLimit";
    this.#change(id, { ...missing, exists: true, grantedMs: ttlMs });
    return "OK";
  }

  /** Marks a lease as revoked. The caller deletes its keys. */
  revoke(id: string): void {
    this.#change(id, missing);
  }

  /**
   * Moves a key from the lease `from` to the lease `to`. Pass undefined for "no lease". Cannot fail if `to` is undefined.
   */
  move(key: Bytes, from: string | undefined, to: string | undefined): Status {
    if (from === to) return "OK";
    const bytes = attachedBytesOf(key);
    if (to !== undefined) {
      const lease = this.#get(to);
      if (!lease.exists) return "ErrNoLease";
      const [keyCount, keyBytes] = [lease.keyCount + 1, lease.keyBytes + bytes];
      if (keyCount > this.#limits.keys || keyBytes > this.#limits.keyBytes) return "ErrLeaseLimit";
      if (from === undefined && this.#attachedBytes + bytes > attachedBytesMax) return "ErrLeaseLimit";
      this.#change(to, { ...lease, keyCount, keyBytes, added: { key, earlier: lease.added } });
    }
    if (from !== undefined) {
      const lease = this.#get(from);
      this.#change(from, { ...lease, keyCount: lease.keyCount - 1, keyBytes: lease.keyBytes - bytes });
    }
    return "OK";
  }

  /** Returns every key that was attached to the lease at any point of the transaction, sorted. May contain duplicates. */
  keysEverOf(id: string): Iterable<Bytes> {
    const { added } = this.#get(id);
    const names = this.#table.namesOf(id);
    for (let each = added; each !== undefined; each = each.earlier) names.push(keyAsMapKey(each.key));
    return keysNamed(added === undefined ? names : names.sort());
  }

  /** The number of changes so far. Pass it to `undoTo` to roll back all later changes. */
  get mark(): number {
    return this.#undo.length;
  }

  undoTo(mark: number): void {
    for (const { id, before } of this.#undo.splice(mark).reverse()) this.#set(id, before);
  }

  /**
   * Adds the granted leases to the lease table. Call this before attaching their keys. `nowMs` is the current time on the
   * cluster's lease clock.
   */
  writeGrants(nowMs: number, revision: number): void {
    for (const [id, { grantedMs }] of this.#changed)
      if (grantedMs > 0) this.#table.grant(id, grantedMs, nowMs, revision);
  }

  /** Removes the revoked leases from the lease table. Call after detaching their keys. */
  writeRevocations(revision: number): void {
    for (const [id, { exists }] of this.#changed) if (!exists) this.#table.remove(id, revision);
  }

  #get(id: string): ChangedLease {
    const changed = this.#changed.get(id);
    if (changed !== undefined) return changed;
    const lease = this.#table.get(id);
    if (lease === undefined || this.#isOverdue(id)) return missing;
    return { ...missing, exists: true, keyCount: lease.keyCount, keyBytes: lease.keyBytes };
  }

  #change(id: string, lease: ChangedLease): void {
    this.#undo.push({ id, before: this.#get(id) });
    this.#set(id, lease);
  }

  #set(id: string, lease: ChangedLease): void {
    const before = this.#get(id);
    this.#leaseCount += Number(lease.exists) - Number(before.exists);
    this.#attachedBytes += lease.keyBytes - before.keyBytes;
    this.#changed.set(id, lease);
  }
}
