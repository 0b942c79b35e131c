import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { rangeOfPrefix } from "../../wire/key-range.ts";
import { shown } from "../arguments/given-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { defaultLockTtlMs } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import type { OwnLease, OwnLeases } from "../lease/own-leases.ts";
import { changeOf } from "../writes/change.ts";
import { transactionOf } from "../writes/compound-writes.ts";
import { Lock } from "./lock.ts";
import { isTemporary, type LockQueue } from "./lock-queue.ts";
import { release } from "./release.ts";
import type { SpareKeys } from "./spare-keys.ts";

export interface LockOptions extends CallOptions {
  /** If the holder dies or cannot reach the cluster, the lock expires after this many ms. Default: 10,000. */
  readonly ttlMs?: number | undefined;
  /**
   * How long to wait for the lock to become free, in ms. With 0, the call fails at once if the lock is taken. Default:
   * `timeoutMs` if it is passed to this call, otherwise no limit.
   */
  readonly waitMs?: number | undefined;
}

/**
 * The client starts to watch a lock's key only after it has held the lock for this many ms. The watch detects that somebody
 * has deleted the key. The delay saves the cost of a watch for locks that are held only briefly.
 */
const unwatchedMs = 100;

/** This call's entry in the lock's queue: its key, its lease, and the revision that created the key (`fence`). */
interface QueueEntry extends OwnLease {
  readonly key: Bytes;
  readonly fence: number;
}

/** One `lock()` or `elect()` call. It adds a key to the lock's queue, and waits until all keys ahead of it are deleted. */
export class Acquisition {
  readonly #core: ClientCore;
  readonly #leases: OwnLeases;
  readonly #spareKeys: SpareKeys;
  readonly #queue: LockQueue;
  readonly #options: LockOptions;
  readonly #waitMs: number;
  readonly #deadlineMs: number;
  /** The name of the call in error messages. */
  readonly #name: string;
  /**
   * True once the call has seen that someone else holds the lock. From then on, the call retries after temporary errors
   * until `waitMs` has passed.
   */
  #isWaiting = false;

  constructor(
    core: ClientCore,
    leases: OwnLeases,
    spareKeys: SpareKeys,
    queue: LockQueue,
    options: LockOptions,
  ) {
    this.#core = core;
    this.#leases = leases;
    this.#spareKeys = spareKeys;
    this.#queue = queue;
    this.#options = options;
    this.#waitMs = options.waitMs ?? timeoutOf(options, Infinity);
    if (typeof this.#waitMs !== "number" || !(this.#waitMs >= 0))
      throw new TypeError(`Cannot use ${shown(options.waitMs)} as waitMs: wanted a number from 0`);
    this.#deadlineMs = core.env.clock.monotonicMs() + this.#waitMs;
    this.#name = `acquire ${JSON.stringify(fromUtf8(queue.name))}`;
  }

  /**
   * Waits in the lock's queue until the client holds the lock. If the client loses its lease or its key in the queue, it
   * joins the queue again at the back.
   */
  async run(value: Bytes): Promise<Lock> {
    for (;;) {
      const lock = await this.#tryOnce(value);
      if (lock !== undefined) return lock;
      if (this.#leftMs() <= 0) throw this.#tooLate();
    }
  }

  async #tryOnce(value: Bytes): Promise<Lock | undefined> {
    const place = await this.#step(undefined, (options) => this.#join(value, options));
    if (place === undefined) return undefined;
    let lock: Lock | undefined;
    try {
      const revision = place.isAlone ? place.fence : await this.#awaitTurn(place);
      // Check that the lease is still valid. This process may have been suspended after it got the lock, and the lease may
      // have expired meanwhile.
      if (revision !== undefined && !place.lease.lost.aborted) lock = this.#hold(place, revision);
      return lock;
    } finally {
      if (lock === undefined) await this.#leases.awaitBriefly(place.lease.revoke());
    }
  }

  /**
   * Adds this client to the lock's queue: one transaction creates a lease and this client's key. If `isAlone` in the result
   * is true, the queue was empty before.
   *
   * The transaction does not read the other waiters' keys. The servers answer a retried write with its saved result, and
   * they save only small results. So a long list of keys could be missing after a retry.
   */
  async #join(value: Bytes, options: CallOptions): Promise<QueueEntry & { readonly isAlone: boolean }> {
    const { ttlMs = defaultLockTtlMs } = this.#options;
    const isEmpty = {
      subject: "created",
      relation: "equal",
      keys: rangeOfPrefix(this.#queue.prefix),
      operand: 0,
    } as const;
    const { result, ...own } = await this.#leases.begin({ ...options, ttlMs }, async (lease, rest) => {
      const key = this.#spareKeys.take(this.#queue.name, this.#core.ownership) ?? this.#queue.keyOf(lease);
      // `isAlone` becomes true if no other client held the lock or waited for it. After a retry, the servers may no longer
      // have the transaction's result, and `isAlone` stays false. That is safe: the client then reads the lock's queue to
      // see whether it is first.
      let isAlone = false;
      const read = (payload: ByteReader, { revision }: AnswerHead) => {
        isAlone = payload.u8() === 1;
        return revision;
      };
      const put = { type: "put", key, value, returnsPrevious: false, lease, isPinned: true } as const;
      const join = [{ type: "grant", lease, ttlMs } as const, put];
      const change = changeOf({ ...transactionOf([isEmpty], join), ifFalse: join }, true);
      const fence = await this.#core.send(this.#name, change, read, rest);
      return { key, fence, isAlone };
    });
    let isSpare = false;
    own.state.release = async (rest) => {
      await release(this.#core.send, result, own.lease.id, rest);
      if (!isSpare) this.#spareKeys.add(this.#queue.name, result.key);
      isSpare = true;
    };
    return { ...own, ...result };
  }

