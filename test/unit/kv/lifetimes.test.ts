import { expect, test } from "bun:test";
import { KeyFilter } from "../../../src/kv/lease/key-filter.ts";
import type { LeaseTable } from "../../../src/kv/lease/lease-table.ts";
import { LeaseChanges } from "../../../src/kv/transaction/lease-changes.ts";
import { toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import {
  checkCommand,
  decodeCommand,
  expireCommand,
  levelOf,
  levelOfType,
  renewCommand,
} from "../../../src/wire/command.ts";
import { encodeKeyRecord } from "../../../src/wire/key-record.ts";
import {
  attachedBytesMax,
  leaseKeyBytesMax,
  leaseKeysMax,
  leasesMax,
  renewalsMax,
  ttlMsMax,
} from "../../../src/wire/state-limits.ts";
import { encodePutOperation } from "../../../src/wire/transaction/put-operation.ts";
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

function many<Item>(count: number, make: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

test("the examples of the grammars hold", () => {
  const writer = new ByteWriter();
  encodeKeyRecord(writer, { value: toUtf8("a"), created: 2, modified: 2, count: 1, expires: 300 });
  expect(toHex(writer.take())).toBe("01610002ac02020201");
  encodePutOperation(writer, put("a", { value: undefined, lease: "keep", expiry: { ttlMs: 300 } }));
  expect(toHex(writer.take())).toBe("1a0161ac02");
  expect(toHex(renewCommand(["0123456789abcdef"]))).toEndWith("0100080123456789abcdef");
});

test("a transaction with leases or expiry cannot pass as one of level 2", () => {
  for (const operation of [
    grant(lease, 10),
    put("a", { lease: "keep" }),
    put("a", { expiry: "keep" }),
    put("a"),
  ]) {
    const bytes = commandOf([
      { type: "transaction", transaction: { ...transactionOf([]), ifFalse: [operation] } },
    ]);
    const level = "lease" in operation || "expiry" in operation ? 3 : 2;
    expect([levelOfType(bytes), levelOf(decodeCommand(bytes))]).toEqual([level, level]);
    bytes[1] = level === 3 ? 5 : 8;
    for (const read of [decodeCommand, checkCommand])
      expect(() => read(bytes)).toThrow(/does not match the feature level \d of its operations/);
  }
});

test("a key expires at its millisecond, from 10 ms to 10 years", () => {
  for (const ttlMs of [10, 31, 32, 10_000, ttlMsMax]) {
    const replica = new TimedReplica();
    replica.run(put("a", { expiry: { ttlMs } }));
    replica.nowMs += ttlMs - 1;
    expect(replica.expire().events).toEqual([]);
    replica.nowMs++;
    expect(replica.expire().events).toEqual(["expired a"]);
    expect([replica.rows("t"), replica.machine.firstExpiryMs]).toEqual([0, Infinity]);
  }
});

test("a key that is put again and again has few index rows, and they do not expire it", () => {
  const replica = new TimedReplica();
  for (let step = 0; step < 1_000; step++, replica.nowMs += 20) {
    replica.run(put("a", { expiry: { ttlMs: 10_000 } }));
    expect(replica.expire().events).toEqual([]);
  }
  expect(replica.rows("t")).toBeWithin(16, 33);
});

test("the index rows of keys with a long time to live do not become due together", () => {
  const replica = new TimedReplica();
  replica.run(...many(1_000, (at) => put(`key${at}`, { expiry: { ttlMs: 86_400_000 } })));
  replica.setWall(replica.machine.firstExpiryMs + 1_000);
  expect(replica.expire(10)).toEqual({ events: [], hasMore: false });
});

test("keys that expire together cost bounded work in each command, and do not hold up a lease", () => {
  const replica = new TimedReplica();
  replica.run(
    grant(lease, 20),
    put("held", { lease }),
    ...many(3_000, (at) => put(`key${at}`, { expiry: { ttlMs: 10 } })),
  );
  replica.nowMs += 20;
  const first = replica.expire(256);
  expect([first.events.length, first.events.at(-1), first.hasMore]).toEqual([129, "expired held", true]);
  const { machine } = replica;
  const { revision } = machine;
  let slices = 1;
  let result = machine.applyCommand(++replica.applied, expireCommand(replica.nowMs, replica.wallMs, 4096));
  for (; result === undefined; result = machine.continueCommand(), slices++)
    expect(machine.revision).toBe(revision);
  expect(slices).toBeGreaterThan(10);
  expect([replica.rows("k"), machine.revision]).toEqual([0, revision + 1]);
});

test("a command that expires large values ends early", () => {
  const replica = new TimedReplica();
  replica.run(...many(6, (at) => put(`key${at}`, { value: new Uint8Array(1 << 20), expiry: { ttlMs: 10 } })));
  replica.nowMs += 10;
  expect([replica.expire().events.length, replica.expire().events.length]).toEqual([4, 2]);
});

test("after a large renewal the driver gets control before the next one", () => {
  const { machine, applied } = new TimedReplica();
  const command = renewCommand(many(renewalsMax, leaseId));
  expect(machine.applyCommand(applied + 1, command)).toBeDefined();
  expect(machine.applyCommand(applied + 2, command)).toBeUndefined();
});

test.each(["delete", "expired"])(
  "a full lease takes no more keys, and ends at one revision with %s events",
  (kind) => {
    const replica = new TimedReplica();
    const names = many(leaseKeysMax, (at) => `key${10_000 + at}`);
    replica.run(grant(lease, 100));
    expect(replica.run(...names.map((name) => put(name, { lease }))).status).toBe("OK");
    expect(replica.run(put("first", { lease })).status).toBe("ErrLeaseLimit");
    expect(replica.run(put(names[0]!, { lease })).status).toBe("OK");
    // A plain put takes its key out of the lease, and so makes room.
    replica.propose(bytesOf({ type: "put", ...head, key: toUtf8(names.pop()!), value: toUtf8("free") }));
    const { revision } = replica.run(put("first", { lease }));
    replica.nowMs += 100;
    if (kind === "expired") replica.expire(1);
    else replica.run({ type: "revoke", lease });
    expect(replica.eventsAfter(revision)).toEqual(["first", ...names].map((name) => `${kind} ${name}`));
    expect([replica.machine.revision, replica.rows("k"), replica.rows("a")]).toEqual([revision + 1, 1, 0]);
  },
);

test("the number of leases and the bytes of their keys are limited", () => {
  const tableOf = (size: number, attachedBytes: number) =>
    ({ size, attachedBytes, get: (_) => undefined }) as LeaseTable;
  const full = new LeaseChanges(
    tableOf(leasesMax - 1, attachedBytesMax - 200),
    { leases: leasesMax, keys: leaseKeysMax, keyBytes: leaseKeyBytesMax },
    () => false,
  );
  expect([full.grant(lease, 10), full.grant(leaseId(2), 10)]).toEqual(["OK", "ErrLeaseLimit"]);
  expect(["a", "b"].map((key) => full.move(toUtf8(key), undefined, lease))).toEqual(["OK", "ErrLeaseLimit"]);
  full.undoTo(0);
  expect(full.grant(leaseId(2), 10)).toBe("OK");
  const empty = new LeaseChanges(
    tableOf(0, 0),
    { leases: leasesMax, keys: leaseKeysMax, keyBytes: leaseKeyBytesMax },
    () => false,
  );
  empty.grant(lease, 10);
  const key = new Uint8Array(65_536);
  expect(many(130, () => empty.move(key, undefined, lease)).indexOf("ErrLeaseLimit")).toBe(127);
});

test("many leases end in the order of their deadlines and ids, also after a restart", () => {
  const replica = new TimedReplica();
  const ids = many(200, (at) => leaseId(1 + ((at * 77) % 200)));
  for (const [at, id] of ids.entries()) replica.run(grant(id, 100 + (at % 7)), put(id, { lease: id }));
  replica.nowMs += 3;
  replica.renew(...ids.slice(50, 120));
  for (const id of ids.slice(100, 150)) replica.run({ type: "revoke", lease: id });
  const wanted = replica.list().sort((one, other) => one.remainingMs - other.remainingMs);
  replica.nowMs += 200;
  const { events } = replica.expire(100);
  replica.flush();
  replica.restart(replica.log);
  expect([...events, ...replica.expire().events]).toEqual(wanted.map(({ id }) => `expired ${id}`));
});

test("the filter of leased keys denies no key, also when hundreds have one hash", () => {
  const [filter, key] = [new KeyFilter(), toUtf8("a")];
  for (let step = 0; step < 599; step++) {
    filter.count(key, step < 300 ? 1 : -1);
    expect(filter.mayHave(key)).toBe(true);
  }
  expect(filter.mayHave(toUtf8("b"))).toBe(false);
});
