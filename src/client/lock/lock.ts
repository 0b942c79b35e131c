import type { Bytes } from "../../lib/bytes.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import type { CallOptions, HeldLock } from "../call-options.ts";
import type { KeyClient } from "../key-client.ts";
import type { Lease } from "../lease/lease.ts";

/**
 * A lock that this client has acquired. `await using` releases it.
 *
 * A process can be suspended at any moment, and lose the lock before it can notice. To be safe, pass `{whileHeld: lock}`
 * with each write to kvraft, and the fencing token `fence` with each write to an external system.
 */
export class Lock implements HeldLock {
  /** The key that represents this holder in the database: `<lock name>/<16 hexadecimal digits>`. */
  readonly key: Bytes;
  /**
   * The fencing token: the revision at which `key` was created. Each later holder of the lock gets a greater token. Send the
   * token with each request to a system that the lock protects. That system should refuse any token lower than the greatest
   * one it has seen.
   */
  readonly fence: number;
  /** The lease of the lock. Keys that were put with this lease are deleted when the lock is released or expires. */
  readonly lease: Lease;

  /** @internal */
  constructor({ key, fence, lease }: Pick<Lock, "key" | "fence" | "lease">) {
    this.key = key;
    this.fence = fence;
    this.lease = lease;
  }

  /**
   * A signal that is aborted when the lock is released or lost, also when somebody deletes its key. `Lease.lost` lists
   * the reasons.
   */
  get signal(): AbortSignal {
    return this.lease.lost;
  }

  /**
   * Releases the lock, so that the next waiter gets it. Also succeeds if the lock was already lost or released. Rejects
   * with a KVError when the servers do not answer; then the lock expires after its TTL.
   */
  release(options: CallOptions = {}): Promise<void> {
    return this.lease.revoke(options);
  }

  /**
   * Releases the lock. Does not reject when the servers do not answer, because the lock then expires after its TTL.
   */
  [Symbol.asyncDispose](): Promise<void> {
    return this.lease[Symbol.asyncDispose]();
  }
}

/** The lock that the winner of an election holds. Other clients can observe its value. Call `release` to resign. */
export class Leadership extends Lock {
  readonly #client: KeyClient;

  /** @internal */
  constructor(lock: Lock, client: KeyClient) {
    super(lock);
    this.#client = client;
  }

  /**
   * Changes the leader's value, which observers of the election see. This starts no new election. Rejects with `LockLost` if
   * this leadership has ended. Other errors are the same as for `put`.
   */
  async proclaim(value: GivenBytes, options: CallOptions = {}): Promise<void> {
    await this.#client.put(this.key, value, { ...options, lease: this.lease, whileHeld: this });
  }
}
