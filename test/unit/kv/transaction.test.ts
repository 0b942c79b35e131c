import { expect, test } from "bun:test";
import { plainResult, type Result } from "../../../src/kv/result.ts";
import { SessionTable } from "../../../src/kv/session-table.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { type Bytes, emptyBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../../src/lib/codec.ts";
import { encodeCommand, featureLevelCommand } from "../../../src/wire/command.ts";
import { nobody, type SessionStamp } from "../../../src/wire/command-head.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import {
  changedBytesMax,
  readBytesMax,
  returnedBytesMax,
  visitedKeysMax,
} from "../../../src/wire/state-limits.ts";
import {
  decodeTransaction,
  encodeTransaction,
  type Transaction,
  type TxnOperation,
} from "../../../src/wire/transaction/transaction.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import { eachSeed } from "../../support/seed.ts";
import { MapStore } from "../../support/state/map-store.ts";
import { applyWhole, Replica } from "../../support/state/replica.ts";
import { fewKeys, randomTransaction } from "./random-transaction.ts";

const t0 = 1_000_000;
const everything = { start: emptyBytes, end: undefined };

function transactionOf(...ifTrue: TxnOperation[]): Transaction {
  return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
}

function put(key: string, value: string | Bytes): TxnOperation {
  const bytes = typeof value === "string" ? toUtf8(value) : value;
  return { type: "put", key: toUtf8(key), value: bytes, returnsPrevious: false };
}

function encoded(transaction: Transaction, session?: SessionStamp, principal = 0): Bytes {
  const writer = new ByteWriter();
  encodeCommand(writer, { type: "transaction", ...nobody, principal, timeMs: t0, session, transaction });
  return writer.take();
}

function stamp(sequence: number): SessionStamp {
  return { name: "s", sequence, acknowledged: 0, bornMs: t0 };
}

/** A replica with keys k00000, k00001 and so on. */
function withKeys(count: number): Replica {
  const replica = new Replica();
  for (let at = 0; at < count; at += 5_000) {
    const keys = Array.from({ length: Math.min(5_000, count - at) }, (_, place) => nameOf(at + place));
    expect(replica.apply(encoded(transactionOf(...keys.map((key) => put(key, "v"))))).status).toBe("OK");
  }
  return replica;
}

function nameOf(place: number): string {
  return `k${`${place}`.padStart(5, "0")}`;
}

function resultsOf(transaction: Transaction, result: Result) {
  return decodeTransactionResult(new ByteReader(result.payload), transaction).results;
}

test("the bytes of a transaction are as its grammar says", () => {
  const writer = new ByteWriter();
  encodeTransaction(writer, transactionOf(put("a", "b")));
  expect(toHex(writer.copy())).toBe("000001030001610162" + "00");
  writer.clear();
  const comparison = { subject: "created", relation: "equal", keys: toUtf8("a"), operand: 0 } as const;
  encodeTransaction(writer, { ...transactionOf(), comparisons: [comparison] });
  expect(toHex(writer.copy())).toBe(`0001${"020101016100"}0000`);
});

test("the range of a prefix ends before the next key without that prefix", () => {
  expect(rangeOfPrefix(toUtf8("ab"))).toEqual({ start: toUtf8("ab"), end: toUtf8("ac") });
  expect(rangeOfPrefix(Uint8Array.of(1, 255, 255)).end).toEqual(Uint8Array.of(2));
  expect(rangeOfPrefix(Uint8Array.of(255)).end).toBeUndefined();
  expect(rangeOfPrefix(emptyBytes)).toEqual(everything);
});

