import { afterAll, expect, test } from "bun:test";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";

// Goal: no write fails when a leader stops, is killed or hands over. test/cluster/server/failover.test.ts counts the
// elections, and limits how long clients wait.

afterAll(cleanUp);

const rounds = 11;

test("a leader that stops under load transfers its leadership", async () => {
  await using cluster = await Cluster.start();
  const leader = await cluster.pinLeader();
  const workload = await loadOn(cluster);
  const before = cluster.logOf(leader).length;
  expect(await cluster.stop(leader)).toBe(0);
  await until("it has stepped down", () => cluster.logOf(leader).slice(before).includes("leader→follower"));
  await workload.gaps();
  await expectUnharmed(cluster, workload);
});

test("no write fails while one leader after the other stops", async () => {
  await using cluster = await Cluster.start({ timings: steadyTimings });
  const workload = await loadOn(cluster);
  for (let round = 0; round < rounds; round++) {
    const leader = await cluster.awaitLeader();
    await Bun.sleep(300);
    cluster.servers[leader]!.signal("SIGTERM");
    expect(await cluster.servers[leader]!.ended()).toBe(0);
    await workload.gaps();
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  await expectUnharmed(cluster, workload);
});

test("after kill -9 of the leader, writes succeed again", async () => {
  await using cluster = await Cluster.start({ timings: steadyTimings });
  const workload = await loadOn(cluster);
  for (let round = 0; round < rounds; round++) {
    const leader = await cluster.awaitLeader();
    await Bun.sleep(300);
    await cluster.kill9(leader);
    await workload.gaps();
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  await expectUnharmed(cluster, workload);
});

test("kvraft leader transfer makes the named server the leader, and clients find it", async () => {
  await using cluster = await Cluster.start();
  let leader = await cluster.pinLeader();
  const workload = await loadOn(cluster);
  for (let round = 0; round < rounds; round++) {
    // Servers 1 and 2 have no election timeout that a pause could reach.
    const next = 3 - leader;
    const before = await cluster.term();
    const wins = cluster.winsOf(next);
    const moved = await cluster.cli(["leader", "transfer", cluster.address(next)]);
    await workload.gaps();
    expect(await cluster.term()).toBe(before + 1);
    expect(moved).toMatchObject({ code: 0, stderr: "", stdout: `${cluster.address(next)}\n` });
    await until("its election", () => cluster.winsOf(next) > wins);
    leader = await cluster.awaitLeader();
  }
  const moved = await cluster.cli(["leader", "transfer"]);
  expect(moved.code).toBe(0);
  const any = await until("the new leader", () => cluster.leader());
  expect(any).not.toBe(leader);
  expect(moved.stdout).toBe(`${cluster.address(any)}\n`);
  await expectUnharmed(cluster, workload);
});

async function loadOn(cluster: Cluster): Promise<Workload> {
  const clients = [0, 1, 2, 3].map(() => cluster.client({ timeoutMs: 20_000 }));
  await Promise.all(clients.map((client) => client.put("warm", "up")));
  return new Workload(clients);
}

async function expectUnharmed(cluster: Cluster, workload: Workload): Promise<void> {
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  expect(workload.notDoneCount).toBe(0);
}
