import { expect, test } from "bun:test";
import type { NodeId } from "../../../src/raft/types.ts";
import { Admission } from "../../../src/replica/boots/admission.ts";
import type { BootList } from "../../../src/replica/boots/boot-list.ts";
import type { BootMessage } from "../../../src/replica/boots/boot-messages.ts";
import type { Remembered } from "../../../src/replica/boots/boot-rules.ts";
import type { BootStore } from "../../../src/replica/boots/boot-store.ts";
import type { Boot, ProcessStart } from "../../../src/rpc/hello.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

// Goal: a member admits exactly the processes that DESIGN.md allows (see "Boots"), whatever the processes and the other
// members answer, in any order and with any delay. Method: one `Admission` whose connections, memory and clock belong
// to the test.

const idOf = (name: string) => name.repeat(16) as NodeId;
const [n1, n2, n3] = [idOf("1"), idOf("2"), idOf("3")];
const boot = (number: number, name: string): Boot => ({ number, id: name.repeat(16) });
const startOf = (of: Boot, term = 5, index = 50): ProcessStart => ({ boot: of, term, index });
const nothing: Remembered = { admitted: undefined, replicated: undefined, term: 0, index: 0 };
const silenceMs = 1000;

class World {
  readonly clock = new ManualClock();
  /** By node id: what this member and the replicated state remember. */
  readonly known = new Map<NodeId, { boot: Boot | undefined; term: number; index: number }>();
  readonly replicated = new Map<NodeId, Boot>();
  readonly members = new Set([n1, n2, n3]);
  readonly connected = new Set<string>();
  /** Writes of the memory that have not finished. */
  readonly syncs: (() => void)[] = [];
  readonly events: string[] = [];
  readonly admission: Admission;
  lastSent: BootMessage | undefined;
  /** By member and node: the boot in the last question, if that was `ask-release`. */
  readonly #releases = new Map<string, string | undefined>();
  #sent: { readonly to: string; readonly message: BootMessage }[] = [];

  constructor() {
    const { clock, known, connected, events } = this;
    const memory = {
      of: (nodeId: NodeId) => known.get(nodeId),
      admit: (nodeId: NodeId, admitted: Boot, _: unknown, run: () => void) => {
        this.syncs.push(() => {
          known.set(nodeId, { term: 0, index: 0, ...known.get(nodeId), boot: admitted });
          run();
        });
      },
    } as unknown as BootStore;
    const own = [boot(1, "a"), boot(2, "b")];
    const boots = { holds: ({ id }: Boot) => own.some((each) => each.id === id) } as unknown as BootList;
    this.admission = new Admission({
      ...{ clock, boots, memory, silenceMs },
      replicated: (nodeId) => this.replicated.get(nodeId),
      isMember: (nodeId) => this.members.has(nodeId),
      hangUp: (_, bootId) => connected.delete(bootId),
      send: (to, bootId, message) => {
        if (!connected.has(bootId)) return false;
        if (message.kind === "ask-release") this.#releases.set(to + message.nodeId, message.bootId);
        if (message.kind === "ask-member") this.#releases.delete(to + message.nodeId);
        this.#sent.push({ to: bootId[0]!, message });
        this.lastSent = message;
        return true;
      },
      isConnected: (_, bootId) => connected.has(bootId),
      ended: (nodeId) => events.push(`ended ${nodeId[0]}`),
      admitted: (nodeId, { id }) => events.push(`admitted ${nodeId[0]} ${id[0]}`),
      refused: (nodeId, bootId) => events.push(`refused ${nodeId[0]} ${bootId[0]}`),
      waits: (by) => events.push(`told to wait by ${by[0]}`),
      isDuplicate: (nodeId) => events.push(`two are ${nodeId[0]}`),
    });
  }

  meet(nodeId: NodeId, start: ProcessStart): void {
    this.connected.add(start.boot.id);
    this.admission.met(nodeId, start);
    this.clock.run(0);
  }

  /** Lets an unknown process connect, and finishes all writes. */
  admit(nodeId: NodeId, start: ProcessStart): void {
    this.meet(nodeId, start);
    this.sync();
    expect(this.admission.isAdmitted(nodeId, start.boot.id)).toBe(true);
    this.take();
  }

