import { afterEach, expect, test } from "bun:test";
import { KvraftError } from "../../../src/lib/error.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: with `rejoin`, three servers replace a lost or corrupt directory without a command, and do nothing that could lose
// data. Method: whole servers in virtual time, whose disks are emptied, corrupt and set back.

const settings = { rejoin: { perDay: 5 } };
let world;
let client;

afterEach(async () => {
  await world.wait(client.close());
  await world.stop();
});

function startAll(own = settings, limits = {}) {
  world = new World(3, 1, { memtableBytes: 2000, ...limits });
  client = world.client();
  for (const machine of world.machines) machine.start(own);
}

async function formed(own = settings, limits = {}) {
  startAll(own, limits);
  await world.wait(client.allowFormation());
  await healthy();
  for (let at = 0; at < 60; at++) await world.wait(client.put(`key${at}`, `${at}`.repeat(100)));
  await world.run(200);
}

const isReady = ({ server }) => server?.monitor.checks("ready").every(({ isOk }) => isOk) === true;
const idOf = ({ server }) => server.services.member?.nodeId;
const follower = () => world.machines.findLast((machine) => machine !== world.leader);
const said = (machine, text) => machine.lines.some((line) => line.includes(text));
const pathsOf = ({ disk }, directory) =>
  [...disk.snapshot().keys()].filter((path) => path.startsWith(directory));

async function healthy() {
  await world.until(() => world.machines.every(isReady), "all are ready", 20_000);
  await world.run(100);
  const { members } = await world.wait(client.members());
  expect(members.map(({ nodeId, role }) => `${nodeId} ${role}`).sort()).toEqual(
    world.machines.map((machine) => `${idOf(machine)} voter`).sort(),
  );
}

async function replaced(machine, oldId) {
  await world.until(() => ![oldId, undefined].includes(idOf(machine)), "it is another node", 20_000);
  await healthy();
  expect(await world.wait(client.get("key59"))).toBe("59".repeat(100));
}

function wipe(machine, own = settings) {
  machine.crash();
  machine.disk = new CrashDisk();
  machine.start(own);
}

/** Spoils every file of this kind. */
function spoil({ disk }, pattern, at = (bytes) => bytes.length >> 2) {
  const paths = [...disk.snapshot().keys()].filter((path) => pattern.test(path));
  expect(paths).not.toEqual([]);
  for (const path of paths) {
    const bytes = disk.raw(path).slice();
    bytes[at(bytes)] ^= 4;
    disk.replace(path, bytes);
  }
}

test("empty servers wait until a person asks for a new cluster", async () => {
  startAll();
  await world.run(3000);
  expect(world.leader).toBeUndefined();
  const [status] = await world.wait(client.status());
  expect(status.problems[0]).toContain('run "kvraft form"');
  await world.wait(client.allowFormation());
  await healthy();
});

for (const role of ["leader", "follower"])
  test(`a ${role} with an empty directory replaces its member, and says so`, async () => {
    await formed();
    const machine = role === "leader" ? world.leader : follower();
    const oldId = idOf(machine);
    wipe(machine);
    await world.until(() => isReady(machine), "it is ready");
    expect(said(world.leader, `replaces the silent member ${oldId}`)).toBe(true);
    await replaced(machine, oldId);
    const nodes = await world.wait(client.status());
    expect(nodes.filter(({ rejoinedAtMs }) => rejoinedAtMs !== undefined).length).toBe(1);
  });

test("two empty directories wait for a majority, whatever a person asks, and go on when a volume is back", async () => {
  await formed();
  const [one, other, third] = world.machines;
  const [{ disk }, oldId, thirdId] = [one, idOf(other), idOf(third)];
  for (const machine of [one, other]) wipe(machine);
  for (let round = 0; round < 5; round++) {
    await world.wait(client.allowFormation());
    await world.run(1000);
  }
  expect([world.leader, idOf(one), idOf(other), idOf(third)]).toEqual([
    undefined,
    undefined,
    undefined,
    thirdId,
  ]);
  expect((await world.wait(client.status()))[0].problems[0]).toContain("needs a majority");
  one.crash();
  one.disk = disk.kill();
  one.start(settings);
  await replaced(other, oldId);
});

