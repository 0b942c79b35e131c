import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { copyOfRow } from "../../../src/kv/query-sink.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { Forwarder } from "../../../src/protocols/native/forwarder.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { queryOf } from "../../../src/wire/query.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: `KeyValues` is all that the adapter of a protocol needs, on any member. So this file knows no frame.

const me = { source: ownSource, timeoutMs: 5000, isGone: false };
const all = { start: toUtf8("a"), end: toUtf8("z") };
const scan = { reads: "records", isReverse: false, revision: 0, limit: 0, bytesMax: 0, keys: all };
const lease = "00000000000000a1";

let world: World;
beforeEach(async () => {
  world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
});
afterEach(() => world.stop());

const dbOf = (machine) => machine.server.services.member.db;
const follower = () => world.machines.find((machine) => machine !== world.leader);
const textOf = ({ record }) => record && fromUtf8(record.value);
const putOf = (key, value) => ({
  type: "put",
  key: toUtf8(key),
  value: toUtf8(value),
  returnsPrevious: false,
});
const put = (db, key, value) => world.wait(db.put(me, toUtf8(key), toUtf8(value)));
const get = (db, key, isStale) => world.wait(db.get(me, toUtf8(key), isStale));
const transact = (db, ifTrue, more) =>
  world.wait(
    db.transact(me, { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [], ...more }),
  );

/** Reads a query in steps of `step` rows, and runs `between` after each. */
async function readAll(reader, step = Number.POSITIVE_INFINITY, between = () => {}) {
  const rows = [];
  for (let [isDone, goal] = [false, step]; !isDone; goal += step) {
    const sink = {
      needsValues: true,
      isFull: false,
      add: (row) => {
        sink.isFull = rows.push(copyOfRow(row)) >= goal;
      },
    };
    isDone = await world.wait(reader.read(sink));
    await between();
  }
  return { rows, count: reader.count, hasMore: reader.hasMore };
}

describe.each([
  ["the leader", () => dbOf(world.leader)],
  ["a follower", () => dbOf(follower())],
])("on %s", (_, pick) => {
  test("a write is read back, and both answers have its revision", async () => {
    const db = pick();
    const { revision } = await put(db, "a", "1");
    for (const isStale of [true, false])
      expect(await get(db, "a", isStale)).toMatchObject({
        revision,
        record: { value: toUtf8("1"), created: revision, modified: revision, count: 1 },
      });
    expect(await get(db, "b")).toEqual({ revision, record: undefined });
  });

  test("a transaction takes the branch that its comparison chooses, in one revision", async () => {
    const db = pick();
    const { revision } = await put(db, "a", "1");
    const swap = () =>
      transact(db, [putOf("a", "2"), putOf("b", "2")], {
        comparisons: [{ subject: "modified", relation: "equal", keys: toUtf8("a"), operand: revision }],
        ifFalse: [{ type: "get", key: toUtf8("b") }],
      });
    expect(await swap()).toMatchObject({ isTrue: true, revision: revision + 1 });
    const second = await swap();
    expect(second).toMatchObject({ isTrue: false, revision: revision + 1 });
    expect(second.results.map(textOf)).toEqual(["2"]);
  });

  test("the pages of a range show one revision, whatever is written between them", async () => {
    const db = pick();
    const keys = [..."abcdefgh"];
    const { revision } = await transact(
      db,
      keys.map((key) => putOf(key, key.repeat(100))),
    );
    const pages = [await world.wait(db.range(me, { ...scan, bytesMax: 300 }))];
    while (pages.at(-1).next !== undefined) {
      await put(db, "h", "newer");
      pages.push(await world.wait(db.range(me, pages.at(-1).next)));
    }
    expect(pages.length).toBeGreaterThan(2);
    expect(new Set(pages.map((page) => page.shownRevision))).toEqual(new Set([revision]));
    expect(pages.flatMap(({ rows }) => rows.map(textOf))).toEqual(keys.map((key) => key.repeat(100)));
  });

  test("a watch gets old and new events, and pauses after each page", async () => {
    const db = pick();
    const { revision } = await put(db, "a", "1");
    const seen = [];
    const sink = {
      source: ownSource,
      page: ({ events }) => seen.push(...events.map((event) => [event.revision, textOf(event)])),
      progress: () => {},
      ended: (status) => seen.push(status),
    };
    const watcher = db.watch(sink, { range: all, kinds: ["put"], withPrevious: false }, revision);
    await world.until(() => seen.length > 0, "the old event");
    await put(db, "b", "2");
    await world.run(200);
    expect(seen).toEqual([[revision, "1"]]);
    db.watches.resume(watcher);
    await world.until(() => seen.length > 1, "the new event");
    expect(seen.slice(1)).toEqual([[revision + 1, "2"]]);
    db.watches.close(watcher);
  });

  test("a lease keeps its key while it is renewed, and no longer", async () => {
    const db = pick();
    await transact(db, [
      { type: "grant", lease, ttlMs: 1000 },
      { ...putOf("a", "1"), lease },
    ]);
    for (let round = 0; round < 3; round++) {
      await world.run(600);
      expect(await world.wait(db.renew(me, lease))).toMatchObject({ ttlMs: 1000 });
    }
    expect((await get(db, "a")).record.lease).toBe(lease);
    expect((await world.wait(db.leases(me))).leases).toMatchObject([{ id: lease }]);
    await world.run(1200);
    expect((await get(db, "a")).record).toBeUndefined();
    expect(await world.wait(db.renew(me, lease))).toMatchObject({ ttlMs: 0 });
  });
});