  sync(): void {
    for (const run of this.syncs.splice(0)) run();
    this.clock.run(0);
  }

  hear(nodeId: NodeId, from: Boot, message: BootMessage): void {
    this.admission.heard(nodeId, from.id, message);
    this.clock.run(0);
  }

  answerDirectory(nodeId: NodeId, from: Boot, held: Boot | undefined, isHeld = true): void {
    const answers = held === undefined ? [] : [{ boot: held, isHeld }];
    this.hear(nodeId, from, { kind: "directory-answer", answers });
  }

  /** Answers the last question to the member `from` about the node `about`. */
  answerMember(
    from: NodeId,
    fromBoot: Boot,
    about: NodeId,
    remembered: Partial<Remembered>,
    isReleased = true,
  ): void {
    const bootId = this.#releases.get(from + about);
    const answer = { nodeId: about, remembered: { ...nothing, ...remembered } };
    if (bootId === undefined) this.hear(from, fromBoot, { kind: "member-answer", ...answer });
    else this.hear(from, fromBoot, { kind: "release-answer", bootId, isReleased, ...answer });
  }

  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.run(50);
      this.admission.tick();
    }
    this.clock.run(0);
  }

  /** Returns the events and the sent messages since the last call. */
  take(): string[] {
    const sent = this.#sent.splice(0).map(({ to, message }) => {
      if (message.kind === "ask-directory")
        return `${to}: holds ${message.boots.map(({ id }) => id[0]).join("") || "-"}?`;
      if (message.kind === "ask-member" || message.kind === "ask-release")
        return `${to}: about ${message.nodeId[0]}?`;
      if (message.kind === "release-answer") return `${to}: ${message.isReleased ? "released" : "held"}`;
      return `${to}: ${message.kind}`;
    });
    return [...this.events.splice(0), ...sent];
  }
}

const [a, b, c] = [boot(1, "a"), boot(2, "b"), boot(3, "c")];

test("an unknown process is admitted only when its boot is durable", () => {
  const world = new World();
  world.meet(n2, startOf(a));
  expect(world.admission.isAdmitted(n2, a.id)).toBe(false);
  world.pass(5 * silenceMs);
  expect(world.take()).toEqual([]);
  world.sync();
  expect(world.take()).toEqual(["admitted 2 a"]);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
  expect(world.admission.isAdmitted(n2, b.id)).toBe(false);
});

test("a new process waits while the earlier one answers, and is admitted when that connection ends", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  for (let round = 0; round < 20; round++) {
    world.answerDirectory(n2, a, undefined);
    world.pass(300);
  }
  const seen = world.take();
  expect(seen.filter((each) => each === "two are 2")).toHaveLength(1);
  expect(seen).toContain("b: waiting");
  expect(seen.filter((each) => each === "a: holds -?").length).toBeGreaterThan(10);
  expect(seen.some((each) => each.startsWith("ended") || each.startsWith("admitted"))).toBe(false);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
  world.connected.delete(a.id);
  world.pass(50);
  expect(world.take()).toEqual(["ended 2", "b: holds a?"]);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(false);
  world.answerDirectory(n2, b, a);
  world.sync();
  expect(world.take()).toEqual(["admitted 2 b"]);
});

test("a new process that reconnects often does not make the earlier one look silent", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  expect(world.take()).toEqual(["a: holds -?"]);
  // This node also dials the process, and more connections follow, all before the answer.
  for (let count = 0; count < 3; count++) world.meet(n2, startOf(b));
  expect(world.take()).toEqual([]);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
  world.answerDirectory(n2, a, undefined);
  expect(world.take()).toEqual(["two are 2", "b: waiting"]);
});

test("an earlier process that reconnects is asked again, because its answer may be lost", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  expect(world.take()).toEqual(["a: holds -?"]);
  world.pass(silenceMs - 100);
  world.meet(n2, startOf(a));
  world.pass(200);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
  expect(world.take()).toEqual(["a: holds -?"]);
});

