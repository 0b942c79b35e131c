// Goal: each sign of a copy of the cluster suffices by itself to show a fork.
import { expect, test } from "bun:test";
import { forkIn } from "../../../src/backup/schedule/ownership.ts";

const cluster = { clusterId: "00000000000000c1" };
const writer = { id: "00000000000000a2", number: 2, host: "a" };
const own = {
  cluster,
  record: { writers: ["00000000000000a1", writer.id], writerCount: 2, sinceIndex: 1 },
  // The log has the entries from 20 to 50.
  source: {
    revision: 9,
    mark: { index: 50 },
    termAt: (index) => (index >= 20 && index <= 50 ? 3 : undefined),
    stampOf: async () => 77,
  },
};

function judge(changed = {}, listedFile = {}) {
  const head = { revision: 9, index: 40, term: 3, level: 8, stamp: 77, writer, ...changed };
  return forkIn({ name: "file", cluster, revision: head.revision, isNew: true, head, ...listedFile }, own);
}

test("a file of this cluster shows no fork, also if the log no longer has its entry", async () => {
  expect([await judge(), await judge({ index: 10, term: 1 })]).toEqual([undefined, undefined]);
});

test.each([
  ["a later revision", { revision: 10 }],
  ["a later index", { index: 51 }],
  ["another term at its index", { term: 4 }],
  ["another time of its revision", { stamp: 78 }],
])("%s shows changes that this cluster never had", async (_, changed) => {
  expect(await judge(changed)).toContain("has changes that this cluster never had");
});

test.each([{ id: "00000000000000b2" }, { number: 3 }])(
  "the writer %j is not of this cluster",
  async (changed) => {
    expect(await judge({ writer: { ...writer, ...changed } })).toContain("was not written by this cluster");
  },
);

test("a file under an unknown key shows a fork only if it is new", async () => {
  expect(await judge({ errorKind: "no key" })).toContain("is encrypted with another key");
  expect(await judge({ errorKind: "no key" }, { isNew: false })).toBeUndefined();
});
