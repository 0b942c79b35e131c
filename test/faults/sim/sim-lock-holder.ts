import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { holdOnce, type LockHistory, type LockHolder } from "../history/lock-workload.ts";
import type { LockHolderPlan } from "./plan.ts";
import type { ClientWorld } from "./sim-client.ts";
import { SimProcess } from "./sim-process.ts";

/** A program that takes one lock again and again. Its clocks may be wrong, and its process sometimes stands still. */
export class SimLockHolder {
  readonly #holder: LockHolder;
  readonly #stop = new AbortController();
  /** 1 while the program waits for the lock or holds it. */
  active = 0;

  constructor(
    {
      timeline,
      net,
      trace,
      addresses,
      login,
    }: Pick<ClientWorld, "timeline" | "net" | "trace" | "addresses" | "login">,
    history: LockHistory,
    name: string,
    { ttlMs, clockRate, skewMs }: LockHolderPlan,
    prng: Prng,
  ) {
    const clock = new SimProcess(timeline, { name, clockRate, skewMs });
    let names = 0;
    const env = { clock, net: net.of(clock, name), newName: () => `${name}/${++names}` };
    const client = new KVClient(clientEndsOf(addresses, env), { env, timeoutMs: 2000, ...login });
    const pause = (ms: number) => {
      trace.add(`${name} holds the lock and stands still for ${ms} ms`);
      // The program goes on before the timers of its client, which is the worst order.
      const resumed = new Promise<void>((resume) => clock.soon(resume));
      clock.pause(ms);
      return resumed;
    };
    this.#holder = {
      client,
      clock,
      prng,
      history,
      ttlMs,
      workMsMax: ttlMs / 4,
      hasGoodClock: clockRate >= 1,
      pause,
    };
  }

  start(): void {
    const { clock, prng } = this.#holder;
    clock.after(prng.int(0, 300), () => {
      if (!this.#stop.signal.aborted) void this.#hold();
    });
  }

  stop(): void {
    this.#holder.clock.soon(() => this.#stop.abort());
  }

  /** Gets the lock once more. In a healed cluster this succeeds, because all forgotten keys of the queue expire. */
  probe(): { isDone: boolean } {
    const probe = { isDone: false };
    // A slow clock would renew too late. So the time to live is longer than the whole wait.
    const holder = { ...this.#holder, ttlMs: 20_000, workMsMax: 10, pause: async () => {} };
    holder.clock.soon(async () => {
      while (!probe.isDone) probe.isDone = await holdOnce(holder, new AbortController().signal);
    });
    return probe;
  }

  async #hold(): Promise<void> {
    this.active = 1;
    await holdOnce(this.#holder, this.#stop.signal);
    this.active = 0;
    this.start();
  }
}
