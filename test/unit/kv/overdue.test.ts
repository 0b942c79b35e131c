import { expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { sweepCommand } from "../../../src/wire/command.ts";
import { overdueLevel } from "../../../src/wire/feature-level.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { expireCountMax } from "../../../src/wire/state-limits.ts";
import { decodeTransactionResult } from "../../../src/wire/transaction/transaction-result.ts";
import {
  bytesOf,
  grant,
  head,
  leaseId,
  put,
  TimedReplica,
  transactionOf,
} from "../../support/state/timed-replica.ts";

// Goal: from level 5 on, no command sees a key or a lease after its time, although no `expire` has run.

const [a, lease] = [toUtf8("a"), leaseId(1)];
const ttl = { expiry: { ttlMs: 100 } };
const shortPut = () => bytesOf({ type: "put", ...head, key: a, value: toUtf8("new") });

/** Returns a replica whose key "a" has the value 100, and whose time is over. */
function overdue(by: string, level = overdueLevel) {
  const replica = new TimedReplica(level);
  const value = toUtf8("100");
  if (by === "ttl") replica.run(put("a", { value, ...ttl }));
  else replica.run(grant(lease, 100), put("a", { value, lease }));
  replica.nowMs += 100;
  return replica;
}

for (const by of ["ttl", "lease"]) {
  test(`each write ends an overdue key first, in a revision of its own (${by})`, () => {
    const writes = [
      (replica) => replica.propose(shortPut()),
      (replica) => replica.run(put("a")),
      (replica) => replica.run(put("a", { lease: "keep", expiry: "keep" })),
      (replica) => replica.run({ type: "add", key: a, by: 1n }),
    ] satisfies ((replica: TimedReplica) => unknown)[];
    for (const write of writes) {
      const replica = overdue(by);
      expect(write(replica)).toMatchObject({ status: "OK", revision: 4 });
      expect(replica.eventsAfter(2)).toEqual(["expired a", "put a"]);
      expect(replica.machine.getRecord(a)).toEqual({
        value: expect.anything(),
        created: 4,
        modified: 4,
        count: 1,
      });
      expect(replica.expire().events).toEqual([]);
      const { hash } = replica.machine;
      replica.restart(replica.log);
      expect(replica.machine.hash).toBe(hash);
    }
  });

  test(`no condition, read, touch or delete finds an overdue key (${by})`, () => {
    const exists = { subject: "created", relation: "greater", operand: 0 } as const;
    for (const keys of [a, rangeOfPrefix(a)]) {
      const transaction = { ...transactionOf([]), comparisons: [{ ...exists, keys }] };
      expect(overdue(by).propose(bytesOf({ type: "transaction", ...head, transaction })).payload[0]).toBe(0);
    }
    expect(overdue(by).run(put("a", { value: undefined, ...ttl })).status).toBe("ErrNoKey");
    expect(overdue(by).propose(bytesOf({ type: "delete", ...head, key: a })).status).toBe("ErrNoKey");
    const range = rangeOfPrefix(a);
    const operations = [
      { type: "range", range, reads: "count", limit: 0 },
      { type: "delete-range", range, returnsPrevious: false },
      { type: "add", key: a, by: 1n },
      { type: "get", key: a },
    ] as const;
    const { payload } = overdue(by).run(...operations);
    expect(decodeTransactionResult(new ByteReader(payload), transactionOf(operations)).results).toMatchObject(
      [{ count: 0 }, { count: 0 }, { sum: 1n }, { record: { created: 4, modified: 4, count: 1 } }],
    );
  });

  test(`a command of level 4 applies as it was released (${by})`, () => {
    const replica = overdue(by, 4);
    expect(replica.run({ type: "add", key: a, by: 1n }).revision).toBe(3);
    expect(fromUtf8(replica.machine.get(a)!)).toBe("101");
  });
}

test("an overdue lease is not renewed, takes no key, and its id is free", () => {
  expect(overdue("lease").renew(lease)).toEqual([0]);
  expect(overdue("lease").run(put("b", { lease })).status).toBe("ErrNoLease");
  expect(overdue("lease").run({ type: "revoke", lease }).status).toBe("ErrNoLease");
  const replica = overdue("lease");
  expect(replica.run(grant(lease, 500), put("b", { lease })).status).toBe("OK");
  expect(replica.eventsAfter(2)).toEqual(["expired a", "put b"]);
  expect(replica.keysOf(lease)).toEqual(["b"]);
});

test("a command that meets too many overdue keys is not done, keeps its number, and succeeds when it is repeated", () => {
  const replica = new TimedReplica(overdueLevel);
  replica.run(...Array.from({ length: expireCountMax + 10 }, (_, at) => put(`k${at}`, ttl)));
  replica.nowMs += 100;
  const count = { type: "range", range: rangeOfPrefix(toUtf8("k")), reads: "count", limit: 0 } as const;
  const transaction = transactionOf([count, { type: "add", key: a, by: 1n }]);
  const session = { name: "s", sequence: 1, acknowledged: 0, bornMs: replica.nowMs };
  const send = () => replica.propose(bytesOf({ type: "transaction", ...head, session, transaction }));
  expect([send().status, replica.machine.get(a)]).toEqual(["ErrBusy", undefined]);
  for (const { payload } of [send(), send()])
    expect(decodeTransactionResult(new ByteReader(payload), transaction).results).toMatchObject([
      { count: 0 },
      { sum: 1n },
    ]);
});

test("a pinned key keeps its lease through every put, until it is deleted", () => {
  const replica = new TimedReplica(overdueLevel);
  replica.run(
    grant(lease, 100),
    put("a", { lease, isPinned: true }),
    put("a"),
    put("b", { lease }),
    put("b"),
  );
  replica.flush();
  replica.restart(replica.log);
  replica.propose(shortPut());
  replica.run(put("a"), put("a", { value: undefined }));
  replica.run(put("a", { lease }));
  replica.propose(shortPut());
  expect([replica.machine.getRecord(a)!.lease, replica.keysOf(lease)]).toEqual([lease, ["a"]]);
  replica.run({ type: "delete", key: a, returnsPrevious: false }, put("a", { lease }));
  replica.propose(shortPut());
  expect(replica.keysOf(lease)).toEqual([]);
});

test("a sweep removes outdated rows, and keeps a row that a put needs again", () => {
  const replica = new TimedReplica(overdueLevel);
  const long = { expiry: { ttlMs: 1e9 } };
  replica.run(put("again", long), put("changed", long), put("deleted", long), put("kept", long));
  replica.run(put("again"), put("changed", { expiry: { ttlMs: 1e8 } }));
  replica.run({ type: "delete", key: toUtf8("deleted"), returnsPrevious: false });
  const { rows, keptCount } = replica.machine.findOutdated(undefined, () => true);
  expect([rows.length, keptCount]).toEqual([3, 2]);
  replica.run(put("again", long));
  replica.propose(sweepCommand(0, rows));
  expect(replica.rows("t")).toBe(3);
  replica.nowMs += 1e9;
  expect(replica.expire().events.toSorted()).toEqual(["expired again", "expired changed", "expired kept"]);
});

test("many leases are loaded in slices, and the first command finds all of them", () => {
  const replica = new TimedReplica(overdueLevel);
  replica.run(...Array.from({ length: 9000 }, (_, at) => grant(leaseId(at + 1), 1000)));
  replica.flush();
  replica.restart(replica.log);
  const sizes = [replica.machine.leases.size];
  replica.machine.continueLoading();
  expect([...sizes, replica.machine.leases.size]).toEqual([2048, 4096]);
  expect(replica.renew(leaseId(9000))).toEqual([1000]);
  expect(replica.machine.isLoading).toBe(false);
});
