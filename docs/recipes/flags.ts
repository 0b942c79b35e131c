// This web server enables a feature for a percentage of its users. It reads the feature flags from a cache in memory,
// so it can answer requests even during an outage of the cluster. A POST request raises the percentage of the flag
// `checkout` by 10. If the cache stops updating permanently, as it does after the cluster is restored from a backup,
// the application exits with an error, so that its supervisor restarts it.
//
//   kvraft put flags/checkout '{"percent": 100}'
//   curl 127.0.0.1:3000/ada
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { makeKVClientFromEnv } from "kvraft-client";
import { z } from "zod";

const Flag = z.object({ percent: z.number().min(0).max(100) });

await using client = makeKVClientFromEnv();
const stored = client.collection("flags/", Flag);
// Without a quorum, take any server's flags. Without any server, wait.
const flags = await stored.cache({
  stale: true,
  timeoutMs: Infinity,
  onInvalid: (error) => console.log(error.message),
  onDelay: (reason) => console.log(reason ?? "The flags are current again"),
});

// A user keeps a feature while its percentage rises.
function isEnabled(name: string, user: string): boolean {
  const bucket = createHash("sha256").update(`${name}/${user}`).digest().readUInt32BE() % 100;
  return bucket < (flags.get(name)?.percent ?? 0);
}

async function raise(name: string): Promise<void> {
  const entry = await stored.modify(name, (old) => ({ ...old, percent: Math.min(100, (old?.percent ?? 0) + 10) }));
  if (entry) await flags.waitFor(entry.revision);
}

const server = createServer(async (request, response) => {
  if (request.method === "POST") await raise("checkout").catch(() => (response.statusCode = 503));
  if (!server.listening) response.setHeader("Connection", "close");
  response.end(isEnabled("checkout", request.url ?? "") ? "new checkout\n" : "old checkout\n");
}).listen(Number(process.env["PORT"] ?? 3000), "127.0.0.1");

const end = await Promise.race([once(process, "SIGINT"), once(process, "SIGTERM"), flags.ended]);
// Running requests need the client.
await once(server.close(), "close");
if (end instanceof Error) throw end;
