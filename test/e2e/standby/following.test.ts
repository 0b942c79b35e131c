// Goal: a standby has what its source has, serves it, and tells how far behind it is.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { compare, operations } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { awaitSaved } from "../backups/saved.ts";
import { enableUsers, makeClusterCertificate, worker } from "../cluster-security.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { failureOf, GrpcClient, prefix, textOf } from "../etcd/clients.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  Link,
  metricOf,
  patient,
  prints,
  recordsOf,
  restartAll,
  Sites,
  says,
  setVariables,
  startAll,
  withHttp,
  writeMeanwhile,
} from "./sites.ts";

afterAll(cleanUp);

const hourMs = 3_600_000;

async function stateOf(client) {
  return {
    records: await recordsOf(client),
    leases: (await Array.fromAsync(client.leases.list())).map(({ id, ttlMs }) => ({ id, ttlMs })),
    users: await client.users.list(),
    roles: await client.roles.list(),
  };
}

async function writeEveryKind(client, name: string) {
  const [lease, revoked] = [
    await client.leases.grant({ ttlMs: hourMs }),
    await client.leases.grant({ ttlMs: hourMs }),
  ];
  await client.leases.grant({ ttlMs: 2 * hourMs });
  await client.put(`${name}/leased`, "1", { lease });
  await client.put(`${name}/revoked`, "1", { lease: revoked });
  await client.leases.revoke(revoked);
  await client.put(`${name}/expiring`, "1", { ttlMs: hourMs });
  for (const value of ["1", "2", "3"]) await client.put(`${name}/versions`, value);
  await client.rename(`${name}/versions`, `${name}/renamed`);
  await client.increment(`${name}/counter`, 5);
  const [hasStock, hasRoom] = [
    compare.numberOf(`${name}/counter`).isGreater(3),
    compare.keysOf({ prefix: `${name}/slots/` }).isLess(1),
  ];
  const { isTrue } = await client
    .transaction()
    .if(hasStock, hasRoom)
    .then(operations.add(`${name}/counter`, -3, { min: 0 }), operations.put(`${name}/slots/1`, ""));
  expect(isTrue).toBe(true);
  await client.roles.add(name);
  await client.roles.grant(name, "read", { prefix: `${name}/` });
  await client.users.add(name, `the password of ${name}`);
  await client.users.grant(name, name);
}

test("with TLS and a user, it has the source's keys, leases, users and roles", async () => {
  const tls = await makeClusterCertificate();
  await using sites = new Sites({ tls });
  const { source, standby } = sites;
  const passwordFile = join(standby.directory, "password");
  writeFileSync(passwordFile, "the password of the standby\n");
  setVariables(standby, {
    KVRAFT_STANDBY_CA: tls.ca,
    KVRAFT_STANDBY_CERT: tls.cert,
    KVRAFT_STANDBY_KEY: tls.key,
    KVRAFT_STANDBY_USER: "standby",
    KVRAFT_STANDBY_PASSWORDFILE: passwordFile,
  });
  const atSource = source.client(patient);
  await sites.start(async () => {
    await enableUsers(source);
    await atSource.users.add("standby", "the password of the standby");
    await atSource.users.grant("standby", "admin");
    await writeEveryKind(atSource, "seeded");
  });
  await writeEveryKind(atSource, "followed");
  const atStandby = standby.client(patient);
  await atStandby.get("");
  const state = await stateOf(atSource);
  expect(state.records).toHaveLength(10);
  expect(await stateOf(atStandby)).toEqual(state);
  const reader = standby.client({ ...patient, user: "followed", password: "the password of followed" });
  expect(await reader.get("followed/renamed")).toBe("3");
  await expect(reader.get("seeded/renamed")).rejects.toMatchObject({ code: "ErrPermission" });
  for (const call of ["plan", "promote", "abort", "detach", "verify"])
    await expect(standby.client({ ...patient, ...worker }).standby[call]()).rejects.toMatchObject({
      code: "ErrPermission",
    });

  // A new password at the source halts nothing for good: the file is read again.
  await atSource.users.setPassword("standby", "another password");
  await restartAll(source);
  await awaitRole(standby, "a refused login", ({ trouble }) => /password|log in/i.test(trouble?.text));
  writeFileSync(passwordFile, "another password");
  await awaitFollowing(standby);
});

