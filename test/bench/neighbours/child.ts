/** A quiet or loud client of neighbours.ts, for the library and HTTP. It takes and prints what e2e/outside/go/load does. */
import { makeKVClient } from "../../../src/client/kv-client.ts";

const flags = Object.fromEntries(process.argv.slice(2).map((flag) => flag.slice(1).split("=")));
const [small, medium, large] = ["v".repeat(256), "v".repeat(16_384), Buffer.alloc(1_000_000, "v")];
const isHttp = flags.endpoints.startsWith("http");

async function http(path, body) {
  const response = await fetch(`${flags.endpoints}/v1/kv${path}`, { method: body ? "PUT" : "GET", body });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${path} has the status ${response.status}`);
}

const connect = () => makeKVClient(flags.endpoints.split(","), { timeoutMs: 60_000 });
const keyAmong = (count, first = 0) => `key/${first + Math.floor(Math.random() * count)}`;
const client = isHttp
  ? { get: (key) => http(`/${key}`), put: (key, value) => http(`/${key}`, value) }
  : connect();
const clients = [client, ...Array.from({ length: Number(flags.connections ?? 1) - 1 }, connect)];
const request = {
  "quiet-get": () => client.get("quiet"),
  "quiet-put": () => client.put("quiet", small),
  lists: () => (isHttp ? http("?prefix=key/&limit=500") : Array.fromAsync(client.scan({ prefix: "key/" }))),
  large: () => client.put("large", large),
  puts: (caller = 0) => clients[caller % clients.length].put(keyAmong(50_000), small),
  "puts-16k": () => client.put(keyAmong(50_000), medium),
  batches: () =>
    client.batch(
      Array.from({ length: 100 }, (_, at) => ({ type: "put", key: keyAmong(500, 500 * at), value: small })),
    ),
  watches: () => client.put("watched", small),
}[flags.workload];

if (flags.workload === "watches")
  for (let count = 0; count < 10_000; count++)
    void (async () => {
      for await (const _ of client.watch({ key: "watched" }));
    })();
await client.put("quiet", small);
await request();
console.log("ready");
const [beganMs, seconds, times] = [performance.now(), Number.parseFloat(flags.duration), []];
async function repeat(_, caller) {
  while (performance.now() - beganMs < 1000 * seconds) {
    if (flags.rate) await Bun.sleep(beganMs + (1000 * times.length) / flags.rate - performance.now());
    const sentMs = performance.now();
    await request(caller);
    times.push(performance.now() - sentMs);
  }
}
await Promise.all(Array.from({ length: isHttp ? 1 : Number(flags.callers) }, repeat));
const rate = (1000 * times.length) / (performance.now() - beganMs);
times.sort((a, b) => a - b);
console.log([rate, times.length, times[Math.floor(0.99 * times.length)], times[times.length >> 1]].join(" "));
process.exit();
