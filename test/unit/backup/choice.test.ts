import { expect, test } from "bun:test";
import { formatBackupName } from "../../../src/backup/backup-name.ts";
import { chainsOf } from "../../../src/backup/chain/chains.ts";
import { ChainChoice } from "../../../src/backup/chain/choice.ts";
import { formatIncrementName } from "../../../src/backup/chain/increment-name.ts";
import { latestPoint } from "../../../src/backup/chain/point.ts";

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

/** No file can be read, so only the names decide. test/cluster/backup has the choices by content. */
const storage = { addressOf: String, read: async () => undefined, readStart: async () => undefined };

/** Returns the revision at which the chosen chain begins, or the refusal. */
const choose = (chains, point = {}) =>
  new ChainChoice(storage, (name) => `restore ${name}`)
    .choose(chainsOf(chains.flat()), { ...latestPoint, ...point })
    .then(
      ({ chain }) => chain.full.revision,
      ({ message }) => message,
    );
const chooseAll = (chains, ...points) => Promise.all(points.map((point) => choose(chains, point)));

test("the latest state may be in the old chain, if the new one has not begun", async () => {
  expect(await choose([filesOf("1@0 9@70"), filesOf("5@60")])).toBe(1);
  expect(await choose([filesOf("1@0 9@70"), filesOf("5@60 9@71")])).toBe(5);
});

test("a time at which a full backup was being made is taken from the chain before it", async () => {
  const chains = [filesOf("1@0 9@70"), filesOf("5@60 9@71 12@80")];
  expect(await chooseAll(chains, { timeMs: 60_500 }, { timeMs: 75_000 })).toEqual([1, 5]);
});

test("a time between two chains is a gap, unless the cluster was idle", async () => {
  expect(await choose([filesOf("1@0 5@10"), filesOf("5@60")], { timeMs: 30_000 })).toBe(1);
  expect(await choose([filesOf("1@0 5@10"), filesOf("6@60")], { timeMs: 30_000 })).toMatch(/gap.*--to 5/);
});

test.each([
  ["2 clusters", "00000000000000ee"],
  ["reverted", undefined],
])(
  "a point that could mean two histories is refused, with a command for each (%s)",
  async (why, incarnation) => {
    const chains = [filesOf("1@0 9@10"), filesOf("5@60 7@70", incarnation)];
    for (const refusal of await chooseAll(chains, {}, { revision: 6 }, { timeMs: 65_000 })) {
      expect(refusal).toContain(why);
      expect(refusal.match(/^ {4}restore kvraft-/gm)).toHaveLength(2);
    }
    expect(await chooseAll(chains, { revision: 8 }, { timeMs: 5_000 })).toEqual([1, 1]);
  },
);

test("a clock that was ahead blocks no revision, and a time only if nothing tells where it has jumped", async () => {
  const chains = [filesOf("1@0 2@10 3@9000"), filesOf("3@9001 3@9001"), filesOf("3@60 4@61 8@70 9@80")];
  expect(await choose(chains, { timeMs: 75_000 })).toMatch(/a clock was wrong.*revision 3 .*revision 8 /);
  expect(await chooseAll(chains, { timeMs: 5_000 }, { revision: 8 }, {})).toEqual([1, 3, 3]);
});
