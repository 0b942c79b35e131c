/**
 * Compares `get` without its tracing to `get` as it is, without and with a subscriber, in interleaved rounds.
 *
 * @benchmark The cost of the client's diagnostics channels: ROUNDS=41
 */
import { tracingChannel } from "node:diagnostics_channel";
import { KeyClient } from "../../src/client/key-client.ts";

// Loading KVClient adds the tracing, so all that imports it comes after this line.
const untraced = KeyClient.prototype.get;
const { makeKVClient } = await import("../../src/client/kv-client.ts");
const { Cluster } = await import("../support/processes/cluster.ts");
const { runBenchmark } = await import("./support/benchmark.ts");
const { median } = await import("./store/report.ts");

const rounds = Number(process.env["ROUNDS"] ?? 41);
const [readers, readsEach] = [64, 250];

/** Returns the client's CPU time for one read, in us. */
async function measure(read) {
  const before = process.cpuUsage();
  await Promise.all(
    Array.from({ length: readers }, async () => {
      for (let count = 0; count < readsEach; count++) await read();
    }),
  );
  const { user, system } = process.cpuUsage(before);
  return (user + system) / readers / readsEach;
}

await runBenchmark(async () => {
  if (untraced === KeyClient.prototype.get) throw new Error("The tracing was loaded too early");
  await using cluster = await Cluster.start({ nodes: 1 });
  await using client = makeKVClient(cluster.endpoints, { timeoutMs: 60_000 });
  await client.put("a", "1");
  const [calls, subscriber] = [tracingChannel("kvraft:call"), { start() {}, asyncEnd() {} }];
  const ways = {
    "without tracing": () => measure(() => untraced.call(client, "a")),
    "without tracing, again": () => measure(() => untraced.call(client, "a")),
    "no subscriber": () => measure(() => client.get("a")),
    "a subscriber": () => {
      calls.subscribe(subscriber);
      return measure(() => client.get("a")).finally(() => calls.unsubscribe(subscriber));
    },
  };
  const names = Object.keys(ways);
  const times = Array.from({ length: rounds }, () => ({}));
  for (const time of times)
    for (const name of names.toSorted(() => Math.random() - 0.5)) time[name] = await ways[name]();
  for (const name of names) {
    const ratio = median(times.map((time) => time[name] / time[names[0]]));
    console.log(
      `${name}: ${median(times.map((time) => time[name])).toFixed(2)} us of CPU time, ${ratio.toFixed(3)} times`,
    );
  }
});
