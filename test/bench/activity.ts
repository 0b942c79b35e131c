/**
 * Measures the CPU time of counting a request for `kvraft top`, and that of `kvraft du` on KEYS keys. Needs Linux.
 *
 * @benchmark What counting for top costs, and du: KEYS=1000000
 */
import { readFileSync } from "node:fs";
import { emptyBytes, toUtf8 } from "../../src/lib/bytes.ts";
import { ActivityCounter } from "../../src/service/activity/activity-counter.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { cleanUp } from "../support/processes/processes.ts";

const keyCount = Number(process.env["KEYS"] ?? 1_000_000);
const shapes = {
  "one key": () => "config/flags",
  "16 bytes, 1 level": (at) => `bench/${1e9 + at}`,
  "48 bytes, 3 levels": (at) => `/registry/pods/namespace-${10 + (at % 50)}/frontend-${1e10 + at}`,
};
for (const [name, keyOf] of Object.entries(shapes)) {
  let nowMs = 0;
  const counter = new ActivityCounter({ monotonicMs: () => nowMs }, { withPrincipal: () => undefined });
  const keys = Array.from({ length: 4096 }, (_, at) => toUtf8(keyOf(at)));
  const clients = Array.from({ length: 64 }, (_, at) => ({ remote: `10.0.0.${at}:1` }));
  const request = {
    protocol: "native",
    client: clients[0],
    login: undefined,
    key: keys[0],
    rangeEnd: emptyBytes,
    isWrite: false,
    movedBytes: 300,
    otherBytes: 0,
    arrivedMs: 0.5,
  };
  const rounds = Array.from({ length: 15 }, () => {
    const before = process.cpuUsage();
    for (let at = 0; at < 250_000; at++) {
      request.key = keys[at & 4095];
      request.client = clients[at & 63];
      counter.ended(request, 1.25);
    }
    nowMs += 5000;
    counter.tick();
    const { user, system } = process.cpuUsage(before);
    return Math.round((user + system) / 250);
  });
  console.log(`counting, ${name}: ${rounds.sort((a, b) => a - b)[7]} ns`);
}

if (keyCount > 0) {
  await using cluster = await Cluster.start({ nodes: 1, timings: {} });
  const client = cluster.client({ timeoutMs: 60_000 });
  const value = "v".repeat(256);
  for (let done = 0; done < keyCount; done += 1000)
    await client.batch(
      Array.from({ length: 1000 }, (_, at) => ({ type: "put", key: `app${at % 20}/${done + at}`, value })),
    );
  await Bun.sleep(5000);
  const loopMs = () =>
    Number.parseInt(readFileSync(`/proc/${cluster.servers[0].pid}/schedstat`, "utf8"), 10) / 1e6;
  const [before, beganMs] = [loopMs(), performance.now()];
  const du = cluster.cli(["du", "-o", "json"]);
  const waits: number[] = [];
  for (; Bun.peek.status(du) === "pending"; await Bun.sleep(10)) {
    const askedMs = performance.now();
    await client.get("app0/0");
    waits.push(Math.round(performance.now() - askedMs));
  }
  waits.sort((a, b) => a - b);
  const times = `${Math.round(loopMs() - before)} ms of the server's event loop, ${Math.round(performance.now() - beganMs)} ms`;
  console.log(`du, ${JSON.parse((await du).stdout).keys} keys: ${times} in all`);
  console.log(`gets meanwhile: median ${waits[waits.length >> 1]} ms, at most ${waits.at(-1)} ms`);
}
await cleanUp();
