import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseBackupName } from "../../../src/backup/backup-name.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { putMany } from "../../support/put-many.ts";
import { until } from "../../support/wait.ts";
import { enableUsers, makeClusterCertificate, worker } from "../cluster-security.ts";
import { awaitRepaired, damageLog, damageManifest, damageTables, wipe } from "../directory-losses.ts";
import { smallLimits } from "../small-limits.ts";

// Goal: servers with `rejoin` need no person when a directory is lost or corrupt. Method: the binary, on real files.

afterAll(cleanUp);

const limits = { memtableBytes: "64KiB" };
// Values of this size give the files heads, and blocks that span pages.
const ballast = { name: "ballast", count: 300, keys: 300, valueBytes: 5000 };

async function formed(settings, options = {}, environment = {}) {
  const cluster = new Cluster({ limits, settings, ...options });
  for (const server of cluster.servers) {
    server.environment = environment;
    server.start();
  }
  expect(await cluster.cli(["form", "--timeout", "30s"])).toMatchObject({ code: 0 });
  await putMany([cluster.client({ timeoutMs: 20_000 })], ballast);
  await awaitRepaired(cluster);
  return cluster;
}

/** Writes new keys until `end`, which returns those that were acknowledged. */
function load(cluster) {
  const client = cluster.client({ timeoutMs: 30_000 });
  const acknowledged = [];
  let isOver = false;
  const lane = async (name) => {
    for (let at = 0; !isOver && at < 20_000; at++) {
      await client.put(`load/${name}/${at}`, "x".repeat(200));
      acknowledged.push(`load/${name}/${at}`);
      await Bun.sleep(10);
    }
  };
  const lanes = Promise.all(["a", "b", "c"].map(lane));
  return {
    async end() {
      isOver = true;
      await lanes;
      return acknowledged;
    },
  };
}

const whileDown = (harm) => async (cluster, index) => {
  await cluster.kill9(index);
  harm(cluster.dataDir(index));
  cluster.restart(index);
};
const whileRunning = (harm) => (cluster, index) => {
  cluster.pause(index);
  harm(cluster.dataDir(index));
  cluster.resume(index);
};

/** Harms a server of a healthy cluster, and waits until it is a new member. */
async function awaitMended(cluster, index, harm) {
  const oldId = (await awaitRepaired(cluster))[index];
  await harm(cluster, index);
  const isNew = (nodes) => nodes[index].clusterId !== undefined && nodes[index].nodeId !== oldId;
  await cluster.awaitStatus(`server ${index} is a new member`, isNew, 60_000, () =>
    cluster.logOf(index).slice(-2000),
  );
}

test("ten directories are wiped or corrupt in turn, under load, and no acknowledged write is lost", async () => {
  await using cluster = await formed({ rejoin: true, scrub: { every: "500ms" } });
  const writers = load(cluster);
  const harms = [
    whileDown(wipe),
    whileRunning(damageTables),
    whileDown(damageLog),
    whileRunning(wipe),
    whileDown(damageManifest),
  ];
  for (let round = 0; round < 10; round++) await awaitMended(cluster, round % 3, harms[round % harms.length]);
  const ids = await awaitRepaired(cluster);
  const acknowledged = await writers.end();
  await cluster.awaitEqual();
  const client = cluster.client();
  const { members } = await client.members();
  expect(members.map(({ nodeId, role }) => `${nodeId} ${role}`).sort()).toEqual(
    ids.map((id) => `${id} voter`).sort(),
  );
  expect(await client.count({ prefix: "load/" })).toBe(acknowledged.length);
  expect(existsSync(join(cluster.dataDir(0), "set-aside", "identity"))).toBe(true);
  expect((await cluster.cli(["status"])).stdout).toContain("had lost its data directory, and rejoined at");
  expect((await cluster.cli(["form"])).stdout).toContain("exists already; nothing has changed");
  process.stdout.write(`${acknowledged.length} writes were acknowledged during ten losses\n`);
}, 300_000);

