import { expect, test } from "bun:test";
import type { Clock } from "../../../src/env/clock.ts";
import type { NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { Freshness } from "../../../src/replica/freshness.ts";
import { ManualClock } from "../rpc/memory-net.ts";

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
    isReady: () => this.isLeader,
    appliedIndex: () => this.applied,
    quorumAtMs: () => this.quorumAtMs,
    workedAtMs: () => this.workedAtMs ?? this.nowMs,
  });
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
    isReady: () => isReady,
    appliedIndex: () => 1,
    quorumAtMs: () => Number.NEGATIVE_INFINITY,
    workedAtMs: () => 0,
  });
  expect(freshness.ageMs).toBe("unknown");
  isReady = false;
  freshness.lostLeadership();
  expect(freshness.ageMs).toBe("unknown");
});
