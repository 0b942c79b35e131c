import type { Clock } from "../../env/clock.ts";
import { Scope, Task } from "../../env/tasks/scope.ts";
import type { CallOptions } from "../call-options.ts";
import { KVError } from "../kv-error.ts";

/**
 * The client considers a lease lost after this fraction of its time to live has passed without a renewal. The remaining time
 * is a safety margin: the client's clock may run slow, and the program needs time to stop before the servers expire the
 * lease.
 */
export const trustedShare = 0.9;

/** Tracks a lease that this client renews. Aborts the signal `lost` if the servers confirm no renewal in time. */
export class LeaseState {
  readonly id: string;
  readonly ttlMs: number;
  /**
   * When the client sent the last successful grant or renewal, on its monotonic clock. The client counts the time to live
   * from this moment. The servers start counting later, so the client never overestimates the time left.
   */
  sentMs: number;
  /** Why the servers have refused the last renewal, if they have. */
  refusal: string | undefined;
  /** Whether a renewal waits for its answer. */
  isRenewing = false;
  /**
   * Releases the lock that uses this lease: deletes the lock's key and revokes the lease. `Lease.revoke` calls it. Undefined
   * if the lease does not belong to a lock.
   */
  release: ((options: CallOptions) => Promise<void>) | undefined;
  readonly #scope: Scope;
  readonly #lost = new AbortController();

  constructor(clock: Clock, id: string, ttlMs: number, sentMs: number) {
    this.#scope = new Scope(clock);
    this.id = id;
    this.ttlMs = ttlMs;
    this.sentMs = sentMs;
    // A renewal moves the end of the lease, so each step plans the next one.
    const untilEndMs = (): number => Math.max(1, this.#leftMs());
    new Task(this.#scope, () => (this.lost.aborted ? undefined : untilEndMs())).start(untilEndMs());
  }

  /**
   * A signal that is aborted when the lease is lost. The getter also checks the clock, because the expiry timer can be
   * late, for example after the process was suspended.
   */
  get lost(): AbortSignal {
    const { signal } = this.#lost;
    if (!signal.aborted && this.#leftMs() <= 0)
      this.end(
        "LeaseLost",
        `the servers have confirmed no renewal in time; its TTL is ${this.ttlMs} ms` +
          (this.refusal === undefined ? "" : `. ${this.refusal}`),
      );
    return signal;
  }

  /** Marks the lease as no longer held, by aborting the signal `lost`. Only the first call has an effect. */
  end(code: "LeaseLost" | "Released" | "Closed", why: string): void {
    this.#scope.close();
    this.#lost.abort(new KVError("refused", code, `The lease ${this.id} is not held any more: ${why}`));
  }

  #leftMs(): number {
    return this.sentMs + this.ttlMs * trustedShare - this.#scope.clock.monotonicMs();
  }
}
