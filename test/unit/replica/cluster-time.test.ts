import { expect, test } from "bun:test";
import type { Bytes } from "../../../src/lib/bytes.ts";
import type { StartResult } from "../../../src/raft/raft-options.ts";
import type { Configuration, NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { ClusterTime } from "../../../src/replica/cluster-time.ts";
import { medianOffset } from "../../../src/replica/median-offset.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import type { ClockCommand } from "../../../src/wire/commands/clock.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { live } from "./live.ts";

const ids = ["000000000000000a", "000000000000000b", "000000000000000c", "000000000000000d"] as NodeId[];
const [own, b, c, d] = ids as [NodeId, NodeId, NodeId, NodeId];
const electionMs = 600;
const year2100Ms = 4_102_444_800_000;

class WildClock extends ManualClock {
  skewMs = 0;

  override wallMs(): number {
    return super.wallMs() + this.skewMs;
  }
}

/** The clocks of one node. The test plays the core, the log and the other voters. */
class Scene {
  readonly clock = new WildClock();
  readonly machine = { clockMs: 0, wallOffsetMs: 0, leases: { size: 0 } };
  readonly raft = {
    term: 3,
    leader: own as NodeId | undefined,
    configuration: { incoming: [own, b, c], outgoing: [], learners: [] } as Configuration,
    commit: 7,
    unapplied: 0,
    last: 7,
    getState: () => ({
      commit: this.raft.commit,
      applied: this.raft.commit - this.raft.unapplied,
      last: { index: this.raft.last, term: 3 },
    }),
  };
  isReady = true;
  isBusy = false;
  readonly proposed: ClockCommand[] = [];
  writeMs = 0;
  cannotAppend = false;
  readonly time = new ClusterTime({
    writeMs: () => this.writeMs,
    clock: this.clock,
    config: { timings: { electionMaxMs: electionMs } },
    identity: { nodeId: own },
    raft: this.raft,
    machine: this.machine,
    driver: live({ isReady: () => this.isReady }, { propose: (command) => this.#propose(command) }),
    space: live({ cannotAppend: () => this.cannotAppend }),
  });

  #propose(command: Bytes): StartResult {
    if (this.isBusy) return { ok: false, reason: "busy", leader: undefined };
    this.proposed.push(decodeCommand(command) as ClockCommand);
    return { ok: true, index: 8, term: 3 };
  }

  hear(from: NodeId, offMs = 0, kind: "heartbeat-reply" | "request-vote-reply" = "heartbeat-reply"): void {
    const envelope = {
      from,
      to: own,
      term: this.raft.term,
      timeMs: new ManualClockNow(this.clock).ms + offMs,
    };
    const reply: RaftMessage =
      kind === "heartbeat-reply"
        ? { kind, ...envelope, context: 0 }
        : { kind, ...envelope, preVote: false, granted: true };
    this.time.heard(reply);
  }

  follow(leader: NodeId, term: number, timeMs: number): void {
    Object.assign(this.raft, { leader, term });
    this.isReady = false;
    this.time.heard({ kind: "heartbeat", from: leader, to: own, term, commit: 0, context: 0, timeMs });
  }

  /** Leads in a term, and returns the time in the next heartbeat. */
  lead(term: number, isReady = true): number | undefined {
    Object.assign(this.raft, { leader: own, term });
    this.isReady = isReady;
    const heartbeat: RaftMessage = { kind: "heartbeat", from: own, to: b, term, commit: 0, context: 0 };
    this.time.stamp(heartbeat);
    return heartbeat.timeMs;
  }

  /** Lets time pass while these voters answer heartbeats. */
  run(ms: number, voters: readonly NodeId[] = [b, c], offMs = 0): void {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.run(50);
      for (const voter of voters) this.hear(voter, offMs);
      this.time.tick();
    }
  }
}

/** The correct wall time. */
class ManualClockNow {
  readonly ms: number;

  constructor(clock: WildClock) {
    this.ms = clock.wallMs() - clock.skewMs;
  }
}

test("lease time continues from the highest value in log and heartbeats, at the speed of the monotonic clock", () => {
  for (const [logMs, toldMs] of [
    [5_000, 4_000],
    [4_000, 5_000],
  ] as const) {
    const scene = new Scene();
    scene.isReady = false;
    scene.raft.leader = b;
    scene.time.heard({ kind: "heartbeat", from: b, to: own, term: 3, commit: 0, context: 0, timeMs: toldMs });
    scene.machine.clockMs = logMs;
    scene.clock.run(10_000);
    // Lease time stopped after the last heartbeat. It ran on for at most one election timeout.
    expect(scene.time.leaseMs).toBeWithin(5_000, 5_000 + electionMs + 1);
    scene.isReady = true;
    scene.raft.leader = own;
    scene.hear(b);
    expect(scene.time.leaseMs).toBe(5_000);
    scene.run(10_000);
    expect(scene.time.leaseMs).toBe(15_000);
  }
});

test("lease time stands still while renewals are refused for space, and the leader counts as stalled", () => {
  const scene = new Scene();
  scene.run(1_000);
  scene.cannotAppend = true;
  scene.run(50);
  const { leaseMs } = scene.time;
  scene.run(10_000);
  expect([scene.time.leaseMs, scene.time.stalledMs]).toEqual([leaseMs, 10_000]);
  scene.cannotAppend = false;
  scene.run(1_050);
  expect([scene.time.leaseMs, scene.time.stalledMs]).toEqual([leaseMs + 1_000, 0]);
});

test("a follower sees from the heartbeats for how long its leader has been stalled", () => {
  const scene = new Scene();
  const stalledAfter = (ms: number, timeMs: number) => {
    scene.follow(b, 4, timeMs);
    scene.run(ms, []);
    return scene.time.stalledMs;
  };
  expect([stalledAfter(50, 700), stalledAfter(9_000, 700), stalledAfter(50, 800)]).toEqual([0, 9_000, 0]);
});

test("a leader that does not serve yet does not add the time of the election to its heartbeats", () => {
  const scene = new Scene();
  scene.follow(b, 3, 5_000);
  scene.clock.run(500);
  expect(scene.lead(4, false)).toBe(5_000);
});

test("lease time does not jump to what a deposed leader has told, when its successor was behind", () => {
  const scene = new Scene();
  scene.follow(b, 3, 5_600);
  scene.follow(c, 4, 5_050);
  expect(scene.lead(5)).toBe(5_050);
});

test("a leader that is elected again continues from its own last heartbeat", () => {
  const scene = new Scene();
  scene.run(3_000);
  const lastMs = scene.lead(3);
  scene.clock.run(2_000);
  expect(scene.lead(4)).toBe(lastMs);
});

test("while leases exist, an idle log gets the time every five seconds", () => {
  const scene = new Scene();
  scene.machine.leases.size = 1;
  scene.run(11_000);
  expect(scene.proposed.map(({ timeMs }) => timeMs)).toEqual([1, 5_001, 10_001]);
});

test("no wall clock changes lease time", () => {
  const scene = new Scene();
  scene.run(1_000);
  const before = scene.time.leaseMs;
  scene.clock.skewMs = year2100Ms;
  scene.run(1_000, [b, c], year2100Ms);
  expect(scene.time.leaseMs).toBe(before + 1_000);
});

test("lease time stops an election timeout after the last sign of a quorum", () => {
  const scene = new Scene();
  scene.run(1_000);
  const before = scene.time.leaseMs;
  scene.run(5_000, []);
  expect(scene.time.leaseMs).toBe(before + electionMs);
  scene.run(1_000);
  expect(scene.time.leaseMs).toBeWithin(before + electionMs + 900, before + electionMs + 1_051);
  // The same must happen when the process was paused, and handles the answers before it looks at the clock.
  const paused = scene.time.leaseMs;
  scene.clock.run(20_000);
  scene.hear(b);
  scene.hear(c);
  expect(scene.time.leaseMs).toBeWithin(paused, paused + electionMs + 1);
});

test("lease time stops while no proposed entry is committed", () => {
  const scene = new Scene();
  scene.run(1_000);
  const before = scene.time.leaseMs;
  scene.raft.last++;
  scene.run(5_000);
  expect(scene.time.leaseMs).toBeWithin(before + electionMs - 50, before + electionMs + 51);
  scene.raft.commit++;
  scene.run(1_000);
  expect(scene.time.leaseMs).toBeGreaterThan(before + electionMs + 800);
});

test("lease time runs on while each entry needs two slow writes, and stops when none is applied", () => {
  const scene = new Scene();
  scene.writeMs = 1_000;
  scene.run(1_000);
  const before = scene.time.leaseMs;
  scene.raft.last++;
  for (let count = 0; count < 5; count++) {
    scene.run(2_000);
    scene.raft.commit = scene.raft.last++;
  }
  expect(scene.time.leaseMs).toBe(before + 10_000);
  scene.run(20_000);
  expect(scene.time.leaseMs).toBeWithin(before + 12_900, before + 13_101);
});

test("lease time stops while the only voter commits entries, and its hanging store applies none", () => {
  const scene = new Scene();
  scene.raft.configuration = { incoming: [own], outgoing: [], learners: [] };
  scene.run(1_000, []);
  const before = scene.time.leaseMs;
  for (let count = 0; count < 50; count++) {
    scene.raft.commit = ++scene.raft.last;
    scene.raft.unapplied++;
    scene.run(100, []);
  }
  expect(scene.time.leaseMs).toBeWithin(before + electionMs - 50, before + electionMs + 51);
  scene.raft.unapplied = 0;
  scene.run(1_000, []);
  expect(scene.time.leaseMs).toBeGreaterThan(before + electionMs + 800);
});

test("a clock command comes before other commands after the first entry and after a pause, and needs a quorum", () => {
  const scene = new Scene();
  expect(scene.time.prepare()).toBe(false);
  expect(scene.proposed).toEqual([]);
  scene.hear(b, 0, "request-vote-reply");
  expect(scene.time.prepare()).toBe(true);
  expect(scene.proposed.length).toBe(1);
  expect(scene.proposed[0]!.wallMs).toBe(scene.clock.wallMs());
  expect(scene.time.prepare()).toBe(true);
  scene.run(900);
  expect(scene.proposed.length).toBe(1);
  scene.clock.run(electionMs + 100);
  scene.isBusy = true;
  expect(scene.time.prepare()).toBe(false);
  scene.isBusy = false;
  expect(scene.time.prepare()).toBe(true);
  expect(scene.proposed.length).toBe(2);
});

test("voters heard in an earlier term are no quorum of the present term", () => {
  const scene = new Scene();
  scene.run(1_000);
  scene.proposed.length = 0;
  scene.raft.term++;
  expect(scene.time.prepare()).toBe(false);
  scene.hear(c);
  expect(scene.time.prepare()).toBe(true);
  expect(scene.proposed.length).toBe(1);
});

test("one wrong clock of three does not change wall time, and two wrong clocks do", () => {
  const scene = new Scene();
  scene.run(2_000);
  const { ms: right } = new ManualClockNow(scene.clock);
  expect(scene.time.wallMs + offsetOf(scene)).toBeWithin(right - 100, right + 101);
  scene.clock.skewMs = year2100Ms;
  scene.run(5_000);
  const count = scene.proposed.length;
  expect(offsetOf(scene)).toBeWithin(offsetOf(scene, 0) - 60, offsetOf(scene, 0) + 61);
  expect(count).toBe(1);
  scene.run(5_000, [b, c], 3_600_000);
  expect(scene.proposed.length).toBe(2);
  expect(offsetOf(scene) - offsetOf(scene, 0)).toBeWithin(3_599_000, 3_601_000);
  // The offset returns to its first value.
  scene.run(5_000);
  expect(offsetOf(scene)).toBeWithin(offsetOf(scene, 0) - 60, offsetOf(scene, 0) + 61);
});

function offsetOf({ proposed }: Scene, at = proposed.length - 1): number {
  return proposed[at]!.wallMs - proposed[at]!.timeMs;
}

/** Runs numbered heartbeat rounds. Each heartbeat and each reply takes the time that `delayMs` gives when it is sent. */
function runRounds(scene: Scene, ms: number, delayMs: { out: number; back: number }, offMs = 0): void {
  const { clock, time, raft } = scene;
  for (let passed = 0; passed < ms; passed += 50) {
    const round = { term: raft.term, context: Math.floor(clock.monotonicMs()) };
    for (const to of [b, c]) {
      time.stamp({ kind: "heartbeat", from: own, to, commit: 0, ...round });
      clock.after(delayMs.out, () => {
        const timeMs = new ManualClockNow(clock).ms + offMs;
        clock.after(delayMs.back, () =>
          time.heard({ kind: "heartbeat-reply", from: to, to: own, timeMs, ...round }),
        );
      });
    }
    clock.run(50);
    time.tick();
  }
}

function errorMsOf(scene: Scene): number {
  expect(scene.time.prepare()).toBe(true);
  return scene.time.preparedWallMs - new ManualClockNow(scene.clock).ms;
}

test.each([0, 3_600_000, -3_600_000])(
  "a slow network moves no wall time, with a leader that is %d ms off",
  (skewMs) => {
    const scene = new Scene();
    scene.clock.skewMs = skewMs;
    const delays = [
      [1, 1],
      [800, 800],
      [1, 1],
      [1, 3000],
      [1, 1],
      [3000, 1],
      [1, 1],
    ];
    for (const [out, back] of delays)
      for (let count = 0; count < 10; count++) {
        runRounds(scene, 500, { out, back });
        expect(Math.abs(errorMsOf(scene)), `${out} and ${back} ms`).toBeLessThanOrEqual(3);
      }
  },
);

test("a leader that is elected over a slow network has the true time", () => {
  const scene = new Scene();
  const last = { index: 7, term: 2 };
  scene.time.stamp({
    kind: "request-vote",
    from: own,
    to: b,
    term: 3,
    preVote: false,
    isTransfer: false,
    last,
  });
  scene.clock.run(1_600);
  scene.hear(b, -800, "request-vote-reply");
  expect(errorMsOf(scene)).toBe(0);
});

test.each([5_000, -5_000])(
  "wall time follows two clocks that are set by %d ms, also over a slow network",
  (offMs) => {
    const scene = new Scene();
    runRounds(scene, 2_000, { out: 200, back: 200 });
    runRounds(scene, 3_000, { out: 200, back: 200 }, offMs);
    expect(Math.abs(errorMsOf(scene) - offMs)).toBeLessThanOrEqual(250);
    runRounds(scene, 3_000, { out: 1, back: 1 }, offMs);
    expect(Math.abs(errorMsOf(scene) - offMs)).toBeLessThanOrEqual(3);
  },
);

test("an idle leader writes its lease time once a minute, and a follower never does", () => {
  const scene = new Scene();
  scene.run(300_000);
  expect(scene.proposed.map(({ timeMs }) => Math.round(timeMs / 10_000))).toEqual([0, 6, 12, 18, 24]);
  scene.isReady = false;
  scene.run(300_000);
  expect(scene.proposed.length).toBe(5);
});

test("the median covers the voters of both halves, and the present offset stands for silent voters", () => {
  const configuration = (incoming: NodeId[], outgoing: NodeId[] = []) => ({
    incoming,
    outgoing,
    learners: [],
  });
  const median = (of: Configuration, present: number, offsets: readonly (number | undefined)[]) =>
    medianOffset(of, present, (id) => offsets[ids.indexOf(id)]);
  const three = configuration([own, b, c]);
  expect(median(three, 0, [5, 1, 9])).toBe(5);
  expect(median(three, 4, [5, 900, undefined])).toBe(5);
  expect(median(three, 7, [5, 900, undefined])).toBe(7);
  expect(median(configuration([own]), 4, [70])).toBe(70);
  // With an even number of voters, the result is the middle value that is nearer to the present offset.
  expect(median(configuration([own, b]), 60, [0, 100])).toBe(100);
  expect(median(configuration([own, b]), 40, [0, 100])).toBe(0);
  expect(median(configuration([own, b, c], [b, c, d]), 50, [1, 40, 70, 900])).toBe(40);
  // Two voters are a quorum of both halves, so the two silent ones hold nothing back.
  expect(median(configuration([own, b, c], [b, c, d]), 50, [undefined, 700, 700, undefined])).toBe(700);
});

test("lease time stops during a long transfer of the leadership, in which nobody can renew a lease", () => {
  const scene = new Scene();
  scene.run(1_000);
  const before = scene.time.leaseMs;
  scene.raft.isTransferring = true;
  scene.run(4_000);
  const stopped = scene.time.leaseMs;
  expect(stopped - before).toBeLessThanOrEqual(electionMs + 50);
  scene.raft.isTransferring = false;
  scene.run(1_000);
  expect(scene.time.leaseMs - stopped).toBeWithin(900, 1_001);
});
