/** A quiet or loud client of neighbours.ts, for the library and HTTP. It takes and prints what e2e/outside/go/load does. */
import { makeKVClient } from "../../src/client/kv-client.ts";

const flags = Object.fromEntries(process.argv.slice(2).map((flag) => flag.slice(1).split("=")));
const [small, large] = ["v".repeat(256), Buffer.alloc(1_000_000, "v")];
const isHttp = flags.endpoints.startsWith("http");

async function http(path, body) {
  const response = await fetch(`${flags.endpoints}/v1/kv${path}`, { method: body ? "PUT" : "GET", body });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${path} has the status ${response.status}`);
}

const client = isHttp
  ? { get: (key) => http(`/${key}`), put: (key, value) => http(`/${key}`, value) }
  : makeKVClient([flags.endpoints], { timeoutMs: 60_000 });
const request = {
  "quiet-get": () => client.get("quiet"),
  "quiet-put": () => client.put("quiet", small),
  lists: () => (isHttp ? http("?prefix=key/&limit=500") : Array.fromAsync(client.scan({ prefix: "key/" }))),
  large: () => client.put("large", large),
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
async function repeat() {
  while (performance.now() - beganMs < 1000 * seconds) {
    if (flags.rate) await Bun.sleep(beganMs + (1000 * times.length) / flags.rate - performance.now());
    const sentMs = performance.now();
    await request();
    times.push(performance.now() - sentMs);
  }
}
await Promise.all(Array.from({ length: isHttp ? 1 : Number(flags.callers) }, repeat));
console.log(
  `${times.length / seconds} ${times.length} ${times.sort((a, b) => a - b)[Math.floor(0.99 * times.length)]}`,
);
process.exit();
