/**
 * Compares a collection with `getJson` in interleaved rounds, and counts the requests of idle registrations.
 *
 * @benchmark The cost of collections and registrations in the client: ROUNDS=31
 */
import { ClientEnd } from "../../src/client/kv-client.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { median } from "./store/report.ts";
import { runBenchmark } from "./support/benchmark.ts";

const rounds = Number(process.env["ROUNDS"] ?? 31);

/** Makes 32,000 reads, 64 at a time. */
async function measure(read) {
  const [startMs, before] = [performance.now(), process.cpuUsage()];
  await Promise.all(
    Array.from({ length: 64 }, async () => {
      for (let count = 0; count < 500; count++) await read();
    }),
  );
  const { user, system } = process.cpuUsage(before);
  return { time: performance.now() - startMs, "CPU time of the client": user + system };
}

async function compareReads(client) {
  const flags = client.collection("flags/");
  await flags.put("checkout", { percent: 10, owner: "payments" });
  const reads = [() => client.getJson("flags/checkout"), () => flags.get("checkout")];
  const pairs = Array.from({ length: rounds }, () => []);
  for (const [round, pair] of pairs.entries())
    for (const at of [round % 2, 1 - (round % 2)]) pair[at] = await measure(reads[at]);
  for (const name of Object.keys(pairs[0][0]))
    console.log(
      `collection.get / getJson, ${name}: ${median(pairs.map(([json, own]) => own[name] / json[name])).toFixed(3)}`,
    );
}

async function countRequests(client, count) {
  const all = await Promise.all(
    Array.from({ length: count }, (_, at) => client.register(`services/${at}`, "10.0.0.7:80")),
  );
  const { request } = ClientEnd.prototype;
  let requests = 0;
  ClientEnd.prototype.request = function (call) {
    requests++;
    return request.call(this, call);
  };
  await Bun.sleep(10_000);
  ClientEnd.prototype.request = request;
  console.log(
    `${count} registered: ${requests} requests in one TTL, ${await client.count({ prefix: "services/" })} listed`,
  );
  await Promise.all(all.map((each) => each.release()));
}

await runBenchmark(async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 60_000 });
  await compareReads(client);
  for (const count of [1, 1000]) await countRequests(client, count);
});
