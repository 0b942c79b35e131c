// Goal: a cluster that the previous release has left at the level of the retired one is upgraded and rolled back, and the
// retired release is refused. Method: the real programs of both releases.
import { afterAll, expect, test } from "bun:test";
import { minClusterLevel, supportedLevel } from "../../../../src/wire/feature-level.ts";
import { binary } from "../../../support/processes/binary.ts";
import { Cluster } from "../../../support/processes/cluster.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { floorRelease, programOf, retiredRelease } from "../release-programs.ts";

afterAll(cleanUp);

const [retired, previous] = [await programOf(retiredRelease), await programOf(floorRelease)];
const tooOld = `is too old; upgrade it to ${floorRelease} or later`;

async function startRetired(): Promise<Cluster> {
  const cluster = new Cluster();
  for (const server of cluster.servers) Object.assign(server, { binary: retired }).start();
  await cluster.client({ timeoutMs: 60_000 }).put("old", "1");
  return cluster;
}

async function restart(cluster: Cluster, indexes: number[], program: string): Promise<void> {
  for (const index of indexes) {
    await cluster.stop(index);
    Object.assign(cluster.servers[index], { binary: program }).start();
    await cluster.awaitCaughtUp(index);
  }
}

/** Returns what `upgrade status` prints below its table, once all members answer. */
async function notesOf(cluster: Cluster): Promise<string> {
  const { stdout } = await until("all members answer", async () => {
    const outcome = await cluster.cli(["upgrade", "status"]);
    return outcome.code === 0 && outcome;
  });
  return stdout.split("\n\n")[1].replaceAll("\n  ", " ");
}

test("a cluster that was never finalized is upgraded, rolled back, and finalized in one step", async () => {
  await using cluster = await startRetired();
  await restart(cluster, [0, 1, 2], previous);
  expect(await notesOf(cluster)).toContain(`rollback: possible to ${retiredRelease}, until 2`);

  await restart(cluster, [0], binary);
  expect(await notesOf(cluster)).toMatch(
    new RegExp(
      `remaining members: .*\nrollback: possible to ${floorRelease}, until the upgrade is finalized\n`,
    ),
  );
  await restart(cluster, [1, 2], binary);
  expect(await notesOf(cluster)).toMatch(
    new RegExp(
      `level: ${minClusterLevel};.* to ${supportedLevel}\nrollback: possible to ${floorRelease}, until 2`,
    ),
  );
  const patiently = ["--timeout", "60s"];
  expect(await cluster.cli(["put", "new", "2", ...patiently], { binary: previous })).toMatchObject({
    code: 0,
  });
  const refusal = await cluster.cli(["get", "old"], { binary: retired });
  expect(refusal.stderr).toContain(`This client ${tooOld}`);

  await restart(cluster, [0, 1, 2], previous);
  expect((await cluster.cli(["get", "new", ...patiently], { binary: previous })).stdout).toStartWith("2");
  await restart(cluster, [0, 1, 2], binary);
  await until(
    "the finalization",
    async () => (await cluster.cli(["upgrade", "finalize", "--yes"])).code === 0,
  );
  expect(await notesOf(cluster)).toContain(`level: ${supportedLevel}; there is nothing to finalize`);
  expect(await cluster.client({ timeoutMs: 60_000 }).get("old")).toBe("1");
}, 600_000);

test("members of the retired release are refused and keep serving, and an upgrade of all takes their data over", async () => {
  await using cluster = await startRetired();
  await cluster.stop(0);
  Object.assign(cluster.servers[0], { binary }).start();
  await until("a member is refused", () =>
    [1, 2].some((index) => cluster.logOf(index).includes(`This peer ${tooOld}`)),
  );
  expect(await cluster.cli(["put", "new", "2", "--timeout", "60s"], { binary: retired })).toMatchObject({
    code: 0,
  });
  await until("health names the release", async () =>
    (await cluster.cli(["health"])).stdout.includes(`This server runs ${retiredRelease}`),
  );

  for (const index of [1, 2]) await cluster.stop(index);
  for (const index of [1, 2]) Object.assign(cluster.servers[index], { binary }).start();
  const client = cluster.client({ timeoutMs: 60_000 });
  expect([await client.get("old"), await client.get("new")]).toEqual(["1", "2"]);
}, 600_000);
