import { expect, test } from "bun:test";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";

// Goal: a wrong clock of a server never ends a session, never stops a client, and never changes the time of the cluster.
// Method: the binary runs with a wrong Date.now. A file holds the difference.

const year2100Ms = 4_102_444_800_000;

function setClock(cluster: Cluster, index: number, aheadMs: number): void {
  const path = clockPath(cluster, index);
  // The rename is atomic, so the server reads either the old number or the new one.
  writeFileSync(`${path}.new`, String(aheadMs));
  renameSync(`${path}.new`, path);
}

function clockPath(cluster: Cluster, index: number): string {
  return join(cluster.directory, `clock${index + 1}`);
}

async function started(): Promise<Cluster> {
  const cluster = new Cluster();
  for (const [index, server] of cluster.servers.entries()) {
    setClock(cluster, index, 0);
    server.environment = {
      KVRAFT_TEST_CLOCK: clockPath(cluster, index),
    };
    server.start();
  }
  await cluster.awaitLeader();
  return cluster;
}

test("a client whose first server has a wrong clock can write at once", async () => {
  await using cluster = await started();
  const follower = ((await cluster.awaitLeader()) + 1) % 3;
  for (const aheadMs of [61_000, -660_000, year2100Ms - Date.now()]) {
    setClock(cluster, follower, aheadMs);
    await Bun.sleep(100);
    const put = await cluster.cli([
      "-e",
      cluster.address(follower),
      "--timeout",
      "10s",
      "put",
      `k${aheadMs}`,
      "v",
    ]);
    expect(put).toMatchObject({ code: 0, stderr: "" });
  }
});

test("a leader with a clock in the year 2100 changes neither sessions nor the time of the cluster", async () => {
  await using cluster = await started();
  const startedAtMs = performance.now();
  const wrong = await cluster.pinLeader();
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("before", "1");
  setClock(cluster, wrong, year2100Ms - Date.now());
  // This takes longer than the time between two checks of the clocks by the leader.
  for (let round = 0; round < 15; round++) {
    await client.put(`during${round}`, "1");
    await Bun.sleep(100);
  }
  expect(await cluster.leader()).toBe(wrong);
  await expectRightTimes(cluster, startedAtMs);
  await client.transferLeadership((await cluster.status())[2].nodeId);
  await cluster.kill9(wrong);
  await client.put("after", "1");
  expect((await cluster.cli(["put", "new session", "1"])).code).toBe(0);
  await expectRightTimes(cluster, startedAtMs);
});

async function expectRightTimes(cluster: Cluster, startedAtMs: number): Promise<void> {
  await until("a leader", () => cluster.leader(), 20_000);
  const nodes = (await cluster.status()).filter(({ reachable }) => reachable);
  expect(nodes.length).toBeGreaterThan(1);
  for (const { leaseTimeMs, wallTimeMs } of nodes) {
    expect(Math.abs(wallTimeMs! - Date.now())).toBeLessThan(30_000);
    expect(leaseTimeMs).toBeGreaterThan(0);
    expect(leaseTimeMs).toBeLessThan(performance.now() - startedAtMs + 60_000);
  }
}
