/**
 * Usage: bun patient-writers.ts HOST INTERFACE... Four writers for each interface put through one member, and
 * repeat nothing. Each line of stdin ends a round, whose results are printed as JSON, and begins the next.
 */
import { makeKVClient } from "../../../../src/client/kv-client.ts";

const [host, ...names] = process.argv.slice(2);
const requestMsMax = 20_000;

async function send(url: string, method: string, body: string): Promise<void> {
  const response = await fetch(url, { method, body, signal: AbortSignal.timeout(requestMsMax) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

let client: ReturnType<typeof makeKVClient> | undefined;
const puts = {
  "etcd's API": () => send(`http://${host}:2379/v3/kv/put`, "POST", '{"key": "YQ=="}'),
  HTTP: () => send(`http://${host}:8001/v1/kv/b`, "PUT", ""),
  library() {
    client ??= makeKVClient(`kvraft://${host}:5001`, { timeoutMs: requestMsMax });
    return client.put("c", "");
  },
};

function beginRound() {
  let isOver = false;
  const results = Object.fromEntries(names.map((name) => [name, { done: 0, errors: [], longestMs: 0 }]));
  const write = async (name: string) => {
    for (const result = results[name]; !isOver; await Bun.sleep(10)) {
      const beganMs = performance.now();
      await puts[name]().then(
        () => result.done++,
        (error) => result.errors.push(error.message),
      );
      result.longestMs = Math.max(result.longestMs, performance.now() - beganMs);
    }
  };
  const writers = names.flatMap((name) => [name, name, name, name].map(write));
  return async () => {
    isOver = true;
    await Promise.all(writers);
    return results;
  };
}

let endRound = beginRound();
for await (const _ of console) {
  console.log(JSON.stringify(await endRound()));
  endRound = beginRound();
}
process.exit();
