import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { checkTtl } from "../given-lifetime.ts";
import { ignoreKVError, KVError } from "../kv-error.ts";
import { Lease } from "./lease.ts";
import { LeaseState } from "./lease-state.ts";
import { type LeaseOptions, type Leases, newLeaseId } from "./leases.ts";
import { Renewals } from "./renewals.ts";

/**
 * If granting a lease takes more than this fraction of its time to live, too little time is left to renew it. The client
 * then revokes the lease and requests a new one.
 */
const grantShareMax = 0.7;
/**
 * If granting a lease takes too long (see `grantShareMax`), the client tries again, up to this many attempts in all. One
 * slow attempt may be due to an election. Several mean that the time to live is too short.
 */
const slowGrantsMax = 3;
/** Before a failed `lease()` or `lock()` call rejects, it waits at most this many ms for its lease to be revoked. */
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

  /** Makes a lease and begins to renew it. `grant` sends the write that grants the lease with the given id. */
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
      const why = `the servers need ${Math.ceil(tookMs)} ms to answer; choose a longer time to live`;
      throw new KVError("not-done", "Deadline", `Cannot keep a lease of ${ttlMs} ms alive: ${why}`);
    }
  }

  /**
   * Waits up to `abandonMsMax` while a failed call revokes its lease. Without the wait, the program could close the client
   * at once, and so cancel the revocation. Ignores errors, because the lease expires anyway.
   */
  awaitBriefly(revocation: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#core.env.clock.after(abandonMsMax, resolve);
      void revocation.catch(ignoreKVError).finally(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  close(): void {
    this.#renewals.close();
  }
}