test("a transaction that is nested too deep, or has too many parts, is refused while it is decoded", () => {
  let nested = transactionOf();
  for (let depth = 1; depth < 8; depth++)
    nested = transactionOf({ type: "transaction", transaction: nested });
  const bytesOf = (transaction: Transaction) => encoded(transaction).subarray(27);
  expect(decodeTransaction(new ByteReader(bytesOf(nested)))).toEqual(nested);
  const deeper = transactionOf({ type: "transaction", transaction: nested });
  expect(() => decodeTransaction(new ByteReader(bytesOf(deeper)))).toThrow("nested more than 8 deep");
  const many = transactionOf(...Array.from({ length: 20_001 }, () => put("a", "")));
  expect(() => decodeTransaction(new ByteReader(bytesOf(many)))).toThrow("more than 20000");
});

test("a changed or cut result of a transaction is a DecodeError, or another valid result", () => {
  eachSeed(5, (prng) => {
    const replica = new Replica();
    const drawn = fewKeys(prng, () => 3);
    for (let run = 0; run < 40; run++) {
      const transaction = randomTransaction(prng, drawn, 3);
      const { status, payload } = replica.apply(encoded(transaction));
      if (status !== "OK") continue;
      const decode = (bytes: Bytes) => decodeTransactionResult(new ByteReader(bytes), transaction);
      for (let length = 0; length < payload.length; length++)
        expect(() => decode(payload.subarray(0, length))).toThrow(DecodeError);
      const flipped = payload.slice();
      flipped[prng.int(0, payload.length - 1)]! ^= 1 << prng.int(0, 7);
      try {
        decode(flipped);
      } catch (error) {
        expect(error).toBeInstanceOf(DecodeError);
      }
    }
    replica.db.close();
  });
});

test("a transaction that visits more live keys than the limit fails and changes nothing", () => {
  const replica = withKeys(visitedKeysMax + 1);
  const { revision } = replica.machine;
  const clear = transactionOf({ type: "delete-range", range: everything, returnsPrevious: false });
  expect(replica.apply(encoded(clear, stamp(1)))).toEqual(plainResult("ErrTooMuch", revision));
  expect(replica.machine.get(toUtf8(nameOf(0)))).toBeDefined();
  // With a limit of its own, the range may have more keys.
  const limit = visitedKeysMax;
  const count = transactionOf({ type: "range", range: everything, reads: "count", limit });
  expect(resultsOf(count, replica.apply(encoded(count)))).toEqual([
    { status: "OK", count: limit, hasMore: true },
  ]);
  // The failure was decided, so it has used up its number. A retry gets the same failure, although the command would
  // succeed now.
  replica.apply(encoded(transactionOf({ type: "delete", key: toUtf8(nameOf(7)), returnsPrevious: false })));
  expect(replica.apply(encoded(clear, stamp(1)))).toEqual(plainResult("ErrTooMuch", revision));
  const cleared = replica.apply(encoded(clear, stamp(2)));
  expect(resultsOf(clear, cleared)).toEqual([{ status: "OK", count: visitedKeysMax }]);
  expect(cleared.revision).toBe(revision + 2);
  expect(replica.machine.get(toUtf8(nameOf(0)))).toBeUndefined();
  replica.db.close();
});

test("the bytes that a transaction changes and returns are limited", () => {
  const machine = new StateMachine(new MapStore(), 0);
  const half = new Uint8Array(changedBytesMax / 2 - 1);
  expect(applyWhole(machine, 1, encoded(transactionOf(put("a", half), put("b", half)))).status).toBe("OK");
  const more = transactionOf(put("a", half), put("b", half), put("c", ""));
  expect(applyWhole(machine, 2, encoded(more)).status).toBe("ErrTooMuch");
  expect(machine.get(toUtf8("c"))).toBeUndefined();
  const get = { type: "get", key: toUtf8("a") } as const;
  expect(applyWhole(machine, 3, encoded(transactionOf(get))).status).toBe("OK");
  expect(returnedBytesMax).toBeLessThanOrEqual(2 * (half.length + 1));
  expect(applyWhole(machine, 4, encoded(transactionOf(get, get))).status).toBe("ErrTooMuch");
});

