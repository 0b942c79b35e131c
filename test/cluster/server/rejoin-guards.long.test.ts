import { afterEach, expect, test } from "bun:test";
import { statusTable } from "../../../src/cli/status/status.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { isReady } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: each step of a rejoin waits for its condition, and no longer. Method: whole servers in virtual time; each test
// withholds one condition.

const settings = { rejoin: { perDay: 5 } };
let world;

afterEach(() => {
  for (const machine of world.machines) machine.crash();
});

const said = ({ lines }, text) => lines.some((line) => line.includes(text));
const says = (machine, text) => world.until(() => said(machine, text), text);
const allReady = () => world.until(() => world.machines.every(isReady), "all are ready");
const [setAside, replaces, learner] = ["Setting the files", "replaces the silent member", "is a learner"];

/** Returns the followers. */
async function formed(count, own = () => settings, limits = {}) {
  world = new World(count, 1, { memtableBytes: 2000, ...limits });
  const client = world.client();
  for (const machine of world.machines) machine.start(own(machine));
  await world.wait(client.allowFormation());
  await allReady();
  for (let at = 0; at < 10; at++) await world.wait(client.put(`key${at}`, "v".repeat(500)));
  await world.wait(client.close());
  await world.run(300);
  return world.machines.filter((machine) => machine !== world.leader);
}

/** Lets a running server read bad bytes once. */
async function retire(machine) {
  machine.spoil = (_path, _number, block) => block.map((byte) => byte ^ 1);
  machine.server.scrub();
  await says(machine, "asks the cluster");
  machine.spoil = undefined;
}

function wipe(machine, own = settings) {
  machine.crash();
  machine.disk = new CrashDisk();
  machine.start(own);
}

const spoilManifest = ({ disk }) =>
  disk.replace("data/store/MANIFEST", disk.read("data/store/MANIFEST").slice(0, -1));

test("files that are set aside while a voter is away are not marked as spare", async () => {
  const [damaged, away] = await formed(5);
  await away.stop();
  await retire(damaged);
  await says(damaged, setAside);
  expect(["identity", "spare"].map((name) => damaged.disk.exists(`data/set-aside/${name}`))).toEqual([
    true,
    false,
  ]);
});

test("a status from just before a member found its corruption lets no removal leave it alone", async () => {
  const [damaged, away] = await formed(3);
  const [leaderId, awayId] = [world.leader, away].map(({ server }) => server.services.member.nodeId);
  await away.stop();
  await world.run(3000);
  const client = world.client();
  const refusalOf = (remove) => world.wait(client.changeMembers({ remove }).catch(({ message }) => message));
  // This request makes the leader ask for the status of the member, which is still intact.
  expect(await refusalOf([leaderId])).toContain("only 1 of the 2 voters");
  await retire(damaged);
  expect(await refusalOf([leaderId, awayId])).toContain("only corrupt voters would stay");
  await world.wait(client.put("still", "works"));
});

test("a voter that has set its files aside does not count as the intact one that stays", async () => {
  const [first, second, third, intact] = await formed(5);
  await retire(first);
  await says(first, setAside);
  first.crash();
  for (const machine of [second, third]) await retire(machine);
  const remove = [world.leader, intact].map(({ server }) => server.services.member.nodeId);
  const client = world.client();
  expect(await world.rejectionOf(client.changeMembers({ remove }))).toMatchObject({
    message: expect.stringContaining("only corrupt voters would stay"),
  });
  await world.wait(client.put("still", "works"));
});

test("a voter whose disk hangs does not count as the intact one that stays", async () => {
  const [first, second, hung, away] = await formed(5);
  const remove = [world.leader, away].map(({ server }) => server.services.member.nodeId);
  await away.stop();
  hung.isDiskHung = true;
  for (const machine of [first, second]) await retire(machine);
  expect(await world.rejectionOf(world.client().changeMembers({ remove }))).toMatchObject({
    message: expect.stringContaining("only corrupt voters would stay"),
  });
});

test("a second permit waits for the end of the first repair, even if a majority would remain", async () => {
  const [first, second] = await formed(5);
  await retire(first);
  await says(first, setAside);
  first.crash();
  await retire(second);
  await world.run(3000);
  expect(said(second, setAside)).toBe(false);
  first.start(settings);
  await says(second, setAside);
});

test("a permit waits until a majority without the asker holds the log", async () => {
  const [damaged, slow] = await formed(3);
  slow.isDiskHung = true;
  await retire(damaged);
  await world.run(3000);
  expect(said(damaged, setAside)).toBe(false);
  slow.isDiskHung = false;
  await says(damaged, setAside);
});

test("a permit that its holder does not use goes to the next member", async () => {
  const [holder, next] = await formed(3);
  next.isDiskHung = true;
  await retire(holder);
  await says(world.leader, "may set it aside");
  holder.crash();
  holder.start();
  next.isDiskHung = false;
  await allReady();
  await retire(next);
  await says(next, setAside);
});

/**
 * Returns the followers. The first has met corruption in a merge, so its store takes no snapshot. It is cut off, and the leader
 * has dropped the entries that it lacks.
 */
async function withFailedStoreBehindLog() {
  const followers = await formed(3, undefined, { segmentBytes: 2048, logTailEntries: 3 });
  const [damaged] = followers;
  const client = world.client();
  const write = (at) => world.wait(client.put(`key${at % 10}`, `${at} `.repeat(300)));
  damaged.spoil = (_path, _number, block) => {
    damaged.mute(true);
    return block.map((byte) => byte ^ 1);
  };
  for (let at = 0; at < 500 && !said(damaged, "asks the cluster"); at++) await write(at);
  expect(said(damaged, "asks the cluster")).toBe(true);
  damaged.spoil = undefined;
  world.net.cutOff(damaged.address.port);
  for (let at = 0; at < 40; at++) await write(at);
  await world.wait(client.close());
  await world.run(3000);
  return followers;
}

