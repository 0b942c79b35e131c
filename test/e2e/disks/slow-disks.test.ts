import { afterAll, expect, test } from "bun:test";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs } from "../../support/wait.ts";
import { smallLimits } from "../small-limits.ts";

// Goal: real servers work on slow disks. Method: injection/faults.ts delays their syncs. test/faults/sim/slow-disks.release.test.ts
// counts the elections.

afterAll(cleanUp);

test("on slow disks a leader is elected, and its log gets new files and drops old ones", async () => {
  await using cluster = new Cluster({ limits: smallLimits });
  const slow = join(cluster.directory, "slow");
  for (const server of cluster.servers) {
    server.environment = { KVRAFT_TEST_SLOW: slow };
    server.start();
  }
  const first = await cluster.awaitLeader();
  await cluster.awaitEqual();
  writeFileSync(slow, "");
  await cluster.kill9(first);
  await replaceLog(cluster, await cluster.awaitLeader());
});

test("no server syncs on its event loop while its log gets new files and drops old ones", async () => {
  await using cluster = new Cluster({ limits: smallLimits });
  for (const server of cluster.servers) {
    server.environment = { KVRAFT_TEST_HANGS: cluster.directory };
    server.start();
  }
  await cluster.awaitLeader();
  const leader = await cluster.pinLeader();
  writeFileSync(join(cluster.directory, "loop"), "");
  await replaceLog(cluster, leader);
  expect(existsSync(join(cluster.directory, "loop-held"))).toBe(false);
});

/** Writes until the server has dropped all present files of its log. */
async function replaceLog(cluster: Cluster, leader: number): Promise<void> {
  await using client = cluster.client({ timeoutMs: hangMs });
  const files = () =>
    readdirSync(join(cluster.dataDir(leader), "log")).filter((name) => name.endsWith(".log"));
  await client.put("first", "1");
  const old = files();
  for (let round = 0; old.some((name) => files().includes(name)); round++) {
    expect(round).toBeLessThan(30);
    await Promise.all(Array.from({ length: 400 }, (_, at) => client.put(`key${at}`, "v".repeat(1000))));
  }
}
