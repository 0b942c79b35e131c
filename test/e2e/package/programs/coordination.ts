// Uses a watch, a time to live, a lease and a lock on the cluster at the given URL. The process must end by itself.
import { ClientEnd, makeKVClient, tryConnect } from "kvraft";

const [url, prefix] = process.argv.slice(2) as [string, string];
const dialled = await tryConnect(`localhost:${url.split(":").at(-1)}`, 60_000);
if (dialled.ok && dialled.end instanceof ClientEnd)
  await dialled.end.close().then(() => console.log("connected"));

await using client = makeKVClient(url, { timeoutMs: 60_000 });
const from = await client.put(`${prefix}/a`, "", { ttlMs: 100 });
for await (const { events } of client.watch({ prefix: `${prefix}/`, from })) {
  const { type, keyText } = events[0]!;
  console.log(type, keyText.at(-1));
  if (type === "delete") break;
  if (type !== "expired") continue;
  await using lease = await client.lease({ ttlMs: 60_000 });
  await client.put(`${prefix}/b`, "", { lease });
}

const first = await client.lock(prefix, { ttlMs: 60_000 });
const second = client.lock(prefix, { ttlMs: 60_000 }).finally(() => console.log("second holder"));
await client.put(`${prefix}-guarded`, "", { whileHeld: first });
console.log("first holder");
await first.release();
await (await second).release();
