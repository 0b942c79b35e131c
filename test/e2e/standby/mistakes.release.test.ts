// Goal: an operator's mistake loses nothing, and gets its cause and the way out.
import { afterAll, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  nameSource,
  patient,
  prints,
  recordsOf,
  restartAll,
  Sites,
  says,
  setVariables,
  startAll,
  wipe,
} from "./sites.ts";

afterAll(cleanUp);

const staleOf = async (client, key) => (await client.getStale(key)).value?.valueText;

function awaitLog(cluster, pattern: RegExp) {
  return until(
    `${pattern} in the log`,
    () => pattern.test(cluster.logOf(0)),
    60_000,
    () => cluster.logOf(0),
  );
}

test("the setting on a cluster with data changes nothing, and the status says so", async () => {
  await using sites = new Sites();
  await using other = await Cluster.start({ nodes: 1 });
  await sites.start();
  const client = other.client(patient);
  await client.put("own", "1");
  nameSource(other, sites.source);
  await restartAll(other);
  await client.put("own", "2");
  expect((await recordsOf(client)).map(({ keyText }) => keyText)).toEqual(["own"]);
  expect(await other.cli(["status"])).toMatchObject(prints(0, /standby\.of[\s\S]*aside/));
});

test("a cluster that is its own source under another name says so, and forms nothing", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const [port] = cluster.ports;
  setVariables(cluster, {
    KVRAFT_LISTEN: `127.0.0.1:${port}`,
    KVRAFT_STANDBY_OF: `kvraft://localhost:${port}`,
  });
  const [{ configPath, environment }] = cluster.servers;
  expect(await kvraft(["server", configPath], { env: environment })).toMatchObject(
    says(2, "an address of this cluster"),
  );
  const routes = join(cluster.directory, "routes.json");
  writeFileSync(routes, JSON.stringify({ [port + 1]: port }));
  setVariables(cluster, { KVRAFT_TEST_ROUTES: routes, KVRAFT_STANDBY_OF: `kvraft://127.0.0.1:${port + 1}` });
  startAll(cluster);
  await awaitLog(cluster, /names another cluster than this one/);
  expect(await cluster.status()).toMatchObject([{ role: "waiting" }]);
});

test("an emptied source halts it with its data, and --force works beside that source", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atStandby } = await sites.start();
  await wipe(source);
  startAll(source);
  await source.client(patient).put("other", "1");
  expect(await awaitTrouble(standby, "halted")).toMatch(/emptied.*promote --force/);
  expect(await standby.cli(["status"])).toMatchObject(prints(0, /\): halted,/));
  expect(await standby.cli(["get", "seeded"])).toMatchObject(says(4, "halted"));
  expect(await standby.cli(["standby", "verify"])).toMatchObject(says(4, /standby promote.* aside/));
  expect(await standby.cli(["list", "--stale"])).toMatchObject(prints(0, "seeded"));
  expect(await staleOf(atStandby, "seeded")).toBe("1");
  expect(await standby.cli(["standby", "promote", "--yes"])).toMatchObject(says(4, "--force"));
  expect(await standby.cli(["standby", "promote", "--yes", "--force"])).toMatchObject({ code: 0 });
  expect((await recordsOf(atStandby)).map(({ keyText }) => keyText)).toEqual(["seeded"]);
});

test("an emptied source that names its standby is told how to get its data back", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  await sites.start();
  await wipe(source);
  nameSource(source, standby);
  startAll(source);
  await awaitLog(source, /If another site is the primary.*If none is.*help standby promote.*promote --force/);
  expect(await kvraft(["help", "standby", "promote"])).toMatchObject(
    prints(0, /Before a failover:.*promoted.*newer.*export\s+FILE.*Stop all servers/s),
  );
  await killAll(source);
  expect(await standby.cli(["standby", "promote", "--yes", "--force"])).toMatchObject(
    prints(0, /another site has been promoted.*\npromoted:.*return as a standby/s),
  );
  startAll(source);
  await awaitFollowing(source);
  expect(await staleOf(source.client(patient), "seeded")).toBe("1");
});

