import { expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { compactCommand, expireCommand } from "../../../src/wire/command.ts";
import { nobody, writeHead } from "../../../src/wire/command-head.ts";
import { wideLevel } from "../../../src/wire/feature-level.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { decodePage } from "../../../src/wire/range-read.ts";
import { wideLeaseKeysMax } from "../../../src/wire/state-limits.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import {
  bytesOf,
  commandOf,
  grant,
  head,
  leaseId,
  put,
  TimedReplica,
  transactionOf,
} from "../../support/state/timed-replica.ts";

const lease = leaseId(1);
const range = rangeOfPrefix(toUtf8("k"));

function filled(count) {
  const replica = new TimedReplica(wideLevel);
  replica.run(grant(lease, 1_000));
  for (let first = 0; first < count; first += 10_000)
    replica.run(...Array.from({ length: 10_000 }, (_, at) => put(`k${100_000 + first + at}`, { lease })));
  return replica;
}

const largeCommands = {
  clear: () => commandOf([{ type: "clear", range, returnsPrevious: false }]),
  revoke: () => commandOf([{ type: "revoke", lease }]),
  expire: () => expireCommand(0, 0, 256),
  "overdue delete": () => bytesOf({ type: "delete", ...head, key: toUtf8("k100000") }),
};

for (const [name, commandFor] of Object.entries(largeCommands))
  test(`${name}: 20,000 keys end in one revision and many slices, and no reader sees a part of it`, () => {
    const replica = filled(20_000);
    const { machine } = replica;
    const { revision } = machine;
    const command = commandFor();
    writeHead(command, replica.nowMs + (["clear", "revoke"].includes(name) ? 0 : 1_000), nobody);
    const heard = [];
    machine.listen({
      changed: () => heard.push("changed"),
      compacting() {},
      replaced: (old) => heard.push(old),
    });
    let writingSlices = 0;
    for (
      let result = machine.applyCommand(++replica.applied, command);
      result === undefined;
      result = machine.continueCommand()
    ) {
      writingSlices += Number(machine.isWriting);
      const page = new ByteWriter();
      const first = { reads: "keys", isReverse: false, revision: 0, limit: 1, bytesMax: 0, keys: range };
      machine.writePage(page, first, { bytesMax: 100, hasTime: () => true });
      expect(decodePage(new ByteReader(page.view()), "keys")).toMatchObject({
        revision,
        rows: [{ key: toUtf8("k100000") }],
      });
      expect(machine.getRecord(toUtf8("k100070"))).toMatchObject({ lease });
      expect(machine.countKeys(range.start, 5)).toEqual({ count: 5, next: toUtf8("k100005") });
      expect([
        machine.revision,
        fromUtf8(machine.get(toUtf8("k100070"))),
        replica.eventsAfter(revision),
        heard,
      ]).toEqual([revision, "v", [], []]);
    }
    expect(writingSlices).toBeGreaterThan(50);
    expect([machine.revision, replica.rows("k"), replica.rows("a"), heard]).toEqual([
      revision + 1,
      0,
      0,
      [revision],
    ]);
    const events = replica.eventsAfter(revision);
    expect([events.length, events]).toEqual([20_000, events.toSorted()]);
  });

test("clears of more keys than they remember delete each key once, and none that is put later", () => {
  const replica = new TimedReplica(wideLevel);
  const names = Array.from({ length: 10_000 }, (_, at) => `k${10_000 + at}`.padEnd(1_000, "."));
  for (const name of [...names, "l"]) replica.run(put(name));
  const { revision } = replica.machine;
  const clear = (prefix) => ({ type: "clear", range: rangeOfPrefix(toUtf8(prefix)), returnsPrevious: false });
  const kept = [names[500], names[8_500]];
  expect(replica.run(clear("k19"), clear("k"), ...kept.map((name) => put(name))).status).toBe("OK");
  const deleted = [...names.slice(9_000), ...names.slice(0, 9_000)].filter((name) => !kept.includes(name));
  const short = (event) => event.replaceAll(".", "");
  expect(replica.eventsAfter(revision).map(short)).toEqual(
    [...deleted.map((name) => `delete ${name}`), ...kept.map((name) => `put ${name}`)].map(short),
  );
  expect(replica.rows("k")).toBe(3);
});

test("a lease takes 100,000 keys and no more, and a query finds the oldest of them", () => {
  const replica = filled(wideLeaseKeysMax);
  expect(replica.run(put("more", { lease })).status).toBe("ErrLeaseLimit");
  const query = { type: "query", query: queryOf(range, { sortBy: "created", isDescending: true, limit: 1 }) };
  const { results } = decodeTransactionResult(
    new ByteReader(replica.run(query).payload),
    transactionOf([query]),
  );
  expect(results).toMatchObject([{ count: 100_000, hasMore: true, rows: [{ key: toUtf8("k190000") }] }]);
  expect(replica.run({ type: "delete-range", range, returnsPrevious: false }).status).toBe("ErrTooMuch");
  const again = Array.from({ length: 11 }, () => ({
    type: "query",
    query: queryOf(range, { reads: "count" }),
  }));
  expect(replica.run(put("a"), ...again).status).toBe("ErrTooMuch");
  expect(replica.machine.get(toUtf8("a"))).toBeUndefined();
});