function reconnect(machine) {
  world.net.heal(machine.address.port);
  machine.mute(false);
}

test("a member whose store has failed rejoins although the leader can no longer send it the entry with its permit", async () => {
  const [damaged] = await withFailedStoreBehindLog();
  reconnect(damaged);
  await says(damaged, setAside);
  await allReady();
});

test("a second corrupt member is repaired too, although the first can acknowledge no entry for its permit", async () => {
  const [behind, second] = await withFailedStoreBehindLog();
  await retire(second);
  reconnect(behind);
  await world.until(() => said(behind, setAside) && said(second, setAside), "both have a permit", 30_000);
  await allReady();
});

test("a member does not use a permit that was withdrawn before it arrived, and pauses before it asks again", async () => {
  const [damaged, slow] = await formed(3);
  const request = () => world.net.dialled(world.leader.address.port).at(-1);
  slow.isDiskHung = true;
  await retire(damaged);
  await says(world.leader, "may set it aside");
  // The first request is lost. The second still waits for its answer when the unused approval is withdrawn, after 5 s.
  await world.run(2000);
  request().reset();
  await world.run(2900);
  const answers = request().peer;
  answers.isSilent = true;
  slow.isDiskHung = false;
  await world.run(400);
  const dials = () => world.addresses.flatMap(({ port }) => world.net.dialled(port)).length;
  const count = dials();
  answers.deliverAgain();
  await world.run(400);
  expect([said(damaged, setAside), dials()]).toEqual([false, count]);
  await says(damaged, setAside);
});

test("a corrupt copy gets no permit while its original answers", async () => {
  const [original] = await formed(3);
  const copy = world.add();
  copy.disk = original.disk.copy();
  spoilManifest(copy);
  copy.start({
    ...settings,
    me: original.place,
    servers: world.addresses.with(original.place, copy.address),
  });
  await says(copy, "asks the cluster");
  await world.run(3000);
  expect(said(copy, setAside)).toBe(false);
  original.crash();
  await says(copy, setAside);
});

test("a member that has found corruption stays retired after a restart", async () => {
  const [damaged, away] = await formed(3);
  await away.stop();
  await retire(damaged);
  damaged.crash();
  damaged.start(settings);
  await world.run(2000);
  expect(isReady(damaged)).toBe(false);
  away.start(settings);
  await says(damaged, setAside);
});

test("a learner replaces nobody before it has caught up", async () => {
  const [machine] = await formed(3);
  wipe(machine);
  await says(machine, learner);
  machine.isDiskHung = true;
  await world.run(4000);
  expect(said(world.leader, replaces)).toBe(false);
  machine.isDiskHung = false;
  await says(world.leader, replaces);
});

test("a learner that has caught up gives its predecessor two election timeouts to answer", async () => {
  const [machine] = await formed(3);
  wipe(machine);
  await says(machine, learner);
  await world.run(2 * world.timings.electionMaxMs - 100);
  expect(said(world.leader, replaces)).toBe(false);
  await says(world.leader, replaces);
});

test("the files of a corrupt learner do not replace those of the voter before it", async () => {
  const [machine] = await formed(3);
  const identity = machine.disk.read("data/identity");
  await retire(machine);
  await says(machine, learner);
  await world.run(300);
  machine.crash();
  spoilManifest(machine);
  machine.start(settings);
  await says(machine, setAside);
  expect(machine.disk.read("data/set-aside/identity")).toEqual(identity);
  await allReady();
});

test("the rejoins of yesterday do not count", async () => {
  const own = { rejoin: { perDay: 1 } };
  const [machine] = await formed(3, () => own);
  for (let day = 0; day < 2; day++) {
    for (const each of world.machines) each.skewMs = each.clock.skewMs = day * 25 * 3_600_000;
    wipe(machine, own);
    await world.until(() => !machine.isRunning || isReady(machine), "it has ended or is ready");
    expect(machine.failure).toBeUndefined();
  }
});

test("an empty server at another address takes the place of the member with its name", async () => {
  const named = () => world.addresses.map((address, place) => ({ ...address, name: `db${place}` }));
  const [lost] = await formed(3, () => ({ ...settings, servers: named() }));
  const { nodeId } = lost.server.services.member;
  lost.crash();
  const moved = world.add();
  const servers = named().with(lost.place, { ...moved.address, name: `db${lost.place}` });
  moved.start({ ...settings, me: lost.place, servers });
  await says(world.leader, `${replaces} ${nodeId}`);
});

test("an empty server at an address that the leader has not stored yet is told to replace the silent member", async () => {
  const [lost] = await formed(3);
  const { nodeId } = lost.server.services.member;
  lost.crash();
  const moved = world.add();
  const config = { ...settings, me: lost.place, servers: world.addresses.with(lost.place, moved.address) };
  moved.start(config);
  await says(moved, `at a new address, start it with --join and run "kvraft member replace ${nodeId}=NEW"`);

  await moved.stop();
  moved.start(config, world.leader.address);
  await says(moved, learner);
  const client = world.client();
  await world.run(1000);
  expect(statusTable(await world.wait(client.status()), true).replaceAll(/\s+/g, " ")).toContain(
    'sim:7004: is a learner, and does not vote; see "kvraft help member replace" if it takes the place of an',
  );
  const promote = [moved.server.services.member.nodeId];
  await world.wait(client.changeMembers({ promote, remove: [nodeId] }));
  expect(world.leader.server.services.member.membership.list).toHaveLength(3);
});