test("an earlier process that stays silent loses its admission, and late answers change nothing", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  world.pass(silenceMs - 100);
  expect(world.take()).toEqual(["a: holds -?"]);
  world.pass(200);
  expect(world.take()).toEqual(["ended 2", "b: holds a?", "b: holds -?"]);
  world.answerDirectory(n2, a, undefined);
  world.answerDirectory(n2, a, a);
  world.pass(100);
  expect(world.take()).toEqual([]);
  world.answerDirectory(n2, b, a);
  world.sync();
  expect(world.take()).toEqual(["admitted 2 b"]);
});

test("answers to no question and answers of unknown processes change nothing", () => {
  const world = new World();
  world.known.set(n2, { boot: a, term: 0, index: 0 });
  world.answerDirectory(n2, b, a);
  world.answerMember(n3, c, n2, { term: 99 });
  expect(world.take()).toEqual([]);
  world.meet(n2, startOf(b));
  expect(world.take()).toEqual(["b: holds a?"]);
  // These answers are about another boot, from another process, and from a process that is not admitted.
  world.answerDirectory(n2, b, c, false);
  world.answerDirectory(n2, c, a);
  world.answerDirectory(n3, b, a);
  world.answerMember(n3, c, n2, { term: 99 });
  world.pass(100);
  expect([world.take(), world.syncs.length]).toEqual([[], 0]);
  world.answerDirectory(n2, b, a);
  expect(world.syncs.length).toBe(1);
  world.sync();
  world.answerDirectory(n2, b, a, false);
  world.answerMember(n3, c, n2, { term: 99 });
  expect(world.take()).toEqual(["admitted 2 b"]);
});

test("a directory is refused when its list lacks a boot that the member or the replicated state remembers", () => {
  for (const source of ["memory", "state"]) {
    const world = new World();
    if (source === "memory") world.known.set(n2, { boot: a, term: 0, index: 0 });
    else world.replicated.set(n2, a);
    world.meet(n2, startOf(b));
    expect(world.take()).toEqual(["b: holds a?"]);
    // The member asks again, because a question may be lost.
    world.pass(silenceMs + 50);
    expect(world.take()).toEqual(["b: holds a?"]);
    world.answerDirectory(n2, b, a, false);
    expect(world.take()).toEqual(["refused 2 b"]);
    expect(world.admission.refusalOf(n2, b.id)).toContain(`does not know its start 1 (${a.id})`);
    expect(world.admission.refusalOf(n2, c.id)).toBeUndefined();
    world.meet(n2, startOf(b));
    expect([world.take(), world.syncs.length]).toEqual([[], 0]);
  }
});

test("a process with a lower term or index than remembered is refused, and the earlier one stays admitted", () => {
  const world = new World();
  world.known.set(n2, { boot: undefined, term: 6, index: 50 });
  world.meet(n2, startOf(a));
  expect(world.take()).toEqual(["refused 2 a"]);
  expect(world.admission.refusalOf(n2, a.id)).toContain("was at term 5 when it was started");
  world.known.set(n2, { boot: undefined, term: 5, index: 50 });
  world.admit(n2, startOf(b));
  world.known.set(n2, { boot: b, term: 5, index: 51 });
  world.meet(n2, startOf(c));
  world.pass(silenceMs + 100);
  expect(world.take()).toEqual(["ended 2", "refused 2 c", "b: holds -?"]);
  expect(world.admission.refusalOf(n2, c.id)).toContain("had already acknowledged entry 51");
  expect(world.admission.isRefused(n2)).toBe(true);
  expect(world.admission.isAdmitted(n2, b.id)).toBe(true);
});

test("after the sync the admitted members are asked, and their memory can refuse the process or ask for proof", () => {
  for (const what of ["term", "held", "not held"] as const) {
    const world = new World();
    world.admit(n3, startOf(boot(1, "d")));
    world.meet(n2, startOf(b));
    expect(world.take()).toEqual([]);
    world.sync();
    expect(world.take()).toEqual(["d: about 2?"]);
    world.answerMember(n3, boot(1, "d"), n2, what === "term" ? { term: 6 } : { admitted: a });
    if (what === "term") {
      expect(world.take()).toEqual(["refused 2 b"]);
      continue;
    }
    world.pass(50);
    expect(world.take()).toEqual(["b: holds a?"]);
    world.answerDirectory(n2, b, a, what === "held");
    // After its admission the process is asked about the members that were admitted before it.
    expect(world.take()).toEqual(what === "held" ? ["admitted 2 b", "b: about 3?"] : ["refused 2 b"]);
  }
});

