import { type ClientEnv, type KVClient, KVError, operations } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import type { Clock, Timer } from "../../../src/env/clock.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { until } from "../../support/wait.ts";
import { holdOnce, LockHistory, lockPrefix } from "../history/lock-workload.ts";
import { sleep } from "./sleep.ts";

const prefix = "mortal/";
/** The servers are replaced one after the other, so a client lives only for this many steps. */
const stepsPerClient = 15;
/** The wall time of the cluster may be this far ahead of the clock of this machine, in ms. */
const wallErrorMsMax = 500;
/** The rates of the clocks of the lock's holders. */
const clockRates = [1, 1, 2, 0.25];

/** A clock that runs at a wrong rate, and whose timers can be held back. A client with it then renews nothing. */
class WrongClock implements Clock {
  readonly #real = new BunClock();
  readonly #rate: number;
  #pause = Promise.resolve();

  constructor(rate: number) {
    this.#rate = rate;
  }

  monotonicMs(): number {
    return this.#real.monotonicMs() * this.#rate;
  }

  wallMs(): number {
    return Math.floor(this.#real.wallMs() * this.#rate);
  }

  after(ms: number, run: () => void): Timer {
    let isCancelled = false;
    const timer = this.#real.after(ms / this.#rate, () => void this.#pause.then(() => isCancelled || run()));
    const cancel = () => {
      isCancelled = true;
      timer.cancel();
    };
    return { cancel };
  }

  soon(run: () => void): void {
    this.#real.soon(run);
  }

  pause(ms: number, signal: AbortSignal): Promise<void> {
    this.#pause = sleep(ms, signal);
    return this.#pause;
  }
}

/**
 * Programs with locks, leases and times to live. The holders of the lock are checked by their fencing tokens
 * (test/faults/history/lock-workload.ts). A key must not end early, and all keys must be gone in the end.
 */
export class ChaosLeases {
  readonly #connect: (env: ClientEnv) => KVClient;
  readonly #prng: Prng;
  readonly #locks = new LockHistory();
  readonly #counts = { keysExpired: 0, leasesExpired: 0, leasesKept: 0 };
  #keys = 0;

  constructor(connect: (env: ClientEnv) => KVClient, prng: Prng) {
    this.#connect = connect;
    this.#prng = prng;
  }

  get counts() {
    return { ...this.#locks.counts, ...this.#counts };
  }

  describe(): string {
    const { locksHeld, guardedWrites, fencedWrites, keysExpired, leasesExpired, leasesKept } = this.counts;
    return (
      `lock: held ${locksHeld} times, ${guardedWrites} writes under it, ${fencedWrites} refused after its loss; ` +
      `${keysExpired} keys and ${leasesExpired} leases expired, ${leasesKept} leases outlived their time to live`
    );
  }

  /** Runs the programs until the signal. Throws when a key ends early. */
  async run(signal: AbortSignal): Promise<void> {
    const holders = clockRates.map((rate) => {
      const [clock, prng] = [new WrongClock(rate), this.#prng.fork()];
      const holder = {
        clock,
        prng,
        history: this.#locks,
        workMsMax: 150,
        hasGoodClock: rate >= 1,
        pause: (ms: number) => clock.pause(ms, signal),
      };
      return this.#repeat(
        signal,
        (client) => holdOnce({ ...holder, client, ttlMs: prng.pick([400, 1000, 2000]) }, signal),
        clock,
      );
    });
    await Promise.all([
      ...holders,
      this.#repeat(signal, (client) => this.#expireKey(client, signal)),
      this.#repeat(signal, (client) => this.#expireLease(client, signal)),
      this.#repeat(signal, (client) => this.#keepLease(client, signal)),
    ]);
  }

  /** Call this when the cluster is healed. Throws when a key or a lease stays, and returns a problem of the lock. */
  async problem(client: KVClient): Promise<string | undefined> {
    for (const each of [prefix, `${lockPrefix}queue/`])
      await until(
        `all keys in ${each} have expired`,
        async () => (await client.count({ prefix: each })) === 0,
      );
    await until(
      "all leases have expired",
      async () => (await Array.fromAsync(client.leases.list())).length === 0,
    );
    return this.#locks.problem;
  }

  async #repeat(
    signal: AbortSignal,
    step: (client: KVClient) => Promise<unknown>,
    clock: Clock = new BunClock(),
  ): Promise<void> {
    while (!signal.aborted) {
      await using client = this.#connect({ clock, net: new BunNet() });
      for (let left = stepsPerClient; left > 0 && !signal.aborted; left--) {
        await step(client).catch((error: unknown) => {
          if (!(error instanceof KVError)) throw error;
        });
        await sleep(this.#prng.int(0, 200), signal);
      }
    }
  }

  /** The first, shorter time to live must not end the second value. */
  async #expireKey(client: KVClient, signal: AbortSignal): Promise<void> {
    const [key, ttlMs] = [`${prefix}${++this.#keys}`, this.#prng.int(1000, 2000)];
    await client.put(key, "first", { ttlMs: 100, signal });
    const { results } = await client
      .transaction({ signal })
      .then(operations.put(key, "second", { ttlMs }), operations.get(key));
    await awaitEnd(client, key, signal);
    const earlyMs = results[1]!.expires! - Date.now();
    if (earlyMs > wallErrorMsMax) throw new Error(`${key} has expired ${earlyMs} ms early`);
    this.#counts.keysExpired++;
  }

  async #expireLease(client: KVClient, signal: AbortSignal): Promise<void> {
    const [key, ttlMs] = [`${prefix}${++this.#keys}`, this.#prng.int(300, 2000)];
    const lease = await client.leases.grant({ ttlMs, signal });
    await client.put(key, "", { lease, signal });
    await sleep(ttlMs / 2, signal);
    const sentMs = performance.now();
    if ((await client.leases.renew(lease, { signal })) === undefined) return;
    await awaitEnd(client, key, signal);
    const livedMs = performance.now() - sentMs;
    if (livedMs + 1 < ttlMs)
      throw new Error(`The lease ${lease} of ${ttlMs} ms ended ${livedMs} ms after a renewal`);
    this.#counts.leasesExpired++;
  }

  /** While the client trusts a lease, its key exists. */
  async #keepLease(client: KVClient, signal: AbortSignal): Promise<void> {
    const [key, ttlMs] = [`${prefix}${++this.#keys}`, this.#prng.int(500, 3000)];
    await using lease = await client.lease({ ttlMs, signal });
    await client.put(key, "", { lease, signal });
    await sleep(1.5 * ttlMs, signal);
    const value = await client.get(key, { signal });
    if (/revoked/.test(`${lease.lost.reason}`) || (value === undefined && !lease.lost.aborted))
      throw new Error(`The lease ${lease.id} has ended while its client trusted it`);
    if (!lease.lost.aborted) this.#counts.leasesKept++;
  }
}

async function awaitEnd(client: KVClient, key: string, signal: AbortSignal): Promise<void> {
  while ((await client.get(key, { signal })) !== undefined) await sleep(50, signal);
}
