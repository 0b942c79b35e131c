import { afterAll, expect, test } from "bun:test";
import type { MemberStatus } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";
import { expectEqualStates } from "../node-states.ts";
import { fileLines } from "../notes.ts";

// Servers join and leave while clients write. Goal: no write fails, is lost or is applied twice, and a removed server
// stops.

afterAll(cleanUp);

/** The exit status of a server that was removed, because its directory cannot be used any more. */
const removedStatus = 2;
/** On a busy machine, servers under full load pause for longer than the short election timeout of the tests. */
const defaultTimings = { timings: {} };

test("three servers are replaced one by one under load", async () => {
  await using cluster = await Cluster.start(defaultTimings);
  const workload = await loadOn(cluster);
  const slowest = workload.watch();
  for (const old of [0, 1, 2]) {
    const place = cluster.add();
    cluster.join(place, old);
    const replaced = await runUnderLoad(workload, cluster, place, [
      "member",
      "replace",
      pairOf(cluster, old, place),
    ]);
    expect(replaced.stderr.replace("kvraft: Write these lines", "")).not.toContain("kvraft:");
    expect(replaced.code).toBe(0);
    await expectRemoved(cluster, old);
  }
  await expectUnharmed(cluster, workload, [3, 4, 5], slowest);
});

test("three servers are replaced at the same time under load", async () => {
  await using cluster = await Cluster.start(defaultTimings);
  const workload = await loadOn(cluster);
  const slowest = workload.watch();
  const news = [cluster.add(), cluster.add(), cluster.add()];
  for (const place of news) cluster.join(place, 0);
  // The command waits only 10 s for a server to join.
  await until("all have joined", () => news.every((place) => cluster.logOf(place).includes("is a learner")));
  const pairs = news.map((place, old) => pairOf(cluster, old, place));
  const replaced = await runUnderLoad(workload, cluster, 3, ["member", "replace", ...pairs]);
  expect(replaced.code, replaced.stderr).toBe(0);
  for (const old of [0, 1, 2]) await expectRemoved(cluster, old);
  await expectUnharmed(cluster, workload, news, slowest);
});

test("a client that only watched while all servers were replaced twice still finds the cluster", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: 10_000 });
  const watch = client.watch({ key: "a" });
  await watch.started;
  const updates = watch[Symbol.asyncIterator]();
  for (const old of [0, 1]) {
    const place = cluster.add();
    cluster.join(place, old);
    expect((await runOn(cluster, place, ["member", "replace", pairOf(cluster, old, place)])).code).toBe(0);
    await expectRemoved(cluster, old);
    await runOn(cluster, place, ["put", "a", "2"]);
    await updates.next();
  }
  expect(await client.get("a")).toBe("2");
});

test("a learner receives all data and does not vote until it is promoted", async () => {
  await using cluster = await Cluster.start();
  const client = cluster.client({ timeoutMs: hangMs });
  await client.put("before", "it joined");
  const learner = cluster.add();
  cluster.join(learner, 1);
  const joined = await until("the learner", async () => {
    const member = memberAt(cluster, learner, (await client.members()).members);
    return member?.lag === 0 ? member : undefined;
  });
  expect(joined.role).toBe("learner");
  await expectEqualStates(cluster, [0, 1, 2, learner]);

  // Two of three voters are down. The learner does not replace them.
  const leader = await cluster.awaitLeader();
  const followers = [0, 1, 2].filter((index) => index !== leader);
  for (const index of followers) await cluster.kill9(index);
  const alone = await cluster.cli(["--timeout", "1s", "put", "alone", "x"]);
  expect([3, 5]).toContain(alone.code);
  for (const index of followers) cluster.restart(index);
  await cluster.awaitLeader();

  // A new leader promotes the learner only when it has seen that the learner has caught up.
  await until("the learner has caught up again", async () => {
    const member = memberAt(cluster, learner, (await client.members()).members);
    return member?.lag === 0 && member.behind === undefined;
  });
  const promoted = await cluster.cli(["member", "promote", cluster.address(learner)]);
  expect(promoted).toMatchObject({ code: 0, stderr: fileLines });
  expect(promoted.stdout).toContain(`${cluster.address(learner)} is a voter now`);
  const { members } = await client.members();
  expect(members.map(({ role }) => role)).toEqual(["voter", "voter", "voter", "voter"]);
  // With four voters, three are a majority. Now the new voter counts.
  await cluster.kill9(followers[0]!);
  await client.put("after", "it votes");
  expect(await client.get("after")).toBe("it votes");
});

