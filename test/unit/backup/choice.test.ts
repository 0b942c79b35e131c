import { expect, test } from "bun:test";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { chainsOf } from "../../../src/backup/chain/chains.ts";
import { chooseChain, latestPoint } from "../../../src/backup/chain/choice.ts";
import { formatIncrementName } from "../../../src/backup/chain/increment-name.ts";

/** Returns the files of a chain such as "1@0 5@10": the revision and the second of its full backup and its increments. */
function filesOf(text, incarnation = undefined) {
  const [first, ...later] = text.split(" ").map((word) => {
    const [revision, second] = word.split("@").map(Number);
    return { revision, timeMs: 1000 * second };
  });
  const full = { clusterId: "00000000000000c1", incarnation, ...first };
  const increments = later.map((moment, at) =>
    formatIncrementName({
      full,
      ...moment,
      number: at + 1,
      previous: `0000000${at}`,
      checksum: `0000000${at + 1}`,
    }),
  );
  return [formatBackupName(full), ...increments].map((name) => ({ name, bytes: 1 }));
}

/** Returns the revision at which the chosen chain begins. */
const choose = (chains, point = {}) =>
  chooseChain(chainsOf(chains.flat()), { ...latestPoint, ...point }, String).full.revision;

test("the latest state may be in the old chain, if the new one has not begun", () => {
  expect(choose([filesOf("1@0 9@70"), filesOf("5@60")])).toBe(1);
  expect(choose([filesOf("1@0 5@50 5@70"), filesOf("5@60")])).toBe(1);
  expect(choose([filesOf("1@0 9@70"), filesOf("5@60 9@71")])).toBe(5);
});

test("a time at which a full backup was being made is taken from the chain before it", () => {
  const chains = [filesOf("1@0 9@70"), filesOf("5@60 9@71 12@80")];
  expect([60_500, 75_000].map((timeMs) => choose(chains, { timeMs }))).toEqual([1, 5]);
});

test("a time between two chains is a gap, unless the cluster was idle", () => {
  expect(choose([filesOf("1@0 5@10"), filesOf("5@60")], { timeMs: 30_000 })).toBe(1);
  expect(() => choose([filesOf("1@0 5@10"), filesOf("6@60")], { timeMs: 30_000 })).toThrow(/gap.*--to 5/);
});

test.each([
  ["2 clusters", "00000000000000ee"],
  ["set back", undefined],
])("a point that could mean two histories is refused (%s)", (why, incarnation) => {
  const chains = [filesOf("1@0 9@10"), filesOf("5@60 7@70", incarnation)];
  for (const point of [{}, { revision: 6 }, { timeMs: 65_000 }])
    expect(() => choose(chains, point)).toThrow(why);
  for (const point of [{ revision: 8 }, { timeMs: 5_000 }]) expect(choose(chains, point)).toBe(1);
});

test("a time is refused if a clock that was ahead hides the changes before it", () => {
  const chains = [filesOf("1@0 2@10 3@9000"), filesOf("4@60 4@61 8@70 9@80")];
  expect(() => choose(chains, { timeMs: 75_000 })).toThrow(/a clock was wrong.*revision 3 .*revision 8 /);
  expect([{ timeMs: 5_000 }, { revision: 8 }, {}].map((point) => choose(chains, point))).toEqual([1, 4, 4]);
});
