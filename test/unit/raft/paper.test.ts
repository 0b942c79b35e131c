import { describe, expect, test } from "bun:test";
import { Cluster, nodeId, termsOf } from "./cluster.ts";
import { ManualNode } from "./manual-node.ts";
import {
  accepted,
  appendEntries,
  heartbeat,
  heartbeatReply,
  n1,
  n2,
  n3,
  requestVote,
  voteReply,
} from "./messages.ts";

// One test for each rule of the paper, "In Search of an Understandable Consensus Algorithm" (extended version). Each
// name begins with the section. Rules that only Ongaro's thesis has are marked with "thesis".

describe("terms", () => {
  test("5.1: a node that sees a later term adopts it and becomes a follower", () => {
    const node = new ManualNode().lead();
    node.step(heartbeat(7));
    expect(node.state).toMatchObject({ role: "follower", term: 7, vote: undefined, leader: n2 });
    const candidate = new ManualNode();
    candidate.tick(10);
    candidate.step(voteReply({ term: 1, preVote: true }));
    candidate.step(voteReply({ term: 5, granted: false }));
    expect(candidate.state).toMatchObject({ role: "follower", term: 5, leader: undefined });
  });

  test("5.1: a request of an old term is refused, and the answer carries the later term", () => {
    const node = new ManualNode([1], { term: 3 });
    expect(node.step(requestVote({ term: 2, last: { index: 9, term: 2 } }))).toEqual([
      "n1→n2 request-vote-reply term 3 refused",
    ]);
    expect(node.step(requestVote({ term: 2, preVote: true }))).toEqual([
      "n1→n2 request-vote-reply term 3 pre-vote refused",
    ]);
    expect(node.step(appendEntries(2, [1, 1], [2]))).toEqual(["n1→n2 heartbeat-reply term 3 context 0"]);
    expect(node.step(heartbeat(2))).toEqual(["n1→n2 heartbeat-reply term 3 context 0"]);
    expect(termsOf(node.raft)).toEqual([1]);
    expect(node.state).toMatchObject({ term: 3, leader: undefined });
  });

  test("5.1: an old leader that only announces a commit learns of the later term, too", () => {
    const node = new ManualNode([1], { term: 3 });
    const announcement = (term) => ({ ...heartbeat(term), commit: 1, context: 0 });
    expect(node.step(announcement(2))).toEqual(["n1→n2 heartbeat-reply term 3 context 0"]);
    expect(node.step(announcement(3))).toEqual([]);
    expect(node.state).toMatchObject({ commit: 1, leader: n2 });
  });

  test("5.1: an old leader steps down when it learns of a later term", () => {
    const node = new ManualNode().lead();
    node.step(heartbeatReply(9));
    expect(node.state).toMatchObject({ role: "follower", term: 9 });
  });

  test("figure 2: term and vote are on disk before anything that depends on them leaves", () => {
    const node = new ManualNode();
    expect(node.step(requestVote({ term: 1 }))).toEqual([]);
    expect(node.write()).toEqual(["n1→n2 request-vote-reply term 1 granted"]);
    expect(node.cluster.node(n1).hardState).toEqual({ term: 1, vote: n2, commit: 0 });
  });

  test("a message that names its receiver as its sender is ignored", () => {
    const node = new ManualNode().lead();
    for (const message of [heartbeat(1), appendEntries(1, [0, 0], [1]), voteReply({ term: 1 })])
      expect(node.step({ ...message, from: n1 })).toEqual([]);
    expect(node.state.role).toBe("leader");
  });

  test("a message for another node is ignored", () => {
    const node = new ManualNode([1]);
    for (const message of [heartbeat(5), requestVote({ term: 5, last: { index: 9, term: 4 } })])
      expect(node.step({ ...message, to: n3 })).toEqual([]);
    expect(node.state).toMatchObject({ term: 1, leader: undefined });
  });
});

