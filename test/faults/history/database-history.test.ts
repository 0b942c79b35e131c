import { describe, expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { eachSeed } from "../../support/seed.ts";
import { databaseHistoryOf } from "./database-notation.ts";
import type { DatabaseOperation } from "./database-operation.ts";
import { searchOrder } from "./order-search.ts";
import { randomDatabaseHistory, withWrongAnswer } from "./random-database-history.ts";
import { checkVersionOrder } from "./version-order.ts";

// Histories with operations on many keys. Both checkers must find the same verdict: the exact search, and the check by
// the order of revisions.

const serializable: Record<string, string> = {
  "a batch is read as a whole": "a 0-1 put x=1 y=1 @2; b 2-3 read x..z -> x=1 y=1 @2",
  "a read beside a batch finds nothing of it": "a 0-9 put x=1 y=1 @2; b 2-3 read x..z -> - @1",
  "an earlier revision is read": "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read x..z from 2 -> x=1",
  "a compacted revision is refused":
    "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read x..z from 2 -> compacted 3",
  "a slow scan loses its revision": "a 0-1 put x=1 @2; a 3-4 put x=2 @3; b 2-9 read x..z -> compacted 3",
  "a read beside the first write after a restore": "a 0-9 put x=1 @4294967300; b 1-8 read x..z -> x=1",
  "a future revision is refused": "a 0-1 put x=1 @2; b 4-5 read x..z from 3 -> future",
  "a counter is incremented by two clients":
    "a 0-5 add n 1 -> 2 @3; b 0-5 add n 1 -> 1 @2; c 6-7 read a..z -> n=2 @3",
  "one of two clients gets a name": "a 0-5 if x=- put x=a -> yes @2; b 0-5 if x=- put x=b -> no @2",
  "a deleted range": "a 0-1 put x=1 y=1 @2; b 2-3 drop a..z -> 2 @3; c 4-5 read a..z -> - @3",
  "a deletion of nothing makes no revision": "a 0-1 put x=1 @2; b 2-3 delete y -> no @2; c 4-5 put y=1 @3",
  "an unknown put is read later": "a 0-1 put x=1?; b 2-3 read a..z -> - @1; b 4-5 read a..z -> x=1^2 @2",
  "other writers change other keys": "a 0-1 put x=1 @5; b 2-3 read a..z -> x=1 @9; b 4-5 put x=2 @12",
};

const notSerializable: Record<string, string> = {
  "a stale range": "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read a..z -> x=1 @2",
  "a stale range without a revision": "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read a..z -> x=1",
  "a lost update": "a 0-9 if x=- put x=a -> yes @2; b 0-9 if x=- put x=b -> yes @3",
  "two clients that made one revision": "a 0-9 put x=1 @2; b 0-9 put x=2 @2",
  "write skew":
    "s 0-1 put x=1 y=1 @2; a 2-9 if x=1 y=1 put x=0 -> yes @3; b 2-9 if x=1 y=1 put y=0 -> yes @4",
  "a torn transaction": "a 0-9 put x=1 y=1 @2; b 2-3 read a..z -> x=1 @2",
  "pages of two revisions": "a 0-1 put x=1 y=1 @2; a 2-9 put x=2 y=2 @3; b 4-5 read a..z -> x=1 y=2 @3",
  "a read from the future": "b 0-1 read a..z -> x=1 @2; a 2-3 put x=1 @2",
  "a read of a revision that comes later": "b 0-1 read a..z from 2 -> x=1; a 2-3 put x=1 @2",
  "a repeated increment": "a 0-1 add n 1 -> 1 @2; b 2-3 add n 1 -> 3 @3",
  "two increments with one sum": "a 0-9 add n 1 -> 1 @2; b 0-9 add n 1 -> 1 @3",
  "two increments at one revision": "a 0-9 add n 1 -> 1 @2; b 0-9 add n 1 -> 1 @2",
  "an earlier revision that lacks a version":
    "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read x..z from 2 -> -",
  "a revision that can be read is refused":
    "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-5 read x..z from 2 -> compacted 2",
  "a scan loses a revision that is kept":
    "a 0-1 put x=1 @2; a 2-3 put x=2 @3; b 4-9 read x..z -> compacted 3",
  "a present revision is refused as future": "a 0-1 put x=1 @2; b 4-5 read x..z from 2 -> future",
  "revisions against the order of time": "a 0-1 put x=1 @3; b 2-3 put y=1 @2",
  "reads that go back in time": "a 0-9 put x=1 @2; b 1-2 read a..z -> x=1 @2; c 3-4 read a..z -> - @1",
  "a deletion that left a key": "a 0-1 put x=1 y=1 @2; b 2-3 drop a..z -> 2 @3; c 4-5 read a..z -> y=1 @3",
  "a failed put is read": "a 0-1 put x=1!; b 2-3 read a..z -> x=1 @2",
};

const checkers = { checkVersionOrder, searchOrder };

for (const [name, check] of Object.entries(checkers)) {
  describe(name, () => {
    test.each(Object.entries(serializable))("accepts: %s", (_, text) => {
      expect(check(databaseHistoryOf(text))).toEqual({ ok: true });
    });

    test.each(Object.entries(notSerializable))("refuses: %s", (_, text) => {
      expect(check(databaseHistoryOf(text)).ok).toBe(false);
    });
  });
}

test("the explanation names the wrong operation, and what it had to find", () => {
  const history = databaseHistoryOf("a 0-1 put x=1 @2; b 2-3 read a..z -> - @2");
  expect(checkVersionOrder(history)).toEqual({
    ok: false,
    explanation: [
      'b, 2 to 3: [{"type":"range","span":{"start":"a","end":"z"},"reads":"records","limit":0}] was told {"results":[{"rows":[]}]}, revision 2',
      'As the write that made revision 2, it finds OK {"isTrue":true,"results":[{"status":"OK","rows":[],"hasMore":false}]}',
      'As an operation that changes nothing, it finds OK {"isTrue":true,"results":[{"status":"OK","rows":[["x",{"value":"1","created":2,"modified":2,"count":1}]],"hasMore":false}]}',
      'Revision 2 changed [["x",{"value":"1","created":2,"modified":2,"count":1}]]',
    ],
  });
});

test("both checkers agree on small random histories, right and wrong ones", () => {
  const verdicts = { right: 0, wrong: 0 };
  eachSeed(600, (prng) => {
    const options = { operations: prng.int(4, 10), clients: prng.int(2, 4), keys: prng.int(1, 3) };
    const right = randomDatabaseHistory(prng, options);
    expectSame(right, true);
    const changed = withWrongAnswer(prng, right);
    if (changed === undefined) return;
    const { ok } = searchOrder(changed);
    verdicts[ok ? "right" : "wrong"]++;
    expectSame(changed, ok);
  });
  expect(verdicts.wrong).toBeGreaterThan(150);
});

function expectSame(history: readonly DatabaseOperation[], wanted: boolean): void {
  for (const [name, check] of Object.entries(checkers)) {
    const verdict = check(history);
    if (verdict.ok !== wanted)
      throw new Error(
        `${name} finds ${verdict.ok}:\n${history.map((each) => JSON.stringify(each)).join("\n")}`,
      );
  }
}

test("a history with 10,000 operations is checked, and one wrong answer is found", () => {
  eachSeed(1, (prng) => {
    const options = { operations: 10_000, clients: 12, keys: 200 };
    const history = shuffled(prng, randomDatabaseHistory(prng, options));
    expect(checkVersionOrder(history)).toEqual({ ok: true });
    const row = history.findLast(({ answer }) => (answer?.results?.[0]?.rows?.length ?? 0) > 0)!;
    const wrong = { ...row, answer: { results: [{ rows: row.answer!.results![0]!.rows!.slice(1) }] } };
    expect(checkVersionOrder(history.map((each) => (each === row ? wrong : each))).ok).toBe(false);
  });
}, 60_000);

function shuffled(prng: Prng, history: readonly DatabaseOperation[]): DatabaseOperation[] {
  const keyed = history.map((operation) => ({ operation, at: prng.u32() }));
  return keyed.sort((a, b) => a.at - b.at).map(({ operation }) => operation);
}
