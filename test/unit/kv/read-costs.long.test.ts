import { afterAll, expect, test } from "bun:test";
import { MemtableCursor } from "../../../src/leveldb/memtable/memtable-cursor.ts";
import { RowPointer } from "../../../src/leveldb/run/block.ts";
import { fromUtf8, successorOf, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { bytesOfCommand, featureLevelCommand, sessionlessPut } from "../../../src/wire/command.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { decodePage, decodeRangeRead } from "../../../src/wire/range-read.ts";
import { bytesOf, head, put, TimedReplica, transactionOf } from "../../support/state/timed-replica.ts";

const putCommand = (key, value) => bytesOfCommand(sessionlessPut(key, value));

// Goal: the work of a read follows what it returns, and neither the history nor the size of values.
// Method: count the rows that cursors touch, and the bytes that are read from files.

let visits = 0;
const counted = [
  [RowPointer.prototype, "load"],
  [MemtableCursor.prototype, "next"],
  [MemtableCursor.prototype, "prev"],
].map(([prototype, name]) => {
  const original = prototype[name];
  prototype[name] = function (...all) {
    visits++;
    return original.apply(this, all);
  };
  return () => (prototype[name] = original);
});
afterAll(() => counted.map((restore) => restore()));

const nameOf = (at) => `q/${String(at).padStart(6, "0")}`;
const queue = rangeOfPrefix(toUtf8("q/"));
const remove = (name) => ({ type: "delete", key: toUtf8(name), returnsPrevious: false });

function costOf(replica, work) {
  const [rows, bytes] = [visits, replica.tables.bytesRead];
  const found = work();
  return { found, rows: visits - rows, bytes: replica.tables.bytesRead - bytes };
}

/** Reads all pages. */
function read({ machine }, fields) {
  const all = { names: [], count: 0 };
  let next = { reads: "keys", isReverse: false, revision: 0, limit: 0, bytesMax: 0, keys: queue, ...fields };
  while (next !== undefined) {
    const writer = new ByteWriter();
    machine.writePage(writer, next, { bytesMax: 1 << 20, hasTime: () => true });
    const page = decodePage(new ByteReader(writer.view()), next.reads);
    all.names.push(...page.rows.map(({ key }) => fromUtf8(key)));
    all.count += page.count;
    next = page.next && decodeRangeRead(new ByteReader(page.next));
  }
  return all;
}

function runForAll(replica, from, to, operationOf) {
  for (let first = from; first < to; first += 1000) {
    replica.run(
      ...Array.from({ length: Math.min(1000, to - first) }, (_, at) => operationOf(nameOf(first + at))),
    );
    if (first % 8000 === 0) replica.flush();
  }
}

test.each([false, true])(
  "the end of a queue costs few rows, also after a restart (reverse: %p)",
  (isReverse) => {
    const replica = new TimedReplica(5);
    const live = isReverse ? 0 : 30_000;
    runForAll(replica, 0, 30_001, put);
    runForAll(replica, isReverse ? 1 : 0, isReverse ? 30_001 : 30_000, remove);
    const first = () => costOf(replica, () => read(replica, { limit: 1, isReverse }).names);
    expect(first().found).toEqual([nameOf(live)]);
    expect(first().rows).toBeLessThan(300);
    replica.flush();
    replica.restart(replica.log);
    expect(first().rows).toBeLessThan(300);
    for (const operation of [
      { type: "range", range: queue, reads: "keys", limit: 1 },
      { type: "query", query: queryOf(queue) },
    ])
      expect(costOf(replica, () => replica.run(operation)).rows).toBeLessThan(300);
    replica.db.close();
  },
);

test("saved gaps are dropped if another build has changed keys since", () => {
  const replica = new TimedReplica(4);
  runForAll(replica, 0, 2000, put);
  runForAll(replica, 0, 2000, remove);
  read(replica, {});
  replica.flush();
  Object.defineProperty(replica.db, "gaps", { value: [] });
  replica.run(put(nameOf(1000)));
  replica.flush();
  replica.restart(replica.log);
  expect(read(replica, {}).names).toEqual([nameOf(1000)]);
  replica.db.close();
});

test("a lock that many have used costs as few rows as at first", () => {
  const replica = new TimedReplica(5);
  const use = (at) => {
    const name = nameOf((at * 7919) % 100_003);
    const { rows } = costOf(replica, () =>
      replica.run(put(name), { type: "query", query: queryOf(queue, { reads: "heads" }) }),
    );
    replica.run(remove(name));
    if (at % 1000 === 0) replica.flush();
    return rows;
  };
  const rows = Array.from({ length: 5000 }, (_, at) => use(at));
  expect(Math.max(...rows.slice(-1000))).toBeLessThan(600);
  replica.db.close();
});

test("the versions of a hot key are not visited", () => {
  const replica = new TimedReplica(5);
  replica.run(put(nameOf(0)), put(nameOf(2)));
  for (let count = 1; count <= 100_000; count++) {
    replica.propose(putCommand(toUtf8(nameOf(1)), toUtf8("v")));
    if (count % 30_000 === 0) replica.flush();
  }
  for (const isReverse of [false, true]) {
    const { found, rows } = costOf(replica, () => read(replica, { reads: "records", isReverse }));
    expect([found.count, rows < 600]).toEqual([3, true]);
  }
  replica.db.close();
});

function withLargeValues(level, count, valueBytes) {
  const replica = new TimedReplica(level);
  const value = new Uint8Array(valueBytes);
  for (let at = 0; at < count; at++) replica.run(put(nameOf(at), { value }));
  replica.flush();
  return replica;
}

test("counts, lists of keys, comparisons of revisions and deletions read no large value", () => {
  const replica = withLargeValues(5, 50, 100_000);
  const comparisons = ["modified", "created", "count"].map((subject) => ({
    subject,
    relation: "greater",
    operand: 0,
    keys: toUtf8(nameOf(7)),
  }));
  const transaction = { ...transactionOf([put(nameOf(7)), remove(nameOf(8))]), comparisons };
  const { bytes } = costOf(replica, () => {
    expect(replica.propose(bytesOf({ type: "transaction", ...head, transaction })).payload[0]).toBe(1);
    for (const reads of ["count", "keys", "heads"]) expect(read(replica, { reads }).count).toBe(49);
    expect(replica.machine.getRecord(toUtf8(nameOf(7))).count).toBe(2);
    replica.run({ type: "query", query: queryOf(queue, { reads: "heads", sortBy: "created" }) });
  });
  expect(bytes).toBeLessThan(50_000);
  replica.db.close();
});

test("files get heads only from level 5 on, and are split only from level 7 on", () => {
  const replica = withLargeValues(4, 3, 1000);
  const format = () => replica.disk.read("data/MANIFEST")[8];
  expect(format()).toBe(4);
  replica.propose(featureLevelCommand(5));
  replica.run(put("k", { value: new Uint8Array(1000) }));
  replica.flush();
  expect(format()).toBe(6);
  for (const level of [6, 7]) {
    replica.propose(featureLevelCommand(level));
    replica.run(put("k"));
    replica.run(put("k"));
    replica.flush();
    expect(format()).toBe(level);
  }
  replica.db.close();
});

const putValue = (name) => put(name, { value: new Uint8Array(300) });
const agings = {
  versions(replica, times) {
    for (let round = 1; round <= 8 * times; round++) {
      runForAll(replica, 1, 301, putValue);
      if (round % 8 === 0) replica.flush();
    }
  },
  "deleted keys"(replica, times) {
    runForAll(replica, 0, 300, putValue);
    for (const operationOf of [putValue, remove]) {
      for (let round = 0; round < 4 * times; round++)
        runForAll(replica, 1, 300, (name) => operationOf(`${name}/${round}`));
      replica.flush();
    }
  },
};

test.each(Object.keys(agings))(
  "with ten times the %s, reads of a range take at most twice the bytes",
  (aging) => {
    const comparisons = [{ subject: "modified", relation: "greater", operand: 0, keys: queue }];
    const transaction = { ...transactionOf([]), comparisons };
    const reads = [
      (replica) => expect(read(replica, { reads: "records" }).names).toHaveLength(300),
      (replica) => expect(read(replica, { reads: "count" }).count).toBe(300),
      (replica) =>
        expect(replica.propose(bytesOf({ type: "transaction", ...head, transaction })).payload[0]).toBe(1),
    ];
    const [young, aged] = [1, 10].map((times) => {
      const replica = new TimedReplica(7);
      replica.runsMax = 16;
      replica.restart(replica.log);
      agings[aging](replica, times);
      for (let lists = 0; lists < 60; lists++) {
        reads[0](replica);
        if (replica.db.isFull) replica.flush();
        replica.workers.settle();
      }
      return reads.map((work) => {
        // This empties the caches.
        replica.restart(replica.log);
        return costOf(replica, () => work(replica)).bytes;
      });
    });
    for (const [at, bytes] of aged.entries()) {
      expect(bytes).toBeLessThanOrEqual(2 * young[at]);
      expect(bytes).toBeWithin(1, 3 * 300 * 300);
    }
  },
);

test("paging with an exact count on each page visits each row a few times, also beside writes", () => {
  const replica = new TimedReplica(5);
  const total = 40_000;
  runForAll(replica, 0, total, put);
  const { revision } = replica.machine;
  const { rows } = costOf(replica, () => {
    for (let [start, left] = [queue.start, total]; left > 0; left -= 500) {
      replica.run(put(`${nameOf(left - 100)}+`), remove(nameOf(left - 1)));
      expect(read(replica, { reads: "count", revision, keys: { ...queue, start } }).count).toBe(left);
      start = successorOf(
        toUtf8(read(replica, { revision, limit: 500, keys: { ...queue, start } }).names.at(-1)),
      );
    }
  });
  // A count of the rest that visits its rows would make this 40 times the total.
  expect(rows).toBeLessThan(6 * total);
  const { found, rows: again } = costOf(replica, () => read(replica, { reads: "count" }).count);
  expect([found, again < 500]).toEqual([total, true]);
  replica.db.close();
});

test("remembered counts and gaps do not survive the install of another state", () => {
  const [replica, other] = [new TimedReplica(5), new TimedReplica(5)];
  for (const each of [replica, other]) {
    runForAll(each, 0, 1000, put);
    runForAll(each, 0, 500, remove);
  }
  const counts = () => ["count", "keys"].map((reads) => read(replica, { reads }).count);
  expect(counts()).toEqual([500, 500]);
  other.run(put(nameOf(250)));
  other.flush();
  replica.takeStateOf(other);
  expect(counts()).toEqual([501, 501]);
});
