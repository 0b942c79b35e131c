import { unreachable } from "../../lib/assert.ts";
import { type Bytes, equalBytes } from "../../lib/bytes.ts";
import type { EventKind } from "../../wire/history/event.ts";
import type { KeyPut, PlainRow, StateChange } from "../../wire/history/state-change.ts";
import { endless } from "../../wire/key-record.ts";
import { decodeUserRow, encodeUserRow, type UserRow } from "../../wire/users/user-rows.ts";
import type { OnChange, Steps } from "../execution.ts";
import { userKey } from "../keys.ts";
import { unknownTtlMs } from "../lease/lease-rows.ts";
import type { State } from "../state.ts";
import { endTokens } from "../users/change-users.ts";

/** Writes the changes of a source into the state of its standby. */
export class MirrorWriter {
  readonly #state: State;
  readonly #changed: OnChange;
  /** An event is appended when the next one is known, because the last one of a revision is marked. */
  #event: { readonly kind: EventKind; readonly key: Bytes; readonly valueBytes: number } | undefined;
  #deletion: EventKind = "delete";
  /** The leases that a list of all leases has named so far. */
  #listed: Set<string> | undefined;

  constructor(state: State, changed: OnChange) {
    this.#state = state;
    this.#changed = changed;
  }

  write(change: StateChange): void {
    const state = this.#state;
    switch (change.kind) {
      case "revision":
        this.#appendEvent(true);
        state.revision = change.revision;
        state.events.principal = change.principal ?? 0;
        state.events.sourceWallMs = change.wallMs || undefined;
        this.#deletion = change.isExpiry === true ? "expired" : "delete";
        return;
      case "put":
        return this.#put(change);
      case "delete":
        return this.#delete(change.key);
      case "forget leases":
        this.#listed = new Set();
        return;
      case "lease":
        if (change.ttlMs === 0) return this.#removeLease(change.id);
        this.#listed?.add(change.id);
        return state.leases.suspend(change.id, change.ttlMs, state.revision);
      case "users":
        return replaceUsers(state, change.rows);
      default:
        return unreachable(change);
    }
  }

  *end(): Steps<void> {
    this.#appendEvent(true);
    this.#state.events.sourceWallMs = undefined;
    if (this.#listed === undefined) return;
    for (const { id } of this.#state.leases.all()) {
      if (!this.#listed.has(id)) this.#removeLease(id);
      yield;
    }
  }

  #put({ key, record, ttlMs, isPinned }: KeyPut): void {
    const { store, leases, expiries, revision, clockMs, wallOffsetMs } = this.#state;
    const { value, lease, expires } = record;
    const [stored, lifetime] = [userKey(key), { lease, expires }];
    // For a new key, write a tombstone first: the source may have deleted the key earlier in the same revision.
    if (record.count === 1) store.delete(stored, revision);
    store.put(stored, value, revision, lifetime);
    if (lease === undefined) leases.detach(key, revision);
    else {
      if (leases.get(lease) === undefined) leases.suspend(lease, ttlMs || unknownTtlMs, revision);
      leases.attach(key, lease, revision, isPinned);
    }
    if (expires !== undefined) expiries.add(key, expires, expires - (clockMs + wallOffsetMs), revision);
    this.#changed(stored, value, lifetime);
    this.#appendEvent(false);
    this.#event = { kind: "put", key, valueBytes: value.length };
  }

  #delete(key: Bytes): void {
    const { store, leases, revision } = this.#state;
    const stored = userKey(key);
    store.delete(stored, revision);
    leases.detach(key, revision);
    this.#changed(stored, undefined, endless);
    this.#appendEvent(false);
    this.#event = { kind: this.#deletion, key, valueBytes: 0 };
  }

  /** Removes a lease unless it still has keys. etcd's list of leases may be newer than the events that delete these keys. */
  #removeLease(id: string): void {
    const { leases, revision } = this.#state;
    if (leases.get(id)?.keyCount === 0) leases.remove(id, revision);
  }

  #appendEvent(isLast: boolean): void {
    if (this.#event === undefined) return;
    const { kind, key, valueBytes } = this.#event;
    this.#state.events.add(this.#state.revision, kind, key, valueBytes, isLast);
    this.#event = undefined;
  }
}

/** The standby keeps its own signing keys, resets and permission revision. */
function replaceUsers(state: State, given: readonly PlainRow[]): void {
  const { users, revision } = state;
  const rows = given.map(({ key, value }) => decodeUserRow(key, value));
  const nameOf = (row: UserRow): string =>
    row.kind === "user" ? `${row.principal}:${row.name}` : row.kind === "role" ? `:${row.name}` : "";
  const kept = new Set(rows.map(nameOf));
  const removed = [...users.byName.values(), ...users.roles.values()].filter((row) => !kept.has(nameOf(row)));
  for (const row of removed) users.remove(row, revision);
  const changed = rows.filter((row) => {
    if (!("name" in row)) return false;
    const own = (row.kind === "user" ? users.byName : users.roles).get(row.name);
    return own === undefined || !isSameRow(own, row);
  });
  for (const row of changed) users.put(row, revision);
  const {
    isEnabled = false,
    hasRoot = false,
    lastPrincipal = 0,
  } = rows.find((row) => row.kind === "meta") ?? {};
  const meta = { ...users.meta, isEnabled, hasRoot, lastPrincipal };
  if (removed.length === 0 && changed.length === 0 && isSameRow(meta, users.meta)) return;
  if (users.meta.isEnabled && !isEnabled) endTokens(state);
  users.put({ ...meta, revision: meta.revision + 1 }, revision);
}

function isSameRow(one: UserRow, other: UserRow): boolean {
  return equalBytes(encodeUserRow(one), encodeUserRow(other));
}
