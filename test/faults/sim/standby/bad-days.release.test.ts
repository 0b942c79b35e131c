// Goal: a standby and its promotion go on, or tell the truth, when one member or one link fails.
import { expect, spyOn, test } from "bun:test";
import { defaultLimits, defaultTimings } from "../../../../src/config/defaults.ts";
import { Reachability } from "../../../../src/standby/reachability.ts";
import { withSites } from "./with-sites.ts";

const patient = { timeoutMs: 20_000 };
const termOf = (site) => site.leader.member.status.term;
const cutOff = (world, machine, site, mode) =>
  world.between([machine], site.machines, (from, to) => world.net.cut(from, to, mode));

test.each(["drop", "silent"])("a leader that alone loses the source (%s) hands over", (mode) =>
  withSites([3, 3], async ({ world, a, b, client, caughtUp }) => {
    b.start();
    await caughtUp();
    const { leader } = b;
    cutOff(world, leader, a, mode);
    await client.put("k", "v");
    await caughtUp();
    expect(b.leader).not.toBe(leader);
    expect(await b.client().get("k")).toBe("v");
  }),
);

test("a leader that alone lacks the setting hands over, and the standby never halts", () =>
  withSites([1, 3], async ({ world, b, client, caughtUp }) => {
    b.start();
    await caughtUp();
    const lacking = b.machines.find((machine) => machine !== b.leader);
    const { standby: _, ...without } = b.settings;
    b.settings = without;
    lacking.crash();
    lacking.start();
    await world.sleep(2000);
    const [{ version }, { term }] = [b.record, lacking.member.status];
    // A client would repeat the transfer if it missed the short leadership, and a member does not hand over twice at once.
    const caller = { source: {}, remainingMs: 5000, answered() {}, refused() {}, unknown() {} };
    b.leader.member.members.transferLeadership(caller, lacking.member.nodeId);
    await world.until("it leads", () => lacking.member.status.term > term);
    await client.put("k", "v");
    await caughtUp();
    expect([b.leader === lacking, b.record.version]).toEqual([false, version]);
  }));

test("a fenced cluster follows its successor as soon as one member has the setting", () =>
  withSites([3, 1], async ({ world, a, b, caughtUp }) => {
    b.start();
    await caughtUp();
    await world.promote(b);
    const first = a.machines.find((machine) => machine !== a.leader);
    a.follow(b);
    first.crash();
    first.start();
    await world.until("it follows", () => a.record.role === "following");
    expect(a.leader).toBe(first);
  }));

test("the leadership stays where it is when no member reaches the source", () =>
  withSites([1, 3], async ({ world, b, caughtUp, cut }) => {
    b.start();
    await caughtUp();
    const term = termOf(b);
    cut("drop");
    await world.sleep(60_000);
    expect([termOf(b), b.record.trouble.kind]).toEqual([term, "unreachable"]);
  }));

test.each([100, 1_000_000])(
  "the only voter that reaches the source is seldom tried if its writes take %d ms",
  (ms) =>
    withSites([1, 3], async ({ world, a, b, caughtUp }) => {
      b.start();
      await caughtUp();
      const unfit = b.machines.find((machine) => machine !== b.leader);
      Object.assign(unfit.weather, { writeMsMin: ms, writeMsMax: ms, syncMsMin: ms, syncMsMax: ms });
      for (const machine of b.machines) if (machine !== unfit) cutOff(world, machine, a, "drop");
      using transfers = spyOn(Reachability.prototype, "transferTo");
      await world.sleep(240_000);
      expect(transfers.mock.calls.length).toBeWithin(1, 15);
      if (ms === 100) return;
      const force = { type: "force", epoch: b.record.epoch, purpose: "failover" };
      expect((await world.ask(b, force, 60_000)).message).toContain(
        `${unfit.name}:5001 can, but has not taken over`,
      );
    }),
);

test("--force is refused while any voter reaches the source, and warns of a member that it cannot ask", () =>
  withSites([1, 3], async ({ world, a, b, caughtUp, cut }) => {
    b.start();
    await caughtUp();
    const reaching = b.machines.find((machine) => machine !== b.leader);
    for (const machine of b.machines) if (machine !== reaching) cutOff(world, machine, a, "silent");
    const force = { type: "force", epoch: b.record.epoch, purpose: "failover" };
    expect((await world.ask(b, force, 60_000)).message).toContain("run the command without --force");
    cut("drop");
    reaching.crash();
    const { warnings } = await world.ask(b, { type: "plan" }, 60_000);
    expect(warnings).toEqual([expect.stringContaining(`${reaching.name}:5001 could not be asked`)]);
  }));

