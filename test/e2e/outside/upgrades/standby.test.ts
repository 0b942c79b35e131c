// Goal: a switchover works with the previous release at either site, which can take a site back afterwards.
import { afterAll, describe, expect, test } from "bun:test";
import { supportedLevel } from "../../../../src/wire/feature-level.ts";
import { binary, kvraft } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import {
  awaitFollowing,
  killAll,
  nameSource,
  patient,
  recordsOf,
  Sites,
  startAll,
} from "../../standby/sites.ts";
import { floorRelease, notFinalized, programOf } from "../release-programs.ts";

afterAll(cleanUp);

const promote = async (cluster, ...flags) =>
  expect(await cluster.cli(["standby", "promote", "--yes", ...flags], patient)).toMatchObject({ code: 0 });

async function restartWith(cluster, program): Promise<void> {
  await killAll(cluster);
  for (const server of cluster.servers) server.binary = program;
  startAll(cluster);
}

describe.each(["source", "standby"])("with the previous release as the %s", (older) => {
  async function startSites() {
    const sites = new Sites({ settings: notFinalized });
    for (const server of sites[older].servers) server.binary = await programOf(floorRelease);
    const clients = await sites.start();
    nameSource(sites.source, sites.standby);
    await killAll(sites.source);
    startAll(sites.source);
    return Object.assign(sites, clients);
  }

  test("the sites are switched over and back, also after both have gone back to the previous release", async () => {
    await using sites = await startSites();
    const { source, standby, atSource, atStandby } = sites;
    for (const round of [1, 2]) {
      await atSource.put(`before ${round}`, "1");
      await awaitFollowing(standby);
      await promote(standby);
      await atStandby.put(`between ${round}`, "1");
      await awaitFollowing(source);
      await promote(source);
      for (const site of round === 1 ? [source, standby] : [])
        await restartWith(site, await programOf(floorRelease));
    }
    await awaitFollowing(standby);
    expect(await recordsOf(atStandby)).toHaveLength(5);
    expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  });
});

test("a source does not finalize by itself while a standby of the previous release follows it", async () => {
  await using sites = new Sites({ settings: { upgrade: { finalizeAfter: "8s" } } }, {});
  const { source, standby } = sites;
  for (const site of [source, standby]) site.servers[0].binary = await programOf(floorRelease);
  const { atSource } = await sites.start();
  await restartWith(source, binary);
  await awaitFollowing(standby);
  await Bun.sleep(12_000);
  expect((await atSource.status())[0].level).toBe(notFinalized.levelMax);
  await restartWith(standby, binary);
  await source.awaitStatus("the finalization", ([{ level }]) => level === supportedLevel);
});

test("members of both releases agree on the state of a cluster that has noted its promotion", async () => {
  await using sites = new Sites({ settings: notFinalized }, { nodes: 3, limits: { agreementEntries: 16 } });
  const { standby } = sites;
  standby.servers[2].binary = await programOf(floorRelease);
  const { atStandby } = await sites.start();
  const [first, , older] = await atStandby.status();
  await atStandby.transferLeadership(first.nodeId);
  await promote(standby);
  await atStandby.transferLeadership(older.nodeId);
  expect((await atStandby.standby.detach()).leases).toBe(0);
  for (let at = 0; at < 100; at++) await atStandby.put("k", `${at}`);
  expect(await standby.cli(["health", "--wait", "60s"], patient)).toMatchObject({ code: 0 });
  expect(standby.servers.map(({ isRunning }) => isRunning)).toEqual([true, true, true]);
});

test.each(["standby", "source"])(
  "a standby and a chain of backups go on through the finalization, first of the %s",
  async (first) => {
    const to = temporaryDirectory();
    await using sites = new Sites({ settings: { backup: { to, continuous: "200ms" } } }, {});
    const { source, standby } = sites;
    for (const site of [source, standby]) site.servers[0].binary = await programOf(floorRelease);
    const { atSource, atStandby } = await sites.start();
    const levels = async () => [(await atSource.status())[0].level, (await atStandby.status())[0].level];
    const write = async (key) => {
      const revision = await atSource.put(key, "1");
      await until("the standby has it", async () => (await atStandby.getStale(key)).value !== undefined);
      await source.awaitStatus("its backup", ([{ backup }]) => backup?.savedRevision >= revision);
    };
    await write("before the upgrade");
    for (const site of [standby, source]) await restartWith(site, binary);
    await write("after the upgrade");
    expect(await levels()).toEqual([notFinalized.levelMax, notFinalized.levelMax]);

    for (const site of first === "standby" ? [standby, source] : [source, standby]) {
      expect(await site.cli(["upgrade", "finalize", "--yes"], patient)).toMatchObject({ code: 0 });
      await write(`after the finalization of ${site.endpoints}`);
    }
    expect(await levels()).toEqual([supportedLevel, supportedLevel]);
    const records = await recordsOf(atSource);
    expect(await recordsOf(atStandby)).toEqual(records);

    await using restored = new Cluster({ nodes: 1 });
    const outcome = await kvraft(["snapshot", "restore", to, restored.servers[0].configPath]);
    expect(outcome.code, outcome.stderr).toBe(0);
    restored.restart(0);
    expect(await recordsOf(restored.client(patient))).toEqual(records);
    expect((await restored.status())[0].level).toBe(supportedLevel);
  },
);
