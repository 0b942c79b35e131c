import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../cluster.ts";
import { freePorts } from "../ports.ts";
import { cleanUp, temporaryFolder } from "../processes.ts";
import { until } from "../wait.ts";
import { installPythonPackages } from "./install.ts";
import { background, condaPrograms, outputOf, run } from "./programs.ts";

// Goal: Patroni keeps exactly one of two PostgreSQL servers primary, with kvraft in the place of etcd.

afterAll(cleanUp);

const python = await installPythonPackages("patroni[etcd3,psycopg3]==4.1.5", "psycopg-binary");
const postgres = await condaPrograms("postgresql=17");
/** PostgreSQL refuses to run as root. In a user namespace, root has another id, and can still read the installation. */
const notRoot = process.getuid!() === 0 ? ["unshare", "--map-user=65534", "--map-group=65534"] : [];
/** The shortest time to live of the leader's key that Patroni allows, in seconds. */
const ttl = 20;

function startPatroni(cluster, name) {
  const folder = temporaryFolder();
  const [apiPort, port] = freePorts(2);
  const at = (port) => ({ listen: `127.0.0.1:${port}`, connect_address: `127.0.0.1:${port}` });
  const config = join(folder, "patroni.yml");
  const settings = {
    scope: "test",
    name,
    restapi: at(apiPort),
    etcd3: { hosts: cluster.ports.map((_, index) => cluster.etcdAddress(index)) },
    watchdog: { mode: "off" },
    bootstrap: { dcs: { ttl, loop_wait: 2, retry_timeout: 9 }, initdb: ["no-sync"] },
    postgresql: {
      ...at(port),
      data_dir: join(folder, "data"),
      pgpass: join(folder, "pgpass"),
      bin_dir: postgres,
      basebackup: ["no-sync", { checkpoint: "fast" }],
      parameters: { unix_socket_directories: folder, fsync: "off", shared_buffers: "16MB" },
      pg_hba: [
        "local all all trust",
        "host all all 127.0.0.1/32 trust",
        "host replication all 127.0.0.1/32 trust",
      ],
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
    },
  };
  writeFileSync(config, JSON.stringify(settings));
  const patroni = background([...notRoot, join(python, "patroni"), config]);
  const is = (role) =>
    fetch(`http://127.0.0.1:${apiPort}/${role}`).then(
      ({ ok }) => ok,
      () => false,
    );
  const psql = (query) => [
    join(postgres, "psql"),
    "-X",
    "-h",
    "127.0.0.1",
    "-p",
    `${port}`,
    "-U",
    "postgres",
    "-Atc",
    query,
  ];
  const eventually = (what, holds) =>
    until(
      `${name} ${what}`,
      async () => (await holds()) || Bun.sleep(200),
      120_000,
      () => patroni.log().slice(-4000),
    );
  /** PostgreSQL outlives its Patroni. */
  const crash = async () => {
    await patroni.kill();
    await run([...notRoot, join(postgres, "pg_ctl"), "stop", "-m", "immediate", "-D", join(folder, "data")]);
  };
  return {
    is,
    crash,
    log: patroni.log,
    sql: async (query) => (await outputOf(psql(query))).trim(),
    ctl: (...words) => outputOf([join(python, "patronictl"), "-c", config, ...words]),
    becomes: (role) => eventually(`is ${role}`, () => is(role)),
    has: (rows) =>
      eventually(
        `has ${rows}`,
        async () =>
          (await run(psql("select string_agg(n::text, ',' order by n) from t"))).stdout.trim() === rows,
      ),
    [Symbol.asyncDispose]: crash,
  };
}

test("Patroni survives the death of kvraft's leader, switches over, and fails over", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  const client = cluster.client({ timeoutMs: 30_000 });
  const leaderKey = "/service/test/leader";
  await using one = startPatroni(cluster, "one");
  await one.becomes("primary");
  await using two = startPatroni(cluster, "two");
  await two.becomes("replica");
  await one.sql("create table t as select 1 as n");
  await two.has("1");

  // Patroni talks to one member at a time, so each member dies once, as the leader. All of it outlasts the lease.
  const held = await client.getRecord(leaderKey);
  for (const { nodeId } of await cluster.status()) {
    await client.transferLeadership(nodeId);
    const leader = await cluster.awaitLeader();
    await cluster.kill9(leader);
    for (let second = 0; second < ttl / 2; second++) {
      expect([await one.is("primary"), await two.is("primary")]).toEqual([true, false]);
      await Bun.sleep(1000);
    }
    cluster.restart(leader);
    await cluster.awaitCaughtUp(leader);
  }
  expect(await client.getRecord(leaderKey)).toMatchObject({ created: held!.created, lease: held!.lease });
  expect(one.log()).not.toMatch(/demot/i);
  expect(two.log()).not.toMatch(/promot/i);

  expect(await one.ctl("switchover", "--leader", "one", "--candidate", "two", "--force")).toContain(
    "Successfully switched over",
  );
  await two.becomes("primary");
  await one.becomes("replica");
  expect(await client.get(leaderKey)).toBe("two");
  await until("two takes writes", async () => (await two.sql("select pg_is_in_recovery()")) === "f");
  await two.sql("insert into t values (2)");
  await one.has("1,2");

  await two.crash();
  await one.becomes("primary");
  await until("one takes writes", async () => (await one.sql("select pg_is_in_recovery()")) === "f");
  await one.sql("insert into t values (3)");
  await one.has("1,2,3");
  expect(await client.get(leaderKey)).toBe("one");
});
