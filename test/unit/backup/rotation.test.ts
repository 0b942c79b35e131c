import { expect, test } from "bun:test";
import { planRetention } from "../../../src/backup/schedule/retention.ts";

const hourMs = 3_600_000;
const nowMs = 1000 * hourMs;

/** A chain is [its first revision, its age in hours, more]. Returns the first revisions of those that go. */
async function going(keep, given, rule = {}) {
  const chains = given.map(
    ([revision, hours, { reach = revision, dated = hours, stranded, ...head } = {}]) => ({
      name: `${revision}`,
      full: { revision, timeMs: nowMs - dated * hourMs },
      reach: { revision: reach },
      stranded,
      head: { index: revision, clockMs: nowMs - hours * hourMs, writer: {}, ...head },
    }),
  );
  const heads = { read: async (name) => chains.find((chain) => chain.name === name).head };
  const usual = { keep, everyMs: hourMs, damaged: [], leaseMs: nowMs, wallMs: nowMs };
  const { chains: found, waitMs } = await planRetention(chains, { ...usual, ...rule }, heads);
  return [
    ...found.map(({ full }) => full.revision),
    ...(waitMs === undefined ? [] : [`in ${waitMs / hourMs}h`]),
  ];
}

test("of backups at their pace, keep stay", async () => {
  const chains = [4, 3, 2, 1, 0].map((hours, at) => [at + 1, hours]);
  expect(await Promise.all([1, 3, 5, 9].map((keep) => going(keep, chains)))).toEqual([
    [1, 2, 3, 4],
    [1, 2],
    [],
    [],
  ]);
});

test("extra backups do not push out the window", async () => {
  expect(
    await going(3, [
      [1, 5],
      [2, 3],
      [3, 0.5],
      [4, 0.25],
      [5, 0.1],
      [6, 0],
    ]),
  ).toEqual([1, "in 1.5h"]);
});

test("a clock that is ahead ages no backup, and only those without a writer go by their names", async () => {
  const chains = (head) => [
    [1, 0.2, head],
    [2, 0.1, head],
    [3, 0, head],
  ];
  expect(await going(2, chains(), { wallMs: nowMs + 24 * hourMs })).toEqual(["in 0.9h"]);
  expect(await going(2, chains({ writer: undefined }), { wallMs: nowMs + 24 * hourMs })).toEqual([1]);
});

test("a corrupt chain neither counts nor covers the window", async () => {
  const chains = [
    [1, 3],
    [2, 2],
    [3, 0.5],
    [4, 0],
  ];
  expect(await going(2, chains)).toEqual([1, "in 0.5h"]);
  expect(await going(2, chains, { damaged: ["2"] })).toEqual(["in 0.5h"]);
  expect(await going(2, chains.with(1, [2, 2, { errorKind: "damaged" }]))).toEqual(["in 0.5h"]);
  expect(await going(2, chains, { damaged: ["2", "3"] })).toEqual([]);
});

test("a chain with a hole neither counts nor covers the window", async () => {
  const chains = (...ages) => ages.map((hours, at) => [at + 1, hours, at === 1 ? { stranded: {} } : {}]);
  expect(await going(2, chains(5, 4, 3))).toEqual([]);
  expect(await going(2, chains(3, 2, 0.5, 0))).toEqual(["in 0.5h"]);
});

test("with keep: 1, a chain stays while it is written, or has changes that no newer one has", async () => {
  expect(
    await going(
      1,
      [
        [1, 1],
        [2, 0],
      ],
      { current: "1" },
    ),
  ).toEqual([]);
  expect(
    await going(1, [
      [1, 1, { reach: 3 }],
      [2, 0],
    ]),
  ).toEqual([]);
  expect(
    await going(1, [
      [1, 1, { reach: 3 }],
      [2, 0, { reach: 3 }],
    ]),
  ).toEqual([1]);
});

test("the newest backup stays, although a clock that was behind has put its name first", async () => {
  expect(
    await going(1, [
      [1, 0, { index: 9, dated: 5 }],
      [2, 1],
    ]),
  ).toEqual([]);
});
