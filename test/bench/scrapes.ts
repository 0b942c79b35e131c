/**
 * The CPU time of a scrape, over HTTP, on a leader with data and 1000 clients.
 *
 * @benchmark The CPU time of a scrape of /metrics
 */

import { monitoredCluster } from "../e2e/monitored-cluster.ts";
import { sampleIn } from "../support/simulated/scrape.ts";

const monitored = monitoredCluster();
await using cluster = monitored.cluster;
await cluster.awaitLeader();
const clients = Array.from({ length: 1000 }, () => cluster.client({ timeoutMs: 60_000 }));
for (let round = 0; round < 20; round++)
  await Promise.all(clients.map((client, at) => client.put(`${round}/${at}`, "v".repeat(256))));
const leader = await cluster.awaitLeader();
const scrape = async () => (await monitored.ask(leader, "/metrics")).body;
const processorMs = (body: string) => 1000 * sampleIn(body, "process_cpu_seconds_total");

let body = await scrape();
// A scrape every 15 s runs code that is hardly optimized, so the first scrapes matter most.
for (const count of [1, 10, 200]) {
  const beforeMs = processorMs(body);
  for (let done = 0; done < count; done++) body = await scrape();
  const ms = (processorMs(body) - beforeMs) / count;
  console.log(`next ${count} scrapes of ${body.length} bytes: ${ms.toFixed(2)} ms of CPU time each`);
}
await Promise.all(clients.map((client) => client.close()));
