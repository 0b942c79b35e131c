// Each instance of this service registers itself, and answers HTTP requests with the list of all instances. An instance
// is removed from the list immediately when it shuts down, and within 10 s when it crashes. After a network partition,
// the list can be briefly empty, until the instances have registered again.
//
// A caller of the service should try another instance when a connection fails. If the list of instances becomes empty,
// the caller should keep using the last list that was not empty.
import { once } from "node:events";
import { createServer } from "node:http";
import { makeKVClientFromEnv } from "kvraft-client";
import { z } from "zod";

const host = process.env["HOST"] ?? "127.0.0.1";
const port = Number(process.env["PORT"] ?? 3000);

await using client = makeKVClientFromEnv();
const api = client.collection("services/api/", z.object({ url: z.url() }));

// A caller of the service needs only this cache.
const instances = await api.cache({ stale: true, timeoutMs: Infinity });
const server = createServer((_, response) => {
  if (!server.listening) response.setHeader("Connection", "close");
  response.end(JSON.stringify([...instances.values()]));
});

const stop = new AbortController();
for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => stop.abort());
const stopped = once(stop.signal, "abort");

// The instance is listed only while it listens.
await once(server.listen(port, host), "listening");
try {
  await using _me = await api.register(`${host}:${port}`, { url: `http://${host}:${port}` }, {
    timeoutMs: Infinity,
    signal: stop.signal,
    onDelay: (reason) => console.log(reason ?? "Registered again"),
  });
  const end = await Promise.race([stopped, instances.ended]);
  if (end instanceof Error) throw end;
} catch (error) {
  if (!stop.signal.aborted) throw error;
} finally {
  await once(server.close(), "close");
}
