/** Goal: a reserved member is claimed once, by the server at its peer URL, and never costs the quorum. */

import { expect, test } from "bun:test";
import type { ServerConfig } from "../../../src/config/config.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { testLevel } from "../../../src/wire/feature-level.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

const asker = { source: ownSource, timeoutMs: 3000, isGone: false };
const urlOf = ({ place }: Machine) => `http://sim:${8001 + place}`;
const entryOf = ({ address, place }: Machine) => ({ ...address, peerPort: 8001 + place });
const membershipOf = ({ server }: Machine) => server!.services.member!.membership;
const idOf = ({ server }: Machine) => server?.services.member?.nodeId;
const named = (nodeId: string) => [{ nodeId, address: "" }];

async function formed(count: number, { membership, ...settings }: Partial<ServerConfig> = {}) {
  const world = new World(count);
  const founders = [...world.machines];
  const start = (machine: Machine, more: Partial<ServerConfig> = {}) =>
    machine.start({
      ...settings,
      servers: founders.map(entryOf),
      membership: { ...membership, peerUrls: [urlOf(machine)] },
      ...more,
    });
  for (const machine of founders) start(machine);
  await world.until(
    () => founders.every((each) => idOf(each) && membershipOf(each).list.every(({ peerUrls }) => peerUrls)),
    "all URLs are listed",
  );
  const leader = world.leader!;
  const follower = founders.find((machine) => machine !== leader) ?? leader;
  const recordOf = (id: string) =>
    membershipOf(world.leader ?? leader).list.find(({ nodeId }) => nodeId === id);
  return {
    ...{ world, leader, follower, start, recordOf },
    members: membershipOf(follower),
    add: async (machine: Machine, isLearner = false) =>
      (await world.wait(membershipOf(follower).add(asker, [urlOf(machine)], isLearner))).nodeId,
    /** The server knows only a follower, and only its peer port. */
    claim: (machine: Machine, more: Partial<ServerConfig> = {}) =>
      machine.start({
        me: 0,
        servers: [entryOf(machine), { ...entryOf(follower), port: 1 }],
        membership: { peerUrls: [urlOf(machine)], state: "existing" },
        ...more,
      }),
    votes: (id: string) => world.until(() => recordOf(id)?.role === "voter", "it votes"),
    async failureOf(machine: Machine) {
      await world.until(() => machine.failure !== undefined, "it has ended");
      return machine.failure!.message;
    },
  };
}

test("a claim whose answer is lost in a crash is repeated, and the member becomes a voter by itself", async () => {
  const { world, add, claim, recordOf, votes, failureOf } = await formed(3);
  const fresh = world.add();
  const id = await add(fresh);
  claim(fresh);
  fresh.disk.failure = (_, path) =>
    path.includes("identity") ? new KvraftError("IO_ERROR", "no power") : undefined;
  expect(await failureOf(fresh)).toBe("no power");
  expect(recordOf(id)).toMatchObject({ role: "learner", claimant: expect.any(String) });
  fresh.crash();
  const own = fresh.disk;
  fresh.disk = new CrashDisk();
  claim(fresh);
  expect(await failureOf(fresh)).toContain("has already been bootstrapped");
  fresh.disk = own;
  claim(fresh);
  await votes(id);
  expect(idOf(fresh)).toBe(id);
});

test("an added member that starts with the state new claims its id", async () => {
  const { world, add, claim, votes } = await formed(3);
  const fresh = world.add();
  const id = await add(fresh);
  await world.run(200);
  claim(fresh, { membership: { peerUrls: [urlOf(fresh)] } });
  await votes(id);
  expect(idOf(fresh)).toBe(id);
});

test("with rejoin, an empty directory claims first, and a later one replaces that member under a new id", async () => {
  const { world, add, claim, recordOf, votes } = await formed(3, { membership: { reservedOnly: true } });
  const fresh = world.add();
  const id = await add(fresh);
  claim(fresh, { rejoin: { perDay: 5 } });
  await votes(id);
  const waiting = await add(world.add());
  fresh.crash();
  fresh.disk = new CrashDisk();
  claim(fresh, { rejoin: { perDay: 5 } });
  await world.until(() => recordOf(id) === undefined, "it is replaced");
  expect(recordOf(idOf(fresh)!)).toMatchObject({ role: "voter", peerUrls: [urlOf(fresh)] });
  expect(recordOf(waiting)?.isUnclaimed).toBe(true);
});

