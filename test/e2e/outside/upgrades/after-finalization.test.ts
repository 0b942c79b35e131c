// Goal: after the level has risen, an older release saves a backup and restores it with all keys, leases and users, or it
// refuses. Method: the real programs of earlier releases, against today's server and that of the next release.
import { afterAll, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { binary, kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { GrpcClient } from "../../etcd/clients.ts";
import { patient, recordsOf } from "../../standby/sites.ts";
import { buildNextRelease, keyOfNewKind } from "../../upgrades/next-release.ts";
import { floorRelease, programOf } from "../release-programs.ts";

afterAll(cleanUp);

const root = { user: "root", password: "long-secret" };
const env = { KVRAFT_USER: root.user, KVRAFT_PASSWORD: root.password };

/** Starts a server with each kind of key, lease and user that kvraft's clients and etcd's can make. */
async function startFilled(program) {
  const cluster = new Cluster({ nodes: 1, etcd: {}, settings: { bcryptCost: 4 } });
  Object.assign(cluster.servers[0], { binary: program }).start();
  const client = cluster.client({ ...patient, ...root });
  await client.put("plain", "1");
  await client.put("timed", "2", { ttlMs: 3_600_000 });
  await client.put("held", "3", { lease: await client.leases.grant({ ttlMs: 3_600_000 }) });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.call("LeaseGrant", { ID: 7n, TTL: 3600n });
  await etcd.call("Put", { key: "of etcd", value: "4", lease: 7n });
  await etcd.call("Lock", { name: "lock", lease: 7n });
  await etcd.call("RoleAdd", { name: "root" });
  await etcd.call("UserAdd", { name: "ann", password: "secret of ann" });
  await etcd.call("UserAdd", { name: "certified", options: { noPassword: true } });
  await client.roles.add("reader");
  await client.roles.grant("reader", "read", { prefix: "p" });
  await client.users.grant("ann", "reader");
  await client.users.rotatePassword("ann", "the newer secret of ann");
  await client.users.add(root.user, root.password);
  await client.users.grant(root.user, "admin");
  await client.auth.enable();
  return cluster;
}

async function contentOf(cluster) {
  const client = cluster.client({ ...patient, ...root });
  const ann = cluster.client({ ...patient, user: "ann", password: "secret of ann" });
  return {
    records: (await recordsOf(client)).map(({ expires, ...rest }) => ({
      ...rest,
      isTimed: expires !== undefined,
    })),
    leases: (await Array.fromAsync(client.leases.list())).map(({ id, ttlMs }) => ({ id, ttlMs })),
    users: await client.users.list(),
    roles: await client.roles.list(),
    rights: await Promise.all(["plain", "held"].map((key) => ann.get(key).catch(({ code }) => code))),
  };
}

async function saveWith(program, cluster) {
  const path = `${temporaryDirectory()}/backup`;
  return {
    path,
    ...(await cluster.cli(["snapshot", "save", path, "--timeout", "60s"], { binary: program, env })),
  };
}

/** Saves and restores with one program, and returns the new cluster when its server leads or has ended. */
async function restoreWith(program, cluster) {
  const { path, code, stderr } = await saveWith(program, cluster);
  expect(code, stderr).toBe(0);
  const restored = new Cluster({ nodes: 1 });
  const [server] = restored.servers;
  const outcome = await kvraft(["snapshot", "restore", path, server.configPath], { binary: program });
  expect(outcome.code, outcome.stderr).toBe(0);
  Object.assign(server, { binary: program }).start();
  await until("it leads or ends", () => !server.isRunning || /→leader|ready:/.test(server.log));
  return restored;
}

async function expectRestored(program, cluster): Promise<void> {
  await using restored = await restoreWith(program, cluster);
  expect(restored.servers[0].isRunning, restored.logOf(0)).toBe(true);
  expect(await contentOf(restored)).toEqual(await contentOf(cluster));
}

test("the earlier releases take over the data of the next one, until that has data which they do not know", async () => {
  const next = await buildNextRelease();
  await using cluster = await startFilled(next);
  const programs = [binary, await programOf(floorRelease)];
  for (const program of programs) await expectRestored(program, cluster);

  const own = await saveWith(next, cluster);
  const target = new Cluster({ nodes: 1 });
  for (const program of programs) {
    const refusal = await kvraft(["snapshot", "restore", own.path, target.servers[0].configPath], {
      binary: program,
    });
    expect(refusal).toMatchObject({ code: 2, stderr: expect.stringContaining("use a newer build") });
    expect(existsSync(target.dataDir(0))).toBe(false);
  }

  await cluster.client({ ...patient, ...root }).put(keyOfNewKind, "1");
  for (const program of programs) {
    const { path, code, stderr } = await saveWith(program, cluster);
    expect([code, existsSync(path), stderr]).toEqual([2, false, expect.stringContaining("unknown kind")]);
  }
}, 600_000);

test("the previous release takes over today's data", async () => {
  await using cluster = await startFilled(binary);
  await expectRestored(await programOf(floorRelease), cluster);
}, 600_000);
