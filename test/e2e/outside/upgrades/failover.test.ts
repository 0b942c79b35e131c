// Goal: neither the previous release at either site nor the data of 0.15.0 ever stops the wrong primary.
import { afterAll, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import {
  awaitRole,
  awaitTrouble,
  killAll,
  patient,
  promoteBehindCut,
  startAll,
  startPair,
} from "../../standby/sites.ts";
import { floorRelease, notFinalized, programOf, retiredRelease } from "../release-programs.ts";

afterAll(cleanUp);

async function restartWith(cluster, program: string): Promise<void> {
  await killAll(cluster);
  for (const server of cluster.servers) server.binary = program;
  startAll(cluster);
}

const awaitFence = (cluster) => awaitRole(cluster, "its fence", ({ role }) => role === "fenced");

test("a successor that has gone back to the previous release keeps the mark, and a running primary yields to it", async () => {
  await using pair = await startPair({}, { settings: notFinalized });
  pair.isCut = true;
  await pair.atStandby.standby.promote({ force: true });
  await restartWith(pair.standby, await programOf(floorRelease));
  pair.isCut = false;
  await awaitFence(pair.source);
});

test("a primary that restarts yields to the unmarked promotion that 0.15.0 has stored", async () => {
  const retired = await programOf(retiredRelease);
  await using pair = await startPair({ source: retired, standby: retired });
  await killAll(pair.source);
  const words = ["standby", "promote", "--yes", "--force"];
  expect(await pair.standby.cli(words, { ...patient, binary: retired })).toMatchObject({ code: 0 });
  await restartWith(pair.standby, binary);
  expect(await pair.atStandby.standby.plan()).not.toContainKey("isFailover");
  await restartWith(pair.source, binary);
  await awaitFence(pair.source);
});

test("a split brain that a primary of 0.15.0 has reported stays after its upgrade", async () => {
  const [source, standby] = [await programOf(retiredRelease), await programOf(floorRelease)];
  await using pair = await startPair({ source, standby });
  expect(await promoteBehindCut(pair)).toMatchObject({ code: 0 });
  await awaitTrouble(pair.source, "two primaries");
  await restartWith(pair.source, binary);
  await pair.source.awaitStatus("a probe", ([{ warnings }]) => /promoted by force/.test(`${warnings}`));
  await pair.atSource.put("k", "v");
});

test("a primary of the previous release that restarts yields to a failover, and not to a drill", async () => {
  for (const flag of ["--failover", "--drill"]) {
    await using pair = await startPair({ source: await programOf(floorRelease) });
    await killAll(pair.source);
    expect(await promoteBehindCut(pair, flag)).toMatchObject({ code: 0 });
    startAll(pair.source);
    await (flag === "--drill" ? awaitTrouble(pair.source, "two primaries") : awaitFence(pair.source));
  }
});
