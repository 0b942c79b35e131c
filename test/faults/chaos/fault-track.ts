import type { Prng } from "../../../src/env/prng.ts";
import type { Begun, Fault, Stage } from "./fault.ts";
import { sleep } from "./sleep.ts";

export interface FaultTrackOptions {
  readonly stage: Stage;
  readonly menu: readonly Fault[];
  readonly prng: Prng;
  /** Returns the time between the start of a fault and the start of the next one, in ms. */
  readonly nextMs: (prng: Prng, holdMs: number) => number;
  /** While this returns true, no new fault begins. */
  readonly isHeld: () => boolean;
  readonly began: (fault: Fault, begun: Begun) => void;
  /** Called when a fault is over and had an effect. */
  readonly met: (fault: Fault) => void;
}

/**
 * Starts one fault after the other, and ends each fault after its time. A fault may still last when the next one begins.
 */
export class FaultTrack {
  readonly #options: FaultTrackOptions;
  readonly #healing = new Set<Promise<void>>();

  constructor(options: FaultTrackOptions) {
    this.#options = options;
  }

  /** Starts faults until the signal, and ends all of them. Rejects when the start or the end of a fault fails. */
  async run(signal: AbortSignal): Promise<void> {
    const { prng, nextMs, isHeld } = this.#options;
    const failed = Promise.withResolvers<never>();
    failed.promise.catch(() => {});
    while (!signal.aborted) {
      const { fault, begun } = await this.#beginOne();
      const { holdMs, heal } = begun;
      const healed = sleep(holdMs, signal)
        .then(heal)
        .then(() => {
          if (begun.met === undefined || begun.met()) this.#options.met(fault);
        });
      this.#healing.add(healed);
      healed.then(() => this.#healing.delete(healed), failed.reject);
      await Promise.race([sleep(nextMs(prng, holdMs), signal), failed.promise]);
      while (isHeld() && !signal.aborted) await Promise.race([sleep(100, signal), failed.promise]);
    }
    await Promise.all(this.#healing);
  }

  /** Draws faults until one can begin. Each menu has a fault that needs no free node, so this loop ends. */
  async #beginOne(): Promise<{ readonly fault: Fault; readonly begun: Begun }> {
    const { stage, menu, prng, began } = this.#options;
    for (;;) {
      const fault = drawFault(prng, menu);
      const begun = await fault.begin(stage, prng);
      if (begun === undefined) continue;
      began(fault, begun);
      return { fault, begun };
    }
  }
}

function drawFault(prng: Prng, menu: readonly Fault[]): Fault {
  const total = menu.reduce((sum, { weight }) => sum + weight, 0);
  let at = prng.int(1, total);
  for (const fault of menu) {
    at -= fault.weight;
    if (at <= 0) return fault;
  }
  throw new Error("Cannot draw a fault: the menu is empty");
}
