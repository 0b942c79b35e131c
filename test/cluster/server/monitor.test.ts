import { expect, spyOn, test } from "bun:test";
import { TransactionExecution } from "../../../src/kv/commands/transaction.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { summaryOf } from "../../../src/service/request-summary.ts";
import { failing, isReady, metric, sumOf } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";
import { RawClient } from "../service/raw-client.ts";

// Goal: metrics, checks, log and status tell what really happens. Method: real servers in virtual time.

async function cluster(count = 3) {
  const world = new World(count);
  world.start();
  await world.until(() => world.machines.every(isReady), "all are ready");
  const leader = world.leader!;
  const client = world.client();
  await world.wait(client.get("first"));
  const problems = async () => (await world.wait(client.status())).flatMap((node) => node.problems ?? []);
  return { world, leader, client, problems, followers: world.machines.filter((each) => each !== leader) };
}

test("a healthy first start logs no warning, in whatever order the servers start", async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const world = new World(3, seed);
    for (let at = 0; at < 3; at++) {
      world.machines[(at + seed) % 3]!.start();
      await world.run(37 * (seed - 1));
    }
    await world.until(() => world.machines.every(isReady), "all are ready");
    await world.leader!.stop();
    expect(world.machines.flatMap(({ warnings }) => warnings)).toEqual([]);
  }
});

test("a server that waits for the others is live and not ready", () => {
  const machine = new World(3).machines[0]!;
  machine.start();
  expect(failing(machine, "live")).toEqual({});
  expect(failing(machine)["member"]).toBe("This server is no member of a cluster yet");
  expect(metric(machine, "has_leader")).toBe(0);
});

test("the status and the metrics show the election timeout in force", async () => {
  const { world, client, followers } = await cluster();
  const { electionMinMs } = followers[0].config.timings;
  const statuses = await world.wait(client.status());
  expect(statuses.map(({ electionTimeoutMs }) => electionTimeoutMs)).toEqual(Array(3).fill(electionMinMs));
  expect(metric(followers[0], "election_timeout_seconds")).toBe(electionMinMs / 1000);
});

test("the metrics count each request once, by its kind, and name no key", async () => {
  const { world, leader, client } = await cluster();
  const counts = () =>
    ["put", "get", "delete", "transaction"].map((kind) =>
      metric(leader, `request_duration_seconds_count{protocol="native",kind="${kind}"}`),
    );
  const applied = metric(leader, "proposals_applied_total");
  await world.wait(Promise.all(Array.from({ length: 50 }, (_, at) => client.put(`secret${at}`, "v"))));
  await world.wait(Promise.all([client.get("secret1"), client.delete("secret2"), client.increment("n")]));
  expect(counts()).toEqual([50, 2, 1, 1]);
  expect(metric(leader, "proposals_applied_total") - applied).toBeWithin(52, 56);
  for (const name of ["is_leader", "ready", "leader_changes_total", "elections_total", "sessions"])
    expect([name, metric(leader, name)]).toEqual([name, 1]);
  expect(summaryOf(leader.server!.services.member!.meter)).toMatchObject({
    reads: 2,
    writes: 52,
    refusals: 0,
  });
  const { body } = leader.server!.monitor.scrape();
  expect(body).not.toContain("secret");
  for (const name of ["commit", "apply", "log_sync"])
    expect(metric(leader, `${name}_duration_seconds_count`)).toBeGreaterThan(2);
});

test("a request that a follower redirects to the leader counts only at the leader", async () => {
  const { world, followers } = await cluster();
  const summary = () => summaryOf(followers[0]!.server!.services.member!.meter)!;
  const refusals = summary().refusals + 1;
  const reply = new RawClient(world, followers[0]!).put("k", "v");
  await world.until(() => reply.status === "ErrWrongLeader", "the redirect");
  expect(summary()).toMatchObject({ writes: 0, refusals });
  expect(metric(followers[0]!, "proposals_failed_total")).toBe(0);
});

test("a wrong clock shows on its own node", async () => {
  const { world, leader, followers } = await cluster();
  followers[0]!.clock!.skewMs = 7000;
  await world.run(200);
  expect(metric(followers[0]!, "clock_offset_seconds")).toBeCloseTo(7, 1);
  expect(metric(leader, "clock_offset_seconds")).toBeCloseTo(0, 1);
});