describe("nodes that the receiver's configuration does not name", () => {
  const unknownNode = nodeId(9);

  test("thesis 4.1: a node follows an unknown leader, because the entry that names this leader may be on its way", () => {
    const node = new ManualNode([1]);
    node.step({ ...appendEntries(5, [1, 1], [5]), from: unknownNode });
    expect(node.state).toMatchObject({ role: "follower", term: 5, leader: unknownNode, last: { index: 2 } });
    expect(node.write()).toEqual(["n1→n9 append-entries-reply term 5 accepted 2"]);
  });

  test("thesis 4.1: an unknown candidate gets a vote by the same rules as a known one", () => {
    const node = new ManualNode([1, 3]);
    const asked = { term: 5, from: unknownNode, last: { index: 2, term: 3 } };
    expect(node.step(requestVote({ ...asked, preVote: true }))).toEqual([
      "n1→n9 request-vote-reply term 5 pre-vote granted",
    ]);
    node.step(requestVote(asked));
    expect(node.write()).toEqual(["n1→n9 request-vote-reply term 5 granted"]);
    expect(node.step(requestVote({ ...asked, from: n3 }))).toEqual([
      "n1→n3 request-vote-reply term 5 refused",
    ]);
    node.step(requestVote({ ...asked, term: 6, last: { index: 1, term: 3 } }));
    expect(node.write()).toEqual(["n1→n9 request-vote-reply term 6 refused"]);
  });

  test("thesis 4.2.3: an unknown candidate gets no answer from a node that hears a leader", () => {
    const node = new ManualNode();
    node.step(heartbeat(1));
    node.write();
    const asked = requestVote({ term: 9, from: unknownNode, last: { index: 9, term: 8 } });
    expect([...node.step(asked), ...node.step({ ...asked, preVote: true })]).toEqual([]);
    expect(node.state).toMatchObject({ term: 1, leader: n2 });
  });

  test("6: votes of unknown nodes do not count", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 1, preVote: true, from: unknownNode }));
    expect(node.state.role).toBe("pre-candidate");
    node.step(voteReply({ term: 1, preVote: true }));
    node.write();
    node.step(voteReply({ term: 1, from: unknownNode }));
    expect(node.state.role).toBe("candidate");
  });

  test("6: answers of unknown nodes count for no commit, no read and no quorum check", () => {
    const node = new ManualNode().lead();
    node.write();
    node.step({ ...accepted(1, 1), from: unknownNode });
    expect(node.state.commit).toBe(0);
    node.step(accepted(1, 1));
    node.cluster.readIndex(n1, 1);
    node.step({ ...heartbeatReply(1, 1), from: unknownNode });
    expect(node.cluster.node(n1).reads).toEqual([]);
    node.tick(10);
    node.step({ ...heartbeatReply(1, 1), from: unknownNode });
    node.tick(10);
    expect(node.state.role).toBe("follower");
  });
});

