import { afterAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Workload } from "../../support/workload.ts";

// Goal: after kill -9, every acknowledged write is there, no write was applied twice, and the cluster works again.
// kill -9 does not clear the page cache, so these tests cannot find a missing sync. The tests of the log and the
// simulator do that.

afterAll(cleanUp);

test("the leader is killed with -9 under load, 20 times", async () => {
  await using cluster = await Cluster.start();
  const clients = [0, 1, 2, 3].map(() => cluster.client({ timeoutMs: 20_000 }));
  await Promise.all(clients.map((client) => client.put("warm", "up")));
  const workload = new Workload(clients);
  for (let kill = 0; kill < 20; kill++) {
    const leader = await cluster.awaitLeader();
    await workload.speedUp();
    await Bun.sleep(50);
    await cluster.kill9(leader);
    await workload.gaps();
    workload.slowDown();
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
});

test("all nodes are killed with -9 under load and restarted", async () => {
  await using cluster = await Cluster.start();
  for (let round = 0; round < 3; round++) {
    const clients = [0, 1, 2, 3].map(() => cluster.client({ timeoutMs: 20_000 }));
    const workload = new Workload(clients, 50, `round${round}-`);
    await Bun.sleep(500);
    // The writers keep trying while the nodes are down.
    await Promise.all(cluster.ports.map((_, index) => cluster.kill9(index)));
    expect(await cluster.leader()).toBeUndefined();
    for (const index of cluster.ports.keys()) cluster.restart(index);
    await cluster.awaitLeader();
    await workload.stop();
    await workload.check(cluster.client());
    expect(workload.unknownCount).toBe(0);
  }
});

test("a follower that missed 100,000 writes catches up", async () => {
  await using cluster = await Cluster.start();
  const leader = await cluster.awaitLeader();
  const follower = (leader + 1) % 3;
  await cluster.kill9(follower);
  const clients = Array.from({ length: 8 }, () => cluster.client({ timeoutMs: 20_000 }));
  const count = 100_000;
  const startMs = performance.now();
  // Each lane has one write at a time. Many lanes share a client, which sends their writes together.
  let next = 0;
  const lane = async (_: unknown, place: number) => {
    const client = clients[place % clients.length]!;
    while (next < count) {
      const number = next++;
      await client.put(`missed ${number}`, valueAt(number));
    }
  };
  await Promise.all(Array.from({ length: clients.length * 64 }, lane));
  const wroteMs = performance.now() - startMs;
  cluster.restart(follower);
  const caughtUpFromMs = performance.now();
  await cluster.awaitEqual(30_000);
  const caughtUpMs = performance.now() - caughtUpFromMs;
  process.stdout.write(
    `100,000 writes in ${(wroteMs / 1000).toFixed(1)} s; the follower caught up in ${(caughtUpMs / 1000).toFixed(1)} s\n`,
  );
  // With the third node down, every read needs the follower.
  await cluster.kill9(3 - leader - follower);
  const client = cluster.client();
  for (let number = 0; number < count; number += 997)
    expect(await client.get(`missed ${number}`)).toBe(valueAt(number));
  expect(await client.get(`missed ${count - 1}`)).toBe(valueAt(count - 1));
});

/** Returns a value of 16 to 100 bytes. */
function valueAt(number: number): string {
  return String(number).padStart(16 + (number % 85), "v");
}