test("a silent member delays an admission for a limited time, and its late answer can still refuse", () => {
  const world = new World();
  const d = boot(1, "d");
  world.admit(n3, startOf(d));
  world.meet(n2, startOf(b));
  world.sync();
  world.pass(silenceMs - 100);
  expect(world.take()).toEqual(["d: about 2?"]);
  world.pass(200);
  expect(world.take()).toEqual(["admitted 2 b", "b: about 3?", "d: about 2?"]);
  world.answerMember(n3, d, n2, { admitted: a });
  expect(world.take()).toEqual(["b: holds a?"]);
  world.answerDirectory(n2, b, a, false);
  expect(world.take()).toEqual(["ended 2", "refused 2 b"]);
  expect(world.admission.isAdmitted(n2, b.id)).toBe(false);
});

test("a proof that one member asks for does not end the wait for a slower member", () => {
  const world = new World();
  const [d, e] = [boot(1, "d"), boot(1, "e")];
  world.admit(n3, startOf(d));
  world.meet(n1, startOf(e));
  world.sync();
  world.answerMember(n3, d, n1, {});
  world.meet(n2, startOf(b));
  world.sync();
  world.take();
  world.answerMember(n3, d, n2, { admitted: a });
  world.answerDirectory(n2, b, a);
  expect(world.take()).toEqual(["b: holds a?"]);
  world.answerMember(n1, e, n2, { index: 51 });
  expect(world.take()).toEqual(["refused 2 b"]);
});

test("a lost question to an admitted process is repeated until the process answers", () => {
  const world = new World();
  world.admit(n2, startOf(b));
  world.replicated.set(n2, a);
  world.admission.replicatedChanged(n2);
  expect(world.take()).toEqual(["b: holds a?"]);
  world.pass(silenceMs + 50);
  expect(world.take()).toEqual(["b: holds a?"]);
  world.answerDirectory(n2, b, a);
  world.pass(2 * silenceMs);
  expect(world.take()).toEqual([]);
});

test("a lost question to a member is repeated until the member answers", () => {
  const world = new World();
  const d = boot(1, "d");
  world.admit(n3, startOf(d));
  world.meet(n2, startOf(b));
  world.sync();
  world.pass(silenceMs + 100);
  world.answerMember(n2, b, n3, {});
  world.take();
  world.pass(silenceMs);
  expect(world.take()).toEqual(["d: about 2?"]);
  world.answerMember(n3, d, n2, {});
  world.pass(3 * silenceMs);
  expect(world.take()).toEqual([]);
});

test("a member that is asked later has its own time to answer", () => {
  const world = new World();
  const e = boot(1, "e");
  world.admit(n3, startOf(boot(1, "d")));
  world.meet(n1, startOf(e));
  world.meet(n2, startOf(b));
  world.sync();
  world.pass(silenceMs + 100);
  world.answerMember(n1, e, n2, { index: 60 });
  expect(world.events).toEqual(["admitted 1 e", "refused 2 b"]);
});

test("a refused process is not admitted again when its successor is refused, too", () => {
  const world = new World();
  world.admit(n2, startOf(b));
  world.replicated.set(n2, a);
  world.admission.replicatedChanged(n2);
  world.meet(n2, startOf(c));
  world.answerDirectory(n2, b, a, false);
  world.pass(silenceMs + 100);
  world.answerDirectory(n2, c, a, false);
  expect(world.events).toEqual(["ended 2", "refused 2 b", "refused 2 c"]);
  expect(world.admission.admittedBoot(n2)).toBeUndefined();
});