const oldest = { type: "query", query: queryOf(range, { sortBy: "created", limit: 1 }) };
const allExist = { subject: "modified", relation: "greater", operand: 0, keys: range };
const rangeCommands = {
  "a query for the oldest key": (times) => commandOf(Array(times).fill(oldest)),
  "a comparison": (times) =>
    bytesOf({
      type: "transaction",
      ...head,
      transaction: { ...transactionOf([]), comparisons: Array(times).fill(allExist) },
    }),
};

test.each([
  ["a query for the oldest key", 10_000, 0, 100],
  ["a query for the oldest key", 64, 2 ** 16, 16],
  ["a comparison", 1_000, 0, 10],
  ["a comparison", 64, 2 ** 16, 16],
])("%s counts all %d keys of %d bytes for the limits, as in every release", (name, keys, bytes, timesMax) => {
  const replica = new TimedReplica(wideLevel);
  replica.run(...Array.from({ length: keys }, (_, at) => put(`k${at}`, { value: new Uint8Array(bytes) })));
  const statusOf = (times) => replica.propose(rangeCommands[name](times)).status;
  expect([timesMax, timesMax + 1].map(statusOf)).toEqual(["OK", "ErrTooMuch"]);
});

test.each(Object.keys(rangeCommands))("%s passes several keys in a step, and still pauses", (name) => {
  const replica = filled(10_000);
  let slices = 1;
  let result = replica.machine.applyCommand(++replica.applied, rangeCommands[name](1));
  for (; result === undefined; slices++) result = replica.machine.continueCommand();
  expect(result.status).toBe("OK");
  expect(slices).toBeWithin(4, 10);
});

test("a query for the oldest key counts none that is cleared or overdue", () => {
  const replica = new TimedReplica(7);
  replica.run(grant(lease, 1_000), put("k0"), put("k2", { lease }), put("k3"));
  replica.run(...Array.from({ length: 100 }, (_, at) => put(`k1${at}`)));
  const countAfter = (...before) => {
    const operations = [...before, oldest];
    const reader = new ByteReader(replica.run(...operations).payload);
    return decodeTransactionResult(reader, transactionOf(operations)).results.at(-1).count;
  };
  expect(countAfter({ type: "clear", range: rangeOfPrefix(toUtf8("k1")), returnsPrevious: false })).toBe(3);
  replica.nowMs += 1_000;
  expect(countAfter()).toBe(2);
});

test("a query reads an old revision, and fails for one that is compacted or in the future", () => {
  const replica = new TimedReplica(wideLevel);
  for (const value of ["2", "3", "4"]) replica.run(put("k", { value: toUtf8(value) }));
  replica.propose(compactCommand(3, 0));
  const at = (revision) => ({ type: "query", query: queryOf(range, { revision }) });
  for (const revision of [2, 5])
    expect(replica.run(put("k"), at(revision))).toEqual({
      status: "ErrRevision",
      revision: 4,
      payload: Uint8Array.of(revision),
    });
  const operations = [put("k"), at(3)];
  const { results } = decodeTransactionResult(
    new ByteReader(replica.run(...operations).payload),
    transactionOf(operations),
  );
  expect(fromUtf8(results[1].rows[0].record.value)).toBe("3");
});

for (const [name, commandFor] of Object.entries(largeCommands))
  test(`${name}: a replica that takes another's state in the middle of the command agrees with it`, () => {
    const [replica, other] = [filled(10_000), filled(10_000)];
    const command = commandFor();
    writeHead(command, other.nowMs + (["clear", "revoke"].includes(name) ? 0 : 1_000), nobody);
    const { machine } = replica;
    const heard = [];
    machine.listen({
      changed: () => heard.push("changed"),
      compacting() {},
      replaced: (old) => heard.push(old),
    });
    machine.applyCommand(replica.applied + 1, command);
    while (!machine.isWriting) machine.continueCommand();
    for (let slice = 0; slice < 10; slice++) expect(machine.continueCommand()).toBeUndefined();
    other.apply(command);
    other.flush();
    replica.takeStateOf(other);
    for (const each of [replica, other]) each.run(put("k100001"));
    const stateOf = (each) => [
      each.machine.hash,
      each.list(),
      each.rows("a"),
      each.eventsAfter(each.machine.revision - 2),
    ];
    expect(stateOf(replica)).toEqual(stateOf(other));
    expect(heard).toEqual([2, "changed"]);
  });
