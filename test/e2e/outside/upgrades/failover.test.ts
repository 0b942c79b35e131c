// Goal: the mark of a failover needs no new feature level, and 0.15.0 at either site never stops the wrong primary.
import { afterAll, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import {
  awaitRole,
  awaitTrouble,
  killAll,
  prints,
  promoteBehindCut,
  says,
  startAll,
  startPair,
} from "../../standby/sites.ts";
import { programOf } from "../release-programs.ts";

afterAll(cleanUp);

const atLevel8 = { levelMax: 8 };

async function restartWith(cluster, program: string): Promise<void> {
  await killAll(cluster);
  for (const server of cluster.servers) server.binary = program;
  startAll(cluster);
}

const awaitFence = (cluster) => awaitRole(cluster, "its fence", ({ role }) => role === "fenced");

test("a successor that has gone back to 0.15.0 keeps the mark, and a running primary yields to it", async () => {
  await using pair = await startPair({}, { settings: atLevel8 });
  pair.isCut = true;
  await pair.atStandby.standby.promote({ force: true });
  await restartWith(pair.standby, await programOf("0.15.0"));
  pair.isCut = false;
  await awaitFence(pair.source);
});

test("a standby of 0.15.0 refuses a drill, and its forced promotion leaves a running primary alone", async () => {
  await using pair = await startPair({ standby: await programOf("0.15.0") }, { settings: atLevel8 });
  expect(await promoteBehindCut(pair, "--drill")).toMatchObject(says(4, "before 0.16.0"));
  expect(await promoteBehindCut(pair)).toMatchObject(prints(0, "fences itself only when it restarts"));
  await awaitTrouble(pair.source, "two primaries");
  await pair.atSource.put("k", "v");
});

test("a split brain that a primary of 0.15.0 has reported stays after its upgrade", async () => {
  await using pair = await startPair({ source: await programOf("0.15.0") });
  expect(await promoteBehindCut(pair)).toMatchObject({ code: 0 });
  await awaitTrouble(pair.source, "two primaries");
  await restartWith(pair.source, binary);
  await pair.source.awaitStatus("a probe", ([{ warnings }]) => /promoted by force/.test(`${warnings}`));
  await pair.atSource.put("k", "v");
});

test("a primary of 0.15.0 that restarts yields to a failover, and not to a drill", async () => {
  for (const flag of ["--failover", "--drill"]) {
    await using pair = await startPair({ source: await programOf("0.15.0") });
    await killAll(pair.source);
    expect(await promoteBehindCut(pair, flag)).toMatchObject({ code: 0 });
    startAll(pair.source);
    await (flag === "--drill" ? awaitTrouble(pair.source, "two primaries") : awaitFence(pair.source));
  }
});