test("the bytes of values that a transaction reads are limited, also in comparisons, and it pauses after a large value", () => {
  const machine = new StateMachine(new MapStore(), 0);
  const mebibytes = 4;
  applyWhole(machine, 1, encoded(transactionOf(put("a", new Uint8Array(mebibytes << 20)))));
  const comparison = { subject: "created", relation: "equal", keys: toUtf8("a"), operand: 2 } as const;
  const comparing = (count: number) =>
    encoded({ ...transactionOf(), comparisons: Array.from({ length: count }, () => comparison) });
  const most = readBytesMax / (mebibytes << 20) + 1;
  let pauses = 0;
  let result = machine.applyCommand(2, comparing(most));
  for (; result === undefined; pauses++) result = machine.continueCommand();
  expect(result.status).toBe("OK");
  expect(pauses).toBeGreaterThanOrEqual(most);
  expect(applyWhole(machine, 3, comparing(most + 1)).status).toBe("ErrTooMuch");
});

test("from level 9 on, only the comparisons that read a value pay for it", () => {
  const replica = new Replica();
  const apply = (data: Bytes) => replica.apply(data).status;
  apply(encoded(transactionOf(put("a", new Uint8Array(4 << 20)))));
  const statuses = () =>
    [toUtf8("a"), everything].flatMap((keys) =>
      [
        { subject: "modified", relation: "equal", keys, operand: 2 },
        { subject: "value", relation: "greater", keys, operand: emptyBytes },
      ].map((comparison) => apply(encoded({ ...transactionOf(), comparisons: Array(20).fill(comparison) }))),
    );
  apply(featureLevelCommand(8));
  expect(statuses()).toEqual(["ErrTooMuch", "ErrTooMuch", "ErrTooMuch", "ErrTooMuch"]);
  apply(featureLevelCommand(9));
  expect(statuses()).toEqual(["OK", "ErrTooMuch", "OK", "ErrTooMuch"]);
});

test("a long transaction pauses, and until its end the state stays as it was before", () => {
  const replica = withKeys(3_000);
  const { machine, db } = replica;
  const { revision, hash } = machine;
  const range = { type: "delete-range", range: everything, returnsPrevious: false } as const;
  const data = encoded(transactionOf(put("new", "1"), range), stamp(1));
  const index = replica.applied + 1;
  expect(machine.applyCommand(index, data)).toBeUndefined();
  let pauses = 1;
  for (; pauses < 6; pauses++) expect(machine.continueCommand()).toBeUndefined();
  expect([machine.revision, machine.hash, machine.sessionCount]).toEqual([revision, hash, 0]);
  expect(machine.get(toUtf8("new"))).toBeUndefined();
  expect(machine.get(toUtf8(nameOf(0)))).toBeDefined();
  expect(() => machine.applyNoop(index)).toThrow("before a command is finished");
  // The state is saved to the store during the pause, and the command goes on.
  replica.flush();
  expect(new StateMachine(db, replica.applied).hash).toBe(hash);
  let result = machine.continueCommand();
  for (; result === undefined; pauses++) result = machine.continueCommand();
  expect(pauses).toBeGreaterThan(8);
  expect(result).toMatchObject({ status: "OK", revision: revision + 1 });
  expect(machine.get(toUtf8(nameOf(0)))).toBeUndefined();
  const twin = new Replica();
  twin.takeStateOf(replica);
  expect(twin.apply(data)).toEqual(result);
  expect(twin.machine.hash).toBe(machine.hash);
  for (const each of [replica, twin]) each.db.close();
});

test("the installation of another state ends an unfinished transaction", () => {
  const replica = withKeys(3_000);
  const clear = transactionOf({ type: "delete-range", range: everything, returnsPrevious: false });
  const { machine } = replica;
  expect(machine.applyCommand(replica.applied + 1, encoded(clear))).toBeUndefined();
  machine.save();
  machine.reload(10);
  machine.applyNoop(11);
  expect(machine.get(toUtf8(nameOf(0)))).toBeDefined();
  replica.db.close();
});

