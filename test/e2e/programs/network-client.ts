// The programs of test/e2e/outside/network/combined.long.test.ts.
//
//     bun network-client.ts NAME ADDRESS

import { makeKVClient } from "../../../src/client/kv-client.ts";

const [name, address] = process.argv.slice(2);
const client = makeKVClient(address, { timeoutMs: 20_000 });

const programs = {
  /** Dies while the leader holds most of its puts. */
  async job() {
    await client.put("warm", "v");
    for (let count = 0; count < 250; count++) void client.put(`job/${count}`, "v".repeat(20_000));
    await Bun.sleep(400);
    process.kill(process.pid, "SIGKILL");
  },
  /** Cleans up after the job, and prints how many of its keys appear later. */
  async successor() {
    await client.put("warm", "v");
    setInterval(() => client.get("warm"), 300);
    await Bun.spawn([process.execPath, import.meta.path, "job", address]).exited;
    await Bun.sleep(300);
    await client.deleteRange({ prefix: "job/" });
    await Bun.sleep(5000);
    console.log(await client.count({ prefix: "job/" }));
  },
  /** Asks for the status again when its input ends. */
  async status() {
    await client.status();
    console.log("connected");
    await Bun.stdin.text();
    console.log((await client.status()).map(({ error }) => error ?? "answers").join());
  },
};

await programs[name]();
process.exit();
