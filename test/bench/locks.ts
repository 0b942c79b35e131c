/**
 * Measures locks on three nodes of the built binary. Figures are medians of the rounds.
 *
 * Options in the environment: ROUNDS [5]; LOCKS [500], how often a round acquires each lock; USES [20000], how many other
 * processes have acquired the much-used lock before.
 *
 * @benchmark A free lock, and a lock with 64 contenders: ROUNDS=5, LOCKS=500
 */
import type { KVClient } from "../../src/client/kv-client.ts";
import { ClientEnd } from "../../src/rpc/client-end.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { medianOf } from "./data/cluster.ts";
import { withCluster } from "./operations/cluster.ts";
import { median, printRows } from "./store/report.ts";

const rounds = Number(process.env["ROUNDS"] ?? 5);
const locks = Number(process.env["LOCKS"] ?? 500);
const uses = Number(process.env["USES"] ?? 20_000);
const contenders = 64;

let requests = 0;
const { request } = ClientEnd.prototype;
ClientEnd.prototype.request = function (call) {
  requests++;
  return request.call(this, call);
};

async function medianMs(count: number, run: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  for (let left = count; left > 0; left--) {
    const startMs = performance.now();
    await run();
    times.push(performance.now() - startMs);
  }
  return median(times)!;
}

/** Returns the median time from the call of `release` until the next client has the lock. */
async function handOverMs(clients: readonly KVClient[], name: string): Promise<number> {
  const times: number[] = [];
  let releasedMs: number | undefined;
  await Promise.all(
    clients.map(async (client) => {
      while (times.length < locks) {
        await using _ = await client.lock(name);
        if (releasedMs !== undefined) times.push(performance.now() - releasedMs);
        releasedMs = performance.now();
      }
    }),
  );
  return median(times.slice(0, locks))!;
}

/** Leaves the deleted keys that `uses` processes leave that take this lock once. The history keeps them for an hour. */
async function wearOut(client: KVClient, name: string): Promise<void> {
  for (let left = uses; left > 0; left -= 1000) {
    const keys = Array.from(
      { length: 1000 },
      () => `${name}/${crypto.getRandomValues(new Uint8Array(8)).toHex()}`,
    );
    await client.batch(keys.map((key) => ({ type: "put", key, value: "" })));
    await client.batch(keys.map((key) => ({ type: "delete", key })));
  }
}

try {
  await withCluster({}, async (cluster) => {
    const clients = Array.from({ length: contenders }, () => cluster.client({ timeoutMs: 60_000 }));
    const client = clients[0]!;
    const cycle = (name: string) => async () => (await client.lock(name)).release();
    await wearOut(client, "used");
    const results: Record<"put" | "free" | "trips" | "used" | "next", number>[] = [];
    for (let round = 0; round < rounds; round++) {
      const put = await medianMs(locks, () => client.put("key", "value"));
      const before = requests;
      const free = await medianMs(locks, cycle(`free${round}`));
      const trips = (requests - before) / locks;
      results.push({
        put,
        free,
        trips,
        used: await medianMs(locks / 10, cycle("used")),
        next: await handOverMs(clients, `wanted${round}`),
      });
    }
    const of = (name: keyof (typeof results)[0]) => medianOf(results, (result) => result[name]);
    const inMs = (what: string, value: number) => ({
      what,
      value,
      unit: "ms",
      beside: `one put: ${of("put").toFixed(2)} ms`,
      ratio: value / of("put"),
    });
    printRows([
      {
        what: "lock and release of a free lock",
        value: of("trips"),
        unit: "round trips",
        beside: "",
      },
      inMs("lock and release of a free lock", of("free")),
      inMs(`the same after ${uses} other processes`, of("used")),
      {
        ...inMs(`from release to the next of ${contenders} contenders`, of("next")),
      },
    ]);
  });
} finally {
  await cleanUp();
}
process.exit();