test("a write waits for the next leader", async () => {
  const db = dbOf(follower());
  world.leader.crash();
  await world.until(() => !db.knowsLeader, "the leader is missed");
  const { revision } = await put(db, "a", "1");
  expect(await get(db, "a")).toMatchObject({ revision, record: { count: 1 } });
});

test("a read that a lagging follower forwards has the revision of the leader", async () => {
  const [leading, lagging] = [dbOf(world.leader), dbOf(follower())];
  const old = await put(leading, "a", "1");
  await world.run(100);
  const slow = follower();
  slow.isDiskHung = true;
  const { revision } = await put(leading, "a", "2");
  expect(await get(lagging, "a")).toMatchObject({ revision, record: { value: toUtf8("2") } });
  expect(await get(lagging, "missing")).toEqual({ revision, record: undefined });
  expect(await world.wait(lagging.range(me, scan))).toMatchObject({ revision, shownRevision: revision });
  const reader = lagging.query(me, queryOf(all));
  expect([(await readAll(reader)).rows.map(textOf), reader.revision]).toEqual([["2"], revision]);
  expect(lagging.appliedRevision).toBe(old.revision);
  slow.isDiskHung = false;
});

test("a stale read shows a forwarded write while there is a leader, and is answered without one", async () => {
  const slow = follower();
  const db = dbOf(slow);
  await put(db, "a", "1");
  await world.run(100);
  slow.isDiskHung = true;
  await put(db, "a", "2");
  expect(textOf(await get(db, "a", true))).toBe("2");
  for (const machine of world.machines) if (machine !== slow) machine.mute(true);
  expect(textOf(await get(db, "a", true))).toBe("1");
  expect((await readAll(db.query(me, queryOf(all), true))).rows.map(textOf)).toEqual(["1"]);
  slow.isDiskHung = false;
});

test("a follower that stays behind under writes still catches up with a call", async () => {
  const [leading, slow] = [dbOf(world.leader), follower()];
  await put(leading, "a", "1");
  slow.syncMs = 500;
  for (let ms = 0; ms < 8000; ms += 20)
    world.clock.after(ms, () => leading.put(me, toUtf8("a"), toUtf8("2")).catch(() => {}));
  await world.run(1000);
  const { revision } = await put(leading, "a", "3");
  expect((await world.wait(dbOf(slow).catchUp(me))).revision).toBeGreaterThanOrEqual(revision);
  slow.syncMs = 0;
});

const seed = Number(process.env["SEED"] ?? 20_261_227);

