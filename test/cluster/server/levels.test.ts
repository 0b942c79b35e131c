/**
 * Old and new builds work together: the level of a cluster rises only when every member supports the next one, and no
 * older server comes in afterwards. Servers that support `testLevel` know one more command, `test`.
 */
import { expect, test } from "bun:test";
import type { KvraftError } from "../../../src/lib/error.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { backupOf, prepare } from "../../support/state/prepared.ts";
import { tryTest } from "./test-command.ts";

const shortLog = { memtableBytes: 4096, segmentBytes: 4096, logTailEntries: 0, logTailBytes: 0 };
const small = { ...shortLog, keyBytes: 100, valueBytes: 1000 };

/** The level rises without a wait here. finalization.test.ts tests that wait. */
function worldOf(count: number, limits = {}): World {
  return Object.assign(new World(count, 1, limits), { upgrade: { finalizeAfterMs: 0 } });
}

/** Starts a cluster whose servers support these levels. */
async function started(levels: readonly number[], limits = {}): Promise<World> {
  const world = worldOf(levels.length, limits);
  for (const [at, machine] of world.machines.entries()) machine.level = levels[at]!;
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  return world;
}

/** Returns what `kvraft status` shows as the level of each server. */
async function levelsOf(world: World): Promise<(number | undefined)[]> {
  const client = world.client();
  const nodes = await world.wait(client.status());
  await world.wait(client.close());
  return nodes.map(({ level }) => level);
}

/** Stops the server and starts it again with a build that supports this level. */
async function restart(world: World, machine: Machine, level: number, config = {}): Promise<void> {
  await machine.stop();
  machine.level = level;
  machine.start(config);
  await world.until(() => world.leader !== undefined, "a leader after a restart");
  await world.run(1500);
}

function failureOf(run: () => unknown): KvraftError {
  try {
    run();
  } catch (error) {
    return error as KvraftError;
  }
  throw new Error("it did not fail");
}

const tooHigh = `it has level ${testLevel}, and this build supports levels up to ${supportedLevel}; use a newer build`;
const rise = `The cluster has level ${testLevel} now: older servers cannot join it any more`;

test("the level rises by itself after the last member was upgraded, and not before", async () => {
  const world = await started([supportedLevel, supportedLevel, supportedLevel]);
  await world.run(1000);
  for (const machine of world.machines) {
    expect(await levelsOf(world)).toEqual([supportedLevel, supportedLevel, supportedLevel]);
    const { status, text } = await tryTest(world);
    expect(status).toBe("ErrLevel");
    // The server itself refuses a command that its build does not know.
    if (world.leader!.level === testLevel) expect(text).toContain(`upgrade the members that are too old: `);
    else expect(text).toContain("This server is too old");
    await restart(world, machine, testLevel);
  }
  await world.until(() => world.machines.every(({ lines }) => lines.includes(rise)), "all tell the rise");
  expect(await levelsOf(world)).toEqual([testLevel, testLevel, testLevel]);
  expect((await tryTest(world)).status).toBe("OK");
  await world.stop();
});

test("a new cluster has the highest level that all its servers support as soon as it has a leader", async () => {
  const world = await started([testLevel, testLevel, testLevel]);
  expect((await tryTest(world)).status).toBe("OK");
  // A founding server that is away does not hold the level back.
  await world.stop();
  const other = worldOf(3);
  for (const machine of other.machines) machine.level = testLevel;
  other.start();
  const isFormed = ({ lines }: Machine) => lines.some((line) => line.endsWith("is formed"));
  await other.until(() => other.machines.every(isFormed), "the cluster is formed");
  other.machines[2]!.crash("lost");
  await other.until(() => other.leader !== undefined, "a leader");
  expect((await tryTest(other)).status).toBe("OK");
  await other.stop();
});

test("a refusal names exactly the members that are too old", async () => {
  const world = await started([testLevel, testLevel, supportedLevel]);
  await world.run(1000);
  const newer = world.machines[0]!;
  // The first list of members tells the levels already.
  const { members } = readIdentity(newer.disk, "data")!;
  const told = supportedLevel === 1 ? undefined : supportedLevel;
  expect(members.list.map(({ level }) => level)).toEqual([testLevel, testLevel, told]);
  if (world.leader === world.machines[2]) {
    const client = world.client();
    await world.wait(client.transferLeadership());
    await world.wait(client.close());
    await world.until(() => world.leader !== undefined && world.leader !== world.machines[2], "a new leader");
  }
  const { status, text } = await tryTest(world, newer);
  expect([status, text]).toEqual([
    "ErrLevel",
    `The request needs level ${testLevel}, and the cluster has level ${supportedLevel}: upgrade the members that are too old: sim:7003`,
  ]);
  await world.stop();
});