test("a restored source halts it, and it is seeded again from empty directories", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  const backup = join(temporaryDirectory(), "backup");
  await source.cli(["snapshot", "save", backup]);
  await atSource.put("later", "1");
  await atStandby.get("later");
  await wipe(source);
  expect(await kvraft(["snapshot", "restore", backup, source.servers[0].configPath])).toMatchObject({
    code: 0,
  });
  startAll(source);
  expect(await awaitTrouble(standby, "halted")).toMatch(
    /restored.*help standby promote.*move their data directories aside/,
  );
  await restartAll(standby);
  await awaitTrouble(standby, "halted");
  expect(await staleOf(atStandby, "later")).toBe("1");
  await wipe(standby);
  startAll(standby);
  await awaitFollowing(standby);
  expect(await recordsOf(standby.client(patient))).toEqual(await recordsOf(source.client(patient)));
});

/** Starts both sites, and copies the source's disk before a write that reaches the standby. */
async function startWithOutdatedCopy(sites) {
  const { source } = sites;
  const { atSource, atStandby } = await sites.start();
  const copy = join(temporaryDirectory(), "copy");
  await source.stop(0);
  cpSync(source.dataDir(0), copy, { recursive: true });
  startAll(source);
  await atSource.put("k", "lost");
  await atStandby.get("k");
  return { atStandby, copy };
}

test("a source that is set back to a copy of its disk halts it, also when the revisions have caught up", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atStandby, copy } = await startWithOutdatedCopy(sites);
  await killAll(standby);
  await wipe(source);
  cpSync(copy, source.dataDir(0), { recursive: true });
  startAll(source);
  const again = source.client(patient);
  for (let count = 0; count < 20; count++) await again.put("k", "other");
  startAll(standby);
  expect(await awaitTrouble(standby, "diverged")).toContain("move their data directories aside");
  expect(await staleOf(atStandby, "k")).toBe("lost");
  const verified = await standby.cli(["standby", "verify"]);
  expect(verified).toMatchObject(prints(1, /^value +k\ndifferent: 1 key;/));
  expect(verified).toMatchObject(says(1, /has halted.*standby promote/));
  const { stdout } = await standby.cli(["standby", "verify", "-o", "json"]);
  expect(JSON.parse(stdout)).toMatchObject({ equal: false, differing: [{ key: "k", difference: "value" }] });
});

test("verify names the halt if a reverted source lacks the revision, and the standby's keys can be saved", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { copy } = await startWithOutdatedCopy(sites);
  await wipe(source);
  cpSync(copy, source.dataDir(0), { recursive: true });
  startAll(source);
  await awaitTrouble(standby, "diverged");
  expect(await standby.cli(["standby", "verify"])).toMatchObject(says(4, /has halted.*standby promote/));
  expect(await standby.cli(["export", "--stale", `${copy}.jsonl`])).toMatchObject({ code: 0 });
  expect(await Bun.file(`${copy}.jsonl`).text()).toContain('"lost"');
});

test("a cut beyond the source's history halts it", async () => {
  await using sites = new Sites();
  const { atSource, atStandby } = await sites.start();
  await killAll(sites.standby);
  await atSource.delete("seeded");
  await atSource.compact(await atSource.put("k", "v"));
  startAll(sites.standby);
  expect(await awaitTrouble(sites.standby, "diverged")).toMatch(
    /compacted.*move their data directories aside/,
  );
  expect(await staleOf(atStandby, "seeded")).toBe("1");
});