for (const pattern of [/^data\/identity$/, /^data\/store\/MANIFEST$/, /^data\/store\/\d+/])
  test(`a directory with corruption in ${pattern} is set aside whole, and replaced`, async () => {
    await formed();
    const machine = follower();
    const oldId = idOf(machine);
    await machine.stop();
    spoil(machine, pattern);
    const store = pathsOf(machine, "data/store/").filter((path) => !path.endsWith("LOCK"));
    machine.start(settings);
    await world.until(() => said(machine, "Setting the files") || isReady(machine), "it has started");
    if (isReady(machine)) machine.server.scrub();
    await replaced(machine, oldId);
    expect(pathsOf(machine, "data/set-aside/")).toEqual(
      expect.arrayContaining(store.map((path) => path.replace("data/", "data/set-aside/"))),
    );
  });

for (const name of ["boots", "admitted"])
  test(`a directory that has lost the file ${name} is set aside, and replaced`, async () => {
    await formed();
    const machine = follower();
    const oldId = idOf(machine);
    await machine.stop();
    machine.disk.remove(`data/${name}`);
    machine.start(settings);
    await replaced(machine, oldId);
  });

test("a server that starts on a full disk deletes the directory that it has set aside", async () => {
  await formed();
  const machine = follower();
  const oldId = idOf(machine);
  spoil(machine, /identity$/);
  machine.server.scrub();
  await replaced(machine, oldId);
  await machine.stop();
  const isFull = () => machine.disk.exists("data/set-aside/identity");
  expect(isFull()).toBe(true);
  machine.disk.failure = (action, path) =>
    action === "write" && path.startsWith("data/log/") && isFull()
      ? new KvraftError("NO_SPACE", "the disk is full")
      : undefined;
  machine.start(settings);
  await healthy();
  expect(pathsOf(machine, "data/set-aside/")).toEqual([]);
});

test("a corrupt directory stays untouched while another voter is away", async () => {
  await formed();
  const machine = follower();
  const [oldId, away] = [
    idOf(machine),
    world.machines.find((each) => each !== machine && each !== world.leader),
  ];
  await machine.stop();
  await away.stop();
  spoil(machine, /MANIFEST$/);
  machine.start(settings);
  await world.run(4000);
  expect(pathsOf(machine, "data/set-aside")).toEqual([]);
  away.start(settings);
  await replaced(machine, oldId);
});

test("two members with corrupt tables keep voting, and are repaired one after the other", async () => {
  await formed();
  const damaged = [world.leader, follower()];
  const oldIds = damaged.map(idOf);
  for (const machine of damaged) {
    spoil(machine, /^data\/store\/\d+/);
    machine.server.scrub();
  }
  await world.until(() => damaged.every((machine) => said(machine, "asks the cluster")), "both know");
  await world.wait(client.put("meanwhile", "yes"));
  for (const [at, machine] of damaged.entries()) await replaced(machine, oldIds[at]);
  expect(await world.wait(client.get("meanwhile"))).toBe("yes");
});

test("a corrupt member keeps its log, because it can send no snapshot to a voter that is behind", async () => {
  await formed(settings, { segmentBytes: 8192, logTailEntries: 30, logTailBytes: 30_000 });
  const { leader } = world;
  const [damaged, behind] = world.machines.filter((machine) => machine !== leader);
  const write = async (count) => {
    for (let at = 0; at < count; at++) await world.wait(client.put("last", `${at} `.repeat(500)));
  };
  await behind.stop();
  await write(15);
  await world.run(200);
  spoil(damaged, /^data\/store\/\d+/);
  damaged.server.scrub();
  await world.until(() => said(damaged, "asks the cluster"), "it knows");
  await write(60);
  await world.run(1000);
  wipe(leader);
  behind.start(settings);
  await healthy();
  expect(await world.wait(client.get("last"))).toBe("59 ".repeat(500));
});