test("deleted keys take time, but do not count against the limit", () => {
  const replica = new Replica();
  for (let round = 0; round < 6; round++) {
    const keys = Array.from({ length: 5_000 }, (_, at) => put(`${round}${nameOf(at)}`, ""));
    replica.apply(encoded(transactionOf(...keys)));
    replica.apply(
      encoded(transactionOf(...keys.map(({ key }) => ({ type: "delete", key, returnsPrevious: false })))),
    );
  }
  const clear = transactionOf({ type: "delete-range", range: everything, returnsPrevious: false });
  const { machine } = replica;
  let [result, pauses] = [machine.applyCommand(replica.applied + 1, encoded(clear)), 0];
  for (; result === undefined; pauses++) result = machine.continueCommand();
  expect(pauses).toBeGreaterThan(2);
  expect([result.status, machine.revision]).toEqual(["OK", 1 + 6 * 2]);
  replica.db.close();
});

test("a transaction with many ranges passes the deleted keys of the store only once", () => {
  const replica = withKeys(2_000);
  const clear = { start: toUtf8(nameOf(10)), end: toUtf8(nameOf(1_990)) };
  replica.apply(encoded(transactionOf({ type: "delete-range", range: clear, returnsPrevious: false })));
  const starts = Array.from({ length: 400 }, (_, at) => toUtf8(nameOf(1_970 - 3 * at)));
  const ranges = starts.map((start) => ({ start, end: toUtf8(nameOf(1_995)) }));
  const transaction = transactionOf(
    ...ranges.map((range) => ({ type: "range", range, reads: "count", limit: 0 }) as const),
  );
  const { machine } = replica;
  let pauses = 0;
  let result = machine.applyCommand(replica.applied + 1, encoded(transaction));
  for (; result === undefined; pauses++) result = machine.continueCommand();
  expect(resultsOf(transaction, result).every(({ count }) => count === 5)).toBe(true);
  // About ten steps for each range. Without a memory for deleted keys there are 250,000 steps in 256 for each pause.
  expect(pauses).toBeLessThan(30);
  replica.db.close();
});

test("the keys that a transaction has deleted itself count again whenever it passes them", () => {
  const replica = new Replica();
  const keys = Array.from({ length: 2_000 }, (_, at) => put(nameOf(at), "v"));
  const clear = { type: "delete-range", range: everything, returnsPrevious: false } as const;
  const count = { type: "range", range: everything, reads: "count", limit: 0 } as const;
  // 2,000 puts, 2,000 deletions, and 2,000 for each count.
  const run = (counts: number) =>
    replica.apply(encoded(transactionOf(...keys, clear, ...Array.from({ length: counts }, () => count))));
  expect(run(3).status).toBe("OK");
  expect(run(4).status).toBe("ErrTooMuch");
  replica.db.close();
});

test("a transaction without a net change makes no revision", () => {
  const machine = new StateMachine(new MapStore(), 0);
  const remove = { type: "delete", key: toUtf8("a"), returnsPrevious: false } as const;
  expect(applyWhole(machine, 1, encoded(transactionOf(put("a", "1"), remove))).revision).toBe(1);
  expect(applyWhole(machine, 2, encoded(transactionOf(remove))).revision).toBe(1);
  expect(applyWhole(machine, 3, encoded(transactionOf(put("a", "1"), put("b", "1")))).revision).toBe(2);
  expect(applyWhole(machine, 4, encoded(transactionOf(remove, put("a", "1")))).revision).toBe(3);
  expect(machine.getRecord(toUtf8("a"))).toMatchObject({ created: 3, count: 1 });
});