test("a leader that loses its quorum warns, and is not ready within three seconds", async () => {
  const { world, leader, client, followers } = await cluster();
  for (const follower of followers) follower.mute(true);
  client.put("k", "v").catch(() => {});
  await world.until(() => "leader" in failing(leader), "the leader is not ready", 3000);
  expect(leader.warnings[0]).toMatch(/leader→follower .*heard from no quorum/);
  await world.until(() => followers.every((each) => "leader" in failing(each)), "none is ready", 2000);
  expect(metric(leader, "proposals_failed_total")).toBeGreaterThan(0);
  expect(metric(leader, "proposals_pending")).toBeGreaterThan(0);
  for (const follower of followers) {
    follower.mute(false);
    follower.crash();
  }
  await world.run(5500);
  expect(leader.warnings.filter((line) => /no leader for|out of reach/.test(line))).toHaveLength(3);
  expect(failing(leader)["caught-up"]).toMatch(/\d+ ms out of date/);
  expect(failing(leader, "live")).toEqual({});
});

test("a follower is not ready within three seconds after it has lost its leader and its majority", async () => {
  const { world, leader, followers } = await cluster();
  for (const machine of [leader, followers[0]!]) machine.mute(true);
  await world.until(() => "leader" in failing(followers[1]!), "the follower is not ready", 3000);
});

test("the metrics of keys, watches, leases, the log and the network follow the work of a client", async () => {
  const { world, leader, client, followers } = await cluster();
  const valuesOf = (...names: string[]) => names.map((name) => metric(leader, name));
  const growing = ["network_sent_bytes_total", "network_received_bytes_total"];
  const sums = () => growing.map((name) => sumOf(leader, name));
  const before = sums();
  const watch = client.watch({ prefix: "a", from: 1 });
  const revision = await world.wait(client.put("a", "v".repeat(10_000)));
  await world.wait(watch[Symbol.asyncIterator]().next());
  expect(valuesOf("revision", "watches", "watch_connections", "watches_behind")).toEqual([revision, 1, 1, 0]);
  for (const [at, sum] of sums().entries()) expect(sum - before[at]!, growing[at]).toBeGreaterThan(10_000);
  for (const name of ["log_bytes", 'memory_bytes{part="memtables"}'])
    expect(metric(leader, name), name).toBeGreaterThan(10_000);

  const id = await world.wait(client.leases.grant({ ttlMs: 60_000 }));
  await world.wait(client.leases.renew(id));
  expect(valuesOf("leases", "leases_granted_total", "leases_renewed_total")).toEqual([1, 1, 1]);
  await world.wait(client.leases.revoke(id));
  expect(valuesOf("leases", "leases_ended_total")).toEqual([0, 1]);

  followers[0]!.crash();
  await world.wait(client.compact(revision));
  expect(metric(leader, "compact_revision")).toBe(revision);
  expect(sumOf(leader, "peer_lag_entries")).toBeGreaterThan(0);
});

test("a stalled log shows in metrics, checks, log and status, and ends the leadership", async () => {
  const { world, leader, client, problems } = await cluster();
  leader.isDiskHung = true;
  const put = client.put("k", "v");
  await world.run(2500);
  const text = /A write of the log has not finished for [12]\d\d\d ms/;
  expect(metric(leader, 'stall_seconds{part="log"}')).toBeCloseTo(2.5, 1);
  expect(failing(leader)["log"]).toMatch(text);
  expect(leader.warnings.filter((line) => text.test(line))).toHaveLength(1);
  expect(await problems()).toEqual([expect.stringMatching(text)]);
  expect(metric(leader, "is_leader")).toBe(0);
  await world.wait(put);
  expect(failing(leader, "live")).toEqual({});
  leader.isDiskHung = false;
  await world.until(() => isReady(leader), "it is ready again");
  expect(metric(leader, 'stalls_total{part="log"}')).toBe(1);
  expect(await problems()).toEqual([]);
});

test("a member that cannot finish a command is not ready, also as the leader, and stays live", async () => {
  const { world, leader, client } = await cluster(1);
  const { applyCommand } = StateMachine.prototype;
  const endMs = world.clock.monotonicMs() + 6_000;
  // The command gets on, a step in each millisecond, so the store does not count as stalled.
  let waits;
  using _apply = spyOn(StateMachine.prototype, "applyCommand").mockImplementation(function (index, data) {
    waits = this.waits;
    return applyCommand.call(this, index, data);
  });
  const { step } = TransactionExecution.prototype;
  using _step = spyOn(TransactionExecution.prototype, "step").mockImplementation(function () {
    if (world.clock.monotonicMs() >= endMs) return step.call(this);
    waits.isWaiting = true;
    world.clock.after(1, () => Object.assign(waits, { isWaiting: false, count: waits.count + 1 }).resume());
    return false;
  });
  client.increment("n").catch(() => {});
  await world.run(4_500);
  expect(failing(leader)).toEqual({});
  await world.run(1_000);
  const text = /One command has been running for 5\d\d\d ms/;
  expect([failing(leader), failing(leader, "live")]).toEqual([{ apply: expect.stringMatching(text) }, {}]);
  expect(leader.warnings.filter((line) => text.test(line))).toHaveLength(1);
  await world.until(() => isReady(leader), "it is ready again");
  expect(metric(leader, 'stalls_total{part="apply"}')).toBe(1);
});