test("the boot of a copy that was never admitted does not lock out the true directory", () => {
  const world = new World();
  const [d, original] = [boot(1, "d"), boot(2, "f")];
  world.known.set(n2, { boot: a, term: 0, index: 0 });
  world.admit(n3, startOf(d));
  for (const start of [startOf(b), startOf(original, 5, 60)]) {
    world.meet(n2, start);
    world.answerDirectory(n2, start.boot, a);
    world.sync();
    world.answerMember(n3, d, n2, { admitted: a, index: 60 });
    world.answerDirectory(n2, start.boot, a);
    world.sync();
  }
  expect(world.events).toEqual(["refused 2 b", "admitted 2 f"]);
});

test.each([a, boot(2, "f"), c])("a boot that is replicated during a check counts: %j", (replicated) => {
  const world = new World();
  world.meet(n2, startOf(b));
  world.replicated.set(n2, replicated);
  world.admission.replicatedChanged(n2);
  world.sync();
  world.answerDirectory(n2, b, replicated, false);
  expect(world.events).toEqual(["refused 2 b"]);
});

test("a copy that was stopped does not take the place of an original that pauses", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  world.connected.delete(b.id);
  world.pass(3 * silenceMs);
  expect(world.admission.admittedBoot(n2)).toEqual(a);
});

test("an original that has paused counts again when the copy that took its place is silent but still connected", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  world.pass(silenceMs + 100);
  expect(world.admission.admittedBoot(n2)).toBeUndefined();
  world.pass(silenceMs + 100);
  expect(world.admission.admittedBoot(n2)).toEqual(a);
});

test("a waiting process keeps its turn when the admitted process is refused", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n2, startOf(b));
  world.meet(n2, startOf(boot(2, "f")));
  world.replicated.set(n2, boot(1, "e"));
  world.admission.replicatedChanged(n2);
  world.pass(50);
  expect(world.take().at(-1)).toBe("b: holds ae?");
});

test("a check waits for a node that is no known member, but such a node cannot prolong it", () => {
  const world = new World();
  const d = boot(1, "d");
  world.members.delete(n1);
  world.admit(n3, startOf(d));
  world.meet(n2, startOf(b));
  world.meet(n1, startOf(boot(1, "e")));
  world.sync();
  world.pass(silenceMs / 2);
  for (const about of [n1, n2]) world.answerMember(n3, d, about, {});
  expect(world.events).toEqual(["admitted 1 e"]);
  world.pass(silenceMs / 2);
  expect(world.events).toEqual(["admitted 1 e", "admitted 2 b"]);
});

/**
 * The process `a` of node 2 is admitted and has lost its connection. Its copy `b` is held by node 3, which still hears `a`.
 */
function withHeldCopy(): World {
  const world = new World();
  world.admit(n2, startOf(a));
  world.meet(n3, startOf(third));
  world.sync();
  world.answerMember(n2, a, n3, {});
  world.connected.delete(a.id);
  world.meet(n2, startOf(b));
  world.answerDirectory(n2, b, a);
  world.sync();
  world.take();
  world.answerMember(n3, third, n2, { admitted: a }, false);
  world.sync();
  return world;
}
const third = boot(1, "d");

test("a copy waits as long as another member still hears the original, and its boot is not kept meanwhile", () => {
  const world = withHeldCopy();
  for (let round = 0; round < 20; round++) {
    world.pass(300);
    world.answerMember(n3, third, n2, { admitted: a }, false);
    world.sync();
  }
  expect([world.events, world.known.get(n2)!.boot]).toEqual([["two are 2"], a]);
  expect(world.take()).toContain("b: waiting");
  world.answerMember(n3, third, n2, { admitted: a });
  world.answerDirectory(n2, b, a);
  world.sync();
  expect(world.admission.isAdmitted(n2, b.id)).toBe(false);
  world.answerMember(n3, third, n2, { admitted: a });
  world.answerDirectory(n2, b, a);
  expect(world.admission.isAdmitted(n2, b.id)).toBe(true);
});

test("the original counts again as soon as it is back, while its copy is held", () => {
  const world = withHeldCopy();
  world.meet(n2, startOf(a));
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
});

test("a process that is held by a silent member goes on without that member", () => {
  const world = withHeldCopy();
  world.pass(silenceMs + 300);
  expect(world.take()).toContain("b: holds a?");
});

