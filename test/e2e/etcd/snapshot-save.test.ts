import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient, textOf } from "./clients.ts";

// Goal: the Snapshot call works on a bad day, as etcd's does. outside/etcd-export.test.ts gives its files to etcd.

afterAll(cleanUp);

const options = { nodes: 1, etcd: { snapshotFormat: "etcd" } };

/** Saves a snapshot, and returns what `snapshot inspect` finds in it. */
async function saved(client) {
  const call = client.open("Snapshot", {});
  const read = new Promise((resolve) => call.stream.on("end", resolve));
  call.stream.end();
  expect(await call.ended).toMatchObject({ code: 0 });
  await read;
  const path = `${temporaryDirectory()}/snapshot`;
  writeFileSync(path, Buffer.concat(call.responses.map(({ blob }) => blob)));
  return { path, ...JSON.parse((await kvraft(["snapshot", "inspect", path, "-o", "json"])).stdout) };
}

test.each(["leader", "follower"])(
  "a %s that has lost its quorum gives its own state, but only to an administrator",
  async (role) => {
    await using cluster = await Cluster.start({
      ...options,
      nodes: 3,
      timings: steadyTimings,
      settings: { bcryptCost: 4 },
    });
    const survivor = ((await cluster.awaitLeader()) + Number(role === "follower")) % 3;
    using root = new GrpcClient(cluster.etcdAddress(survivor));
    using ann = new GrpcClient(cluster.etcdAddress(survivor));
    await root.enableUsers("ann");
    await ann.logIn("ann");
    await root.call("Put", { key: "kept" });
    await root.call("Range", { key: "kept" });
    await Promise.all([1, 2].map((step) => cluster.kill9((survivor + step) % 3)));
    expect(await saved(root)).toMatchObject({ keys: 1, revision: 2 });
    await until("the warning", () => /warn .*own state, at revision 2/.test(cluster.logOf(survivor)));
    await expect(ann.call("Snapshot")).rejects.toThrow("permission denied");
  },
);

test("a snapshot has the same bytes as one that is converted from a backup", async () => {
  await using cluster = await Cluster.start(options);
  using client = new GrpcClient(cluster.etcdAddress(0));
  await client.call("LeaseGrant", { ID: 7n, TTL: 3600n });
  await client.call("RoleAdd", { name: "reader" });
  for (let round = 0; round < 20; round++) {
    const success = Array.from({ length: 30 }, (_, at) => ({
      requestPut: {
        key: `${(round * 210 + at * 7) % 400}`,
        value: `${round}`.repeat(at ** 3),
        lease: at % 5 === 0 ? 7n : 0n,
      },
    }));
    await client.call("Txn", { success });
  }
  await client.call("DeleteRange", { key: "1", rangeEnd: "2" });
  const { path, keys } = await saved(client);
  await cluster.cli(["snapshot", "save", "--format", "etcd", "converted"]);
  expect(keys).toBeGreaterThan(200);
  expect(readFileSync(path).equals(readFileSync(`${cluster.directory}/converted`))).toBe(true);
});

test("the empty key is left out of a snapshot, with a warning in the log and in the status", async () => {
  await using cluster = await Cluster.start(options);
  using client = new GrpcClient(cluster.etcdAddress(0));
  for (const key of ["a", ""]) await cluster.cli(["put", key, "x"]);
  expect(await saved(client)).toMatchObject({ keys: 1, revision: 3 });
  await until("the warning", () => /warn .*the empty key/.test(cluster.logOf(0)));
  expect((await cluster.cli(["status"])).stdout).toContain("the empty key");
  expect((await cluster.cli(["health"])).stdout).not.toContain("the empty key");
  await cluster.cli(["delete", ""]);
  expect(await saved(client)).toMatchObject({ keys: 1, revision: 4 });
  expect((await cluster.cli(["status"])).stdout).not.toContain("the empty key");
});

test("a snapshot needs no temporary directory, and leaves nothing when its client or its server is killed", async () => {
  await using cluster = new Cluster({ ...options, limits: { transferBytesPerSecond: "8MiB" } });
  cluster.servers[0].environment = { TMPDIR: `${cluster.directory}/missing` };
  cluster.restart(0);
  await cluster.awaitLeader();
  using client = new GrpcClient(cluster.etcdAddress(0));
  for (let at = 0; at < 30; at++) await client.call("Put", { key: `${at}`, value: "v".repeat(1_000_000) });
  const hasSpool = () => readdirSync(cluster.dataDir(0)).some((name) => name.includes("spool"));
  const begin = async () => {
    const call = client.open("Snapshot", {});
    call.stream.end();
    await call.until("the file is begun", () => hasSpool() || call.status);
    expect(call.status).toBeUndefined();
    return call;
  };
  (await begin()).stream.cancel();
  await until("the file is removed", () => !hasSpool());

  await begin();
  await cluster.kill9(0);
  expect(hasSpool()).toBe(true);
  expect((await kvraft(["doctor", cluster.dataDir(0)])).code).toBe(0);
  cluster.configure(0, undefined, options);
  cluster.restart(0);
  await cluster.awaitLeader();
  expect(hasSpool()).toBe(false);
  expect(await saved(client)).toMatchObject({ keys: 30 });
});

test("a restored state without events cancels a watch with its own revision, and serves a watch from that", async () => {
  await using first = await Cluster.start(options);
  await first.cli(["snapshot", "save", "backup"]);
  await using cluster = new Cluster(options);
  await kvraft(["snapshot", "restore", `${first.directory}/backup`, cluster.servers[0].configPath]);
  cluster.restart(0);
  await cluster.awaitLeader();
  using client = new GrpcClient(cluster.etcdAddress(0));
  const { compactRevision } = await (await client.watch({ key: "a", startRevision: 2n })).response(1);
  expect(compactRevision).toBe((await client.call("Range", { key: "a" })).header.revision);
  const resumed = await client.watch({ key: "a", startRevision: compactRevision });
  const native = cluster.client().watch({ key: "a", from: Number(compactRevision) });
  await native.started;
  await client.call("Put", { key: "a", value: "new" });
  expect((await resumed.response(1)).events.map(({ kv }) => textOf(kv.value))).toEqual(["new"]);
  expect((await native.next()).value.events).toMatchObject([{ valueText: "new" }]);
});