describe("a wiped follower and a corrupt leader are repaired", () => {
  const settings = { rejoin: true, scrub: { every: "500ms" } };

  async function loseBoth(cluster) {
    await awaitMended(cluster, ((await cluster.awaitLeader()) + 1) % 3, whileDown(wipe));
    await awaitRepaired(cluster);
    await awaitMended(cluster, await cluster.awaitLeader(), whileRunning(damageTables));
    await awaitRepaired(cluster);
    expect(await cluster.client({ timeoutMs: 20_000 }).count({ prefix: ballast.name })).toBe(ballast.keys);
  }

  test("with mutual TLS and users", async () => {
    await using cluster = await formed(settings, { tls: await makeClusterCertificate() });
    await enableUsers(cluster);
    await loseBoth(cluster);
    expect(await cluster.client({ timeoutMs: 20_000, ...worker }).put("after", "all")).toBeGreaterThan(0);
  });

  test("on slow disks", async () => {
    const slow = join(temporaryDirectory(), "slow");
    await using cluster = await formed(settings, {}, { KVRAFT_TEST_SLOW: slow });
    writeFileSync(slow, "");
    await loseBoth(cluster);
  }, 300_000);

  test("over the quota", async () => {
    await using cluster = await formed(settings, { limits: smallLimits });
    for (const [index, server] of cluster.servers.entries()) {
      cluster.configure(index, undefined, { settings, limits: { ...smallLimits, quotaBytes: "512KiB" } });
      server.signal("SIGHUP");
    }
    const awaitExceeded = () =>
      cluster.awaitStatus("exceeded quotas", (nodes) => nodes.every((node) => node.isOverQuota));
    await awaitExceeded();
    await loseBoth(cluster);
    await awaitExceeded();
    await expect(cluster.client({ timeoutMs: 20_000 }).put("after", "all")).rejects.toMatchObject({
      code: "ErrQuota",
    });
  });

  test("while the cluster makes backups, which all stay sound", async () => {
    const to = temporaryDirectory();
    await using cluster = await formed(settings, { backup: { to, every: "1s", keep: 1000 } });
    await loseBoth(cluster);
    const revision = await cluster.client({ timeoutMs: 20_000 }).put("after", "all");
    const names = () => readdirSync(to).filter((name) => parseBackupName(name) !== undefined);
    await until(
      "a backup of the last write",
      () => names().some((name) => parseBackupName(name).revision >= revision),
      60_000,
    );
    for (const name of names())
      expect(await kvraft(["snapshot", "inspect", join(to, name)])).toMatchObject({ code: 0 });
  });
});

test("scrub says which server is corrupt, and without rejoin changes nothing", async () => {
  await using cluster = await formed({});
  const sound = await cluster.cli(["scrub"]);
  expect([sound.code, sound.stdout.match(/ sound /g)?.length]).toEqual([0, 3]);
  const leader = await cluster.awaitLeader();
  const [damaged, away] = [(leader + 1) % 3, (leader + 2) % 3];
  await cluster.stop(away);
  expect((await cluster.cli(["scrub"])).code).toBe(3);
  damageLog(cluster.dataDir(damaged));
  const found = await cluster.cli(["scrub"]);
  expect(found.code, found.stdout).toBe(1);
  expect(found.stdout).toMatch(new RegExp(`${cluster.address(damaged)} +damaged .*\\.log`));
  expect(existsSync(join(cluster.dataDir(damaged), "set-aside"))).toBe(false);
});

test("init --rejoin makes a key, which the next server takes", async () => {
  const [cwd, other] = [temporaryDirectory(), temporaryDirectory()];
  const flags = ["--servers", "10.0.0.1,10.0.0.2,10.0.0.3", "--rejoin", "--yes"];
  const first = await kvraft(["init", ...flags, "--me", "0"], { cwd });
  expect(first.stderr).toContain("all servers need this same file");
  expect(first.stdout).toContain("kvraft form\n");
  const key = join(cwd, "cluster.key");
  expect(statSync(key).mode & 0o777).toBe(0o600);
  expect((await kvraft(["init", ...flags, "--me", "1", "--cluster-key", key], { cwd: other })).code).toBe(0);
  expect(readFileSync(join(other, "kvraft.yml"), "utf8")).toContain("rejoin: true");
  expect((await kvraft(["server", "kvraft.yml", "--check-config"], { cwd: other })).code).toBe(0);
  const again = await kvraft(["init", "second.yml", ...flags, "--me", "0"], { cwd });
  expect([again.code, again.stderr]).toEqual([2, expect.stringContaining("add --cluster-key")]);
});