test("a standby over its quota applies what the source has committed, and so gets the deletions", () =>
  withSites([1, 1], async ({ world, b, client, caughtUp }) => {
    const small = { memtableBytes: 256 * 1024, segmentBytes: 256 * 1024 };
    b.settings = { ...b.settings, limits: { ...defaultLimits, ...small, quotaBytes: 3 * 1024 * 1024 } };
    b.start();
    await caughtUp();
    const isOver = () => b.leader.member.quota.isExceeded;
    for (let at = 0; at < 50; at++)
      await client.put(
        `junk/${at}`,
        Uint8Array.from({ length: 100_000 }, () => world.prng.int(0, 255)),
      );
    await world.until("it is over its quota", isOver);
    expect((await b.leader.member.standby.ask({ type: "plan" })).warnings.join()).toContain(
      "would refuse new data",
    );
    await client.deleteRange({ prefix: "junk/" });
    await client.compact();
    await caughtUp();
    await world.until("it is within its quota again", () => !isOver());
  }));

test("a promotion whose fence never arrives is given up, and no fence appears later", () =>
  withSites([1, 3], async ({ world, a, b, client, caughtUp, cut }) => {
    b.start();
    await caughtUp();
    world.lineage.changed = (_, step) => step === "attempt" && cut("drop");
    expect((await world.promote(b)).outcome).toBe("unknown");
    await world.sleep(10_000);
    world.net.healAll();
    await world.until("it is given up", () => b.record.attempt === undefined, 20_000);
    await client.put("k", "v");
    await caughtUp();
    expect([a.record.role, b.record.role]).toEqual(["primary", "following"]);
  }));

const losses = {
  hangs: (_, machine) => machine.process.pause(30_000),
  "is cut off": (world, machine) => {
    for (const site of [...world.sites, { machines: [{ name: "people" }] }])
      cutOff(world, machine, site, "silent");
  },
  "loses its followers": (world, machine) => cutOff(world, machine, machine.site, "silent"),
};

test.each(Object.keys(losses))("an abort lasts about as long as an election when the leader %s", (how) =>
  withSites([1, 3], async ({ world, b, caughtUp }) => {
    b.start();
    await caughtUp();
    const { standby } = b.client();
    const { epoch } = await standby.plan();
    losses[how](world, b.leader);
    const beganMs = world.nowMs;
    await standby.abort();
    expect(world.nowMs - beganMs).toBeLessThan(4000);
    expect(b.record.epoch).toBeGreaterThan(epoch);
  }),
);

const adminCalls = {
  abort: (client) => client.standby.abort(),
  plan: (client) => client.standby.plan(),
  verify: (client) => client.standby.verify(),
  "member list": (client) => client.members(),
  "member change": (client, nodeId) => client.changeMembers({ promote: [nodeId] }),
  "leader transfer": (client) => client.transferLeadership(),
};
const routes = {
  "a new client": (b) => b.client(patient),
  "a client of the leader": async (b) => {
    const client = b.client(patient);
    await client.standby.plan();
    return client;
  },
  "a client of one follower": (b) => {
    const machines = [b.machines.find((machine) => machine !== b.leader)];
    return Object.assign(Object.create(b), { machines }).client({ ...patient, pinned: true });
  },
};

test.each(Object.keys(routes))(
  "an administrative call of %s moves on when the leader hangs just before",
  (route) =>
    withSites([1, 3], async ({ world, b, caughtUp }) => {
      // With the default timings, the followers still name the leader that hangs when the call reaches them.
      b.settings = { ...b.settings, timings: defaultTimings };
      b.start();
      await caughtUp();
      const slow = [];
      for (const [name, call] of Object.entries(adminCalls)) {
        const client = await routes[route](b);
        const { leader } = b;
        leader.process.pause(30_000);
        const beganMs = world.nowMs;
        await call(client, leader.member.nodeId).catch(({ message }) => slow.push(`${name}: ${message}`));
        if (world.nowMs - beganMs > 7000) slow.push(name);
        leader.crash("kill");
        leader.start();
        await world.sleep(3000);
      }
      expect(slow).toEqual([]);
    }),
);

test.each(Object.keys(losses))("a source whose leader %s is not taken for dead", (how) =>
  withSites([3, 1], async ({ world, a, b, caughtUp }) => {
    b.start();
    await caughtUp();
    await world.ask(b, { type: "plan" });
    losses[how](world, a.leader);
    expect((await world.ask(b, { type: "plan" })).obstacle).toBeUndefined();
  }),
);
