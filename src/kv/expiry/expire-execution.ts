import { type Bytes, copyBytes, emptyBytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { ExpireCommand } from "../../wire/commands/expire.ts";
import { expiryPrefix, timeOfRow } from "../../wire/expiry-row.ts";
import { expireBytesMax } from "../../wire/state-limits.ts";
import { type Execution, type OnChange, type Steps, stepBytes } from "../execution.ts";
import { userKey } from "../keys.ts";
import { keysNamed } from "../lease/lease-table.ts";
import type { Result } from "../result.ts";
import { type State, wallMsAt } from "../state.ts";
import type { StoreIterator } from "../state-store.ts";
import { StoreWalk } from "../store-walk.ts";
import { keyOfRow, rowCovers } from "./expiry-index.ts";
import { deleteExpired, endLease } from "./overdue.ts";

/**
 * Applies the command `expire`. Each `step` reads one row of the expiry index to find expired keys. `finish` then deletes
 * these keys, and the expired leases with their keys, all in one revision.
 */
export class ExpireExecution implements Execution {
  readBytes = 0;
  finishSteps = 0;
  readonly #state: State;
  readonly #count: number;
  readonly #timeMs: number;
  readonly #upToMs: number;
  /**
   * The maximum number of rows of the expiry index (keys with a time to live) that this command processes. Keys and leases
   * share one work limit, `#count`. The keys get half of `#count` if an expired lease is also waiting, and otherwise all of
   * it.
   */
  readonly #rowsMax: number;
  /** Iterates over the expiry index, which lists keys by expiry time. Undefined if no key can have expired yet. */
  readonly #walk: StoreWalk | undefined;
  /** The rows of the expiry index that this command has processed. `finish` deletes them. */
  readonly #rows: Bytes[] = [];
  #nextRow: Bytes;
  /** The expired keys found so far, as `keyAsMapKey` gives them. The expiry index may list a key twice. */
  readonly #expired = new Set<string>();
  /**
   * Keys that the scan found in the expiry index but that have not expired yet. This happens because the index rounds times
   * down. `finish` adds these keys to the index again, with their exact times.
   */
  readonly #early: { readonly key: Bytes; readonly expires: number }[] = [];

  constructor(state: State, { timeMs, upToMs, count }: ExpireCommand) {
    this.#state = state;
    this.#count = count;
    this.#timeMs = timeMs;
    this.#upToMs = Math.min(upToMs, wallMsAt(state, timeMs));
    this.#rowsMax = this.#isLeaseDue(timeMs) ? Math.floor(count / 2) : count;
    this.#nextRow = state.expiries.walkFrom;
    if (state.expiries.firstMs > this.#upToMs) return;
    this.#walk = new StoreWalk(state, this.#nextRow);
  }

  step(): boolean {
    const walk = this.#walk;
    if (walk === undefined) return true;
    if (!walk.arrive()) return false;
    const { iterator } = walk;
    const row = iterator.valid() ? iterator.key() : emptyBytes;
    if (row[0] !== expiryPrefix) return this.#stopAt(emptyBytes);
    // Skip tombstones, and never stop the scan at one, because all replicas must stop at the same row. Each replica compacts
    // its store at a different time, so a tombstone may exist on one replica and be gone on another.
    if (!iterator.isDeleted()) {
      const isFull = this.#rows.length === this.#rowsMax || this.readBytes >= expireBytesMax;
      if (isFull || timeOfRow(row) > this.#upToMs) return this.#stopAt(row);
      if (!this.#state.waits.attempt(this.#take, iterator)) return false;
    }
    walk.leave();
    return false;
  }

  /**
   * Whether a lease with very many keys is due. A lease is deleted with all its keys, even beyond the command's work limit.
   */
  get isLarge(): boolean {
    const { leases, clockMs } = this.#state;
    return leases.hasLargeDue(Math.max(clockMs, this.#timeMs));
  }

  *finish(changed: OnChange): Steps<Result> {
    const state = this.#state;
    const { expiries } = state;
    for (const row of this.#rows) expiries.remove(row, state.revision);
    expiries.walkFrom = this.#nextRow;
    for (const { key, expires } of this.#early) expiries.add(key, expires, 0, state.revision);
    const names = [...this.#expired];
    for (const key of keysNamed(names)) state.leases.detach(key, state.revision);
    yield* this.#endLeases(names);
    yield* deleteExpired(state, names, changed);
    const hasMore = expiries.firstMs <= this.#upToMs || this.#isLeaseDue(state.clockMs);
    return { status: "OK", revision: state.revision, payload: Uint8Array.of(Number(hasMore)) };
  }

  abandon(): void {
    this.#walk?.close();
  }

  readonly #take = (iterator: StoreIterator): void => {
    const [row, value] = [iterator.key(), iterator.value()];
    const key = keyOfRow(row);
    const { expires, valueBytes = 0 } = this.#state.store.getHead(userKey(key)) ?? {};
    this.#rows.push(row);
    this.readBytes += key.length + valueBytes;
    if (expires === undefined) return;
    if (expires <= this.#upToMs) this.#expired.add(keyAsMapKey(key));
    else if (rowCovers(row, value, expires)) this.#early.push({ key, expires });
  };

  #stopAt(row: Bytes): true {
    this.#nextRow = copyBytes(row);
    this.#walk?.close();
    return true;
  }

  /** Removes expired leases, earliest first, up to the command's work limit. Appends all their keys to `names`. */
  *#endLeases(names: string[]): Steps<void> {
    const { leases, clockMs } = this.#state;
    let [count, bytes] = [this.#rows.length, 0];
    while (count < this.#count && bytes < expireBytesMax && this.#isLeaseDue(clockMs)) {
      const { id, keyCount, keyBytes } = leases.first!;
      count += Math.max(1, keyCount);
      bytes += keyBytes;
      yield* endLease(this.#state, id, names);
    }
    this.finishSteps = count + bytes / stepBytes;
  }

  #isLeaseDue(timeMs: number): boolean {
    const { first } = this.#state.leases;
    return first !== undefined && first.deadlineMs <= timeMs;
  }
}
