/**
 * 64 native clients alone, and then beside 64 connections of wrk and 100 event streams, on three servers. Fails if a
 * request fails, if a stream misses or repeats a change, or if there is an election.
 *
 * @benchmark 64 HTTP connections and 100 event streams beside 64 native clients (needs Debian): SECONDS=20 for each of
 * two parts
 */
import { readFileSync } from "node:fs";
import { startWithHttp } from "../../e2e/http-cluster.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { prepareWrk } from "./wrk.ts";

const seconds = Number(process.argv[2] ?? process.env["SECONDS"] ?? 20);
const [connections, streamCount, clientCount, keyCount] = [64, 100, 64, 32];
const value = "v".repeat(256);
const keyOf = (n: number) => `http/${n % keyCount}`;
const problems: string[] = [];

const cluster = new Cluster();
const urls = await startWithHttp(cluster);
const client = cluster.client({ timeoutMs: 60_000 });
const keys = Array.from({ length: keyCount }, (_, n) => keyOf(n));
for (const key of keys) await client.put(key, value);

const natives = Array.from({ length: clientCount }, () => cluster.client());

function report(label: string, perSecond: number, p99Ms: number): void {
  console.log(`${label}: ${perSecond.toFixed(0)} requests/s, p99 ${p99Ms.toFixed(1)} ms`);
}

async function native(label: string): Promise<void> {
  const startMs = performance.now();
  const times: number[] = [];
  const loop = async (n: number) => {
    while (performance.now() - startMs < seconds * 1000) {
      const sentMs = performance.now();
      await natives[n]!.put(`native/${n}`, value).catch(() => problems.push("a native put has failed"));
      times.push(performance.now() - sentMs);
    }
  };
  await Promise.all(natives.map((_, n) => loop(n)));
  const p99Ms = Float64Array.from(times).sort()[Math.floor(times.length * 0.99)]!;
  report(label, (times.length * 1000) / (performance.now() - startMs), p99Ms);
}

const wrk = await prepareWrk({
  url: urls[await cluster.awaitLeader()],
  connections,
  requests: keys.flatMap((key) => [
    { method: "PUT", path: `/v1/kv/${key}`, body: value },
    { method: "GET", path: `/v1/kv/${key}` },
  ]),
});

async function http(label: string): Promise<void> {
  const { perSecond, p99Ms, failures } = await wrk(seconds);
  if (failures > 0) problems.push(`${failures} HTTP requests have failed`);
  report(label, perSecond, p99Ms);
}

let eventCount = 0;

/** Every tenth stream watches all keys of wrk, and the others one. Returns the last `count` that it saw for each key. */
async function openStream(n: number): Promise<Map<string, number>> {
  const isWide = n % 10 === 0;
  const seen = new Map((isWide ? keys : [keyOf(n)]).map((key) => [key, 1]));
  const { body } = await fetch(
    `${urls[n % urls.length]}/v1/watch?${isWide ? "prefix=http/" : `key=${keyOf(n)}`}`,
  );
  const read = async () => {
    let rest = "";
    for await (const chunk of body!) {
      const events = (rest + Buffer.from(chunk).toString()).split("\n\n");
      rest = events.pop()!;
      for (const event of events.filter((each) => each.startsWith("id"))) {
        const { key, count } = JSON.parse(event.slice(event.indexOf("{")));
        if (count !== seen.get(key)! + 1) problems.push(`stream ${n} has missed or repeated a change`);
        seen.set(key, count);
        eventCount++;
      }
    }
  };
  read().catch(() => problems.push(`stream ${n} has broken`));
  return seen;
}

const termNow = async () => Math.max(...(await cluster.status()).map(({ term = 0 }) => term));
const firstTerm = await termNow();
await native("64 native clients alone");
const streams = await Promise.all(Array.from({ length: streamCount }, (_, n) => openStream(n)));
await Promise.all([native("together, native clients"), http("together, HTTP")]);
await until("every stream has every change", async () => {
  const puts = new Map((await client.getMany(keys)).map(({ keyText, count }) => [keyText, count]));
  return streams.every((seen) => [...seen].every(([key, count]) => count === puts.get(key)));
}).catch((error) => problems.push(error.message));
const peaks = cluster.servers.map(
  ({ pid }) => /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1],
);
console.log(
  `together, streams: ${eventCount} events; peak memory ${peaks.map((kB) => Math.round(Number(kB) / 1024)).join(", ")} MiB`,
);
if ((await termNow()) !== firstTerm) problems.push("there was an election");
const isGood = problems.length === 0;
console.log(isGood ? "No failure, no missed event, no election." : [...new Set(problems)].join("\n"));
await cluster[Symbol.asyncDispose]();
process.exit(isGood ? 0 : 1);
