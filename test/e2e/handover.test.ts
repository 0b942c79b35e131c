import { afterAll, expect, test } from "bun:test";
import { Cluster } from "./cluster.ts";
import { cleanUp } from "./processes.ts";
import { until } from "./wait.ts";
import { median, Workload } from "./workload.ts";

// Goal: one election replaces a leader that stops or is killed, and no write fails. test/cluster/server/failover.test.ts
// limits how long clients wait.

afterAll(cleanUp);

/** On a busy machine, single rounds have more elections. The median of many rounds ignores them. */
const rounds = 11;

test("a leader that stops under load transfers its leadership", async () => {
  await using cluster = await Cluster.start();
  const workload = await loadOn(cluster);
  const terms: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const leader = await cluster.awaitLeader();
    await Bun.sleep(300);
    const before = await cluster.term();
    cluster.servers[leader]!.signal("SIGTERM");
    expect(await cluster.servers[leader]!.ended()).toBe(0);
    await workload.gaps();
    terms.push((await cluster.term()) - before);
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  await expectUnharmed(cluster, workload);
  expect(median(terms)).toBe(1);
});

test("after kill -9 of the leader, writes succeed again", async () => {
  await using cluster = await Cluster.start();
  const workload = await loadOn(cluster);
  const terms: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const leader = await cluster.awaitLeader();
    await Bun.sleep(300);
    const before = await cluster.term();
    await cluster.kill9(leader);
    await workload.gaps();
    terms.push((await cluster.term()) - before);
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  await expectUnharmed(cluster, workload);
  expect(median(terms)).toBe(1);
});

test("kvraft leader transfer makes the named server the leader, and clients find it", async () => {
  await using cluster = await Cluster.start();
  const workload = await loadOn(cluster);
  const terms: number[] = [];
  let leader = await cluster.awaitLeader();
  for (let round = 0; round < rounds; round++) {
    const next = (leader + 1) % 3;
    const before = await cluster.term();
    const wins = cluster.winsOf(next);
    const moved = await cluster.cli(["leader", "transfer", cluster.address(next)]);
    await workload.gaps();
    terms.push((await cluster.term()) - before);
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
  expect(median(terms)).toBe(1);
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