test("an old copy of the directory is set aside, and so is a volume that returns after its replacement", async () => {
  await formed();
  const machine = follower();
  const oldId = idOf(machine);
  await machine.stop();
  const copy = machine.disk.copy();
  machine.start(settings);
  await healthy();
  await world.wait(client.put("later", "1"));
  for (let round = 0; round < 2; round++) {
    const id = idOf(machine);
    await machine.stop();
    machine.disk = copy.copy();
    machine.start(settings);
    await world.until(() => said(machine, "Setting the files"), "it is set aside", 20_000);
    await replaced(machine, id);
    expect(idOf(machine)).not.toBe(oldId);
  }
});

test("a volume that returns before its replacement is the member again, and the learner is removed", async () => {
  await formed();
  const machine = follower();
  const oldId = idOf(machine);
  await machine.stop();
  const disk = machine.disk.copy();
  wipe(machine);
  await world.until(() => idOf(machine) !== undefined, "it is a learner");
  machine.crash();
  machine.disk = disk;
  machine.start(settings);
  await world.run(3000);
  await healthy();
  expect(idOf(machine)).toBe(oldId);
});

test("a server gives up when it loses its directory again and again", async () => {
  const own = { rejoin: { perDay: 2 } };
  await formed(own);
  const machine = follower();
  for (let round = 0; round < 2; round++) {
    const oldId = idOf(machine);
    wipe(machine, own);
    await replaced(machine, oldId);
  }
  wipe(machine, own);
  await world.until(() => !machine.isRunning, "it has ended");
  expect(machine.failure.message).toContain("3 times within 24 hours, and rejoinsPerDay is 2");
});

test("a member that a person has removed does not come back", async () => {
  await formed();
  const machine = follower();
  await world.wait(client.changeMembers({ remove: [idOf(machine)] }));
  await world.until(() => !machine.isRunning, "it has ended");
  expect(machine.failure.message).toContain("removed from the cluster");
  expect(pathsOf(machine, "data/set-aside")).toEqual([]);
});

test("without rejoin, --join with the server's own address finds the others", async () => {
  startAll({});
  await healthy();
  const [machine] = world.machines;
  machine.crash();
  machine.disk = new CrashDisk();
  machine.start({}, machine.address);
  await world.until(() => said(machine, "is a learner"), "it has joined");
});

for (const pattern of [/identity$/, /MANIFEST$/, /store\/\d+/, /\.log$/])
  test(`the scrub finds corruption in ${pattern} of a running leader, which hands over and repairs itself`, async () => {
    await formed({ ...settings, scrubEveryMs: 1000 });
    const machine = world.leader;
    const oldId = idOf(machine);
    spoil(machine, pattern, (bytes) => (pattern.test(".log") ? 4200 : bytes.length >> 2));
    await world.until(() => said(machine, "The scrub has found corruption"), "it is found", 2000);
    await world.until(() => ![machine, undefined].includes(world.leader), "another one leads", 200);
    await replaced(machine, oldId);
  });

test("without rejoin, the scrub reports corruption and changes nothing", async () => {
  await formed({});
  const machine = follower();
  const scrubbed = async () => {
    await world.wait(client.scrub());
    await world.run(300);
    return (await world.wait(client.status())).map(({ scrubs, isDamaged }) => [scrubs, isDamaged === true]);
  };
  expect(await scrubbed()).toEqual(world.machines.map(() => [1, false]));
  spoil(machine, /store\/\d+/);
  expect(await scrubbed()).toEqual(world.machines.map((each) => [2, each === machine]));
  expect(isReady(machine)).toBe(true);
  expect(pathsOf(machine, "data/set-aside")).toEqual([]);
});
