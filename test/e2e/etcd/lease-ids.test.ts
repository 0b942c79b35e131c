import { afterAll, expect, test } from "bun:test";
import { leaseIdAt } from "../../../src/wire/lease/lease-id.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("the ids of a later second sort higher, and all have 16 digits and fit etcd's signed number", () => {
  const ids = Array.from({ length: 1024 }, (_, second) =>
    [0n, -1n].map((random) => leaseIdAt(1000 * second, random)),
  ).flat();
  for (const [at, id] of [...ids, 2n ** 63n].entries())
    expect(id).toBeGreaterThan(ids[at - 1] ?? 2n ** 60n - 1n);
});

test("the library and the etcd port draw ids by the time", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  const client = cluster.client({ timeoutMs: 30_000 });
  const [beganMs, ids] = [Date.now(), []];
  for (let at = 0; at < 10; at++) {
    const response = await fetch(`${cluster.etcdUrls[0]}/v3/lease/grant`, {
      method: "POST",
      body: '{"TTL":60}',
    });
    const lease = await client.leases.grant({ ttlMs: 60_000 });
    ids.push(BigInt((await response.json()).ID), BigInt(`0x${lease}`));
  }
  const seconds = [];
  for (let ms = beganMs - 1000; ms < Date.now() + 2000; ms += 1000) seconds.push(leaseIdAt(ms, 0n) >> 52n);
  for (const id of ids) expect(seconds).toContain(id >> 52n);
  expect(new Set(ids).size).toBe(20);
});
