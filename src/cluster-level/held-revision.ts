import type { KVClient } from "../client/kv-client.ts";
import { KVError } from "../client/kv-error.ts";
import type { Clock, Timer } from "../env/clock.ts";

/**
 * The servers keep a revision for about a minute after each read of it, and a new leader waits half a minute for such
 * reads. So a held revision is read again after this time, in ms.
 */
const renewalMs = 10_000;
/** A revision is held for at most this time, in ms. So an iterator that nobody closes does not cause work for ever. */
const heldMsMax = 600_000;

/** Finds the present revision of the cluster, and makes the servers keep it until `release`. */
export class HeldRevision {
  /** Rejects with a KVError when the cluster does not answer. */
  readonly revision: Promise<number>;
  readonly #client: KVClient;
  readonly #clock: Clock;
  readonly #untilMs: number;
  #timer: Timer | undefined;

  constructor(client: KVClient, clock: Clock, signal?: AbortSignal) {
    this.#client = client;
    this.#clock = clock;
    this.#untilMs = clock.monotonicMs() + heldMsMax;
    this.revision = presentRevision(client, signal);
    this.#renewLater();
  }

  release(): void {
    this.#timer?.cancel();
  }

  #renewLater(): void {
    if (this.#clock.monotonicMs() + renewalMs > this.#untilMs) return;
    this.#timer = this.#clock.after(renewalMs, () => {
      this.#renewLater();
      void this.#renew();
    });
  }

  async #renew(): Promise<void> {
    try {
      await this.#client.count({ ...noKeys, revision: await this.revision, timeoutMs: renewalMs });
    } catch (error) {
      // The program learns of a lasting failure at its next read.
      if (error instanceof KVError && ["Closed", "ErrCompacted"].includes(error.code)) this.release();
    }
  }
}

const noKeys = { end: "" };

/** Returns a revision that contains every write that was acknowledged before this call. */
export async function presentRevision(client: KVClient, signal?: AbortSignal): Promise<number> {
  const scan = client.scan({ ...noKeys, ...(signal && { signal }) });
  await scan[Symbol.asyncIterator]().next();
  return scan.revision!;
}