test(`a query gives the rows of a transaction, twice, whatever is written and compacted meanwhile (seed ${seed})`, async () => {
  const [prng, db] = [new Prng(seed), dbOf(world.leader)];
  const key = () => `k${prng.int(10, 50)}`;
  const write = () =>
    transact(db, [
      putOf(key(), key()),
      prng.chance(1, 2) ? putOf(key(), "") : { type: "delete", key: toUtf8(key()), returnsPrevious: false },
    ]);
  const disturb = async () => {
    const { revision } = await write();
    if (prng.chance(1, 4)) await world.wait(db.compact(me, revision));
  };
  for (let count = 0; count < 40; count++) await write();
  for (let round = 0; round < 100; round++) {
    const bound = () => (prng.chance(1, 5) ? db.appliedRevision - prng.int(0, 30) : 0);
    const sortBy = prng.pick(["key", "key", "count", "created", "modified", "value"]);
    const query = queryOf(prng.pick([all, { start: toUtf8(key()), end: toUtf8(key()) }]), {
      reads: prng.pick(["records", "records", "records", "count"]),
      revision: prng.pick([0, prng.int(db.compactRevision, db.appliedRevision)]),
      limit: prng.pick([0, prng.int(1, 30)]),
      sortBy,
      isDescending: prng.chance(1, 2),
      candidates: sortBy === "key" ? 0 : prng.pick([0, 5]),
      createdMax: bound(),
      modifiedMin: bound(),
    });
    const { rows = [], count, hasMore } = (await transact(db, [{ type: "query", query }])).results[0];
    const reader = db.query(me, query);
    expect(await readAll(reader, prng.int(3, 20), disturb), `round ${round}`).toEqual({
      rows,
      count,
      hasMore,
    });
    reader.rewind();
    expect(await readAll(reader), `round ${round}`).toEqual({ rows, count, hasMore });
    reader.close();
  }
});

describe("beside large writes", () => {
  const other = () => ({ ...me, source: { ...ownSource } });
  const large = new Uint8Array(600_000);

  test.each(["leader", "follower"])(
    "a small write of another client on the %s waits for about one of them",
    async (role) => {
      const [db, loud, quiet] = [dbOf(role === "leader" ? world.leader : follower()), other(), other()];
      const before = await world.wait(db.get(quiet, toUtf8("a")));
      const writes = Array.from({ length: 12 }, () => db.put(loud, toUtf8("large"), large));
      const { revision } = await world.wait(db.put(quiet, toUtf8("a"), toUtf8("1")));
      expect(revision - before.revision).toBe(2);
      expect((await world.wait(Promise.all(writes))).at(-1).revision - before.revision).toBe(13);
    },
  );

  test.each([
    ["the leader", () => world.leader],
    ["a follower", follower],
  ])(
    "on %s, a large put that was cancelled does not overwrite a later put of its connection",
    async (_, machine) => {
      const [db, loud] = [dbOf(machine()), other()];
      await world.wait(dbOf(world.leader).get(other(), toUtf8("a")));
      const cancelled = { ...loud };
      const writes = Array.from({ length: 6 }, () => db.put(cancelled, toUtf8("a"), large));
      cancelled.isGone = true;
      await world.wait(Promise.allSettled([...writes, db.put(loud, toUtf8("a"), toUtf8("later"))]));
      expect(textOf(await get(db, "a")).slice(0, 9)).toBe("later");
    },
  );

  test("a large put that waits is dropped when its client has gone, which may go on by another connection", async () => {
    const [db, cancelled] = [dbOf(world.leader), other()];
    await world.wait(db.get(other(), toUtf8("a")));
    const writes = Array.from({ length: 6 }, () => db.put(cancelled, toUtf8("a"), large));
    cancelled.isGone = true;
    await world.wait(Promise.allSettled([...writes, db.put(me, toUtf8("a"), toUtf8("later"))]));
    expect(textOf(await get(db, "a")).slice(0, 9)).toBe("later");
  });

  test("the small writes of the same session keep their order, also through a change of the leader", async () => {
    const [loud, quiet] = [world.client(60_000), world.client(60_000)];
    await world.wait(Promise.all([loud.put("a", "1"), quiet.put("a", "2")]));
    const writes = Array.from({ length: 16 }, (_, at) => loud.put("b", at % 2 === 0 ? large : "small"));
    const first = await world.wait(writes[0]);
    await world.leader.stop();
    expect(await world.wait(Promise.all(writes))).toEqual(writes.map((_, at) => first + at));
  });
});

test("reads that reach a follower while it asks for a read index share the next request", async () => {
  const db = dbOf(follower());
  await put(db, "a", "1");
  const { readIndex } = Forwarder.prototype;
  using asked = spyOn(Forwarder.prototype, "readIndex").mockImplementation(function (done) {
    world.clock.after(7, () => readIndex.call(this, done));
  });
  const reads = [];
  for (; reads.length < 5; await world.run(1)) reads.push(db.get(me, toUtf8("a")));
  expect((await world.wait(Promise.all(reads))).map(textOf)).toEqual(Array(5).fill("1"));
  expect(asked).toHaveBeenCalledTimes(2);
});
