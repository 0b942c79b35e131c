import { afterAll, expect, test } from "bun:test";
import { operations } from "kvraft";
import { version as current } from "../../../../package.json";
import { minSupportedRelease, supportedLevel } from "../../../../src/wire/feature-level.ts";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { Workload } from "../../../support/workload.ts";
import { upgradableReleases } from "../../release-data.ts";
import { programOf, released } from "../release-programs.ts";

// Goal: a cluster of an earlier release is upgraded server by server under load. No write is lost or applied twice, and
// afterwards the cluster can do what is new.

afterAll(cleanUp);

test("each supported release has its data and its commit", () =>
  expect(Object.keys(released).sort()).toEqual(
    upgradableReleases
      .filter((each) => each !== current && Bun.semver.order(each, minSupportedRelease) >= 0)
      .sort(),
  ));

for (const version of Object.keys(released))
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
    const level = released[version]!.level;
    await awaitLevel(cluster, level);
    expect(await client.increment("before")).toBe(2n);
    const workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000, ...root })));
    workload.slowDown();

    for (const [index, server] of cluster.servers.entries()) {
      await awaitLevel(cluster, level);
      await workload.speedUp();
      expect(await cluster.stop(index), cluster.logOf(index).slice(-2000)).toBe(0);
      // The level rises after the last start, at the finalization, and writes must be under way then.
      if (index < cluster.servers.length - 1) workload.slowDown();
      server.binary = binary;
      server.start();
      await cluster.awaitCaughtUp(index);
    }
    await awaitLevel(cluster, level);
    await until(
      "the finalization",
      async () => (await cluster.cli(["upgrade", "finalize", "--yes"])).code === 0,
    );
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

async function awaitLevel(cluster: Cluster, wanted: number): Promise<void> {
  await using client = cluster.client();
  await until(`level ${wanted} on all servers`, async () =>
    (await client.status()).every(({ level }) => level === wanted),
  );
}
