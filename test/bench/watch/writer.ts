/**
 * Puts 1000 keys a second, in a process of its own, so that busy watchers do not delay the acknowledgements. The arguments
 * are the servers and the number of puts. Prints the time of each acknowledgement as JSON, in ms since 1970.
 */
import { makeKVClient } from "../../../src/client/kv-client.ts";
import { valueAt } from "../data/cluster.ts";

const [servers, count] = process.argv.slice(2);
const client = makeKVClient(`kvraft://${servers}`, { timeoutMs: 60_000 });
await client.get("first");
const startMs = performance.now();
const puts: Promise<number>[] = [];
for (let at = 0; at < Number(count); at++) {
  if (performance.now() - startMs < at) await Bun.sleep(1);
  puts.push(
    client.put(`watched/${at % 1000}`, valueAt(at, 0)).then(() => performance.timeOrigin + performance.now()),
  );
}
await Bun.write(Bun.stdout, JSON.stringify(await Promise.all(puts)));
await client.close();