test("a dead server is replaced by a new one, and stops when it starts again", async () => {
  await using cluster = await Cluster.start(defaultTimings);
  const down = ((await cluster.awaitLeader()) + 1) % 3;
  await cluster.kill9(down);
  const workload = await loadOn(cluster);
  const slowest = workload.watch();
  const place = cluster.add();
  cluster.join(place, (down + 1) % 3);
  const added = await runUnderLoad(workload, cluster, place, ["member", "add", cluster.address(place)]);
  expect(added.stdout, added.stderr).toContain(`${cluster.address(place)} is a voter now`);
  expect(added.code).toBe(0);
  const removed = await runUnderLoad(workload, cluster, place, ["member", "remove", cluster.address(down)]);
  expect(removed.stdout).toContain(`${cluster.address(down)} is no longer a member`);
  expect(removed.code).toBe(0);
  cluster.restart(down);
  expect(await cluster.servers[down]!.ended()).toBe(removedStatus);
  await expectRemoved(cluster, down);
  await expectUnharmed(
    cluster,
    workload,
    [0, 1, 2, place].filter((index) => index !== down),
    slowest,
  );
});

/** Starts a slow workload. */
async function loadOn(cluster: Cluster): Promise<Workload> {
  const clients = [0, 1, 2, 3].map(() => cluster.client({ timeoutMs: hangMs }));
  await Promise.all(clients.map((client) => client.put("warm", "up")));
  const workload = new Workload(clients);
  workload.slowDown();
  return workload;
}

/** Runs a command that knows only the address of server `place`. */
async function runOn(cluster: Cluster, place: number, args: readonly string[]) {
  await awaitListening(cluster, place);
  return cluster.cli(["-e", cluster.address(place), "--timeout", `${hangMs}ms`, ...args]);
}

/** Runs a command like `runOn`, while the writers do not pause. So writes are under way when the members change. */
async function runUnderLoad(workload: Workload, cluster: Cluster, place: number, args: readonly string[]) {
  await awaitListening(cluster, place);
  await workload.speedUp();
  const outcome = await runOn(cluster, place, args);
  workload.slowDown();
  return outcome;
}

async function awaitListening(cluster: Cluster, place: number): Promise<void> {
  await until("the server listens", () => cluster.logOf(place).includes("listen"));
}

function pairOf(cluster: Cluster, old: number, place: number): string {
  return `${cluster.address(old)}=${cluster.address(place)}`;
}

function memberAt(
  cluster: Cluster,
  place: number,
  members: readonly MemberStatus[],
): MemberStatus | undefined {
  return members.find(({ address }) => address === cluster.address(place));
}

/** The server must stop by itself, and again after each later start. */
async function expectRemoved(cluster: Cluster, place: number): Promise<void> {
  expect(await cluster.servers[place]!.ended()).toBe(removedStatus);
  expect(cluster.logOf(place)).toContain("was removed from the cluster");
  cluster.restart(place);
  expect(await cluster.servers[place]!.ended()).toBe(removedStatus);
}

/** Clients from before the change must have no error, only a pause. */
async function expectUnharmed(
  cluster: Cluster,
  workload: Workload,
  members: readonly number[],
  slowest: () => number,
): Promise<void> {
  await workload.stop();
  process.stdout.write(
    `${workload.acknowledgedCount} writes acknowledged, ${workload.unknownCount} unknown, ` +
      `${workload.notDoneCount} not done; the slowest took ${slowest().toFixed(0)} ms\n`,
  );
  const client = cluster.client(
    { timeoutMs: hangMs },
    members.map((place) => cluster.ports[place]!),
  );
  await workload.check(client);
  expect(workload.unknownCount).toBe(0);
  expect(workload.notDoneCount).toBe(0);
  const list = await client.members();
  const addresses = list.members.map(({ address }) => address);
  expect(addresses.toSorted()).toEqual(members.map((place) => cluster.address(place)).toSorted());
  await expectEqualStates(cluster, members);
  for (const place of members) expect(cluster.logOf(place)).not.toContain("bug in kvraft");
}
