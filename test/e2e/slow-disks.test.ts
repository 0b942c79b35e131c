import { afterAll, expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "./cluster.ts";
import { cleanUp } from "./processes.ts";
import { smallLimits } from "./small-limits.ts";

// Goal: real servers whose disks are all slow elect a leader and keep it. Method: injection/faults.ts delays their syncs.

afterAll(cleanUp);

test("on slow disks a leader is elected, and stays while its log gets new files and drops old ones", async () => {
  await using cluster = new Cluster({ limits: smallLimits });
  const slow = join(cluster.folder, "slow");
  for (const server of cluster.servers) {
    server.environment = { KVRAFT_TEST_SLOW: slow };
    server.start();
  }
  const first = await cluster.awaitLeader();
  await cluster.awaitEqual();
  writeFileSync(slow, "");
  await cluster.kill9(first);
  const leader = await cluster.awaitLeader(30_000);
  const termOf = async () => Math.max(...(await cluster.status()).map(({ term }) => term ?? 0));
  const term = await termOf();

  await using client = cluster.client({ timeoutMs: 30_000 });
  const files = () =>
    readdirSync(join(cluster.dataDir(leader), "log")).filter((name) => name.endsWith(".log"));
  await client.put("first", "1");
  const old = files();
  for (let round = 0; old.some((name) => files().includes(name)); round++) {
    expect(round).toBeLessThan(30);
    await Promise.all(Array.from({ length: 400 }, (_, at) => client.put(`key${at}`, "v".repeat(1000))));
  }
  expect([await cluster.leader(), await termOf()]).toEqual([leader, term]);
});
