/**
 * 64 native clients alone, and then beside 64 loops of curl and 100 event streams, on three servers. Fails if a request
 * fails, if a stream misses or repeats a change, or if there is an election.
 *
 * @benchmark 64 curl loops and 100 event streams beside 64 native clients: SECONDS=20 for each of three parts
 */
import { readFileSync } from "node:fs";
import { Cluster } from "../e2e/cluster.ts";
import { startWithHttp } from "../e2e/http-cluster.ts";
import { until } from "../e2e/wait.ts";
import { cpuMsOf } from "./processes.ts";

const seconds = Number(process.argv[2] ?? process.env["SECONDS"] ?? 20);
const [loopCount, streamCount, clientCount, keyCount] = [64, 100, 64, 32];
/** Each curl process makes this many requests on one connection. */
const requestsPerCurl = 100;
const value = "v".repeat(256);
const keyOf = (n: number) => `curl/${n % keyCount}`;
const problems: string[] = [];

const cluster = new Cluster();
const urls = await startWithHttp(cluster);
const client = cluster.client({ timeoutMs: 60_000 });
/** The acknowledged puts of each key. */
const puts = new Map(Array.from({ length: keyCount }, (_, n) => [keyOf(n), 1]));
for (const key of puts.keys()) await client.put(key, value);

const natives = Array.from({ length: clientCount }, () => cluster.client());

/** Repeats `step` in `count` loops. A step adds the duration of each request, in ms. Returns the number of requests. */
async function measure(
  label: string,
  count: number,
  step: (n: number, times: number[]) => Promise<void>,
): Promise<number> {
  const startMs = performance.now();
  const times: number[] = [];
  const loop = async (n: number) => {
    while (performance.now() - startMs < seconds * 1000) await step(n, times);
  };
  await Promise.all(Array.from({ length: count }, (_, n) => loop(n)));
  const perSecond = (times.length * 1000) / (performance.now() - startMs);
  const p99Ms = Float64Array.from(times).sort()[Math.floor(times.length * 0.99)]!;
  console.log(`${label}: ${perSecond.toFixed(0)} requests/s, p99 ${p99Ms.toFixed(1)} ms`);
  return times.length;
}

function native(label: string): Promise<number> {
  return measure(label, clientCount, async (n, times) => {
    const sentMs = performance.now();
    await natives[n]!.put(`native/${n}`, value).catch(() => problems.push("a native put has failed"));
    times.push(performance.now() - sentMs);
  });
}

/** Half of the loops put, and the others get. */
function curls(label: string): Promise<number> {
  return measure(label, loopCount, async (n, times) => {
    const [key, isPut] = [keyOf(n), n < keyCount];
    const targets = new Array<string>(requestsPerCurl).fill(`${urls[n % urls.length]}/v1/kv/${key}`);
    const flags = ["-sw", "%{stderr}%{http_code} %{time_total}\n", ...(isPut ? ["-XPUT", "-d", value] : [])];
    const { stderr } = Bun.spawn(["curl", ...flags, ...targets], { stdout: "ignore", stderr: "pipe" });
    for (const line of (await new Response(stderr).text()).trim().split("\n")) {
      times.push(Number(line.slice(4)) * 1000);
      if (!line.startsWith("200")) problems.push(`curl got the status ${line.slice(0, 3)}`);
      else if (isPut) puts.set(key, puts.get(key)! + 1);
    }
  });
}

let eventCount = 0;

/** Every tenth stream watches all keys of curl, and the others one. Returns the last `count` that it saw for each key. */
async function openStream(n: number): Promise<Map<string, number>> {
  const isWide = n % 10 === 0;
  const seen = new Map([...puts].filter(([key]) => isWide || key === keyOf(n)));
  const { body } = await fetch(
    `${urls[n % urls.length]}/v1/watch?${isWide ? "prefix=curl/" : `key=${keyOf(n)}`}`,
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

async function withCost(run: () => Promise<number>): Promise<void> {
  const usedMs = () => cluster.servers.reduce((sum, { pid }) => sum + cpuMsOf(pid), 0);
  const before = usedMs();
  const count = await run();
  console.log(
    `  ${(((usedMs() - before) * 1000) / count).toFixed(0)} µs of CPU time for each, all servers together`,
  );
}

const termNow = async () => Math.max(...(await cluster.status()).map(({ term = 0 }) => term));
const firstTerm = await termNow();
await withCost(() => native("64 native clients alone"));
await withCost(() => curls("64 curl loops alone"));
const streams = await Promise.all(Array.from({ length: streamCount }, (_, n) => openStream(n)));
await Promise.all([native("together, native clients"), curls("together, curl loops")]);
await until("every stream has every change", () =>
  streams.every((seen) => [...seen].every(([key, count]) => count === puts.get(key))),
).catch((error) => problems.push(error.message));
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
