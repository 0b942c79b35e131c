import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallOptions } from "../call-options.ts";
import { ignoreKVError } from "../kv-error.ts";
import type { LeaseState } from "./lease-state.ts";
import type { Leases } from "./leases.ts";

/**
 * A lease that its client renews. Keys that were put with `{lease}` live as long as the lease. When the process dies or
 * cannot reach the cluster, the servers delete these keys after the TTL. `await using` revokes the lease.
 */
export class Lease {
  /** The id of the lease: 16 hexadecimal digits. */
  readonly id: string;
  readonly ttlMs: number;
  readonly #state: LeaseState;
  readonly #leases: Leases;

  /** @internal */
  constructor(state: LeaseState, leases: Leases) {
    this.id = state.id;
    this.ttlMs = state.ttlMs;
    this.#state = state;
    this.#leases = leases;
  }

  /**
   * A signal that is aborted when the application cannot rely on the lease any more. The client does not renew the lease
   * after that. The reason is a KVError with one of these codes:
   *
   * - `LeaseLost`: no renewal was confirmed for nine tenths of the TTL, so the servers may soon end the lease.
   *   Or a renewal has found that somebody has revoked the lease.
   * - `Released`: the application has called `revoke`.
   * - `Closed`: the client was closed.
   */
  get lost(): AbortSignal {
    return this.#state.lost;
  }

  /**
   * Ends the lease, and deletes its keys atomically. Also succeeds if the lease has already ended. Rejects with a KVError
   * when the servers do not answer; then the lease expires after its TTL.
   */
  async revoke(options: CallOptions = {}): Promise<void> {
    checkOptions("revoke the lease", options, optionsOf.write);
    this.#state.end("Released", "the application has given it up");
    await (this.#state.release?.(options) ?? this.#leases.revoke(this.id, options));
  }

  /**
   * Revokes the lease. Does not reject when the servers do not answer, because the lease then expires after its TTL.
   */
  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke().catch(ignoreKVError);
  }
}