describe("elections", () => {
  test("5.2: a node starts as a follower, and campaigns when it hears no leader for an election timeout", () => {
    const node = new ManualNode();
    expect(node.state.role).toBe("follower");
    expect(node.tick(9)).toEqual([]);
    expect(node.tick(1)).toHaveLength(2);
    expect(node.state.role).toBe("pre-candidate");
  });

  test("5.2: a follower restarts its election timer when it hears a leader or grants a vote", () => {
    for (const message of [heartbeat(1), appendEntries(1, [0, 0], []), requestVote({ term: 1 })]) {
      const node = new ManualNode();
      node.tick(9);
      node.step(message);
      node.write();
      node.tick(9);
      expect(node.state.role).toBe("follower");
      node.tick(1);
      expect(node.state.role).toBe("pre-candidate");
    }
  });

  test("5.2: a vote in a term that the follower already knows restarts its timer too", () => {
    const node = new ManualNode([1, 2]);
    // The candidate's log is too short, so this node takes over only the term.
    node.step({ ...requestVote({ term: 5, last: { index: 1, term: 1 } }), from: n3 });
    node.write();
    node.tick(9);
    expect(node.state).toMatchObject({ role: "follower", term: 5, vote: undefined });
    node.step(requestVote({ term: 5, last: { index: 2, term: 2 } }));
    node.write();
    expect(node.state).toMatchObject({ term: 5, vote: n2 });
    node.tick(9);
    expect(node.state.role).toBe("follower");
    node.tick(1);
    expect(node.state.role).toBe("pre-candidate");
  });

  test("5.2: a candidate raises its term, votes for itself, and asks all other voters", () => {
    const node = new ManualNode([1, 1]);
    node.tick(10);
    node.step(voteReply({ term: 2, preVote: true }));
    expect(node.state).toMatchObject({ role: "candidate", term: 2, vote: n1 });
    expect(node.write()).toEqual([
      "n1→n2 request-vote term 2 last 2/1",
      "n1→n3 request-vote term 2 last 2/1",
    ]);
  });

  test("5.2: a majority of votes in one term elects a leader; its own vote counts only when it is durable", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 1, preVote: true }));
    node.step(voteReply({ term: 1 }));
    expect(node.state.role).toBe("candidate");
    node.write();
    expect(node.state.role).toBe("leader");
  });

  test("5.2: votes of another term, refusals and repeated votes elect no leader", () => {
    const cluster = new Cluster(5, { isManual: true });
    cluster.tick(n1, 20);
    for (const from of [n2, n3])
      cluster.run(n1, (raft) => raft.step({ ...voteReply({ term: 1, preVote: true }), from }));
    cluster.finishWrite(n1);
    expect(cluster.raft(n1).getState()).toMatchObject({ role: "candidate", term: 1 });
    cluster.tick(n1, 10);
    for (const from of [n2, n3])
      cluster.run(n1, (raft) => raft.step({ ...voteReply({ term: 2, preVote: true }), from }));
    cluster.finishWrite(n1);
    expect(cluster.raft(n1).getState()).toMatchObject({ role: "candidate", term: 2 });
    const votes = [
      voteReply({ term: 1, from: n2 }),
      voteReply({ term: 1, from: n3 }),
      voteReply({ term: 2, from: n2 }),
      voteReply({ term: 2, from: n2 }),
      voteReply({ term: 2, from: n3, granted: false }),
      voteReply({ term: 2, from: n3 }),
    ];
    for (const vote of votes) cluster.run(n1, (raft) => raft.step(vote));
    expect(cluster.raft(n1).getState().role).toBe("candidate");
    cluster.run(n1, (raft) => raft.step(voteReply({ term: 2, from: nodeId(4) })));
    expect(cluster.raft(n1).getState().role).toBe("leader");
  });

  test("5.2: a candidate's own vote does not count if it becomes durable after the campaign is lost", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 1, preVote: true }));
    node.step(heartbeat(1));
    node.step(voteReply({ term: 1 }));
    node.write();
    expect(node.state).toMatchObject({ role: "follower", leader: n2, vote: n1 });
  });

  test("5.2: vote requests do not leave if the campaign ended during their write", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 1, preVote: true }));
    node.step(heartbeat(2));
    expect(node.write()).toEqual([]);
  });

  test("5.2: a candidate that hears the leader of its term follows it", () => {
    const node = new ManualNode();
    node.tick(10);
    node.step(voteReply({ term: 1, preVote: true }));
    node.step(appendEntries(1, [0, 0], [1]));
    expect(node.state).toMatchObject({
      role: "follower",
      leader: n2,
      vote: n1,
      last: { index: 1, term: 1 },
    });
  });

  test("5.2: a node votes for one candidate per term, and repeats this vote also after a restart", () => {
    const node = new ManualNode();
    node.step(requestVote({ term: 1 }));
    expect(node.write()).toEqual(["n1→n2 request-vote-reply term 1 granted"]);
    expect(node.step(requestVote({ term: 1, from: n3 }))).toEqual([
      "n1→n3 request-vote-reply term 1 refused",
    ]);
    node.cluster.crash(n1);
    node.cluster.restart(n1);
    expect(node.step(requestVote({ term: 1, from: n3 }))).toEqual([
      "n1→n3 request-vote-reply term 1 refused",
    ]);
    expect(node.step(requestVote({ term: 1 }))).toEqual(["n1→n2 request-vote-reply term 1 granted"]);
  });

  test("5.2: a node that knows the leader of a term grants no vote in that term", () => {
    const node = new ManualNode();
    node.step(heartbeat(1));
    node.write();
    expect(node.step(requestVote({ term: 1, from: n3, last: { index: 9, term: 1 } }))).toEqual([
      "n1→n3 request-vote-reply term 1 refused",
    ]);
  });

  test("5.2: each campaign draws a new election timeout from the whole range", () => {
    const drawn: [number, number][] = [];
    const wanted = [12, 19, 10, 15, 20];
    const chance = {
      int: (min: number, max: number) => wanted[drawn.push([min, max]) - 1] ?? 11,
    };
    const cluster = new Cluster(3, { chance: (id) => (id === n1 ? chance : { int: (min) => min }) });
    const waits: number[] = [];
    for (let ticks = 1; waits.length < 4 && ticks < 100; ticks++) {
      cluster.tick(n1);
      if (cluster.network.some(({ from }) => from === n1)) {
        waits.push(ticks);
        ticks = 0;
        cluster.network = [];
      }
    }
    expect(waits).toEqual([12, 19, 10, 15]);
    expect(drawn[0]).toEqual([10, 20]);
  });

  test("5.2: a new leader sends heartbeats at once and then in each interval, also without new entries", () => {
    const node = new ManualNode().lead();
    node.write();
    node.step(accepted(1, 1));
    node.step({ ...accepted(1, 1), from: n3 });
    expect(node.tick(1)).toEqual([]);
    expect(node.tick(1)).toEqual([
      "n1→n2 heartbeat term 1 commit 1 context 1",
      "n1→n3 heartbeat term 1 commit 1 context 1",
    ]);
  });

  test("5.4.1: a vote goes only to a candidate whose log is at least as up to date", () => {
    const cases: readonly (readonly [index: number, term: number, granted: boolean])[] = [
      [2, 3, true],
      [1, 4, true],
      [3, 3, true],
      [1, 3, false],
      [9, 2, false],
    ];
    for (const preVote of [false, true])
      for (const [index, term, granted] of cases) {
        const node = new ManualNode([1, 3]);
        const sent = [
          ...node.step(requestVote({ term: 5, preVote, last: { index, term } })),
          ...node.write(),
        ];
        expect(sent[0], `last ${index}/${term}`).toEndWith(granted ? "granted" : "refused");
        expect(node.state.vote).toBe(granted && !preVote ? n2 : undefined);
      }
  });
});

