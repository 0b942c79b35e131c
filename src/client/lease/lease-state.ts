import type { Clock, Timer } from "../../env/clock.ts";
import { KVError } from "../kv-error.ts";

/**
 * The client trusts a lease for this part of its time to live. The rest covers a clock that is slower than the leader's,
 * and gives the program time to stop before the servers end the lease.
 */
export const trustedShare = 0.9;

/** What a client knows about a lease that it renews: until when the lease certainly lives, or why it is lost. */
export class LeaseState {
  readonly id: string;
  readonly ttlMs: number;
  /**
   * When the client sent the last grant or renewal that the servers have confirmed, on its monotonic clock. The servers
   * began to count later than this. The arrival of their answer proves nothing, because an answer can be delayed.
   */
  sentMs: number;
  /** Whether a renewal waits for its answer. */
  isRenewing = false;
  /** Runs once, when the servers confirm that the lease has ended after the program gave it up. */
  onRevoked: (() => void) | undefined;
  readonly #clock: Clock;
  readonly #lost = new AbortController();
  #timer: Timer | undefined;

  constructor(clock: Clock, id: string, ttlMs: number, sentMs: number) {
    this.#clock = clock;
    this.id = id;
    this.ttlMs = ttlMs;
    this.sentMs = sentMs;
    this.#awaitEnd();
  }

  /** Looks at the clock first: after a pause of the process, the program may run before the timer does. */
  get lost(): AbortSignal {
    const { signal } = this.#lost;
    if (!signal.aborted && this.#leftMs() <= 0)
      this.end(
        "LeaseLost",
        `the servers have confirmed no renewal in time; its time to live is ${this.ttlMs} ms`,
      );
    return signal;
  }

  /** Aborts `lost`. Only the first call has an effect. */
  end(code: "LeaseLost" | "Released" | "Closed", why: string): void {
    this.#timer?.cancel();
    this.#lost.abort(new KVError("refused", code, `The lease ${this.id} is not held any more: ${why}`));
  }

  #leftMs(): number {
    return this.sentMs + this.ttlMs * trustedShare - this.#clock.monotonicMs();
  }

  /** A renewal does not touch the timer. When the timer fires, it is started again for the remaining time. */
  #awaitEnd(): void {
    this.#timer = this.#clock.after(Math.max(1, this.#leftMs()), () => {
      if (!this.lost.aborted) this.#awaitEnd();
    });
  }
}
