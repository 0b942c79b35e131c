import { afterEach, expect, spyOn, test } from "bun:test";
import { operations } from "../../../src/client/kv-client.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { MergingIterator } from "../../../src/leveldb/read/merging-iterator.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Driver } from "../../../src/replica/driver.ts";
import { Expiry } from "../../../src/replica/expiry.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { ReadProcessor } from "../../../src/service/read-processor.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { World } from "../../support/simulated/world.ts";
import { transactionOf } from "../../support/state/timed-replica.ts";

// Goal: transactions that only read, and lists during an expiry backlog, hold up nobody and wait for nobody else.
// Method: whole servers in virtual time, in which each turn of a driver takes a millisecond.

const me = { source: ownSource, timeoutMs: 5000, isGone: false };
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const prefix = (text) => rangeOfPrefix(toUtf8(text));
const count = (text, fields) => ({
  type: "query",
  query: queryOf(prefix(text), { reads: "count", ...fields }),
});
const list = (text, limit) => ({
  reads: "keys",
  isReverse: false,
  revision: 0,
  limit,
  bytesMax: 0,
  keys: prefix(text),
});
const roles = ["leader", "follower"];

let world;
afterEach(() => world.stop());

async function started(role, config) {
  world = new World(3);
  for (const machine of world.machines) {
    machine.start(config);
    machine.clock.soon = (run) => machine.clock.after(1, run);
  }
  const client = world.client();
  const fill = (name, keys, more) =>
    world.wait(
      client.batch(times(keys, (at) => ({ type: "put", key: `${name}${10_000 + at}`, value: "", ...more }))),
    );
  await fill("conf/", 5000);
  await world.run(200);
  const machine = world.machines.find((each) => (each === world.leader) === (role === "leader"));
  return { client, fill, machine, db: machine.server.services.member.db };
}

test.each(["leader", "follower"])(
  "a long transaction on a %s enters no log, and shows one revision beside writes",
  async (role) => {
    const { client, db } = await started(role);
    using proposed = spyOn(Driver.prototype, "propose");
    const read = db.transact(
      me,
      transactionOf([...times(40, () => count("conf/", { revision: 1 })), count("conf/")]),
    );
    await world.run(20);
    expect(proposed).not.toHaveBeenCalled();
    await world.wait(client.put("conf/new", ""));
    expect(Bun.peek.status(read)).toBe("pending");
    const { revision, results } = await world.wait(read);
    expect([revision, results[0].count, results.at(-1).count]).toEqual([2, 0, 5000]);
  },
);

test("a compaction past its pin does not disturb a transaction", async () => {
  const { client, db } = await started("leader");
  const [present, past] = [0, 2].map((revision) =>
    db.transact(me, transactionOf(times(50, () => count("conf/", { revision })))),
  );
  await world.run(15);
  await world.wait(client.compact(await world.wait(client.put("conf/new", ""))));
  for (const read of [present, past]) {
    expect(await world.wait(read)).toMatchObject({ revision: 2, results: Array(50).fill({ count: 5000 }) });
  }
});

test.each(["is late", "has given up", "has left"])(
  "a transaction releases the store when its client %s",
  async (fate) => {
    const { db } = await started("leader");
    const requester = { ...me, source: { ...ownSource }, timeoutMs: fate === "is late" ? 25 : 5000 };
    using kept = spyOn(Store.prototype, "getSnapshot");
    using sought = spyOn(MergingIterator.prototype, "seek");
    db.transact(requester, transactionOf(times(100, () => count("conf/", { revision: 1 })))).catch(() => {});
    await world.run(20);
    const open = () => sought.mock.contexts.filter((iterator) => iterator.valid()).length;
    expect(open()).toBe(1);
    requester.isGone = fate === "has given up";
    requester.source.isOpen = fate !== "has left";
    await world.run(10);
    expect(open()).toBe(0);
    expect(kept.mock.results.map(({ value }) => value.view.isReleased)).toEqual([true]);
  },
);

test("transactions with large results do not all hold them at once", async () => {
  const { client, db } = await started("leader");
  await world.wait(client.put("large", new Uint8Array(1 << 20)));
  using pinned = spyOn(StateMachine.prototype, "pin");
  const transaction = transactionOf([
    ...times(15, () => ({ type: "get", key: toUtf8("large") })),
    count("conf/"),
  ]);
  const answers = times(8, () => db.transact(me, transaction));
  await world.until(() => pinned.mock.calls.length > 0, "the first have begun");
  expect(pinned).toHaveBeenCalledTimes(5);
  await world.wait(Promise.all(answers));
});

test.each(roles)(
  "a branch that a %s has chosen shows no overdue key and no later write, until its call ends",
  async (role) => {
    const { client, db, fill } = await started(role);
    using _ = spyOn(Expiry.prototype, "proposeIfDue").mockImplementation(() => {});
    await fill("conf/ttl", 3, { ttlMs: 10 });
    await world.run(20);
    using kept = spyOn(Store.prototype, "getSnapshot");
    const releases = [];
    const holder = { ...me, atEnd: (release) => releases.push(release) };
    const { pin, branch } = await world.wait(db.chooseBranch(holder, transactionOf([count("conf/")]), false));
    await world.wait(client.compact(await world.wait(client.put("conf/new", ""))));
    await world.run(200);
    const reader = db.query(me, branch.reads[0]);
    reader.readFrom(pin);
    await world.wait(reader.read({}));
    reader.close();
    const keptCount = () => kept.mock.results.filter(({ value }) => !value.view.isReleased).length;
    expect([reader.count, keptCount()]).toEqual([5000, 1]);
    for (const release of releases) release();
    expect(keptCount()).toBe(0);
  },
);

