// A program that starts very many calls at once. It runs in a process of its own, so that the test can measure its
// memory. It prints one line of JSON.
//
//     bun many-calls.ts PORTS get|put COUNT

import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";

const [ports, what, countText] = process.argv.slice(2) as [string, string, string];
const count = Number(countText);
const addresses = ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = makeKVClient(clientEndsOf(addresses), { timeoutMs: 60_000 });
await client.batch(
  Array.from({ length: 1000 }, (_, at) => ({ type: "put", key: `k${at}`, value: "0123456789" })),
);

Bun.gc(true);
const before = process.memoryUsage().rss;
let peak = before;
const timer = setInterval(() => {
  peak = Math.max(peak, process.memoryUsage().rss);
}, 10);
let done = 0;
const failures = new Set<string>();
const one = (at: number): Promise<unknown> =>
  what === "get" ? client.get(`k${at % 1000}`) : client.put(`p${at}`, "0123456789");
const calls: Promise<void>[] = [];
for (let at = 0; at < count; at++)
  calls.push(
    one(at).then(
      () => void done++,
      (error: unknown) => void failures.add(String(error)),
    ),
  );
await Promise.all(calls);
clearInterval(timer);
console.log(JSON.stringify({ done, failures: [...failures].slice(0, 3), bytes: peak - before }));
await client.close();
