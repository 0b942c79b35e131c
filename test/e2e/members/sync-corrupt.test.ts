// Goal: changes of the size never destroy the last sound copy of the data.
import { afterAll, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { putMany } from "../../support/put-many.ts";
import { hangMs, until } from "../../support/wait.ts";
import { awaitRepaired, damageTables, wipe } from "../directory-losses.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { smallLimits } from "../small-limits.ts";
import { Terminal } from "../terminal.ts";

afterAll(cleanUp);

test("a cluster does not shrink onto a corrupt member, and an empty learner replaces no set-aside files", async () => {
  const settings = { membership: { whenRemoved: "wait" } };
  await using cluster = await Cluster.start({ nodes: 2, limits: smallLimits, etcd: {}, settings });
  const [kept, surplus] = [cluster.address(0), cluster.address(1)];
  const sync = (...addresses) =>
    cluster.cli(["member", "sync", ...addresses, "--within=*", "--yes", "--timeout=50s"]);
  const logs = () => cluster.logOf(0) + cluster.logOf(1);
  await putMany([cluster.client()], { count: 100, keys: 100, valueBytes: 10_000, name: "key" });
  await cluster.awaitEqual();
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.call("Defragment", {});
  expect(damageTables(cluster.dataDir(0))).toBeGreaterThan(0);
  expect(await sync(kept)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`${kept} would stay, and is corrupt`),
  });

  expect(await cluster.cli(["member", "remove", surplus, "--timeout=50s"])).toMatchObject({ code: 0 });
  const logged = (text, times) =>
    until(text, () => cluster.logOf(1).split(text).length > times, hangMs, logs);
  const identities = [];
  for (const times of [1, 2]) {
    await logged("and its files stay", times);
    expect(await sync(kept, surplus)).toMatchObject({ code: 0 });
    await logged("has claimed the reserved member", times);
    identities.push(readFileSync(`${cluster.dataDir(1)}/set-aside/identity`, "utf8"));
    expect(await sync(kept)).toMatchObject({ code: 0 });
  }
  expect(identities[1]).toBe(identities[0]);
  expect(existsSync(`${cluster.dataDir(1)}/set-aside-learner/identity`)).toBe(true);
});

test("no command leaves only a corrupt member that waits for its repair", async () => {
  await using cluster = await Cluster.start({ limits: smallLimits });
  await putMany([cluster.client()], { count: 100, keys: 100, valueBytes: 10_000, name: "key" });
  await cluster.stop(0);
  cluster.configure(0, undefined, { limits: smallLimits, settings: { rejoin: true } });
  cluster.restart(0);
  await cluster.awaitEqual();
  await cluster.kill9(2);
  await cluster.awaitLeader();
  expect(damageTables(cluster.dataDir(0))).toBeGreaterThan(0);
  for (const _attempt of ["finds the corruption", "meets a retired member"])
    expect(
      await cluster.cli(["member", "sync", cluster.address(0), "--within=*", "--yes", "--timeout=50s"]),
    ).toMatchObject({ code: 2, stderr: expect.stringContaining("is corrupt") });
  expect(
    await cluster.cli(["member", "remove", cluster.address(1), cluster.address(2), "--timeout=50s"]),
  ).toMatchObject({ code: 2, stderr: expect.stringContaining("only corrupt voters") });
  await cluster.client({ timeoutMs: hangMs }).put("still", "works");
});

test("a surplus server that rejoins after the plan was made is removed under its new id", async () => {
  await using cluster = await Cluster.start();
  const words = [
    "member",
    "sync",
    cluster.address(0),
    "--within=*",
    "--timeout=50s",
    "-e",
    cluster.endpoints,
  ];
  const terminal = new Terminal(words, cluster.directory);
  await terminal.see("[y/N]", hangMs);
  await cluster.stop(2);
  wipe(cluster.dataDir(2));
  cluster.configure(2, undefined, { settings: { rejoin: true } });
  cluster.restart(2);
  await awaitRepaired(cluster);
  terminal.press("y\r");
  await terminal.see("removed ", hangMs);
  const { members } = await cluster.client({ timeoutMs: hangMs }, [cluster.ports[0]]).members();
  expect(members.map(({ address }) => address)).toEqual([cluster.address(0)]);
});

test("a server that lists only itself ends when its directory vanishes, and offers no second cluster", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  await cluster.stop(0);
  cluster.configure(0, undefined, { settings: { rejoin: true } });
  cluster.restart(0);
  cluster.join(cluster.add(), 0);
  await cluster.awaitEqual();
  wipe(cluster.dataDir(0));
  await until(
    "it ends",
    () => !cluster.servers[0].isRunning,
    hangMs,
    () => cluster.logOf(0),
  );
  expect(cluster.logOf(0)).not.toContain("begins anew");
});
