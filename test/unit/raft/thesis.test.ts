import { describe, expect, test } from "bun:test";
import { Cluster } from "./cluster.ts";
import { ManualNode } from "./manual-node.ts";
import {
  accepted,
  appendEntries,
  heartbeat,
  heartbeatReply,
  n1,
  n2,
  n3,
  refused,
  requestVote,
  voteReply,
} from "./messages.ts";

// One test for each rule that the core takes from Ongaro's thesis, "Consensus: Bridging Theory and Practice", and that
// the paper does not have.

/** Returns a leader of term 1 whose no-op is committed. */
function leader(tuning = {}): ManualNode {
  const node = new ManualNode([], {}, tuning).lead();
  node.write();
  node.step(accepted(1, 1));
  return node;
}

describe("6.2: check-quorum", () => {
  test("a leader that hears no majority for an election timeout steps down in its own term", () => {
    const node = leader();
    node.tick(19);
    expect(node.state.role).toBe("leader");
    node.tick(1);
    expect(node.state).toMatchObject({ role: "follower", term: 1, vote: n1, leader: undefined });
  });

  test("in a cluster of three, one reply of one other node per election timeout is enough", () => {
    for (const reply of [heartbeatReply(1), accepted(1, 1), refused(1, 9, [0, 0])]) {
      const node = leader();
      for (let round = 0; round < 3; round++) {
        node.tick(9);
        node.step(reply);
        node.tick(1);
      }
      expect(node.state.role).toBe("leader");
      node.tick(10);
      expect(node.state.role).toBe("follower");
    }
  });

  test("replies of an earlier term do not count", () => {
    const node = new ManualNode([1], { term: 4 }).lead();
    node.write();
    node.tick(10);
    node.step(heartbeatReply(4));
    node.tick(10);
    expect(node.state.role).toBe("follower");
  });
});

describe("6.4: reads", () => {
  test("a read is refused by followers, and by a leader that has not committed in its own term", () => {
    const node = new ManualNode([1, 1], { commit: 1 }).lead();
    node.write();
    expect(node.cluster.readIndex(n1, 1)).toBe(false);
    node.step(accepted(2, 2));
    expect(node.cluster.readIndex(n1, 2)).toBe(false);
    node.step(accepted(2, 3));
    expect(node.cluster.readIndex(n1, 3)).toBe(true);
    node.step(heartbeat(3));
    expect(node.cluster.readIndex(n1, 4)).toBe(false);
  });

  test("a read is confirmed by a majority, with the commit index from the start of its round", () => {
    const node = leader();
    node.cluster.propose(n1, "x");
    node.take();
    node.cluster.readIndex(n1, 7);
    expect(node.take()).toContain("n1→n2 heartbeat term 1 commit 1 context 1");
    expect(node.cluster.node(n1).reads).toEqual([]);
    node.step(accepted(1, 2));
    node.write();
    expect(node.state.commit).toBe(2);
    node.step(heartbeatReply(1, 1));
    expect(node.cluster.node(n1).reads).toEqual([{ context: 7, index: 1 }]);
  });

  test("in a cluster of five, two different followers must confirm a read", () => {
    const cluster = new Cluster(5);
    cluster.elect(n1);
    cluster.readIndex(n1, 1);
    for (let again = 0; again < 2; again++) cluster.run(n1, (raft) => raft.step(heartbeatReply(1, 1)));
    expect(cluster.node(n1).reads).toEqual([]);
    cluster.run(n1, (raft) => raft.step({ ...heartbeatReply(1, 1), from: n3 }));
    expect(cluster.node(n1).reads).toEqual([{ context: 1, index: 1 }]);
  });

  test("an answer to an earlier heartbeat confirms no later read", () => {
    const node = leader();
    node.cluster.readIndex(n1, 1);
    node.step(heartbeatReply(1, 0));
    expect(node.cluster.node(n1).reads).toHaveLength(0);
    node.step(heartbeatReply(1, 1));
    node.cluster.readIndex(n1, 2);
    node.step(heartbeatReply(1, 1));
    expect(node.cluster.node(n1).reads).toHaveLength(1);
    node.step(heartbeatReply(1, 2));
    expect(node.cluster.node(n1).reads).toHaveLength(2);
  });

  test("reads that arrive during a round share the next one, and a lost heartbeat is repeated", () => {
    const node = leader();
    for (const context of [1, 2, 3, 4]) node.cluster.readIndex(n1, context);
    expect(node.take().filter((line) => line.includes("n2 heartbeat"))).toHaveLength(1);
    expect(node.tick(2)).toContain("n1→n2 heartbeat term 1 commit 1 context 1");
    expect(node.step(heartbeatReply(1, 1))).toContain("n1→n2 heartbeat term 1 commit 1 context 2");
    node.step(heartbeatReply(1, 2));
    expect(node.cluster.node(n1).reads.map(({ context }) => context)).toEqual([1, 2, 3, 4]);
  });

  test("a leader that steps down never answers its waiting reads", () => {
    const node = leader();
    node.cluster.readIndex(n1, 1);
    node.cluster.run(n1, (raft) => raft.overslept(10));
    node.step(heartbeatReply(1, 1));
    expect(node.cluster.node(n1).reads).toEqual([]);
  });

  test("a follower confirms reads without waiting for its disk", () => {
    const node = new ManualNode();
    node.step(appendEntries(1, [0, 0], [1]));
    expect(node.step(heartbeat(1, 0, 5))).toEqual(["n1→n2 heartbeat-reply term 1 context 5"]);
  });
});

