import { afterAll, expect, test } from "bun:test";
import { version } from "../../../package.json";
import type { NodeStatus } from "../../../src/client/kv-client.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";
import { expectEqualStates } from "../node-states.ts";
import { buildNextRelease, nextVersion } from "./next-release.ts";

// Goal: a cluster under load is upgraded server by server to a build that supports one more level, and no write is lost
// or applied twice. Method: the binary under test is the old build. The test makes the new build from the same sources,
// and adds 1 to `supportedLevel`. So this test covers the rise to each later level without a change: when
// `supportedLevel` is 2, the test upgrades from level 2 to level 3. The added level is empty. So the test does not cover
// the commands and fields that a level brings: they need tests of their own.

afterAll(cleanUp);

test("three servers are upgraded one by one under load, and the level rises at the finalization", async () => {
  // A transfer expires after an election timeout, and a busy machine can stall a server for the tests' usual one.
  const timings = { heartbeat: "50ms", electionMin: "1500ms", electionMax: "3s" };
  await using cluster = await Cluster.start({ timings });
  const newer = await buildNextRelease();
  await awaitLevel(cluster, supportedLevel);
  const workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000 })));
  workload.slowDown();

  for (const [index, server] of cluster.servers.entries()) {
    expect(await levelsOf(cluster)).toEqual([supportedLevel, supportedLevel, supportedLevel]);
    await workload.speedUp();
    expect(await cluster.stop(index)).toBe(0);
    workload.slowDown();
    server.binary = newer;
    server.start();
    await cluster.awaitCaughtUp(index);
    if (index === cluster.servers.length - 1) break;
    // Only a leader of the new build could raise the level too early.
    await workload.speedUp();
    await lead(cluster, index);
    workload.slowDown();
    expect(await cluster.cli(["upgrade", "finalize", "--yes"])).toMatchObject({
      code: expect.not.closeTo(0),
      stderr: expect.stringContaining("Cannot finalize the upgrade"),
    });
  }
  const isWaiting = async () => {
    const status = JSON.parse((await cluster.cli(["upgrade", "status", "-o", "json"])).stdout);
    return status.state === "waiting" && status;
  };
  const status = await until("all members are upgraded", isWaiting);
  expect(status).toMatchObject({ level: supportedLevel, targetLevel: testLevel });
  expect(Bun.semver.order(status.rollbackTo, version)).toBeLessThanOrEqual(0);
  expect(status.members.map((member) => member.version)).toEqual([nextVersion, nextVersion, nextVersion]);
  expect(status.finalizesInMs / 86_400_000).toBeCloseTo(7, 1);
  // Writes must be under way while the level rises.
  await workload.speedUp();
  await until(
    "the finalization",
    async () => (await cluster.cli(["upgrade", "finalize", "--yes"])).code === 0,
  );
  await awaitLevel(cluster, testLevel);
  // The new level takes writes, too.
  await workload.gaps();

  await workload.stop();
  await workload.check(cluster.client());
  expect([workload.unknownCount, workload.notDoneCount]).toEqual([0, 0]);
  await expectEqualStates(cluster, [0, 1, 2]);

  const last = cluster.servers[2]!;
  expect(await last.stop()).toBe(0);
  last.binary = binary;
  last.start();
  expect(await last.ended()).toBe(2);
  expect(last.log).toContain(
    `Cannot use the stored state: it has level ${testLevel}, and this build supports levels up to ${supportedLevel}`,
  );
}, 300_000);

/** Returns the level of each server, as `kvraft status` tells it. */
async function levelsOf(cluster: Cluster): Promise<(number | undefined)[]> {
  const { stdout } = await cluster.cli(["status", "-o", "json"]);
  const { nodes } = JSON.parse(stdout) as { nodes: NodeStatus[] };
  return nodes.map(({ level }) => level);
}

async function awaitLevel(cluster: Cluster, wanted: number): Promise<void> {
  let levels: (number | undefined)[] = [];
  await until(
    `level ${wanted} on all servers`,
    async () => {
      levels = await levelsOf(cluster);
      return levels.every((level) => level === wanted);
    },
    20_000,
    () => JSON.stringify(levels) + cluster.servers.map(({ log }) => `\n${log.slice(-1200)}`).join(""),
  );
}

/** Makes this server the leader. */
async function lead(cluster: Cluster, index: number): Promise<void> {
  if ((await cluster.leader()) === index) return;
  const moved = await cluster.cli(["leader", "transfer", cluster.address(index)]);
  expect(moved).toMatchObject({ code: 0, stderr: "" });
}
