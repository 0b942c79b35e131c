import type { Env } from "../env/env.ts";
import type { Traffic } from "../rpc/traffic.ts";

/** A node requests a garbage collection each time it has sent and received this many bytes. */
const collectEveryBytes = 2 * 1024 * 1024;
/**
 * The minimum time between two garbage collections that `GarbagePacer` requests, in ms. Without it, each large value that is
 * sent or received would trigger a collection.
 */
const pauseMsMin = 25;

/**
 * Triggers garbage collections early, because the runtime on its own lets tens of MB of garbage pile up. Nearly all garbage
 * comes from requests and replies, so this class counts the network bytes to decide when to collect.
 */
export class GarbagePacer {
  readonly #traffics: readonly Traffic[];
  readonly #env: Pick<Env, "clock" | "collect" | "collectIfGrown">;
  #dueBytes = collectEveryBytes;
  #dueMs = 0;
  #checkMs = 0;

  constructor(env: Pick<Env, "clock" | "collect" | "collectIfGrown">, traffics: readonly Traffic[]) {
    this.#traffics = traffics;
    this.#env = env;
  }

  /** Requests a garbage collection if one is due. Call this after sending the replies, so that it does not delay them. */
  iterationEnded(): void {
    let bytes = 0;
    for (const { sentBytes, receivedBytes } of this.#traffics) bytes += sentBytes + receivedBytes;
    if (bytes < this.#dueBytes) return this.#checkGrowth();
    const nowMs = this.#env.clock.monotonicMs();
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + pauseMsMin;
    this.#dueBytes = bytes + collectEveryBytes;
    this.#env.collect?.();
  }

  /**
   * Requests a collection if the heap has grown. Network bytes alone miss small requests that leave much garbage, such as
   * scans.
   */
  #checkGrowth(): void {
    const { clock, collectIfGrown } = this.#env;
    if (collectIfGrown === undefined || clock.monotonicMs() < this.#checkMs) return;
    this.#checkMs = clock.monotonicMs() + pauseMsMin;
    collectIfGrown();
  }
}
