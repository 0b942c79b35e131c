import { afterAll, expect, test } from "bun:test";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient } from "../etcd/clients.ts";
import { etcdctl, etcdutlRestore, newPath } from "./etcd-snapshots.ts";
import { RealEtcd } from "./standby/real-etcd.ts";
import { EtcdStandby, quick } from "./standby/standbys.ts";

// Goal: etcd's longest TTL becomes ten years, whichever way it comes to kvraft.

afterAll(cleanUp);

const [longest, tenYears] = [9_000_000_000n, 3653n * 86_400n];
const warning = "a TTL of over 10 years";

async function putLeased(client, ID) {
  await client.call("LeaseGrant", { ID, TTL: longest });
  await client.call("Put", { key: `key${ID}`, lease: ID });
}

async function expectShortened(client, ID) {
  const { grantedTTL, keys } = await client.call("LeaseTimeToLive", { ID, keys: true });
  expect([grantedTTL, keys.length]).toEqual([tenYears, 1]);
}

test("a grant answers with ten years, and refuses what etcd refuses", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using client = new GrpcClient(cluster.etcdAddress(0));
  const { ID, TTL } = await client.call("LeaseGrant", { TTL: longest });
  expect([TTL, (await client.call("LeaseKeepAlive", { ID })).TTL]).toEqual([tenYears, tenYears]);
  expect(await failureOf(client.call("LeaseGrant", { TTL: longest + 1n }))).toBe(
    "etcdserver: too large lease TTL",
  );
});

test("a standby is seeded with such a lease, follows another, and is promoted", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await putLeased(etcd.client(), 1);
  await using standby = await EtcdStandby.of(etcd);
  await until("the standby warns", () => standby.logOf(0).includes(warning));
  await putLeased(etcd.client(), 2);
  await standby.standby("promote --yes");
  for (const ID of [1, 2]) await expectShortened(standby.grpc(), ID);
});

test.each(["etcdutl", "kvraft"])("a server starts from a snapshot that %s has restored", async (tool) => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await putLeased(etcd.client(), 1);
  const snapshot = newPath();
  await etcdctl(etcd.urls[0], `snapshot save ${snapshot}`);
  await using cluster = new Cluster({ nodes: 1, etcd: { importDataDir: tool === "etcdutl" } });
  if (tool === "etcdutl") await etcdutlRestore(snapshot, cluster.dataDir(0));
  else
    expect(await kvraft(["snapshot", "restore", snapshot, cluster.servers[0].configPath])).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(warning),
    });
  cluster.restart(0);
  await cluster.awaitLeader();
  using client = new GrpcClient(cluster.etcdAddress(0));
  await expectShortened(client, 1);
  if (tool === "etcdutl") expect(cluster.logOf(0)).toContain(warning);
});
