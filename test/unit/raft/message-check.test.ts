import { describe, expect, test } from "bun:test";
import { indexMax, type NodeId, type RaftMessage, termMax } from "../../../src/raft/types.ts";
import { ManualNode } from "./manual-node.ts";
import { accepted, appendEntries, heartbeat, heartbeatReply, n1, n2, requestVote } from "./messages.ts";

// Any process can claim to be a member and send any message. A message that no honest member sends is refused with a
// reason, changes nothing, and reaches no assertion.

const unknownNode = "strange" as NodeId;
const timeoutNow = (term: number): RaftMessage => ({ kind: "timeout-now", from: n2, to: n1, term });
const installSnapshot = (term: number, index: number): RaftMessage => ({
  kind: "install-snapshot",
  from: n2,
  to: n1,
  term,
  start: { index, term },
});

function refusalOf(node: ManualNode, message: RaftMessage): string | undefined {
  const before = JSON.stringify(node.state);
  const refusal = node.cluster.run(n1, (raft) => raft.step(message))?.message;
  if (refusal !== undefined) expect(JSON.stringify(node.state)).toBe(before);
  return refusal;
}

describe("a leader", () => {
  test("refuses messages that only the leader of its own term may send", () => {
    const node = new ManualNode([1, 1]).lead();
    const { term } = node.state;
    const messages = [
      heartbeat(term),
      appendEntries(term, [2, 1], []),
      timeoutNow(term),
      installSnapshot(term, 9),
    ];
    for (const message of messages) expect(refusalOf(node, message)).toBe(`this node leads term ${term}`);
    expect(node.state.role).toBe("leader");
  });

  test("refuses the answer to a read round that has not begun, because it would confirm later reads", () => {
    const node = new ManualNode().lead();
    expect(refusalOf(node, heartbeatReply(1, 0))).toBeUndefined();
    expect(refusalOf(node, heartbeatReply(1, 1))).toBe("read round 1 has not begun");
  });
});

describe("a follower", () => {
  test("refuses a second leader of its term", () => {
    const node = new ManualNode([1]);
    expect(refusalOf(node, heartbeat(2))).toBeUndefined();
    for (const message of [heartbeat(2), appendEntries(2, [1, 1], [2]), timeoutNow(2)])
      expect(refusalOf(node, { ...message, from: unknownNode })).toBe("n2 leads term 2");
  });

  test("refuses entries that would replace committed ones, also in a later term", () => {
    const node = new ManualNode([1, 1, 1], { commit: 2 });
    for (const term of [2, 9])
      expect(refusalOf(node, appendEntries(term, [1, 1], [2]))).toStartWith(
        "entry 2 of term 2 differs from the one that is committed here",
      );
    expect(refusalOf(node, appendEntries(2, [2, 1], [2]))).toBeUndefined();
  });

  test("refuses a leader that replaces entries it has an acknowledgement for, but not a later leader", () => {
    const node = new ManualNode([1]);
    expect(refusalOf(node, appendEntries(3, [1, 1], [2, 2]))).toBeUndefined();
    expect(refusalOf(node, appendEntries(3, [1, 1], [3]))).toBe(
      "entry 2 of term 3 differs from the one that is acknowledged here",
    );
    node.write();
    expect(refusalOf(node, appendEntries(4, [1, 1], [4]))).toBeUndefined();
    node.write();
    expect(node.state.last).toEqual({ index: 2, term: 4 });
  });

  test("refuses a commit index beyond its log, and explains that its disk may have lost entries", () => {
    const node = new ManualNode([1]);
    expect(refusalOf(node, heartbeat(1, 2))).toContain("the log here ends at 1");
    expect(refusalOf(node, heartbeat(1, indexMax))).toContain("replace this node");
    expect(refusalOf(node, heartbeat(1, 1))).toBeUndefined();
  });
});

test("a message that returns to its sender is ignored", () => {
  const node = new ManualNode([1]);
  const { term, role } = node.state;
  for (const message of [heartbeat(term), heartbeat(term + 1), requestVote({ term: term + 1 })])
    expect(refusalOf(node, { ...message, from: n1 })).toBeUndefined();
  expect(node.state).toMatchObject({ term, role });
});

describe("terms", () => {
  test("one message cannot raise the term close to the last one", () => {
    const node = new ManualNode([1]);
    for (const message of [heartbeat(1 + 2 ** 24 + 1), requestVote({ term: termMax }), accepted(2 ** 51, 1)])
      expect(refusalOf(node, message)).toContain("is too far from this node's, 1");
    expect(refusalOf(node, heartbeat(termMax + 1))).toContain("is beyond the last one");
    expect(refusalOf(node, heartbeat(1 + 2 ** 24))).toBeUndefined();
  });

  test("no node campaigns in a term after the last one", () => {
    const node = new ManualNode([1], { term: termMax });
    expect(node.tick(50)).toEqual([]);
    expect(refusalOf(node, timeoutNow(termMax))).toBeUndefined();
    expect(node.state.term).toBe(termMax);
  });
});
