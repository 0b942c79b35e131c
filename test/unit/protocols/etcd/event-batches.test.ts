import { expect, test } from "bun:test";
import { decode } from "../../../../src/etcd-format/wire/decode.ts";
import { encode } from "../../../../src/etcd-format/wire/encode.ts";
import { batchesOf } from "../../../../src/protocols/etcd/watch/event-batches.ts";

const callAt = (term) => ({
  db: { term },
  header: (revision) => ({ revision, raftTerm: term }),
  encode: (draft) => encode("WatchResponse", draft),
});
const pageOf = (revisions, upTo, isRecent, keyBytes = 1) => ({
  events: revisions.map((revision) => ({ kind: "delete", key: new Uint8Array(keyBytes), revision })),
  upTo,
  isRecent,
});
const responsesOf = (page, term = 1) =>
  batchesOf(page, callAt(term), true).map(({ header, part, isWhole }) => ({
    ...decode("WatchResponse", Buffer.concat([header, part])),
    isWhole,
  }));
const shapeOf = (page) =>
  responsesOf(page).map(
    ({ header, events, isWhole }) =>
      `${header.revision}: ${events.map(({ kv }) => kv.modRevision)}${isWhole ? "" : "..."}`,
  );

test("only recent events are divided by their revisions", () => {
  expect(shapeOf(pageOf([2, 3, 3, 5, 8], 7, true))).toEqual(["2: 2", "3: 3,3", "5: 5", "8: 8..."]);
  expect(shapeOf(pageOf([2, 3, 3, 5, 8], 7, false))).toEqual(["7: 2,3,3,5", "8: 8..."]);
});

test("a large revision is divided into parts of a similar size", () => {
  expect(shapeOf(pageOf([2, 3, 3, 3, 3, 3], 3, true, 150_000))).toEqual([
    "2: 2",
    "3: 3,3...",
    "3: 3,3...",
    "3: 3",
  ]);
});

test("a shared page is encoded once, and again after an election", () => {
  const page = pageOf([2], 2, true);
  expect(batchesOf(page, callAt(1), true)).toBe(batchesOf(page, callAt(1), true));
  expect(responsesOf(page, 2)[0].header.raftTerm).toBe(2n);
});