test("a value beyond its limit halts it with the key and the setting, until the limit is raised", async () => {
  await using sites = new Sites({}, { limits: { valueBytes: "1KiB" } });
  const { standby } = sites;
  const { atSource, atStandby } = await sites.start();
  await atSource.put("large", "v".repeat(2_000));
  expect(await awaitTrouble(standby, "halted")).toMatch(/large.*limits\.valueBytes/);
  expect(await standby.cli(["standby", "promote", "--yes"])).toMatchObject({ code: 4 });
  expect(await standby.cli(["standby", "verify"])).toMatchObject(says(4, /equal.*limits\.valueBytes/));
  expect((await atStandby.standby.plan()).warnings).toEqual([expect.stringContaining("still runs")]);
  await atSource.put("still", "the primary");
  standby.configure(0, undefined, {});
  await restartAll(standby);
  await awaitFollowing(standby);
  expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
});

test("a wrong clock at the standby ends nothing early, and does not falsify the lag", async () => {
  await using sites = new Sites();
  const ahead = join(sites.standby.directory, "ahead");
  writeFileSync(ahead, `${2 * 3_600_000}`);
  setVariables(sites.standby, { KVRAFT_TEST_CLOCK: ahead });
  const { atSource, atStandby } = await sites.start((client) =>
    client.put("seeded", "1", { ttlMs: 3_600_000 }),
  );
  await atSource.put("followed", "1", { ttlMs: 3_600_000 });
  await awaitFollowing(sites.standby);
  expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  expect(await atStandby.count()).toBe(2);
  expect((await atStandby.standby.plan()).obstacle).toMatch(/clocks .* apart.*correct/);
  await killAll(sites.source);
  const { warnings } = await atStandby.standby.plan();
  const [, shown] = /clock, which shows (\S+);/.exec(`${warnings}`) ?? [];
  expect(Date.parse(shown) - Date.now()).toBeGreaterThan(3_600_000);
});

test("--force tells no age if the standby has restarted with a clock that is behind", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  await sites.start();
  await Promise.all([killAll(standby), killAll(source)]);
  const behind = join(standby.directory, "behind");
  writeFileSync(behind, `${-2 * 3_600_000}`);
  setVariables(standby, { KVRAFT_TEST_CLOCK: behind });
  startAll(standby);
  expect(await standby.cli(["standby", "promote", "--yes", "--force"], patient)).toMatchObject(
    prints(0, "An unknown number of writes may be lost"),
  );
});

test.each([
  ["PASSWORDFILE", "missing", /standby\.passwordFile/],
  ["PASSWORDFILE", "empty", /standby\.passwordFile/],
  ["PASSWORDFILE", "lines", /standby\.passwordFile/],
  ["CA", "missing", /missing/],
  ["CA", "lines", /lines/],
])("the check and the start refuse %s when the file is %s", async (setting, name, pattern) => {
  await using sites = new Sites();
  const {
    directory,
    servers: [{ configPath, environment }],
  } = sites.standby;
  for (const [file, content] of Object.entries({ good: "secret", empty: "", lines: "secret\nsecret\n" }))
    writeFileSync(join(directory, file), content);
  const login = { KVRAFT_STANDBY_USER: "u", KVRAFT_STANDBY_PASSWORDFILE: "good" };
  const env = { ...environment, ...login, [`KVRAFT_STANDBY_${setting}`]: name };
  for (const flags of [["--check-config"], []]) {
    const outcome = await kvraft(["server", configPath, ...flags], { env, cwd: directory });
    expect(outcome).toMatchObject(says(2, pattern));
    expect(outcome.stderr).not.toContain("secret");
  }
});

test("a standby that is forced to a new cluster keeps its role and its position", async () => {
  await using sites = new Sites({}, { nodes: 3 });
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  await atStandby.get("seeded");
  await standby.awaitEqual();
  await killAll(standby);
  const revision = await atSource.put("meanwhile", "1");
  standby.servers[1].start(["--force-new-cluster"]);
  const survivor = standby.client(patient, [standby.ports[1]]);
  expect(await survivor.getRecord("meanwhile")).toMatchObject({ modified: revision });
  await expect(survivor.put("k", "v")).rejects.toMatchObject({ code: "ErrStandby" });
  expect(await survivor.standby.promote()).toMatchObject({ role: "primary", revision });
  await awaitRole(source, "the fence", ({ role }) => role === "fenced");
});
