import { withTimeout } from "../../env/tasks/waits.ts";
import { checkTtl } from "../arguments/given-lifetime.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { ignoreKVError, KVError } from "../kv-error.ts";
import { Lease } from "./lease.ts";
import { LeaseState } from "./lease-state.ts";
import { type LeaseOptions, type Leases, newLeaseId } from "./leases.ts";
import { Renewals } from "./renewals.ts";

/**
 * If the request for a new lease (a grant) takes longer than this fraction of the lease's time to live, the client revokes
 * the lease and requests a new one. The client counts the time to live from when it sent the request, so after a slow answer
 * the first renewal could come too late.
 */
const grantShareMax = 0.7;
/**
 * The client gives up creating a lease after this many requests for it have taken too long (see `grantShareMax`). One slow
 * request may be due to a Raft election. Several mean that the lease's time to live is too short for this cluster.
 */
const slowGrantsMax = 3;
/**
 * If a `lease()` or `lock()` call fails, it revokes the lease that it may have created. It waits at most this many ms for
 * that revocation, and then rejects.
 */
const abandonMsMax = 500;

export interface OwnLease {
  readonly lease: Lease;
  readonly state: LeaseState;
}

/** Grants leases and keeps them renewed, for `client.lease()` and for locks. */
export class OwnLeases {
  readonly #core: ClientCore;
  readonly #leases: Leases;
  readonly #renewals: Renewals;

  constructor(core: ClientCore, leases: Leases) {
    this.#core = core;
    this.#leases = leases;
    this.#renewals = new Renewals(core);
  }

  /**
   * Creates a lease and keeps renewing it. This method generates a new lease id and passes it to the callback `grant`, which
   * must create the lease on the servers.
   */
  async begin<Result>(
    options: LeaseOptions,
    grant: (id: string, options: CallOptions) => Promise<Result>,
  ): Promise<OwnLease & { readonly result: Result }> {
    const { clock } = this.#core.env;
    const ttlMs = checkTtl(options?.ttlMs);
    const deadlineMs = clock.monotonicMs() + timeoutOf(options, this.#core.timeoutMs);
    for (let grants = 1; ; grants++) {
      const [id, sentMs] = [newLeaseId(this.#core), clock.monotonicMs()];
      const timeoutMs = Math.max(1, deadlineMs - sentMs);
      const result = await grant(id, { ...options, timeoutMs }).catch(async (error: unknown) => {
        if (error instanceof KVError && error.outcome === "unknown")
          await this.awaitBriefly(this.#leases.revoke(id));
        throw error;
      });
      this.#core.checkOpen("renew the lease");
      const tookMs = clock.monotonicMs() - sentMs;
      if (tookMs <= ttlMs * grantShareMax) {
        const state = new LeaseState(clock, id, ttlMs, sentMs);
        this.#renewals.add(state);
        return { lease: new Lease(state, this.#leases), state, result };
      }
      await this.awaitBriefly(this.#leases.revoke(id));
      if (grants < slowGrantsMax) continue;
      const why = `the servers need ${Math.ceil(tookMs)} ms to answer; choose a longer TTL`;
      throw new KVError("not-done", "Deadline", `Cannot keep a lease of ${ttlMs} ms alive: ${why}`);
    }
  }

  /**
   * Waits up to `abandonMsMax` ms for `revocation`. Ignores a failed revocation, because the lease expires anyway.
   *
   * A call that fails after it has created a lease revokes that lease, and waits here before it rejects. Without the wait,
   * the program might close the client at once, which would cancel the revocation.
   */
  async awaitBriefly(revocation: Promise<unknown>): Promise<void> {
    await withTimeout(this.#core.env.clock, abandonMsMax, revocation).catch(ignoreKVError);
  }

  close(): void {
    this.#renewals.close();
  }
}
