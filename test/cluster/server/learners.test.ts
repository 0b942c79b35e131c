/** Goal: no commit waits until a voter has got the state, because a server without the state does not become a voter. */
import { expect, test } from "bun:test";
import type { MemberStatus } from "../../../src/client/cluster/member-list.ts";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

function idOf(machine: Machine): string {
  return readIdentity(machine.disk, "data")!.nodeId;
}

/** With these limits the log drops all entries that the store has, so a new server needs the state. */
const short = { memtableBytes: 64 * 1024, segmentBytes: 128 * 1024, logTailEntries: 0, logTailBytes: 0 };

/** Returns a cluster with a state of 3 MB and a log of few entries, and a new learner whose disk hangs. */
async function withStuckLearner(): Promise<{ world: World; client: KVClient; fresh: Machine }> {
  const world = new World(1, 1, short);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  for (let at = 0; at < 60; at++) await world.wait(client.put(`key ${at}`, new Uint8Array(50_000).fill(at)));
  const fresh = world.add();
  fresh.join(world.machines[0]!);
  await world.until(
    () => fresh.lines.some((line) => line.startsWith("Fetching the state")),
    "it fetches the state",
  );
  fresh.isDiskHung = true;
  return { world, client, fresh };
}

async function learnerOf(world: World, client: KVClient, fresh: Machine): Promise<MemberStatus> {
  const { members } = await world.wait(client.members());
  return members.find(({ nodeId }) => nodeId === idOf(fresh))!;
}

type Change = Parameters<KVClient["changeMembers"]>[0];

/** Returns "done", or the error of a refused change. */
function outcome(client: KVClient, change: Change): Promise<string> {
  return client.changeMembers(change).then(
    () => "done",
    (error: Error & { code: string }) => `${error.code}: ${error.message}`,
  );
}

function refusal(world: World, client: KVClient, change: Change): Promise<string> {
  return world.wait(outcome(client, change));
}

test("a server without the state is not promoted, even if it lacks only few entries, and commits do not wait for it", async () => {
  const { world, client, fresh } = await withStuckLearner();
  const learner = await learnerOf(world, client, fresh);
  expect({ match: learner.match, role: learner.role }).toEqual({ match: 0, role: "learner" });
  // The learner lacks few enough entries.
  expect(learner.lag).toBeLessThan(100);
  expect(learner.behind).toMatch(/^its state is being sent, [\d.]+ of about [\d.]+ MB$/);
  const [old] = world.machines;
  for (const change of [
    { promote: [idOf(fresh)] },
    { replace: [{ old: idOf(old!), new: idOf(fresh) }] },
    { promote: [idOf(fresh)], remove: [idOf(old!)] },
  ])
    expect(await refusal(world, client, change)).toContain("ErrBehind: Cannot make a voter of sim:7002");
  const beganMs = world.clock.monotonicMs();
  await world.wait(client.put("meanwhile", "1"));
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(100);
  fresh.isDiskHung = false;
  for (;;) {
    const { match, behind } = await learnerOf(world, client, fresh);
    if (behind === undefined) {
      expect(match).toBeGreaterThan(0);
      break;
    }
    await world.run(20);
  }
  expect(await refusal(world, client, { promote: [idOf(fresh)] })).toBe("done");
  expect((await learnerOf(world, client, fresh)).role).toBe("voter");
  await world.wait(client.close());
  await world.stop();
});

test("a learner that died during its transfer does not become a voter, neither dead nor right after its return", async () => {
  const { world, client, fresh } = await withStuckLearner();
  fresh.isDiskHung = false;
  fresh.crash("lost");
  await world.run(2000);
  expect((await learnerOf(world, client, fresh)).behind).toBe("the leader has not heard from it recently");
  expect(await refusal(world, client, { promote: [idOf(fresh)] })).toContain(
    "has not heard from it recently",
  );
  await world.wait(client.put("meanwhile", "1"));
  fresh.join(world.machines[0]!);
  const states: string[] = [];
  for (;;) {
    const { match, behind } = await learnerOf(world, client, fresh);
    const said = await refusal(world, client, { promote: [idOf(fresh)] });
    states.push(`${match === 0 ? "nothing" : "something"}: ${said.split(":")[0]}`);
    if (said === "done") break;
    expect(said).toContain("ErrBehind");
    expect(behind).toBeDefined();
  }
  expect(states[0]).toBe("nothing: ErrBehind");
  expect(states.at(-1)).toEndWith(": done");
  await world.wait(client.close());
  await world.stop();
});