test("a held process lets another process of its node be checked", () => {
  const world = new World();
  world.admit(n3, startOf(third));
  world.meet(n2, startOf(b));
  world.sync();
  world.meet(n2, startOf(a));
  for (let round = 0; round < 4; round++) {
    world.answerMember(n3, third, n2, { admitted: a }, false);
    world.pass(300);
    world.sync();
  }
  world.answerMember(n3, third, n2, { admitted: a });
  expect(world.events).toEqual(["admitted 2 a"]);
});

test("a member gives up a process for another member only when it is silent, and then never counts it again", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.connected.add(third.id);
  const ask = ({ id }: Boot) => {
    world.hear(n3, third, { kind: "ask-release", nodeId: n2, bootId: id });
    return world.take();
  };
  expect(ask(a)).toEqual(["d: released"]);
  for (let round = 0; round < 5; round++) {
    expect(ask(b)).toEqual(["a: holds -?", "d: held"]);
    world.answerDirectory(n2, a, undefined);
    world.pass(silenceMs);
  }
  ask(b);
  world.meet(n2, startOf(b, 5, 0));
  world.known.set(n2, { boot: a, term: 0, index: 10 });
  world.clock.run(silenceMs);
  expect(ask(b)).toEqual(["ended 2", "d: released"]);
  // The new process is refused here, but node 3 may have admitted it.
  world.pass(50);
  expect([world.take(), world.admission.admittedBoot(n2)]).toEqual([["refused 2 b"], undefined]);
});

test("a member also holds a process that it is about to admit", () => {
  const world = new World();
  const e = boot(1, "e");
  world.admit(n3, startOf(third));
  world.meet(n1, startOf(e));
  world.sync();
  world.answerMember(n3, third, n1, {});
  world.meet(n2, startOf(a));
  world.sync();
  world.answerMember(n3, third, n2, {});
  world.take();
  world.hear(n3, third, { kind: "ask-release", nodeId: n2, bootId: b.id });
  expect(world.take()).toEqual(["a: holds -?", "d: held"]);
});

test.each([false, true])(
  "a late refusal takes the boot back only if no message has counted: %p",
  (hasCounted) => {
    const world = new World();
    world.known.set(n2, { boot: a, term: 0, index: 0 });
    world.meet(n2, startOf(b));
    world.answerDirectory(n2, b, a);
    world.sync();
    world.meet(n3, startOf(third));
    world.sync();
    world.answerMember(n2, b, n3, {});
    if (hasCounted) world.admission.counts(n2, b.id);
    world.answerMember(n3, third, n2, { index: 60 });
    world.sync();
    expect([world.events.at(-1), world.known.get(n2)!.boot]).toEqual(["refused 2 b", hasCounted ? b : a]);
  },
);

test("a member answers questions about its own list and its memory", () => {
  const world = new World();
  world.known.set(n2, { boot: a, term: 7, index: 70 });
  world.replicated.set(n2, b);
  world.connected.add(c.id);
  world.hear(n3, c, { kind: "ask-directory", boots: [] });
  world.hear(n3, c, { kind: "ask-member", nodeId: n2 });
  expect(world.lastSent).toMatchObject({ remembered: { admitted: a, replicated: b, term: 7, index: 70 } });
  world.hear(n3, c, { kind: "waiting" });
  expect(world.take()).toEqual(["told to wait by 3", "c: directory-answer", "c: member-answer"]);
});

test("the number of remembered unknown nodes is limited, and members are never forgotten", () => {
  const world = new World();
  world.admit(n2, startOf(a));
  world.connected.delete(a.id);
  for (let number = 0; number < 1000; number++) {
    const id = number.toString(16).padStart(16, "e");
    const stranger = { number: 1, id: id.replaceAll("e", "f") };
    world.meet(id as NodeId, startOf(stranger));
    world.sync();
    world.connected.delete(stranger.id);
    world.pass(50);
  }
  const isKept = (number: number) =>
    world.admission.admittedBoot(number.toString(16).padStart(16, "e") as NodeId) !== undefined;
  expect([...Array(1000).keys()].filter(isKept).length).toBeLessThanOrEqual(256);
  expect(world.admission.isAdmitted(n2, a.id)).toBe(true);
});