test("kvraft etcd follows kvraft etcd, and serves reads and watches of etcd's API", async () => {
  const [[first], [second]] = [planMembers(["a"]), planMembers(["b"])];
  await using source = first.start();
  await source.ready();
  using writer = new GrpcClient(first.address);
  await writer.call("LeaseGrant", { ID: 7n, TTL: 600n });
  await writer.call("Put", { key: "app/seeded", value: "1", lease: 7n });
  await using standby = second.start({}, { KVRAFT_STANDBY_OF: `kvraft://${first.address}` });
  await standby.ready();
  using reader = new GrpcClient(second.address);
  const watch = await reader.watch(prefix("app"));
  const success = ["app/a", "app/b"].map((key) => ({ requestPut: { key, value: "2" } }));
  const { header } = await writer.call("Txn", { success });
  expect((await reader.call("Range", prefix("app"))).kvs).toEqual(
    (await writer.call("Range", prefix("app"))).kvs,
  );
  const { events } = await watch.response(1);
  expect(events.map(({ kv }) => [textOf(kv.key), kv.modRevision])).toEqual([
    ["app/a", header.revision],
    ["app/b", header.revision],
  ]);
  expect(await reader.call("LeaseTimeToLive", { ID: 7n })).toMatchObject({ grantedTTL: 600n });
  expect(await failureOf(reader.call("Put", { key: "k" }))).toContain(first.address);
  expect(await kvraft(["-e", second.address, "standby", "verify"])).toMatchObject(
    prints(0, /^equal: 3 keys/),
  );
});

test("it goes on through elections and restarts on both sides, and a watcher there misses nothing", async () => {
  await using sites = new Sites({ nodes: 3 });
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  const [
    {
      standby: { standbys },
    },
  ] = (await source.status()).filter((node) => node.standby);
  expect(standbys[0].address, "it can be copied into standby.of").toBe(`kvraft://${standby.endpoints}`);
  using watch = atStandby.watch({ ...patient, key: "counter" });
  await watch.started;
  await using load = writeMeanwhile(() => atSource.increment("counter"));
  const steps = [source, standby].flatMap((cluster) => [
    async () => cluster.kill9(await cluster.awaitLeader()),
    () => restartAll(cluster),
  ]);
  for (const step of steps) {
    await step();
    const wanted = load.acknowledged + 20;
    await until("more writes", () => load.acknowledged > wanted);
    expect(Number(await atStandby.get("counter"))).toBeGreaterThan(wanted);
  }
  expect(await standby.cli(["standby", "verify"])).toMatchObject(prints(0, /^equal: 2 keys/));
  const count = await load.stop();
  let expected = 1;
  for await (const { events } of watch) {
    expect(events[0].record.valueText).toBe(String(expected));
    if (expected++ === count) break;
  }
  expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
});

test("the lag is small beside an idle source, grows on a silent link, and both sides tell it", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  using link = new Link(standby, source);
  const [sourceUrl, url] = [withHttp(source), withHttp(standby)];
  const { atSource, atStandby } = await sites.start();
  const line = /standby of kvraft:.* \(cluster \w+\): lag [\d.]+s/;
  expect(await standby.cli(["status"])).toMatchObject(prints(0, line));
  expect(await standby.cli(["health"])).toMatchObject(prints(0, /^healthy/));
  expect(await source.cli(["status"])).toMatchObject(prints(0, `followed by kvraft://${standby.endpoints} `));
  expect(await metricOf(url, 'standby_role{role="following"}')).toBe(1);

  link.isCut = true;
  await atSource.put("during", "the cut");
  const wroteMs = performance.now();
  await awaitTrouble(standby, "unreachable");
  const missedMs = performance.now() - wroteMs;
  expect(await metricOf(url, "standby_lag_seconds")).toBeGreaterThanOrEqual(missedMs / 1000);
  expect(await metricOf(url, 'standby_trouble{kind="unreachable"}')).toBe(1);
  const seen = `standby_seen_lag_seconds{standby="${(await standby.status())[0].clusterId}"}`;
  await until("the source misses it", async () => (await metricOf(sourceUrl, seen)) >= missedMs / 1000);
  expect(await standby.cli(["health"])).toMatchObject(prints(1, `^degraded[^]*${source.endpoints}`));
  expect(await standby.cli(["get", "during", "--timeout", "3s"])).toMatchObject(says(3, "source"));
  expect(await standby.cli(["get", "seeded", "--stale"])).toMatchObject({ code: 0, stdout: "1\n" });
  await expect(atStandby.getStale("during", { maxAgeMs: missedMs / 2 })).rejects.toMatchObject({
    code: "ErrStale",
  });
  expect(await standby.cli(["standby", "verify", "--timeout", "1s"])).toMatchObject({ code: 3 });

  link.isCut = false;
  expect(await atStandby.get("during")).toBe("the cut");
  await awaitFollowing(standby);
  expect(await metricOf(url, "standby_lag_seconds")).toBeLessThan((performance.now() - wroteMs) / 1000);
  await killAll(standby);
  await atSource.put("without", "a standby");
  expect(await source.cli(["health"])).toMatchObject(prints(0, /^healthy/));
});

