// A program that starts very many calls at once. It runs in a process of its own, so that the test can measure its
// memory. It prints one line of JSON.
//
//     bun many-calls.ts PORTS get|put COUNT

import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";
import { liveBytes } from "../../support/live-bytes.ts";
import { neverMs } from "../../support/wait.ts";

const [ports, what, countText] = process.argv.slice(2) as [string, string, string];
const count = Number(countText);
const addresses = ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = makeKVClient(clientEndsOf(addresses), { timeoutMs: neverMs });
await client.batch(
  Array.from({ length: 1000 }, (_, at) => ({ type: "put", key: `k${at}`, value: "0123456789" })),
);

const before = liveBytes();
let peak = before;
function measure() {
  peak = Math.max(peak, liveBytes());
}
let done = 0;
const failures = new Set<string>();
const one = (at: number): Promise<unknown> =>
  what === "get" ? client.get(`k${at % 1000}`) : client.put(`p${at}`, "0123456789");
const calls: Promise<void>[] = [];
for (let at = 0; at < count; at++)
  calls.push(
    one(at).then(
      () => {
        if (++done % (count / 4) === 0) measure();
      },
      (error: unknown) => void failures.add(String(error)),
    ),
  );
measure();
await Promise.all(calls);
console.log(JSON.stringify({ done, failures: [...failures].slice(0, 3), bytes: peak - before }));
await client.close();
