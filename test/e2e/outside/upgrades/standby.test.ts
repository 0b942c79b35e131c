// Goal: a switchover and a failover work with version 0.9.0 at either site, and 0.9.0 can take a site back afterwards.
import { afterAll, describe, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  nameSource,
  patient,
  recordsOf,
  Sites,
  startAll,
} from "../../standby/sites.ts";
import { programOf } from "../release-programs.ts";

afterAll(cleanUp);

const promote = async (cluster, ...flags) =>
  expect(await cluster.cli(["standby", "promote", "--yes", ...flags], patient)).toMatchObject({ code: 0 });

async function restartWith(cluster, program): Promise<void> {
  await killAll(cluster);
  for (const server of cluster.servers) server.binary = program;
  startAll(cluster);
}

describe.each(["source", "standby"])("with 0.9.0 as the %s", (older) => {
  async function startSites() {
    const sites = new Sites();
    for (const server of sites[older].servers) server.binary = await programOf("0.9.0");
    const clients = await sites.start();
    nameSource(sites.source, sites.standby);
    await killAll(sites.source);
    startAll(sites.source);
    return Object.assign(sites, clients);
  }

  test("the sites are switched over and back, also after both have gone back to 0.9.0", async () => {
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
        await restartWith(site, await programOf("0.9.0"));
    }
    await awaitFollowing(standby);
    expect(await recordsOf(atStandby)).toHaveLength(5);
    expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  });

  test("after a failover, an old primary of today is fenced, and one of 0.9.0 is reported", async () => {
    await using sites = await startSites();
    const { source, standby, atSource, atStandby } = sites;
    await killAll(source);
    await promote(standby, "--force");
    await atStandby.put("new", "1");
    startAll(source);
    if (older === "source") {
      await awaitTrouble(standby, "two primaries");
      await standby.awaitStatus("both sides", ([{ warnings }]) =>
        /by force at.*version 0\.9\.0/.test(`${warnings}`),
      );
      return;
    }
    await awaitRole(source, "its fence", ({ role }) => role === "fenced");
    // Under 0.9.0 the fence holds, and does not lead to following without a seed.
    await restartWith(source, await programOf("0.9.0"));
    await awaitRole(source, "a halt", ({ trouble }) => trouble?.text.includes("cannot follow"));
    await expect(atSource.put("stale", "1")).rejects.toMatchObject({ code: "ErrFenced" });
    await restartWith(source, binary);
    await awaitRole(source, "its explanation", ({ trouble }) => trouble?.text.includes("has fenced itself"));
  });
});

test("members of both releases agree on the state of a cluster that has noted its promotion", async () => {
  await using sites = new Sites({}, { nodes: 3, limits: { agreementEntries: 16 } });
  const { standby } = sites;
  standby.servers[2].binary = await programOf("0.9.0");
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
