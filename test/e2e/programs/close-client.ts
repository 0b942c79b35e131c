// A program that makes one call and closes its client, and has nothing else to do, so it must end by itself. It prints
// the outcome of the call.
//
//     bun close-client.ts PORTS CALL before|after        closes before or after the call is made

import { clientEndsOf, type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { neverMs } from "../../support/wait.ts";

const calls: Record<string, (client: KVClient) => Promise<unknown>> = {
  get: (client) => client.get("k"),
  put: (client) => client.put("k", "v"),
  delete: (client) => client.delete("k"),
  status: (client) => client.status(),
  members: (client) => client.members(),
  snapshot: (client) => client.snapshot({ fresh: true }),
  transfer: (client) => client.transferLeadership(),
};

// From here on no timer fires, but each keeps the process alive. So nothing can end by a timeout.
function stopTime() {
  const { after } = BunClock.prototype;
  BunClock.prototype.after = (_, run) => after(neverMs, run);
}

const [ports, call, when] = process.argv.slice(2) as [string, string, string];
const addresses = ports.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = makeKVClient(clientEndsOf(addresses), { timeoutMs: neverMs });
if (when === "after") await client.get("k").catch(() => {});
stopTime();
if (when === "before") await client.close();
const result = calls[call]!(client);
if (when !== "before") void client.close();
const said = await result.then(
  () => "done",
  (error: { outcome?: string; code?: string }) => `${error.outcome}/${error.code}`,
);
console.log(said);
