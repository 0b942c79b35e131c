import { expect, test } from "bun:test";
import { eachSeed } from "../../support/seed.ts";
import { AdmissionNet, type Process } from "./admission-net.ts";

// Goal: members that reach each other count one process of a node, and neither a copy nor a restart costs the true directory
// its place. Method: the admissions of several members talk to each other, with races that one admission cannot show.

/** The process `m` leads, and `n` follows. `a` is the original process of the node X. */
function cluster(seed = 1) {
  const net = new AdmissionNet(seed);
  const [m, n, a] = [net.start("M", "m"), net.start("N", "n"), net.start("X", "a")];
  net.clock.run(500);
  const copy = structuredClone(a.directory);
  /** Makes `copy` lack an entry that `a` has acknowledged. */
  const acknowledge = () => {
    a.directory.index = 60;
    m.directory.known.get("X")!.index = 60;
  };
  return { net, m, n, a, copy, acknowledge, run: (ms: number) => net.clock.run(ms) };
}

test("the memory of a member that holds the original refuses an old copy, also when that member dies", () => {
  const { net, m, n, a, copy, acknowledge, run } = cluster();
  acknowledge();
  net.powerOff(a);
  net.close(a, n);
  net.start("X", "d", copy);
  run(600);
  net.kill(m);
  run(3000);
  expect(net.log).toContain("n refused d");
});

test("the restart of a follower does not refuse the original beside a waiting copy", () => {
  eachSeed(50, (_, seed) => {
    const { net, n, copy, acknowledge, run } = cluster(seed);
    net.dialMs = 20;
    net.start("X", "d", copy);
    acknowledge();
    run(500);
    net.kill(n);
    net.start("N", "n2", n.directory);
    run(2000);
    expect(net.log.filter((line) => line.endsWith("refused a"))).toEqual([]);
  });
});

test.each(["late answer", "lost question"])("after a %s, two members soon count one process again", (how) => {
  const { net, m, n, a, copy, run } = cluster();
  net.cut(a, n);
  let losses = how === "lost question" ? 1 : 0;
  net.isLost = (from, to, { kind }) => from === n && to === m && kind === "ask-release" && losses-- > 0;
  if (how === "late answer") m.pausedUntilMs = net.nowMs + 1500;
  net.start("X", "d", copy);
  run(4000);
  expect([m.counted("X"), n.counted("X")]).toEqual(["a", undefined]);
});

test("an original that returns during the check of its copy is not told to wait for itself", () => {
  const { net, n, a, copy, run } = cluster();
  Object.assign(net, { syncMs: 0, delayMs: 100, dialMs: 0 });
  net.cut(a, n);
  net.start("X", "d", copy);
  run(20);
  net.heal(a, n);
  run(5000);
  expect([n.counted("X"), net.log.includes("a is told to wait")]).toEqual(["a", false]);
});

test.each(["stopped", "restarted"])(
  "a copy that is %s during its check does not lock out the original",
  (how) => {
    const { net, m, n, a, copy, run } = cluster();
    net.dialMs = 0;
    net.cut(a, n);
    m.pausedUntilMs = net.nowMs + 400;
    const d = net.start("X", "d", copy);
    run(100);
    net.kill(d);
    if (how === "restarted") {
      net.start("X", "d2", copy);
      run(3000);
    }
    net.heal(a, n);
    run(5000);
    expect(n.counted("X")).toBe("a");
  },
);

test("the true directory is admitted after an old copy was admitted and then refused", () => {
  const { net, m, n, a, copy, acknowledge, run } = cluster();
  net.dialMs = 0;
  acknowledge();
  net.powerOff(a);
  net.close(a, n);
  net.cut(m, n);
  net.cut(net.start("X", "d", copy), m);
  run(200);
  net.cut(net.start("X", "b", a.directory), m);
  run(200);
  net.heal(m, n);
  run(8000);
  expect([net.log.includes("n refused d"), n.counted("X")]).toEqual([true, "b"]);
});

test("a ping that was lost long ago does not make a living process look silent", () => {
  const { net, a, copy, run } = cluster();
  net.isLost = (_, to, { kind }) => to === a && kind === "ask-directory";
  const d = net.start("X", "d", copy);
  run(300);
  net.kill(d);
  net.isLost = () => false;
  run(30_000);
  net.start("X", "d2", copy);
  run(1000);
  expect(net.log.filter((line) => line.endsWith("admitted d2"))).toEqual([]);
});

test.each(["is held", "waits"])(
  "a process that loses power while it %s does not block its successor",
  (how) => {
    const { net, n, a, run } = cluster();
    net.powerOff(a);
    const b = net.start("X", "b", a.directory);
    if (how === "is held") {
      net.close(a, n);
      net.cut(b, n);
      run(400);
      net.heal(b, n);
    }
    run(400);
    net.powerOff(b);
    net.start("X", "c", a.directory);
    run(4000);
    expect(n.counted("X")).toBe("c");
  },
);

test("beside a waiting copy, cuts and pauses never displace an original that one member always hears", () => {
  eachSeed(100, (prng, seed) => {
    const net = new AdmissionNet(seed);
    net.dialMs = 20;
    const members = [..."MNOP"].slice(0, prng.pick([2, 4])).map((name) => net.start(name, `${name}0`));
    const a = net.start("X", "a");
    net.clock.run(400);
    net.start("X", "d", structuredClone(a.directory));
    net.clock.run(200);
    for (let step = 1; step <= 3; step++) {
      const at = prng.int(1, members.length - 1);
      const member = members[at]!;
      const fault = prng.pick(["restart", "cut", "cut", "pause"]);
      // A member that crashes while it has saved the boot of the copy keeps that boot (see DESIGN.md).
      if (fault === "restart" && member.directory.known.get("X")?.boot?.id === "a") {
        net.kill(member);
        members[at] = net.start(member.nodeId, `${member.nodeId}${step}`, member.directory);
      } else if (fault === "cut") {
        net.cut(a, member);
        net.clock.after(prng.int(0, 2000), () => net.heal(a, member));
      } else member.pausedUntilMs = net.nowMs + prng.int(0, 2000);
      net.clock.run(prng.int(0, 1000));
    }
    net.clock.run(7000);
    expect(members.map((member) => member.counted("X"))).toEqual(members.map(() => "a"));
  });
});

test("after kills, power cuts, pauses and resets, all members of old and new builds soon admit each other", () => {
  eachSeed(150, (prng, seed) => {
    const net = new AdmissionNet(seed);
    Object.assign(net, { syncMs: prng.pick([6, 6, 100]), delayMs: prng.pick([3, 3, 60]) });
    const start = (...given: Parameters<AdmissionNet["start"]>): Process => net.start(...given);
    const members = [..."ABCDE"].slice(0, prng.pick([3, 5])).map((name) => start(name, `${name}0`));
    net.clock.run(600);
    for (let step = 1; step <= 4; step++) {
      net.clock.run(prng.int(0, prng.pick([150, 1600])));
      const at = prng.int(0, members.length - 1);
      const member = members[at]!;
      const fault = prng.pick(["pause", "reset", "kill", "powerOff"] as const);
      if (fault === "pause") member.pausedUntilMs = net.nowMs + prng.int(0, 2000);
      else if (fault === "reset") for (const other of members) net.close(member, other);
      else {
        net[fault](member);
        members[at] = start(member.nodeId, `${member.nodeId}${step}`, member.directory);
      }
    }
    net.clock.run(8000);
    for (const member of members)
      for (const other of members) if (other !== member) expect(member.counted(other.nodeId)).toBe(other.id);
  });
});