test("every port refuses writes and names the source, and the tools for looking work", async () => {
  await using sites = new Sites({}, { etcd: {} });
  const { source, standby } = sites;
  const url = withHttp(standby);
  const { atSource, atStandby } = await sites.start();
  const lease = await atSource.leases.grant({ ttlMs: hourMs });
  const revision = await atSource.put("app/k", "v".repeat(1000));
  const message = expect.stringContaining(source.endpoints);
  const writes = [
    () => atStandby.put("k", "v"),
    () => atStandby.delete("seeded"),
    () => atStandby.deleteRange({ prefix: "app/" }),
    () => atStandby.compact(),
    () => atStandby.leases.grant({ ttlMs: hourMs }),
    () => atStandby.leases.renew(lease),
    () => atStandby.leases.revoke(lease),
    () => atStandby.lock("job"),
    () => atStandby.users.add("ann", "a long password"),
  ];
  for (const write of writes)
    await expect(write(), `${write}`).rejects.toMatchObject({
      code: "ErrStandby",
      outcome: "refused",
      message,
    });
  expect(await standby.cli(["put", "k", "v"])).toMatchObject(says(4, source.endpoints));
  const response = await fetch(`${url}/v1/kv/k`, { method: "PUT", body: "v" });
  expect([response.status, await response.json()]).toMatchObject([
    421,
    { error: { code: "ErrStandby", message } },
  ]);
  using etcd = new GrpcClient(standby.etcdAddress(0));
  expect(await failureOf(etcd.call("Put", { key: "k" }))).toEqual(message);

  expect(await (await fetch(`${url}/v1/kv/seeded`)).text()).toBe("1");
  expect((await etcd.call("Range", { key: "app/k" })).header.revision).toBe(BigInt(revision));
  expect(await standby.cli(["du"])).toMatchObject(prints(0, "app/"));
  expect(await standby.cli(["history", "app/k"])).toMatchObject(prints(0, `${revision}`));
  await until("top shows the writes", async () => {
    await atSource.put("app/k", "v");
    await atStandby.get("app/k");
    return (await standby.cli(["top"])).stdout.includes("app/");
  });
});

test("a restore of its backups is an ordinary cluster, in which leases end", async () => {
  const [to, out] = [temporaryDirectory(), temporaryDirectory()];
  await using sites = new Sites({}, { backup: { to, continuous: "100ms" } });
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start(async (client) =>
    client.put("seeded", "1", { lease: await client.lease({ ttlMs: 5_000 }) }),
  );
  await until("a full backup", () => readdirSync(to).some((name) => name.endsWith(".kvraft")));
  await atSource.put("followed", "1", { lease: await atSource.lease({ ttlMs: 5_000 }) });
  const revision = await atSource.put("kept", "1");
  await awaitSaved(atStandby, revision);
  await killAll(source);
  await awaitTrouble(standby, "unreachable");
  expect(await standby.cli(["snapshot", "save", `${out}/alone`])).toMatchObject(says(0, "may lack writes"));
  const restore = async (from, ...flags) => {
    await using restored = new Cluster({ nodes: 1 });
    expect(
      await kvraft(["snapshot", "restore", from, restored.servers[0].configPath, ...flags]),
    ).toMatchObject({ code: 0 });
    startAll(restored);
    const client = restored.client(patient);
    await client.put("new", "1");
    await until(`the leases of ${from} end`, async () => (await client.count()) === 2);
    const deleted = await Array.fromAsync(client.changes({}));
    expect(deleted.flatMap(({ keys }) => keys.map(({ keyText }) => keyText)).sort()).toEqual([
      "followed",
      "new",
      "seeded",
    ]);
    expect((await restored.status())[0].standby).toBeUndefined();
  };
  await Promise.all([restore(`${out}/alone`), restore(to, "--to", "latest")]);
});

test("a deletion of very many keys arrives as one revision", async () => {
  const keyCount = repetitions(100_000, 1_000_000);
  await using sites = new Sites({ etcd: { transactionOperations: 5_000 }, timings: {} });
  using writer = new GrpcClient(sites.source.etcdAddress(0));
  using reader = new GrpcClient(sites.standby.etcdAddress(0));
  const { atStandby } = await sites.start(async () => {
    for (let first = 0; first < keyCount; first += 5_000)
      await writer.call("Txn", {
        success: Array.from({ length: 5_000 }, (_, at) => ({ requestPut: { key: `k/${first + at}` } })),
      });
  });
  const look = async () => {
    const { header, count } = await reader.call("Range", {
      ...prefix("k"),
      serializable: true,
      countOnly: true,
    });
    return `${count} keys at ${header.revision}`;
  };
  const seen = new Set([await look()]);
  const header = { revision: (await writer.call("Range", { key: "k" })).header.revision + 1n };
  // On a busy machine the deletion outlasts the 7 s that the server gives a call, and is applied all the same.
  await writer.call("DeleteRange", prefix("k")).then(
    (answer) => expect([answer.deleted, answer.header.revision]).toEqual([BigInt(keyCount), header.revision]),
    (error) => expect(error.message).toBe("etcdserver: request timed out"),
  );
  await until(
    "the deletion",
    async () => seen.add(await look()).has(`0 keys at ${header.revision}`),
    100_000,
  );
  expect([...seen]).toEqual([`${keyCount} keys at ${header.revision - 1n}`, `0 keys at ${header.revision}`]);
  for await (const { revision, events } of atStandby.watch({ prefix: "k/", from: Number(header.revision) })) {
    expect([revision, events.length]).toEqual([Number(header.revision), keyCount]);
    break;
  }
}, 300_000);
