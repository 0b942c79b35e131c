import { expect, test } from "bun:test";
import type { Clock } from "../../../src/env/clock.ts";
import type { NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { Freshness } from "../../../src/replica/freshness.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { live } from "./live.ts";

// Goal: the age of a state is never much too low. Method: each rule with numbers that the test sets.

const ids = { from: "a" as NodeId, to: "b" as NodeId, term: 1 };

function heartbeat(commit: number, held = commit): RaftMessage {
  return { kind: "heartbeat", ...ids, commit, held, context: 0 };
}

class Node {
  nowMs = 1000;
  applied = 0;
  isLeader = false;
  quorumAtMs = 0;
  workedAtMs: number | undefined;
  readonly freshness = new Freshness({
    clock: { monotonicMs: () => this.nowMs } as Clock,
    config: { timings: { electionMaxMs: 2_000 } },
    raft: { leader: "a" },
    time: { quorumAtMs: () => this.quorumAtMs },
    driver: live({
      isReady: () => this.isLeader,
      applied: () => ({ index: this.applied }),
      workedAtMs: () => this.workedAtMs ?? this.nowMs,
      meter: () => ({ commandBeganMs: this.shouldApply ? Infinity : 0 }),
    }),
    clusterSpace: live({ avoidsLeading: () => this.isLeftBehind }),
  });
  shouldApply = true;
  isLeftBehind = false;

  /** Lets time pass, and returns whether the node is stranded then. */
  after(ms: number, atEachTick = () => {}) {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs; this.freshness.tick()) {
      this.nowMs += 50;
      atEachTick();
    }
    return this.freshness.isStranded;
  }
}

test("the age is unknown until the node has applied what the leader has committed", () => {
  const node = new Node();
  expect(node.freshness.ageMs).toBe("unknown");
  node.freshness.heard(heartbeat(0, 50)); // The leader does not know yet what this node has.
  expect(node.freshness.ageMs).toBe("unknown");
  node.applied = 10;
  node.freshness.heard(heartbeat(10, 50)); // This node has acknowledged 10 of 50 entries.
  expect(node.freshness.ageMs).toBe("unknown");
  node.nowMs += 300;
  node.applied = 50;
  expect(node.freshness.ageMs).toBe(300);
});

test("a new leader that has committed nothing in its term does not make the state new", () => {
  const node = new Node();
  node.applied = 10;
  node.freshness.heard(heartbeat(0, 10)); // The leader before it may have committed more than 10 entries.
  expect(node.freshness.ageMs).toBe("unknown");
});

test("a heartbeat that may have waited while the process stood still does not make the state new", () => {
  const node = new Node();
  node.applied = 10;
  node.freshness.heard(heartbeat(10));
  expect(node.freshness.ageMs).toBe(0);
  node.workedAtMs = node.nowMs;
  node.nowMs += 30_000;
  node.freshness.heard(heartbeat(10));
  expect(node.freshness.ageMs).toBe(30_000);
});

test("a leader that stood still counts from the moment before the pause, also after it has lost the leadership", () => {
  const node = new Node();
  node.isLeader = true;
  node.workedAtMs = node.nowMs;
  node.nowMs += 30_000;
  node.quorumAtMs = node.nowMs; // An answer that had waited was read just now.
  expect(node.freshness.ageMs).toBe(30_000);
  node.freshness.lostLeadership();
  node.isLeader = false;
  node.workedAtMs = undefined;
  expect(node.freshness.ageMs).toBe(30_000);
});

test("a leader that has heard no quorum yet has an unknown age, and not an endless one that ends the server", () => {
  let isReady = true;
  const freshness = new Freshness({
    clock: new ManualClock(),
    driver: live({ isReady: () => isReady }, { applied: { index: 1 }, workedAtMs: 0 }),
    time: { quorumAtMs: () => Number.NEGATIVE_INFINITY },
  });
  expect(freshness.ageMs).toBe("unknown");
  isReady = false;
  freshness.lostLeadership();
  expect(freshness.ageMs).toBe("unknown");
});

/** A follower that was up to date just now. */
function freshFollower() {
  const node = new Node();
  node.applied = 10;
  node.freshness.heard(heartbeat(10));
  node.freshness.tick();
  return node;
}

test("a follower is stranded once it is behind and has applied nothing for 5 s, and not when it has caught up", () => {
  const node = freshFollower();
  expect([node.after(5_000), node.after(50)]).toEqual([false, true]);
  node.freshness.heard(heartbeat(10));
  expect(node.after(50)).toBe(false);
});

test("a follower that is behind but applies entries is stranded only if the cluster goes on without it", () => {
  const node = freshFollower();
  const crawl = () => node.applied++;
  node.isLeftBehind = true;
  expect([node.after(5_000, crawl), node.after(50, crawl)]).toEqual([false, true]);
  node.isLeftBehind = false;
  expect(node.after(20_000, crawl)).toBe(false);
});

test("neither a long command, an election nor a pause of the process strands a follower", () => {
  const node = freshFollower();
  node.shouldApply = false;
  expect(node.after(60_000)).toBe(false);
  node.shouldApply = true;
  node.nowMs += 60_000;
  expect([node.after(4_000), node.after(1_000)]).toEqual([false, true]);
});