describe("4.2.3: a node that hears a leader does not help to unseat it", () => {
  const disruptive = requestVote({ term: 9, from: n3, last: { index: 99, term: 8 } });

  test("a follower ignores campaigns of any term until it has heard no leader for the shortest election timeout", () => {
    const node = new ManualNode();
    node.step(heartbeat(1));
    node.write();
    node.tick(9);
    expect(node.step(disruptive)).toEqual([]);
    expect(node.step({ ...disruptive, preVote: true })).toEqual([]);
    expect(node.state).toMatchObject({ term: 1, leader: n2 });
    const later = new ManualNode([], {}, { electionTicksMin: 10, electionTicksMax: 10 });
    later.step(heartbeat(1));
    later.write();
    later.tick(10);
    later.step(disruptive);
    expect(later.write()).toEqual(["n1→n3 request-vote-reply term 9 granted"]);
  });

  test("a leader ignores campaigns, but steps down when an answer carries a later term", () => {
    const node = leader();
    expect(node.step(disruptive)).toEqual([]);
    expect(node.state).toMatchObject({ role: "leader", term: 1 });
    node.step(heartbeatReply(9));
    expect(node.state).toMatchObject({ role: "follower", term: 9 });
  });
});

describe("9.6: pre-vote", () => {
  test("a pre-vote names the next term, and changes no term and no vote on either side", () => {
    const node = new ManualNode([1], { term: 3 });
    expect(node.tick(10)).toEqual([
      "n1→n2 request-vote term 4 pre-vote last 1/1",
      "n1→n3 request-vote term 4 pre-vote last 1/1",
    ]);
    expect(node.state).toMatchObject({ role: "pre-candidate", term: 3, vote: undefined });
    expect(node.step(requestVote({ term: 4, preVote: true, last: { index: 1, term: 1 } }))).toEqual([
      "n1→n2 request-vote-reply term 4 pre-vote granted",
    ]);
    expect(node.state).toMatchObject({ role: "pre-candidate", term: 3, vote: undefined });
    expect(node.cluster.node(n1).write).toBeUndefined();
  });

  test("a pre-vote is granted only for a later term", () => {
    const node = new ManualNode([1], { term: 3 });
    const last = { index: 5, term: 3 };
    for (const term of [2, 3])
      expect(node.step(requestVote({ term, preVote: true, last }))).toEqual([
        "n1→n2 request-vote-reply term 3 pre-vote refused",
      ]);
  });

  test("without a majority of pre-votes no campaign begins, however often the node asks", () => {
    const node = new ManualNode();
    node.tick(500);
    expect(node.state).toMatchObject({ role: "pre-candidate", term: 0 });
    node.step(voteReply({ term: 1, preVote: true, granted: false, from: n3 }));
    node.step({ ...voteReply({ term: 0, preVote: true, granted: false }) });
    node.step({ ...voteReply({ term: 1 }) });
    expect(node.state.role).not.toBe("candidate");
  });

  test("a pre-vote for an earlier campaign does not count in a later one", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(heartbeat(1));
    node.write();
    node.tick(10);
    expect(node.state).toMatchObject({ role: "pre-candidate", term: 1 });
    node.step(voteReply({ term: 1, preVote: true }));
    expect(node.state.role).toBe("pre-candidate");
    node.step(voteReply({ term: 2, preVote: true }));
    expect(node.state.role).toBe("candidate");
  });

  test("a vote does not count as a pre-vote, and a pre-vote does not count as a vote", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 0 }));
    expect(node.state.role).toBe("pre-candidate");
    node.step(voteReply({ term: 1, preVote: true }));
    node.write();
    node.step(voteReply({ term: 1, preVote: true, from: n3 }));
    expect(node.state.role).toBe("candidate");
  });
});

