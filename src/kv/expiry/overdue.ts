import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import { overdueLevel } from "../../wire/feature-level.ts";
import { endless } from "../../wire/key-record.ts";
import { expireBytesMax, expireCountMax } from "../../wire/state-limits.ts";
import type { OnChange, Steps } from "../execution.ts";
import { userKey } from "../keys.ts";
import { keysNamed } from "../lease/lease-table.ts";
import type { State } from "../state.ts";

/**
 * Finds the keys and leases whose time is over at one moment, and that no `expire` command has reached yet. It remembers
 * those that it was asked about, so that a command can end them before it takes effect.
 */
export class Overdue {
  readonly #state: State;
  readonly #leaseMs: number;
  readonly #wallMs: number;
  readonly #keys = new Set<string>();
  readonly #leases = new Set<string>();
  #count = 0;
  #bytes = 0;
  /** Whether more keys and leases are overdue than one command may delete. The surplus is reported, but not remembered. */
  isOverBudget = false;

  /** Returns undefined if nothing can be overdue at the lease time `timeMs`. That is the usual case, and costs no read. */
  static at(state: State, timeMs: number): Overdue | undefined {
    const leaseMs = Math.max(state.clockMs, timeMs);
    const isAnyDue =
      state.expiries.firstMs <= leaseMs + state.wallOffsetMs ||
      (state.leases.first?.deadlineMs ?? Number.POSITIVE_INFINITY) <= leaseMs;
    const mayEnd = isAnyDue && state.featureLevel >= overdueLevel && state.role.role === "primary";
    return mayEnd ? new Overdue(state, leaseMs) : undefined;
  }

  private constructor(state: State, leaseMs: number) {
    this.#state = state;
    this.#leaseMs = leaseMs;
    this.#wallMs = leaseMs + state.wallOffsetMs;
  }

  hasLease(id: string): boolean {
    const lease = this.#state.leases.get(id);
    if (lease === undefined || lease.deadlineMs > this.#leaseMs) return false;
    if (!this.#leases.has(id) && this.#spend(Math.max(1, lease.keyCount), lease.keyBytes))
      this.#leases.add(id);
    return true;
  }

  hasKey(key: Bytes): boolean {
    const { leases, expiries, store } = this.#state;
    const lease = leases.leaseOf(key);
    if (lease !== undefined && this.hasLease(lease)) return true;
    if (expiries.firstMs > this.#wallMs) return false;
    const { expires = Number.POSITIVE_INFINITY, valueBytes = 0 } = store.getHead(userKey(key)) ?? {};
    if (expires > this.#wallMs) return false;
    const name = keyAsMapKey(key);
    if (!this.#keys.has(name) && this.#spend(1, key.length + valueBytes)) this.#keys.add(name);
    return true;
  }

  /** Whether `end` will delete keys, and so make a revision. */
  get endsKeys(): boolean {
    return this.#keys.size > 0 || [...this.#leases].some((id) => this.#state.leases.get(id)!.keyCount > 0);
  }

  /** The number of overdue keys and leases found so far, including the keys of these leases. */
  get count(): number {
    return this.#count;
  }

  /** The size of what `count` counts. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Ends the remembered keys and leases, in a revision of their own. */
  *end(changed: OnChange): Steps<void> {
    const state = this.#state;
    const names = [...this.#keys];
    for (const key of keysNamed(names)) state.leases.detach(key, state.revision);
    for (const id of this.#leases) yield* endLease(state, id, names);
    yield* deleteExpired(state, names, changed);
  }

  #spend(count: number, bytes: number): boolean {
    this.isOverBudget ||= this.#count >= expireCountMax || this.#bytes >= expireBytesMax;
    this.#count += count;
    this.#bytes += bytes;
    return !this.isOverBudget;
  }
}

/** Removes a lease, and appends its keys to `names`, as `keyAsMapKey` gives them. The caller deletes them. */
export function* endLease({ leases, revision }: State, id: string, names: string[]): Steps<void> {
  const attached = leases.namesOf(id);
  for (const key of keysNamed(attached)) {
    leases.detach(key, revision);
    yield;
  }
  for (const name of attached) names.push(name);
  leases.remove(id, revision);
}

/** Deletes keys in one new revision, with the event `expired`. They must have left their leases. */
export function* deleteExpired(state: State, names: readonly string[], changed: OnChange): Steps<void> {
  if (names.length > 0) state.revision++;
  let left = names.length;
  for (const key of keysNamed(names)) {
    const stored = userKey(key);
    state.store.delete(stored, state.revision);
    changed(stored, undefined, endless);
    yield;
  }
  for (const key of keysNamed(names)) {
    state.events.add(state.revision, "expired", key, 0, --left === 0);
    yield;
  }
}