test("a member that is not connected, or levelMax, holds the level back", async () => {
  const world = worldOf(3);
  for (const machine of world.machines) {
    machine.level = testLevel;
    machine.start({ levelMax: supportedLevel });
  }
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(1000);
  expect((await tryTest(world)).text).toContain(
    `raise the setting levelMax, which is ${supportedLevel} on the leader`,
  );
  await world.stop();
  for (const machine of world.machines.slice(0, 2)) machine.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(3000);
  expect((await tryTest(world)).text).toContain("members that are not connected: sim:7003");
  world.machines[2]!.start();
  await world.until(() => world.machines[2]!.lines.includes(rise), "the level rises");
  await world.stop();
});

test("a learner that is too old holds the level back, and one that comes too late is refused", async () => {
  const world = await started([testLevel], { ...small });
  const founded = `The cluster has level ${testLevel} now`;
  await world.until(() => world.machines[0]!.lines.includes(founded), "the level rises");
  const late = world.add();
  late.join(world.machines[0]!);
  await world.until(() => late.failure !== undefined, "it is refused");
  expect(late.failure).toMatchObject({
    code: "LEVEL",
    message: `Cannot join the cluster: the cluster has level ${testLevel}, and this server supports levels up to ${supportedLevel}; upgrade this server`,
  });
  await world.stop();

  const other = await started([supportedLevel]);
  const learner = other.add();
  learner.join(other.machines[0]!);
  await other.until(
    () => learner.lines.some((line) => line.includes("is a learner of cluster")),
    "a learner",
  );
  await restart(other, other.machines[0]!, testLevel);
  expect((await tryTest(other)).text).toContain("too old: sim:7002");
  await restart(other, learner, testLevel, { me: 0, servers: [learner.address] });
  await other.until(() => learner.lines.includes(rise), "the level rises");
  await other.stop();
});

test("a server that is too old for its data directory says so and starts nothing", async () => {
  const world = await started([supportedLevel, supportedLevel, supportedLevel]);
  for (const machine of world.machines) await restart(world, machine, testLevel);
  await world.until(() => world.machines.every(({ lines }) => lines.includes(rise)), "the level rises");
  const machine = world.machines.find((each) => each !== world.leader)!;
  // The level is on the disk soon, so a power cut makes no difference.
  await world.run(500);
  machine.crash("lost");
  machine.level = supportedLevel;
  const error = failureOf(() => machine.start());
  expect(error).toMatchObject({
    code: "LEVEL",
    message: `Cannot use the stored state: ${tooHigh}`,
  });
  machine.level = testLevel;
  machine.start();
  await world.run(1000);
  expect(machine.isRunning).toBe(true);
  await world.stop();
});

test("a member that missed the rise and comes back with an older build is refused by the others, and ends", async () => {
  const world = worldOf(3);
  for (const machine of world.machines) {
    machine.level = testLevel;
    machine.start({ levelMax: supportedLevel });
  }
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(500);
  const last = world.machines.find((each) => each !== world.leader)!;
  const others = world.machines.filter((each) => each !== last);
  for (const machine of others) await restart(world, machine, testLevel);
  if (world.leader === last) {
    const client = world.client();
    await world.wait(client.transferLeadership());
    await world.wait(client.close());
  }
  // It is connected, but nothing reaches its disk any more.
  last.isDiskHung = true;
  await world.until(() => others.every(({ lines }) => lines.includes(rise)), "the level rises");
  last.crash("lost");
  last.isDiskHung = false;
  last.level = supportedLevel;
  last.start();
  await world.until(() => last.failure !== undefined, "it ends");
  expect(last.failure!.code).toBe("LEVEL");
  expect(last.failure!.message).toContain(`has level ${testLevel}, and node`);
  await world.stop();
});

test("a cluster that was restored begins at the level of its backup, and a server that is too old starts nothing", async () => {
  const world = worldOf(3);
  const { checked, rows } = backupOf("a");
  const backup = { checked: { ...checked, level: testLevel }, rows };
  const [first, second, third] = world.machines as [Machine, Machine, Machine];
  await expect(prepare(first.disk, first.config, backup)).rejects.toMatchObject({ code: "LEVEL" });
  expect(first.disk.list("data")).toEqual([]);
  for (const { disk, config } of world.machines) await prepare(disk, config, backup, testLevel);
  for (const machine of [first, second]) {
    machine.level = testLevel;
    machine.start({ levelMax: supportedLevel });
  }
  const before = third.disk.snapshot();
  expect(failureOf(() => third.start())).toMatchObject({
    code: "LEVEL",
    message: `Cannot use "data": ${tooHigh}`,
  });
  expect(third.disk.snapshot()).toEqual(before);
  third.level = testLevel;
  third.start({ levelMax: supportedLevel });
  await world.until(() => world.leader !== undefined, "a leader");
  expect((await tryTest(world)).status).toBe("OK");
  await world.stop();
});
