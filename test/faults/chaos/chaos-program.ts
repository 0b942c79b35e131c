import type { KVClient } from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import type { DatabaseOperation } from "../history/database-operation.ts";
import { findBrokenInvariant, problemOfFinalCounters } from "../history/invariants.ts";
import { Workload } from "../history/workload.ts";
import { sleep } from "./sleep.ts";

const prefix = "db/";
const thinkMsMax = 60;
const operationsPerClient = 300;
const counters = ["count/1", "count/2"];

/**
 * Programs with transactions, counters, claims and reads of ranges at random revisions. The model of the simulator
 * cannot follow them here, because nobody knows the place of an unknown write. So their history is checked for what is
 * always true (test/faults/history/invariants.ts).
 */
export class ChaosPrograms {
  readonly #connects: readonly (() => KVClient)[];
  readonly #prng: Prng;
  readonly #compactMax: () => number;
  readonly #history: DatabaseOperation[] = [];
  #time = 0;
  #names = 0;

  /** Each function makes the clients of one program. `compactMax` is the option of `Workload`. */
  constructor(connects: readonly (() => KVClient)[], prng: Prng, compactMax: () => number) {
    this.#compactMax = compactMax;
    this.#connects = connects;
    this.#prng = prng;
  }

  /** How many operations were acknowledged, and how many of them have read an earlier revision. */
  get counts(): { readonly done: number; readonly past: number } {
    const done = this.#history.filter(({ outcome, refusal }) => outcome === "ok" && refusal === undefined);
    return { done: done.length, past: done.filter(({ at }) => at !== undefined).length };
  }

  /** Runs the programs until the signal, and waits for their last calls. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all(
      this.#connects.map(async (connect) => {
        while (!signal.aborted) await this.#runClient(connect(), this.#prng.fork(), signal);
      }),
    );
  }

  /** The servers are replaced one after the other, so no client lives for the whole run. */
  async #runClient(client: KVClient, prng: Prng, signal: AbortSignal): Promise<void> {
    const now = () => ++this.#time;
    const workload = new Workload({
      client,
      name: `p${++this.#names}`,
      prng,
      prefix,
      now,
      compactMax: this.#compactMax,
    });
    for (let left = operationsPerClient; left > 0 && !signal.aborted; left--) {
      this.#history.push(await workload.run());
      await sleep(prng.int(0, thinkMsMax), signal);
    }
    await client.close();
  }

  /** Reads the counters from the cluster, which was healed, and returns a problem of the whole history. */
  async problem(client: KVClient): Promise<string | undefined> {
    const values = new Map<string, number>();
    for (const name of counters)
      values.set(`${prefix}${name}`, Number((await client.get(`${prefix}${name}`)) ?? 0));
    return findBrokenInvariant(this.#history) ?? problemOfFinalCounters(this.#history, values);
  }
}
