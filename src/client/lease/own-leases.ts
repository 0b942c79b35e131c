import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { checkTtl } from "../given-lifetime.ts";
import { ignoreKVError, KVError } from "../kv-error.ts";
import { Lease } from "./lease.ts";
import { LeaseState } from "./lease-state.ts";
import { type LeaseOptions, type Leases, newLeaseId } from "./leases.ts";
import { Renewals } from "./renewals.ts";

/** A grant that takes more than this part of the time to live leaves too little time for the first renewal. */
const grantShareMax = 0.7;
/** One grant can be slow because of an election. When this many are slow, the time to live is too short. */
const slowGrantsMax = 3;
/** A call that has failed waits at most this long, in ms, for the revocation of its lease. */
const abandonMsMax = 500;

export interface OwnLease {
  readonly lease: Lease;
  readonly state: LeaseState;
}

/** Makes the leases that this client renews. */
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
   * Waits a moment for the revocation of a lease that the program has not received, because a program often closes
   * its client right after a failed call. If the revocation fails, the lease ends after its time to live.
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
