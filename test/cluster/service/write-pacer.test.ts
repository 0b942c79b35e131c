import { beforeEach, expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { WritePacer } from "../../../src/service/write-pacer.ts";
import { bytesOfCommand, sessionlessPut } from "../../../src/wire/command.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

const large = new Uint8Array(1_000_000);
const [loud, quiet] = [{ ...ownSource }, { ...ownSource }];
let [applier, clock, pacer, started, refused] = [];

beforeEach(() => {
  [applier, clock, started, refused] = [{}, new ManualClock(), [], []];
  pacer = new WritePacer(clock, { applier, schedule() {} }, (caller, { key }) =>
    started.push({ caller, name: fromUtf8(key) }),
  );
  pacer.noteActive(quiet);
});

function put(name, { source = loud, remainingMs = 6000, sequence = undefined, value = large } = {}) {
  const session = sequence && { name: "session", sequence, acknowledged: 0, bornMs: 1 };
  const command = { ...sessionlessPut(toUtf8(name), value), session };
  const bytes = bytesOfCommand({ ...command, session: undefined });
  const caller = { source, remainingMs, mayForward: false, done() {}, refused: () => refused.push(name) };
  pacer.add(caller, command, bytes, bytes);
}

function namesAfter(ms, iterations = 20) {
  clock.run(ms);
  for (let count = 0; count < iterations; count++) pacer.iterationBegins();
  return started.map(({ name }) => name).join(" ");
}

test("a connection with nothing in flight goes first, and the writes of one connection keep their order", () => {
  put("a");
  put("b");
  put("small", { value: toUtf8("v") });
  put("other", { source: quiet });
  expect(namesAfter(0)).toBe("a other");
  started[0].caller.done({});
  expect(namesAfter(0)).toBe("a other b");
});

test("the held writes of a closed connection are dropped", () => {
  const source = { ...ownSource };
  for (const name of "abc") put(name, { source });
  source.isOpen = false;
  expect(namesAfter(3000)).toBe("a");
  expect(refused).toEqual(["b", "c"]);
});

test("nothing is held once the other connections are idle", () => {
  for (const nowMs of [5000, 10_000]) pacer.tick(nowMs);
  for (const name of "abc") put(name);
  expect(started.length).toBe(3);
});

test("a write is held for a third of its time, also behind writes that have more", () => {
  put("a");
  put("patient");
  put("urgent", { remainingMs: 300 });
  put("later");
  expect(namesAfter(99)).toBe("a");
  expect(namesAfter(1)).toBe("a patient urgent");
  expect(started.at(-1).caller.remainingMs).toBe(200);
  expect(namesAfter(1899)).toBe("a patient urgent");
  expect(namesAfter(1)).toBe("a patient urgent later");
});

test("at most 96 MiB are held", () => {
  for (let count = 0; count < 110; count++) put("a");
  expect(namesAfter(0).split(" ").length).toBe(10);
});

test("a write that is sent again replaces the held attempt, and does not overtake an earlier write that is repeated", () => {
  for (const attempt of ["", "again"])
    for (const sequence of [1, 2, 3]) put(`${attempt}${sequence}`, { sequence });
  expect(refused).toEqual(["2", "3"]);
  expect(namesAfter(2000)).toBe("1 again1 again2 again3");
  expect(pacer.takeAll()).toEqual([]);
});

test("a write that is sent again keeps the end of its hold, and its replaced attempts take no turns", () => {
  for (const attempt of ["", "again"]) {
    for (let sequence = 1; sequence <= 20; sequence++) put(`${attempt}${sequence}`, { sequence });
    expect(namesAfter(attempt ? 0 : 1500)).toBe("1");
  }
  expect(namesAfter(500, 1)).toStartWith("1 again1 again2 ");
});

test("at the loss of the leadership, each held write is handed back once", () => {
  for (const sequence of [1, 2, 2]) put("a", { sequence });
  expect(pacer.takeAll().length).toBe(1);
  started[0].caller.refused("ErrWrongLeader", "");
  put("b");
  expect(namesAfter(0)).toBe("a b");
});

test("writes that are due together start over several iterations, in which the connections take turns", () => {
  for (const source of [loud, quiet])
    for (let count = 0; count < 20; count++) put(source === loud ? "a" : "b", { source });
  expect(namesAfter(2000, 1)).toBe(`a b${" a".repeat(18)}`);
  expect(namesAfter(0, 1)).toBe(`a b${" a".repeat(18)}${" b".repeat(18)}`);
});

test("a large write waits while the store is behind, and a small one does not", () => {
  applier.isUnderPressure = true;
  put("large");
  put("small", { source: quiet, value: toUtf8("v") });
  expect(namesAfter(0)).toBe("small");
  applier.isUnderPressure = false;
  expect(namesAfter(0)).toBe("small large");
});