test("add works only on signed 64-bit decimal numbers", () => {
  const machine = new StateMachine(new MapStore(), 0);
  let index = 0;
  const add = (value: string | undefined, by: bigint) => {
    const operations: TxnOperation[] = [{ type: "add", key: toUtf8("n"), by }];
    if (value !== undefined) operations.unshift(put("n", value));
    const { status } = applyWhole(machine, ++index, encoded(transactionOf(...operations)));
    return status === "OK" ? fromUtf8(machine.get(toUtf8("n"))!) : status;
  };
  expect(add(undefined, 5n)).toBe("5");
  expect(add(undefined, -6n)).toBe("-1");
  expect(add("9223372036854775806", 1n)).toBe("9223372036854775807");
  expect(add(undefined, 1n)).toBe("ErrOverflow");
  expect(add("-9223372036854775808", -1n)).toBe("ErrOverflow");
  for (const value of ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "1e3", "9223372036854775808", "\u0661"])
    expect(add(value, 1n)).toBe("ErrNotNumber");
  expect(machine.get(toUtf8("n"))).toEqual(toUtf8("9223372036854775807"));
});

test("a duplicate gets the original payload, or hears that it is gone, and no other user gets it", () => {
  const machine = new StateMachine(new MapStore(), 0);
  const get = (key: string) => transactionOf({ type: "get", key: toUtf8(key) });
  const values = transactionOf(put("short", "1"), put("long", new Uint8Array(1024)));
  applyWhole(machine, 1, encoded(values, stamp(1), 7));
  const first = applyWhole(machine, 2, encoded(get("short"), stamp(2), 7));
  const long = applyWhole(machine, 3, encoded(get("long"), stamp(3), 7));
  expect(long.payload.length).toBeGreaterThan(1024);
  applyWhole(machine, 4, encoded(transactionOf(put("short", "2"))));
  expect(applyWhole(machine, 5, encoded(get("short"), stamp(2), 7))).toEqual(first);
  expect(applyWhole(machine, 6, encoded(get("long"), stamp(3), 7))).toEqual(plainResult("ErrResultGone", 2));
  expect(applyWhole(machine, 7, encoded(get("short"), stamp(2), 8))).toEqual(
    plainResult("ErrSessionEnded", 3),
  );
  expect(machine.admit(stamp(2), 8)).toEqual({ kind: "refuse", status: "ErrSessionEnded" });
});

test("a failure at a number says where only from level 10 on, and stays a failure when its payload is dropped", () => {
  const failing = transactionOf(put("a", "x"), { type: "add", key: toUtf8("a"), by: 1n });
  for (const [level, payload] of [
    [9, []],
    [10, [0, 1]],
  ]) {
    const machine = new StateMachine(new MapStore(), 0);
    applyWhole(machine, 1, featureLevelCommand(level));
    expect([...applyWhole(machine, 2, encoded(failing)).payload]).toEqual(payload);
  }
  const table = new SessionTable({ read: () => new Uint8Array(), write() {} }, 0, 10, 0);
  table.record(stamp(1), 0, 1, t0, { status: "ErrNotNumber", revision: 1, payload: Uint8Array.of(0, 1) });
  expect(table.admit(stamp(1), 0, t0)).toEqual({ kind: "duplicate", result: plainResult("ErrNotNumber", 1) });
});

test("the hash differs when replicas returned other results, or changed other keys or values", () => {
  /** Returns the hash after a transaction. The state before it differs in one value, which the hash does not cover. */
  const hashOf = (stored: string, transaction: Transaction) => {
    const store = new MapStore();
    for (const key of ["k0", "ka"]) store.put(toUtf8(key), toUtf8(key === "ka" ? stored : "0"), 1);
    const machine = new StateMachine(store, 0);
    const { payload } = applyWhole(machine, 1, encoded(transaction));
    return { hash: machine.hash, payload };
  };
  const get = transactionOf({ type: "get", key: toUtf8("a") });
  expect(hashOf("1", get).hash).toBe(hashOf("1", get).hash);
  expect(hashOf("1", get).hash).not.toBe(hashOf("2", get).hash);
  // This transaction returns nothing, and the value that it keeps differs.
  const keep = transactionOf({ type: "put", key: toUtf8("a"), value: undefined, returnsPrevious: false });
  expect(hashOf("1", keep).payload).toEqual(hashOf("2", keep).payload);
  expect(hashOf("1", keep).hash).not.toBe(hashOf("2", keep).hash);
});
