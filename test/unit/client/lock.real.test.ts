import { afterAll, beforeAll, expect, test } from "bun:test";
import { once } from "node:events";
import { clientEndsOf, makeKVClient } from "kvraft";
import { RealCluster } from "./real-cluster.ts";

// Leases and locks with the real clock and real sockets. test/cluster/coordination has the details and the faults.

const cluster = new RealCluster();
beforeAll(() => cluster.startAll());
afterAll(() => cluster.end());

test("a lock passes to the next holder when somebody revokes its lease", async () => {
  await using client = makeKVClient(clientEndsOf(cluster.addresses), { timeoutMs: 30_000 });
  const first = await client.lock("a", { ttlMs: 60_000 });
  const [lost, next] = [once(first.signal, "abort"), client.elect("a", "second", { ttlMs: 60_000 })];
  expect(await client.leases.renew(first.lease)).toBe(60_000);
  expect((await client.leases.show(first.lease))?.keyCount).toBe(1);
  await client.leases.revoke(first.lease);
  await lost;
  {
    await using second = await next;
    await client.put("b", "1", { whileHeld: second, lease: second.lease, ttlMs: 60_000 });
    expect((await client.getRecord("b"))?.remainingMs).toBeGreaterThan(0);
    await expect(client.delete("b", { whileHeld: first })).rejects.toMatchObject({ code: "LockLost" });
  }
  expect(await client.count()).toBe(0);
});
