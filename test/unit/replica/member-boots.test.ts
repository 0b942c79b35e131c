import { expect, test } from "bun:test";
import { Scope } from "../../../src/env/tasks/scope.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import type { NodeId, RaftMessage } from "../../../src/raft/types.ts";
import { encodeBootMessage } from "../../../src/replica/boots/boot-messages.ts";
import { MemberBoots, type MemberBootsOptions } from "../../../src/replica/boots/member-boots.ts";
import type { Boot, ProcessStart } from "../../../src/rpc/hello.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

// Goal: one wrong member cannot quarantine a directory, no message takes effect before its term is durable, and the log tells
// people when too few voters are left. Method: the `MemberBoots` of one member with a real core and directory. The
// connections belong to the test.

const idOf = (name: string) => name.repeat(16) as NodeId;
const [n1, n2, n3, n4] = [idOf("1"), idOf("2"), idOf("3"), idOf("4")];
const boot = (number: number, name: string): Boot => ({ number, id: name.repeat(16) });
const startOf = (of: Boot, term = 5): ProcessStart => ({ boot: of, term, index: 50 });

function newMember() {
  const failures: string[] = [];
  const lines: string[] = [];
  const known = new Map<NodeId, { boot: Boot; term: number; index: number }>();
  const waiting: (() => void)[] = [];
  const clock = new ManualClock();
  let isDurable = true;
  const memory = {
    of: (id: NodeId) => known.get(id),
    admit: (_: NodeId, __: Boot, ___: unknown, run: () => void) => run(),
    noteTerm: () => isDurable,
    noteIndex: () => {},
    whenDurable: (run: () => void) => waiting.push(run),
  };
  const configuration = { incoming: [n1, n2, n3], outgoing: [], learners: [n4] };
  const options = {
    ...{ clock, scope: new Scope(clock), nodeId: n1, dataDir: "data", silenceMs: 1000 },
    directory: { boots: { boot: boot(1, "a"), holds: () => true }, memory, quarantine: () => {} },
    raft: {
      ...{ configuration, progress: new Map(), isLeader: false, term: 5, commitIndex: 50, forget: () => {} },
      getState: () => ({ term: 5, last: { index: 50, term: 5 } }),
    },
    machine: { boots: new Map(), bootsChanges: 0 },
    driver: () => ({ isReady: false, schedule: () => {} }),
    isMember: () => true,
    nameOf: (id: NodeId) => `host${id[0]}`,
    links: { send: () => true, isConnected: () => true, hangUp: () => {} },
    admitted: () => {},
    log: (_: string, line: string) => lines.push(line),
    failed: (error: Error) => failures.push(error.message),
  };
  const boots = new MemberBoots(options as unknown as MemberBootsOptions);
  const durable = (is: boolean) => {
    isDurable = is;
    if (is) for (const run of waiting.splice(0)) run();
  };
  return { boots, failures, lines, known, clock, durable };
}

test("a leader or a majority of the voters can condemn a directory, and one follower or a learner cannot", () => {
  const one = newMember();
  for (let round = 0; round < 3; round++) one.boots.refusedBy(n2, false, "it is wrong");
  one.boots.refusedBy(n4, true, "it is wrong, and no voter");
  expect([one.failures, one.lines.length]).toEqual([[], 2]);
  one.boots.answered(n2, undefined);
  one.boots.refusedBy(n3, false, "it is wrong");
  expect(one.failures).toEqual([]);
  one.boots.refusedBy(n2, false, "it is right");
  expect(one.failures).toHaveLength(1);
  expect(one.failures[0]).toContain("A majority of the voters says: it is right");

  const other = newMember();
  other.boots.refusedBy(n2, true, "it knows");
  expect(other.failures).toHaveLength(1);
  expect(other.failures[0]).toContain("The leader, host2, says: it knows");
});

test("a vote or an acceptance takes effect, and leaves, only when its term is durable", () => {
  const { boots, clock, durable } = newMember();
  boots.met(n2, startOf(boot(1, "b")));
  clock.run(0);
  expect(boots.isAdmitted(n2, boot(1, "b").id)).toBe(true);
  const head = { from: n2, to: n1, term: 6 };
  const vote = { ...head, kind: "request-vote-reply", preVote: false, granted: true } as RaftMessage;
  const acceptance = { ...head, kind: "append-entries-reply", accepted: true } as RaftMessage;
  for (const message of [vote, acceptance]) {
    const later: string[] = [];
    durable(false);
    expect(boots.mayStep(message, boot(1, "b").id, ({ kind }) => later.push(`counts ${kind}`))).toBe(false);
    expect(boots.maySend({ ...message, from: n1, to: n2 }, ({ kind }) => later.push(`leaves ${kind}`))).toBe(
      false,
    );
    expect(later).toEqual([]);
    durable(true);
    expect(later).toEqual([`counts ${message.kind}`, `leaves ${message.kind}`]);
    expect(boots.mayStep(message, boot(1, "b").id, () => {})).toBe(true);
    expect(boots.mayStep(message, boot(1, "c").id, () => {})).toBe(false);
  }
});

test("a process gives no vote in the term of its start, because a directory that was set back may have forgotten one", () => {
  const { boots, clock } = newMember();
  boots.met(n2, startOf(boot(1, "b")));
  clock.run(0);
  const request = { kind: "request-vote", from: n2, to: n1, preVote: false, isTransfer: false } as const;
  const passes = (term: number) =>
    boots.mayStep({ ...request, term, last: { index: 50, term: 4 } }, boot(1, "b").id, () => {});
  expect([4, 5, 6].map(passes)).toEqual([true, false, true]);
});

test("when too few voters accept each other, the log says how to recover", () => {
  const { boots, clock, known, lines } = newMember();
  for (const id of [n2, n3]) known.set(id, { boot: boot(9, "f"), term: 9, index: 0 });
  boots.met(n2, startOf(boot(1, "b")));
  clock.run(0);
  expect(lines.some((line) => line.includes("Refused host2"))).toBe(true);
  expect(lines.some((line) => line.includes("voters are left"))).toBe(false);
  boots.met(n3, startOf(boot(1, "c")));
  clock.run(0);
  expect(lines.at(-1)).toContain("Only 1 of 3 voters still accept each other, which is no majority");
});

test("a process that says hello with many boot ids of a member does not fill the log", () => {
  const { boots, clock, known, lines } = newMember();
  known.set(n2, { boot: boot(9, "f"), term: 9, index: 0 });
  for (let count = 0; count < 1_000; count++) {
    boots.met(n2, startOf({ number: 1, id: count.toString(16).padStart(16, "0") }));
    clock.run(0);
  }
  expect(lines).toEqual([expect.stringContaining("Refused host2")]);
});

test("a process that tells this node to wait under many node ids does not fill the log", () => {
  const { boots, lines } = newMember();
  const writer = new ByteWriter();
  encodeBootMessage(writer, { kind: "waiting" });
  const message = writer.take();
  for (let count = 1; count <= 1_000; count++)
    boots.heard(count.toString(16).padStart(16, "0") as NodeId, boot(1, "b").id, new ByteReader(message));
  expect(lines).toHaveLength(16);
});