describe("replication", () => {
  test("5.3: a follower that lacks the previous entry refuses, names the last entry that may agree, and appends nothing", () => {
    const node = new ManualNode([1, 1, 2]);
    expect(node.step(appendEntries(5, [7, 4], [5]))).toEqual([
      "n1→n2 append-entries-reply term 5 refused 7 hint 3/2",
    ]);
    expect(node.step(appendEntries(5, [3, 3], [5]))).toEqual([
      "n1→n2 append-entries-reply term 5 refused 3 hint 3/2",
    ]);
    expect(node.step(appendEntries(5, [3, 1], [5]))).toEqual([
      "n1→n2 append-entries-reply term 5 refused 3 hint 2/1",
    ]);
    expect(termsOf(node.raft)).toEqual([1, 1, 2]);
  });

  test("5.3: the leader's entries replace a conflicting entry and all entries after it", () => {
    const node = new ManualNode([1, 1, 2, 2, 2]);
    node.step(appendEntries(4, [2, 1], [3, 4]));
    expect(termsOf(node.raft)).toEqual([1, 1, 3, 4]);
    expect(node.state.durable).toBe(2);
    expect(node.write()).toEqual(["n1→n2 append-entries-reply term 4 accepted 4"]);
    expect(node.cluster.node(n1).disk.lastIndex).toBe(4);
  });

  test("5.3: entries that the follower already has are kept, with all entries after them", () => {
    const node = new ManualNode([1, 1, 2, 2]);
    node.step(appendEntries(4, [0, 0], [1, 1]));
    node.step(appendEntries(4, [2, 1], []));
    expect(termsOf(node.raft)).toEqual([1, 1, 2, 2]);
    expect(node.write()).toEqual(["n1→n2 append-entries-reply term 4 accepted 2"]);
    expect(node.step(appendEntries(4, [1, 1], [1, 2, 4]))).toEqual([]);
    expect(termsOf(node.raft)).toEqual([1, 1, 2, 4]);
  });

  test("5.3: a follower commits only entries that the message has verified, and its commit index never falls", () => {
    const node = new ManualNode([1, 1, 1]);
    node.step(appendEntries(2, [1, 1], [], 3));
    expect(node.state.commit).toBe(1);
    node.step(appendEntries(2, [1, 1], [1, 2], 2));
    expect(node.state.commit).toBe(2);
    node.step(appendEntries(2, [1, 1], [1], 1));
    expect(node.state.commit).toBe(2);
  });

  test("5.3: a leader appends, replicates at once, and commits when a majority holds the entry durably", () => {
    const node = new ManualNode().lead();
    node.step(accepted(1, 0));
    node.write();
    expect(node.raft.getState().last).toEqual({ index: 1, term: 1 });
    node.cluster.propose(n1, "x");
    expect(node.take()).toContain("n1→n2 append-entries term 1 prev 1/1 entries 2 commit 0");
    node.step(accepted(1, 2));
    expect(node.state.commit).toBe(1);
    node.write();
    expect(node.state.commit).toBe(2);
    expect(node.cluster.node(n1).applied.map(({ kind }) => kind)).toEqual(["noop", "command"]);
  });

  test("5.3: late and repeated replies neither lower the match index nor cause entries to be sent again", () => {
    const node = new ManualNode().lead();
    node.write();
    for (const text of ["a", "b", "c"]) node.cluster.propose(n1, text);
    node.step(accepted(1, 4));
    node.take();
    expect(node.step(accepted(1, 2))).toEqual([]);
    expect(node.step({ ...accepted(1, 3), accepted: false, hint: { index: 0, term: 0 } })).toEqual([]);
    expect(node.raft.progress.get(n2)).toMatchObject({ match: 4, next: 5, state: "replicate" });
  });

  test("a reply that acknowledges more than the leader's log holds is ignored", () => {
    const node = new ManualNode().lead();
    node.write();
    node.step(accepted(1, 99));
    expect(node.state.commit).toBe(0);
    expect(node.raft.progress.get(n2)!.match).toBe(0);
  });

  test("5.4.2: entries of old terms are committed only together with an entry of the leader's own term", () => {
    const node = new ManualNode([1, 2, 2], {}, { appendBytesMax: 1 }).lead();
    node.write();
    node.step(accepted(3, 3));
    expect(node.state).toMatchObject({ durable: 4, commit: 0 });
    node.step(accepted(3, 4));
    expect(node.state.commit).toBe(4);
  });

  test("8: a new leader first appends an entry of its own term", () => {
    const node = new ManualNode([1, 2], { term: 6 }).lead();
    expect(termsOf(node.raft)).toEqual([1, 2, 7]);
  });

  test("5.5: repeated requests do no harm", () => {
    const node = new ManualNode();
    const message = appendEntries(1, [0, 0], [1, 1], 1);
    for (let i = 0; i < 3; i++) node.step(message);
    expect(termsOf(node.raft)).toEqual([1, 1]);
    expect(node.write()).toEqual(["n1→n2 append-entries-reply term 1 accepted 2"]);
    expect(node.step(message)).toEqual(["n1→n2 append-entries-reply term 1 accepted 2"]);
  });

  test("a follower refuses a proposal and names the leader", () => {
    const node = new ManualNode();
    node.step(heartbeat(1));
    expect(node.cluster.propose(n1, "x")).toEqual({ ok: false, reason: "not-leader", leader: n2 });
  });

  test("committed entries of older terms make no room for new proposals", () => {
    const node = new ManualNode([1, 1, 1, 1], {}, { uncommittedBytesMax: 3 }).lead();
    node.write();
    node.cluster.propose(n1, "aaaa");
    expect(node.cluster.propose(n1, "b")).toMatchObject({ ok: false, reason: "busy" });
    node.step(accepted(2, 5));
    expect(node.state.applied).toBe(5);
    expect(node.cluster.propose(n1, "b")).toMatchObject({ ok: false, reason: "busy" });
    node.write();
    node.step(accepted(2, 6));
    expect(node.cluster.propose(n1, "b")).toMatchObject({ ok: true });
  });
});