test("a server without a reservation is refused if it or the leader wants one", async () => {
  for (const reservedOnly of [false, true]) {
    const { world, leader, claim, failureOf, members } = await formed(1, { membership: { reservedOnly } });
    const fresh = world.add();
    if (reservedOnly) fresh.join(leader);
    else claim(fresh);
    expect(await failureOf(fresh)).toContain("no member is reserved for http://sim:");
    expect(members.list).toHaveLength(1);
  }
});

test("the removal of a voter waits for an added voter that catches up, but not for one that has died", async () => {
  const { world, add, claim, leader, follower } = await formed(3);
  const fresh = world.add();
  await add(fresh);
  claim(fresh);
  await world.until(() => idOf(fresh) !== undefined, "it has claimed");
  fresh.isDiskHung = true;
  const remove = (timeoutMs: number) =>
    membershipOf(leader).change({ ...asker, timeoutMs }, { remove: named(idOf(follower)!) });
  expect(await world.rejectionOf(remove(500))).toMatchObject({
    status: "ErrBusy",
    message: expect.stringContaining("is catching up"),
  });
  fresh.crash();
  await world.wait(remove(5000));
});

test("refusals reach a follower with their reasons, and a repeated reservation is made once", async () => {
  const { world, add, members, leader } = await formed(3, { membership: { learnersMax: 1 } });
  const fresh = world.add();
  const nodeId = await add(fresh, true);
  const refusals: [() => Promise<unknown>, object][] = [
    [() => members.add(asker, [urlOf(fresh).replace("http", "https")], false), { reason: "url-exists" }],
    [() => members.update(asker, nodeId, [urlOf(leader)]), { reason: "url-exists" }],
    [() => members.update(asker, "1".repeat(16), ["http://sim:1"]), { reason: "no-member" }],
    [() => members.add(asker, ["http://sim:1"], true), { reason: "too-many-learners" }],
    [() => members.change(asker, { promote: named(nodeId) }), { status: "ErrBehind" }],
  ];
  for (const [call, refusal] of refusals) expect(await world.rejectionOf(call())).toMatchObject(refusal);
  await world.wait(
    members.change(asker, { peer: { kind: "add-learner", nodeId, peerUrls: [urlOf(fresh)] } }),
  );
  expect(membershipOf(leader).list).toHaveLength(4);
});

test("an updated peer URL outlives the member's own setting, and the others look for it there", async () => {
  const { world, leader, follower, members, start, recordOf } = await formed(3);
  const id = idOf(follower)!;
  await world.wait(members.update(asker, id, ["https://SIM:9000"]));
  await follower.stop();
  start(follower, { peerListen: { host: "sim", port: 9000 } });
  await world.run(3000);
  const answers = await world.wait(leader.server!.services.askPeersForStatus());
  expect(answers.map(({ result }) => result.kind)).toEqual(["answer", "answer"]);
  expect(recordOf(id)?.peerUrls).toEqual(["https://SIM:9000"]);
  expect(follower.lines.join("\n")).toContain("is ignored; at its next start, change membership.peerUrls");
});

test("a reservation outlives a restart, and does not hold the next level back", async () => {
  const { world, leader, start, add, recordOf } = await formed(1);
  const id = await add(world.add());
  await leader.stop();
  leader.level = testLevel;
  start(leader, { upgrade: { finalizeAfterMs: 0 } });
  await world.until(() => leader.server!.services.member?.db.featureLevel === testLevel, "the next level");
  expect(recordOf(id)?.isUnclaimed).toBe(true);
});

test("healthyFor counts only voters that have been connected for so long", async () => {
  const { world, members, leader, follower } = await formed(3, { membership: { healthyForMs: 3000 } });
  const third = world.machines.find((machine) => machine !== leader && machine !== follower)!;
  const leaving = [undefined, idOf(leader), idOf(third)] as never[];
  const verdicts = () => leaving.map((id) => members.isSteady(id));
  expect(verdicts()).toEqual([false, false, false]);
  await world.run(3100);
  expect(verdicts()).toEqual([true, true, true]);
  third.crash();
  await world.run(100);
  expect(verdicts()).toEqual([true, false, true]);
});
