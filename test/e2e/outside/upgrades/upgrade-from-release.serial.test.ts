import { afterAll, expect, test } from "bun:test";
import { operations } from "kvraft";
import { version as current } from "../../../../package.json";
import { supportedLevel } from "../../../../src/kv/feature-level.ts";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { keyOf, putMany, valueAt } from "../../../support/put-many.ts";
import { until } from "../../../support/wait.ts";
import { Workload } from "../../../support/workload.ts";
import { upgradableReleases } from "../../release-data.ts";
import { compatibleReleases, programOf, released } from "../release-programs.ts";

// Goal: a cluster of an earlier release is upgraded server by server under load. No write is lost or applied twice, and
// afterwards the cluster can do what is new.

afterAll(cleanUp);

test("each earlier release has its data and its commit", () =>
  expect(compatibleReleases.toSorted()).toEqual(
    upgradableReleases.filter((each) => each !== current).sort(),
  ));

for (const version of compatibleReleases)
  test(`three servers of version ${version} are upgraded one by one under load`, async () => {
    await using cluster = new Cluster();
    const old = await programOf(version);
    for (const server of cluster.servers) {
      server.binary = old;
      server.start();
    }
    await cluster.awaitLeader();
    // The programs get their password before the upgrade, so they need no restart when users are turned on.
    const root = { user: "root", password: "secret" };
    const client = cluster.client({ timeoutMs: 20_000, ...root });
    await client.put("before", "1");
    // An old server does not know what is new. The error says what to do.
    const level = released[version]!.level;
    await awaitLevel(cluster, level);
    if (level < 2) await expectTooOld(Array.fromAsync(client.scan()));
    else expect(await client.increment("before")).toBe(2n);
    const workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000, ...root })));
    workload.slowDown();

    for (const [index, server] of cluster.servers.entries()) {
      await awaitLevel(cluster, level);
      if (level < 4) {
        await expectTooOld(client.users.add(root.user, root.password));
        await expectTooOld(client.roles.add("early"));
      }
      if (level < 3) {
        await expectTooOld(client.put("early", "1", { ttlMs: 1000 }));
        await expectTooOld(client.lock("early"));
        await expectTooOld(client.leases.renew("00000000000000ab"));
        if (index === 0) await expectTooOld(Array.fromAsync(client.leases.list()));
      }
      await workload.speedUp();
      expect(await cluster.stop(index), cluster.logOf(index).slice(-2000)).toBe(0);
      // The level rises after the last start, and writes must be under way then.
      if (index < cluster.servers.length - 1) workload.slowDown();
      server.binary = binary;
      server.start();
      await cluster.awaitCaughtUp(index);
    }
    await awaitLevel(cluster, supportedLevel);
    workload.slowDown();
    await client.users.add(root.user, root.password);
    await client.users.grant(root.user, "admin");
    await workload.gaps();
    await workload.stop();
    await client.auth.enable();
    expect(
      await cluster
        .client()
        .get("before")
        .catch((error) => error.code),
    ).toBe("ErrUnauthenticated");
    await workload.check(cluster.client(root));
    expect([workload.unknownCount, workload.notDoneCount]).toEqual([0, 0]);

    const { results } = await client
      .transaction()
      .then(operations.add("counter", 2), operations.get("before"));
    expect(results).toMatchObject([2n, { created: expect.any(Number) }]);
    const keys = (await Array.fromAsync(client.scan({ end: "d" }))).map(({ keyText }) => keyText);
    expect(keys).toEqual(["before", "counter"]);

    await using lock = await client.lock("late");
    const from = await client.put("brief", "1", { ttlMs: 10, whileHeld: lock });
    for await (const _ of client.watch({ key: "brief", from, types: ["expired"] })) break;
  }, 60_000);

test("before the level rises, a server goes back to 0.6.0 with the files that this version has written", async () => {
  await using cluster = new Cluster();
  const old = await programOf("0.6.0");
  for (const [index, server] of cluster.servers.entries()) {
    if (index > 0) server.binary = old;
    server.start();
  }
  await awaitLevel(cluster, 5);
  // Blocks with values of this size overflow their pages.
  const puts = { name: "pod", count: 3000, keys: 3000, valueBytes: 2048 };
  await putMany([cluster.client({ timeoutMs: 20_000 })], puts);
  await cluster.awaitEqual();
  for (const index of [0, 1, 2]) expect(await cluster.stop(index)).toBe(0);

  // It runs alone, so no other server can repair it or answer for it.
  cluster.servers[0].binary = old;
  cluster.servers[0].start();
  const client = cluster.client({ timeoutMs: 20_000 });
  await until("it answers", () => client.getStale("pod/0").then(Boolean, () => false), 20_000);
  for (let at = 0; at < puts.count; at++) {
    const { value: record } = await client.getStale(keyOf(puts, at));
    expect(Buffer.from(record.value).toString()).toBe(valueAt(puts, at));
  }
}, 300_000);

async function expectTooOld(call: Promise<unknown>): Promise<void> {
  const error = await call.catch((reason: unknown) => reason);
  expect(error).toMatchObject({ outcome: "refused", code: "ErrLevel" });
  expect(String(error)).toMatch(/upgrade/i);
}

async function awaitLevel(cluster: Cluster, wanted: number): Promise<void> {
  await using client = cluster.client();
  await until(`level ${wanted} on all servers`, async () =>
    (await client.status()).every(({ level }) => level === wanted),
  );
}