test("a learner that had caught up and has just died does not become a voter before it is back", async () => {
  const world = new World(1);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  await world.wait(client.put("key", "1"));
  const fresh = world.add();
  fresh.join(world.machines[0]!);
  const isReady = async () => {
    const { members } = await world.wait(client.members());
    const learner = members.find(({ role }) => role === "learner");
    return learner !== undefined && learner.behind === undefined && (learner.match ?? 0) > 0;
  };
  while (!(await isReady())) await world.run(20);
  const id = idOf(fresh);
  fresh.crash("kept");
  await world.run(100);
  // For elections the learner still counts as heard.
  expect(await isReady()).toBe(true);
  for (const change of [{ promote: [id] }, { replace: [{ old: idOf(world.machines[0]!), new: id }] }])
    expect(await refusal(world, client, change)).toMatch(
      /^ErrBehind: Cannot make a voter of sim:7002 \(.*\) yet: (it does not answer now|the leader has not heard)/,
    );
  const beganMs = world.clock.monotonicMs();
  await world.wait(client.put("meanwhile", "1"));
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(100);
  fresh.join(world.machines[0]!);
  let said = "";
  for (let tries = 0; said !== "done" && tries < 100; tries++) {
    await world.run(50);
    said = await refusal(world, client, { promote: [id] });
  }
  expect(said).toBe("done");
  await world.wait(client.close());
  await world.stop();
});

test("right after the death of a voter, a change that would need the dead voter for its quorum is refused", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  await world.wait(client.put("key", "1"));
  const [dead, alive] = world.machines.filter((machine) => machine !== world.leader) as [Machine, Machine];
  dead.crash("kept");
  // For elections the dead voter still counts as heard for a while.
  await world.run(50);
  const { members } = await world.wait(client.members());
  expect(members.filter(({ isActive }) => isActive)).toHaveLength(3);
  expect(await refusal(world, client, { remove: [idOf(alive)] })).toBe(
    "ErrMembers: Cannot change the members: only 1 of the 2 voters after the change can be reached, so the cluster could " +
      "decide nothing; start the others first",
  );
  const beganMs = world.clock.monotonicMs();
  await world.wait(client.put("meanwhile", "1"));
  expect(world.clock.monotonicMs() - beganMs).toBeLessThan(100);
  // The dead voter itself may be removed.
  expect(await refusal(world, client, { remove: [idOf(dead)] })).toBe("done");
  await world.wait(client.close());
  await world.stop();
});

test("a restarted voter that has not answered yet does not count for the quorum of a change", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  await world.wait(client.put("key", "1"));
  // Every member answers the heartbeats of this read.
  await world.wait(client.get("key"));
  await world.run(50);
  const leader = world.leader!;
  const [dead, alive] = world.machines.filter((machine) => machine !== leader) as [Machine, Machine];
  dead.crash("kept");
  const change = outcome(client, { remove: [idOf(alive)] });
  await world.run(10);
  // The leader notices that the earlier process has ended. It cannot admit the new process while its disk hangs.
  leader.isDiskHung = true;
  dead.start();
  expect(await world.wait(change)).toStartWith(
    "ErrMembers: Cannot change the members: only 1 of the 2 voters after the change",
  );
  leader.isDiskHung = false;
  await world.wait(client.put("meanwhile", "1"));
  await world.wait(client.close());
  await world.stop();
});

test("a learner that lacks few entries but many bytes of the log counts as behind", async () => {
  const world = new World(1, 1);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  const fresh = world.add();
  fresh.join(world.machines[0]!);
  await world.until(
    () => fresh.lines.some((line) => line.includes("is a learner of cluster")),
    "it was let in",
  );
  await world.run(500);
  expect((await learnerOf(world, client, fresh)).behind).toBeUndefined();
  fresh.isDiskHung = true;
  for (let at = 0; at < 12; at++) await world.wait(client.put(`key ${at}`, new Uint8Array(1_000_000)));
  const { lag, lagBytes, behind } = await learnerOf(world, client, fresh);
  expect(lag).toBeLessThan(20);
  expect(lagBytes).toBeGreaterThan(10_000_000);
  expect(behind).toMatch(/^it lacks \d+ entries of the log, about 1\d\.\d MB$/);
  fresh.isDiskHung = false;
  await world.run(3000);
  expect((await learnerOf(world, client, fresh)).behind).toBeUndefined();
  await world.wait(client.close());
  await world.stop();
});
