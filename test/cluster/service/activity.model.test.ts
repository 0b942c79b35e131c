import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { emptyBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ActivityCounter } from "../../../src/service/activity/activity-counter.ts";
import {
  HeavyHitters,
  hashStart,
  mixHigh,
  mixLow,
  Tally,
} from "../../../src/service/activity/heavy-hitters.ts";
import { repetitions } from "../../support/repetitions.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

// Goal: tables of a fixed size never miss a heavy name, in whichever order the traffic comes. The model counts every name.

const { SEED } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: repetitions(16, 400) }, (_, at) => at + 1);
const length = 20_000;

/** Exactly a twentieth is for "hot": spread, first or last. The rest is unique, random, skewed, first steady, or in bursts. */
function streamOf(seed: number): [name: string, bytes: number][] {
  const prng = new Prng(seed);
  const isHot = [(at) => at >= 4000 && at % 16 === 0, (at) => at < length / 20, (at) => at >= length * 0.95][
    seed % 3
  ];
  const other = [
    (at) => at,
    () => prng.int(0, 300),
    () => prng.int(0, 2 ** prng.int(0, 14)),
    (at) => (at < 4000 ? at % 70 : at),
    (at) => Math.floor(200 * Math.log(at + 1)),
  ][seed % 5];
  return Array.from({ length }, (_, at) => {
    if (isHot(at)) return ["hot", 1];
    return at % 5000 === 1001 ? ["huge", 100_000] : [`n${other(at)}`, prng.int(0, 200)];
  });
}

test.each(seeds)(
  "a count is never too high, and lacks at most a fiftieth of the traffic (SEED=%d)",
  (seed) => {
    const table = new HeavyHitters();
    const model = new Map<string, Tally>();
    const total = new Tally();
    for (const [text, bytes] of streamOf(seed)) {
      const [name, counts] = [toUtf8(text), Object.assign(new Tally(), { reads: 1, bytes })];
      // With odd seeds all names share four cells, so the gate stops none of them.
      const high = name.reduce(mixHigh, hashStart) >> (8 * (seed % 2));
      table.add(name, name.length, high, name.reduce(mixLow, hashStart), counts);
      if (!model.has(text)) model.set(text, new Tally());
      for (const sum of [total, model.get(text)!]) sum.add(counts);
    }
    const found = new Map(table.rows.map(({ name, counts }) => [fromUtf8(name), counts]));
    expect(found.size).toBeLessThanOrEqual(256);
    for (const measure of ["reads", "bytes"]) {
      const lacks = [...model].map(([name, counts]) => counts[measure] - (found.get(name)?.[measure] ?? 0));
      expect(lacks.filter((lack) => lack < 0 || lack > total[measure] / 50)).toEqual([]);
    }
  },
);

test.each(seeds)(
  "a key, a prefix and a client with a twentieth of the traffic are reported (SEED=%d)",
  (seed) => {
    const clock = new ManualClock();
    const counter = new ActivityCounter(clock, { withPrincipal: () => undefined });
    for (const [at, [name, movedBytes]] of streamOf(seed).entries()) {
      const sender = { protocol: "http", client: { remote: `${name}:${at}` }, login: undefined };
      const key = toUtf8(`/app/${name}/a/b/c/key`);
      counter.ended(
        { ...sender, key, rangeEnd: emptyBytes, isWrite: false, movedBytes, otherBytes: 0, arrivedMs: 0 },
        0,
      );
      if (at % 2 === 0) clock.run(1);
      counter.tick();
    }
    const report = counter.report();
    const rowOf = (table, text) => report[table].find(({ name }) => name === toHex(toUtf8(text)));
    const rowsOf = (name) => [
      rowOf("keys", `/app/${name}/a/b/c/key`),
      rowOf("prefixes", `/app/${name}/`),
      rowOf("prefixes", `/app/${name}/a/b/c/`),
      rowOf("clients", `{"protocol":"http","address":"${name}"}`),
    ];
    expect(report.total[0].reads).toBeCloseTo(2000);
    for (const row of rowsOf("hot")) expect(row.reads).toBeWithin(50, 100.1);
    for (const row of rowsOf("huge")) expect(row.bytes).toBeWithin(30_000, 40_001);

    const after = (seconds) => {
      for (let second = 0; second < seconds; second++) {
        clock.run(1000);
        counter.tick();
      }
      return counter.report();
    };
    const [past] = after(60).total;
    expect([past.reads, Math.round(Math.max(...past.history))]).toEqual([0, 2000]);
    expect(after(125).keys).toEqual([]);
  },
);

test("the history of many steady keys has no gaps", () => {
  const clock = new ManualClock();
  const counter = new ActivityCounter(clock, { withPrincipal: () => undefined });
  const request = {
    client: { remote: "a:1" },
    rangeEnd: emptyBytes,
    movedBytes: 1,
    otherBytes: 0,
    arrivedMs: 0,
  };
  for (let step = 0; step < 40; step++) {
    for (let at = 0; at < 50; at++) counter.ended({ ...request, key: toUtf8(`${at}`) }, 0);
    clock.run(5000);
    counter.tick();
  }
  expect(counter.report().keys.flatMap(({ history }) => history)).toEqual(new Array(50 * 36).fill(0.2));
});

test("a key with conflicts keeps its row in a flood of other keys", () => {
  const counter = new ActivityCounter(new ManualClock(), { withPrincipal: () => undefined });
  const request = {
    client: { remote: "a:1" },
    rangeEnd: emptyBytes,
    movedBytes: 1,
    otherBytes: 0,
    arrivedMs: 0,
  };
  const transaction = {
    comparisons: [{ keys: toUtf8("hot") }, { keys: toUtf8("hot") }],
    ifTrue: [],
    ifFalse: [],
  };
  for (let at = 0; at < 20_000; at++) {
    counter.ended({ ...request, key: toUtf8(`${at}`) }, 0);
    if (at % 2000 === 0) counter.decided(request, transaction, { isTrue: false });
  }
  const rows = counter.report().keys.filter(({ conflicts }) => conflicts > 0);
  expect(rows).toMatchObject([{ name: toHex(toUtf8("hot")), conflicts: 10 }]);
});