describe("10.2.1: the leader writes while it replicates", () => {
  test("a leader sends entries before its own disk has them, and can commit them without its own disk", () => {
    const node = leader();
    node.cluster.propose(n1, "x");
    expect(node.take()).toContain("n1→n2 append-entries term 1 prev 1/1 entries 2 commit 1");
    node.step(accepted(1, 2));
    expect(node.state.commit).toBe(1);
    node.step({ ...accepted(1, 2), from: n3 });
    expect(node.state).toMatchObject({ commit: 2, durable: 1, applied: 1 });
    node.write();
    expect(node.state).toMatchObject({ durable: 2, applied: 2 });
  });

  test("one write is in flight at a time, and all entries that arrive meanwhile are the next write", () => {
    const node = leader();
    for (const text of ["a", "b", "c"]) node.cluster.propose(n1, text);
    expect(node.cluster.node(n1).write!.entries).toHaveLength(1);
    node.write();
    expect(node.cluster.node(n1).write!.entries).toHaveLength(2);
  });

  test("an acceptance waits for the write that holds its entries, not for an earlier one", () => {
    const node = new ManualNode();
    node.step(appendEntries(1, [0, 0], [1]));
    expect(node.step(appendEntries(1, [1, 1], [1]))).toEqual([]);
    expect(node.write()).toEqual(["n1→n2 append-entries-reply term 1 accepted 1"]);
    expect(node.write()).toEqual(["n1→n2 append-entries-reply term 1 accepted 2"]);
  });

  test("an acceptance does not leave after the term has changed", () => {
    const node = new ManualNode();
    node.step(appendEntries(1, [0, 0], [1]));
    node.step({ ...heartbeat(2), from: n3 });
    expect(node.write()).toEqual([]);
  });

  test("a leader whose disk hangs steps down after diskStallTicks, or earlier if a quorum is ahead of it", () => {
    const answered = (others: readonly (typeof n2)[], ticks: number) => {
      const node = leader({ diskStallTicks: 50 });
      node.cluster.propose(n1, "x");
      for (const from of others) node.step({ ...accepted(1, 2), from });
      for (let tick = 0; tick < ticks; tick++) {
        node.tick(1);
        node.step(heartbeatReply(1));
      }
      return node.state.role;
    };
    expect(answered([n2, n3], 19)).toBe("leader");
    expect(answered([n2, n3], 20)).toBe("follower");
    expect(answered([n2], 49)).toBe("leader");
    expect(answered([n2], 50)).toBe("follower");
  });

  test("a node whose disk hangs does not campaign", () => {
    const node = new ManualNode();
    node.step(appendEntries(1, [0, 0], [1]));
    node.tick(200);
    expect(node.state).toMatchObject({ role: "follower", term: 1 });
    node.write();
    expect(node.tick(20)[0]).toBe("n1→n2 request-vote term 2 pre-vote last 1/1");
  });
});