  /**
   * Waits until this client's key is first in the lock's queue, and returns a revision at which it was first. If the key or
   * its lease is lost, returns undefined.
   *
   * Each client watches only the key just before its own. So releasing the lock wakes only one client.
   */
  async #awaitTurn({ fence, lease }: QueueEntry): Promise<number | undefined> {
    while (!lease.lost.aborted) {
      const place = await this.#step(lease.lost, (options) =>
        this.#queue.placeOf(fence, this.#core, options),
      );
      if (place === undefined) continue;
      const { isQueued, ahead, revision } = place;
      if (!isQueued) return undefined;
      if (ahead === undefined) return revision;
      this.#isWaiting = true;
      // Wait until the client directly ahead of this one leaves the queue. The loop then reads the queue again, because the
      // lock may still be taken: that client may have stopped waiting without ever holding the lock.
      await this.#step(lease.lost, ({ signal }) => this.#queue.awaitDeletion(ahead, revision, signal));
    }
    return undefined;
  }

  /**
   * Runs `request` and returns its result. Returns undefined if one of these interrupts the request:
   * - The lease is lost.
   * - A temporary error occurs while this client waits in the lock's queue.
   * - `waitMs` runs out while this client waits in the queue. The next call of `#step` then throws.
   * Throws after any other error, or if the program aborts the call's `signal`.
   */
  async #step<T>(
    lost: AbortSignal | undefined,
    request: (options: Required<Pick<CallOptions, "timeoutMs" | "signal">>) => Promise<T>,
  ): Promise<T | undefined> {
    const leftMs = this.#isWaiting ? this.#leftMs() : Infinity;
    if (leftMs <= 0) throw this.#tooLate();
    const { signal } = this.#options;
    const timeoutMs = timeoutOf(this.#options, this.#core.timeoutMs);
    const stop = new AbortController();
    const abort = () => stop.abort();
    const timer = leftMs === Infinity ? undefined : this.#core.env.clock.after(leftMs, abort);
    for (const each of [signal, lost]) each?.addEventListener("abort", abort);
    if (signal?.aborted || lost?.aborted) abort();
    try {
      return await request({ timeoutMs, signal: stop.signal });
    } catch (error) {
      if (signal?.aborted)
        throw new KVError("not-done", "Aborted", `Cannot ${this.#name}: the call was aborted`);
      this.#core.checkOpen(this.#name);
      if (stop.signal.aborted || (this.#isWaiting && isTemporary(error))) return undefined;
      throw error;
    } finally {
      timer?.cancel();
      for (const each of [signal, lost]) each?.removeEventListener("abort", abort);
    }
  }

  #hold(place: QueueEntry, revision: number): Lock {
    const { lost } = place.lease;
    const timer = this.#core.env.clock.after(unwatchedMs, () => void this.#watchOwnKey(place, revision));
    lost.addEventListener("abort", () => timer.cancel());
    return new Lock(place);
  }

  /** Watches the key with which this client holds the lock. If it is deleted after `revision`, marks the lock as lost. */
  async #watchOwnKey({ key, fence, state }: QueueEntry, revision: number): Promise<void> {
    const signal = state.lost;
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      try {
        const queue = isFirst ? undefined : await this.#queue.placeOf(fence, this.#core, { signal });
        if (queue === undefined || queue.isQueued)
          await this.#queue.awaitDeletion(key, queue?.revision ?? revision, signal);
        state.end("LeaseLost", "it was revoked or has expired, or the key of its lock was deleted");
      } catch (error) {
        if (!(error instanceof KVError)) throw error;
        // If the error is permanent, stop watching the key, because a retry cannot help. The client still holds the lock. If
        // the lock's lease ends, the next renewal of the lease detects that.
        if (!isTemporary(error)) return;
      }
    }
  }

  #leftMs(): number {
    return this.#deadlineMs - this.#core.env.clock.monotonicMs();
  }

  #tooLate(): KVError {
    const text = `Cannot ${this.#name}${this.#waitMs === 0 ? "" : ` within ${this.#waitMs} ms`}`;
    return this.#isWaiting
      ? new KVError("not-done", "Locked", `${text}: another client holds it`)
      : new KVError("not-done", "Deadline", `${text}: its lease was lost before the servers answered`);
  }
}