test("a node is not live after its log has stalled for a minute", async () => {
  const { world, leader, client } = await cluster(1);
  leader.isDiskHung = true;
  client.put("k", "v").catch(() => {});
  await world.run(50);
  world.clock.run(60_000);
  expect(failing(leader, "live")["log"]).toMatch(/for 600\d\d ms/);
});

test("a stalled loop shows in metrics, checks, log and status, ends the leadership, and does not blame the disk", async () => {
  const { world, leader, client, problems } = await cluster();
  leader.isDiskHung = true;
  client.put("k", "v").catch(() => {});
  await world.run(20);
  leader.isDiskHung = false;
  spyOn(leader.clock!, "monotonicMs").mockImplementation(() => world.clock.monotonicMs() + 2000);
  const text = /The event loop was blocked for 20\d\d ms/;
  expect(failing(leader)["loop"]).toMatch(text);
  await world.run(20);
  expect(metric(leader, "is_leader")).toBe(0);
  expect(metric(leader, 'stall_seconds{part="loop"}')).toBeWithin(2, 2.1);
  expect(metric(leader, "event_loop_delay_seconds_sum")).toBeWithin(2, 2.1);
  expect(metric(leader, 'stalls_total{part="log"}')).toBe(0);
  expect(leader.warnings[0]).toMatch(text);
  expect(await problems()).toEqual([expect.stringMatching(text)]);
  await world.until(() => isReady(leader), "it is ready again");
});

test.each(["log sync", "quorum"])(
  "a slow request is logged with the stage that was slow: %s",
  async (stage) => {
    const { world, leader, client, followers } = await cluster();
    await world.run(100);
    const slow = stage === "quorum" ? followers : [leader];
    for (const machine of slow) machine.isDiskHung = true;
    const put = client.put("secret", "v");
    await world.run(550);
    for (const machine of slow) machine.isDiskHung = false;
    await world.wait(put);
    expect(leader.warnings).toEqual([
      expect.stringMatching(new RegExp(`^slow put from .*: 5\\d\\d ms = queue .* ${stage} 5\\d\\d `)),
    ]);
    const bucket = (le: string) =>
      metric(leader, `request_duration_seconds_bucket{protocol="native",kind="put",le="${le}"}`);
    expect([bucket("0.5"), bucket("1.0")]).toEqual([0, 1]);
  },
);

test("the delays in the status are recent ones, and one slow sync is no finding", async () => {
  const { world, client, followers } = await cluster();
  const sick = followers[0]!;
  const writeFor = async (seconds: number, syncMs: number) => {
    sick.syncMs = syncMs;
    for (let second = 0; second < seconds; second++) {
      await world.wait(client.put("k", "v"));
      await world.run(1100);
    }
    return (await world.wait(client.status())).flatMap(({ findings }) => findings ?? []);
  };
  expect(await writeFor(10, 0)).toEqual([]);
  expect(await writeFor(1, 400)).toEqual([]);
  expect(await writeFor(4, 400)).toEqual([
    expect.stringMatching(/^the disk needs \d{3} ms for a sync, the others/),
  ]);
  expect(await writeFor(4, 0)).toEqual([]);
  expect(await writeFor(4, 400)).toHaveLength(1);
  expect(world.machines.flatMap(({ warnings }) => warnings)).toEqual([
    expect.stringContaining("the disk needs"),
  ]);
  await world.run(60_000);
  for (const { syncMs, roundTripMs, loopDelayMs, findings } of await world.wait(client.status()))
    expect([syncMs, findings, roundTripMs! < 10, loopDelayMs! < 10]).toEqual([
      undefined,
      undefined,
      true,
      true,
    ]);
});

test("a member that is paused most of the time is named, although most of its ticks are punctual", async () => {
  const { world, client } = await cluster(1);
  const delayAfter = async (pauses, pauseMs, runMs) => {
    for (let count = 0; count < pauses; count++) {
      world.clock.standStill(pauseMs);
      void client.put("k", "v");
      await world.run(runMs);
    }
    return (await world.wait(client.status()))[0].loopDelayMs;
  };
  await delayAfter(1, 0, 5000);
  expect(await delayAfter(1, 900, 1200)).toBeLessThan(10);
  expect(await delayAfter(20, 250, 70)).toBeGreaterThan(150);
  expect(world.leader.warnings).toContainEqual(expect.stringContaining("the event loop is late by"));
});