test("a stale query after a write ends its search for overdue keys when its other attempt has answered", async () => {
  const { db, fill } = await started("follower");
  using _ = spyOn(Expiry.prototype, "proposeIfDue").mockImplementation(() => {});
  for (const name of ["conf/a", "conf/b"]) await fill(name, 5000);
  await fill("other/", 1, { ttlMs: 10 });
  await world.run(20);
  using kept = spyOn(Store.prototype, "getSnapshot");
  const { read } = ReadProcessor.prototype;
  // The second attempt begins after 500 ms. The first outlives that if it began late, as a retry on a busy server does.
  for (let lateMs = 480; lateMs < 500; lateMs += 2) {
    using _late = spyOn(ReadProcessor.prototype, "read").mockImplementation(function (asked) {
      world.clock.after(asked.type === "query" && !asked.isStale ? lateMs : 0, () => read.call(this, asked));
    });
    const reader = db.query(me, count("conf/").query, true);
    await world.wait(db.put(me, toUtf8("a"), toUtf8("")).then(() => reader.read({})));
    await world.run(20);
    reader.close();
    expect(reader.count).toBe(15_000);
  }
  expect(kept.mock.results.every(({ value }) => value.view.isReleased)).toBe(true);
});

test("a follower that is behind lets the leader answer a transaction", async () => {
  const { client, db, machine } = await started("follower");
  machine.isDiskHung = true;
  await world.wait(client.put("conf/new", ""));
  expect((await world.wait(db.transact(me, transactionOf([count("conf/")])))).results).toMatchObject([
    { count: 5001 },
  ]);
  machine.isDiskHung = false;
});

test("a client's transaction that only reads keeps its place among the writes, and enters the log only between two", async () => {
  const { client } = await started("leader");
  const read = async () => (await client.transaction().then(operations.get("a")).run()).revision;
  const write = () => client.put("a", "");
  for (const [calls, revisions, entries] of [
    [[read, read], [2, 2], 0],
    [[write, read, read], [3, 3, 3], 1],
    [[read, write], [3, 4], 1],
    [[write, read, write, read], [5, 5, 6, 6], 3],
  ]) {
    using proposed = spyOn(Driver.prototype, "propose");
    expect(await world.wait(Promise.all(calls.map((call) => call())))).toEqual(revisions);
    expect(proposed).toHaveBeenCalledTimes(entries);
  }
});

test("a client's transaction that reads for longer than one attempt is answered", async () => {
  const { client } = await started("leader");
  const { pin } = StateMachine.prototype;
  using _ = spyOn(StateMachine.prototype, "pin").mockImplementation(function (leaseMs) {
    const made = pin.call(this, leaseMs);
    made.waits.isWaiting = true;
    world.clock.after(2000, () => {
      made.waits.isWaiting = false;
      made.waits.resume();
    });
    return made;
  });
  expect(await world.wait(client.transaction().then(operations.get("a")).run())).toMatchObject({
    revision: 2,
  });
});

test.each(roles)("an expiry backlog that never ends holds up no read on a %s", async (role) => {
  const { client, db, fill } = await started(role);
  using _ = spyOn(Expiry.prototype, "proposeIfDue").mockImplementation(() => {});
  const { id } = await world.wait(client.leases.grant({ ttlMs: 600_000 }));
  for (const name of ["ttl/a", "ttl/b"]) await fill(name, 1500, { ttlMs: 100 });
  const revision = await world.wait(client.put("ttl/a", "stays"));
  await world.run(200);
  expect((await world.wait(db.range(me, list("conf/", 1)))).rows).toHaveLength(1);
  expect(await world.wait(client.count({ prefix: "conf/" }))).toBe(5000);
  expect(await world.wait(client.scan({ prefix: "ttl/", limit: 1 }).toArray())).toHaveLength(1);
  expect((await world.wait(db.leases(me, id))).leases).toHaveLength(1);
  expect(await world.wait(db.transact(me, transactionOf([count("conf/")])))).toMatchObject({ revision });
  // Reads of overdue keys end these, and no others. The etcd port counts beyond the limit.
  const { shownRevision } = await world.wait(db.range(me, list("ttl/a", 1)));
  expect(await world.wait(client.count({ prefix: "ttl/", revision: shownRevision }))).toBe(1501);
  const last = await world.wait(db.transact(me, transactionOf([count("ttl/")])));
  expect([
    last.results[0].count,
    await world.wait(client.count({ prefix: "ttl/", revision: last.revision })),
  ]).toEqual([1, 1]);
});

test("a list that was searched for overdue keys beside writes names the revision that it shows", async () => {
  const { client, db, fill } = await started("leader");
  using _ = spyOn(Expiry.prototype, "proposeIfDue").mockImplementation(() => {});
  await fill("conf/more", 10_000);
  await fill("ttl/", 1, { ttlMs: 10 });
  // The search must last until a write is applied.
  for (const part of "abcd") await fill(`conf/most/${part}`, 10_000);
  await world.run(20);
  const before = db.appliedRevision;
  const read = db.range(me, list("conf/", 100));
  for (let at = 0; Bun.peek.status(read) === "pending"; at++) {
    client.put(`conf/0${at}`, "").catch(() => {});
    await world.run(1);
  }
  const { revision, shownRevision, rows } = await read;
  expect(revision).toBeLessThan(db.appliedRevision);
  expect([shownRevision, rows.filter(({ key }) => key[5] === 48).length]).toEqual([
    revision,
    revision - before,
  ]);
});
