import { expect, test } from "bun:test";
import { keysPerRequestMax } from "../../../src/client/client-limits.ts";
import { OverdueSearch } from "../../../src/kv/pinned/overdue-search.ts";
import { PinnedTransaction } from "../../../src/kv/pinned/pinned-transaction.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { expireCommand, transactionCommand } from "../../../src/wire/command.ts";
import { nobody, writeHead } from "../../../src/wire/command-head.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { isReadOnly } from "../../../src/wire/transaction/transaction.ts";
import { eachSeed } from "../../support/seed.ts";
import {
  commandOf,
  grant,
  leaseId,
  put,
  TimedReplica,
  transactionOf,
} from "../../support/state/timed-replica.ts";
import { randomTransaction, randomWideOperation } from "./random-transaction.ts";

// Goal: a read in slices shows one revision, and finds exactly the overdue keys that it would show.

const shortSlices = { bytesMax: 1, hasTime: () => false };
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const prefix = (text) => rangeOfPrefix(toUtf8(text));
const [lease, ttl] = [leaseId(1), { expiry: { ttlMs: 100 } }];

function outcomeOf(read, between = () => {}) {
  for (; ; between()) {
    const outcome = read.advance(shortSlices);
    if (outcome !== undefined) return outcome;
  }
}

function withoutWrites(transaction) {
  const reads = (operations) =>
    operations
      .map((each) => (each.transaction ? { ...each, transaction: withoutWrites(each.transaction) } : each))
      .filter(({ type }) => ["get", "range", "query", "transaction"].includes(type));
  return { ...transaction, ifTrue: reads(transaction.ifTrue), ifFalse: reads(transaction.ifFalse) };
}

test("a transaction that only reads gives what it gives in the log, whatever is applied between its slices", () => {
  eachSeed(5, (prng) => {
    const replica = new TimedReplica(6);
    const { machine } = replica;
    const drawn = {
      key: () => toUtf8(`k${prng.int(100, 199)}`),
      value: () => toUtf8(`${prng.int(0, 9)}`),
      number: () => prng.int(0, machine.revision + 1),
      timed: { lease: () => lease, ttlMs: () => 1e9, atMs: () => 2e12 },
    };
    const draw = () => ({ type: "transaction", transaction: randomTransaction(prng, drawn, 2) });
    for (let round = 0; round < 30; round++) {
      replica.run(...times(60, () => put(fromUtf8(drawn.key()))));
      const past = { type: "query", query: queryOf(prefix("k"), { revision: drawn.number() }) };
      const mixed = transactionOf([
        past,
        ...times(6, draw),
        ...times(3, () => randomWideOperation(prng, drawn)),
      ]);
      for (const { transaction } of mixed.ifTrue.slice(1, 7))
        expect(isReadOnly(transaction)).toBe(Bun.deepEquals(transaction, withoutWrites(transaction)));
      const transaction = withoutWrites(mixed);
      const wanted = replica.propose(transactionCommand(transaction));
      const found = outcomeOf(new PinnedTransaction(machine.pin(replica.nowMs), transaction), () => {
        replica.run(draw(), put(fromUtf8(drawn.key())));
        if (prng.chance(1, 30)) replica.flush();
      });
      expect(found).toEqual(wanted);
    }
  });
});

/** Returns the overdue keys for which a read must wait, or "none". */
function searched(replica, read, between) {
  const pin = replica.machine.pin(replica.nowMs);
  const outcome = outcomeOf(
    new OverdueSearch(pin, { reads: "keys", limit: 0, isReverse: false, ...read }),
    between,
  );
  return outcome === "none" ? outcome : pin.overdueKeys.map(fromUtf8);
}

test.each([ttl, { lease }])("a read waits only for overdue keys that it would show (%j)", (lifetime) => {
  const replica = new TimedReplica(6);
  const [other, names] = [leaseId(2), times(1000, (at) => `k${1000 + at}`)];
  replica.run(grant(lease, 100), grant(other, 101), ...names.map((name) => put(name, { lease: other })));
  replica.run(put("k1600", lifetime));
  replica.nowMs += 100;
  const keys = prefix("k");
  for (const [read, mustWait] of [
    [{ keys }, true],
    [{ keys, limit: 600 }, false],
    [{ keys, limit: 601 }, true],
    [{ keys, limit: 399, isReverse: true }, false],
    [{ keys, limit: 400, isReverse: true }, true],
    [{ keys: { ...keys, end: toUtf8("k1600") } }, false],
    [{ keys: { ...keys, start: toUtf8("k1601") }, isReverse: true }, false],
    [{ keys: names.slice(0, 600).map(toUtf8) }, false],
    [{ keys: names.map(toUtf8) }, true],
    [{ keys: times(keysPerRequestMax, () => toUtf8("the first part of a getMany")) }, true],
    [leasesRead(other), false],
    [leasesRead(leaseId(3)), false],
  ])
    expect(searched(replica, read)).toEqual(mustWait ? ["k1600"] : "none");
  for (const id of [lease, undefined]) expect(searched(replica, leasesRead(id))).not.toBe("none");
});

test("a lease is not shown with a key whose own time is over", () => {
  const replica = new TimedReplica(6);
  replica.run(grant(lease, 1000), put("a", { lease, ...ttl }));
  replica.nowMs += 100;
  for (const id of [lease, undefined]) expect(searched(replica, leasesRead(id))).toEqual(["a"]);
});

test.each(["has ended", "was granted anew"])("a pinned key stays overdue when its lease %s", (fate) => {
  const replica = new TimedReplica(6);
  replica.run(grant(lease, 100), ...times(100, (at) => put(`a${at}`)), put("z", { lease }));
  replica.nowMs += 100;
  const between = () => (fate === "has ended" ? replica.expire() : replica.run(grant(lease, 1000)));
  expect(searched(replica, { keys: prefix("") }, between)).toEqual(["z"]);
});

test.each([
  ["expiry", () => expireCommand(0, 2e12, 256)],
  [
    "grant of the same id",
    () =>
      commandOf([
        { type: "get", key: toUtf8("timed") },
        grant(lease, 1000),
        { type: "clear", range: prefix("c") },
      ]),
  ],
])("during a large %s, overdue keys are not shown, and others are", (_, commandFor) => {
  const replica = new TimedReplica(6);
  const { machine } = replica;
  replica.run(grant(lease, 100), put("timed", ttl), ...times(9000, (at) => put(`k${at}`, { lease })));
  replica.run(...times(1000, (at) => put(`c${at}`)));
  const command = commandFor();
  replica.nowMs += 100;
  writeHead(command, replica.nowMs, nobody);
  let slices = 0;
  for (
    let result = machine.applyCommand(++replica.applied, command);
    !result;
    result = machine.continueCommand()
  ) {
    slices += Number(machine.isWriting);
    const verdicts = ["k0", "timed", "c0"].map((name) => machine.isOverdue(toUtf8(name), replica.nowMs));
    expect(verdicts).toEqual([true, true, false]);
    expect(["k8999", "c99"].map((name) => searched(replica, { keys: prefix(name) }))).toEqual([
      ["k8999"],
      "none",
    ]);
  }
  expect(slices).toBeGreaterThan(50);
});
