import { expect, test } from "bun:test";
import { applyUndo, planUndo, undoSteps } from "../../../../src/client/writes/undo.ts";
import { emptyBytes } from "../../../../src/lib/bytes.ts";
import { HttpWorld } from "./http-world.ts";

// Goal: a rollback brings back what was there, and destroys nothing that its preview did not show.

async function start(count = 1) {
  const world = await HttpWorld.start(count);
  const client = world.client();
  const put = (key, value, options = {}) => world.wait(client.put(key, value, options));
  const all = async () =>
    Object.fromEntries(
      (await world.wait(client.scan().toArray())).map((row) => [row.keyText, row.valueText]),
    );
  const rollBack = async (query) => (await world.ask(`POST /v1/rollback?${query}`)).json;
  return { world, client, put, all, rollBack };
}

test("changed and deleted keys return, new keys go, and what changes after the preview stays", async () => {
  const { world, client, put, all, rollBack } = await start(3);
  for (const key of ["o", "p/changed", "p/deleted", "p/late 1", "p/late 2", "p/late 3"])
    await put(key, "old");
  const to = await put("p/same", "old");
  for (const key of ["o", "p/changed", "p/late 1", "p/late 3", "p/new", "p0"]) await put(key, "new");
  for (const key of ["p/deleted", "p/late 2"]) await world.wait(client.delete(key));
  await put("p/same", "old");
  const before = await all();
  const preview = await rollBack(`prefix=p/&to=${to}&dryRun=1`);
  expect(preview).toMatchObject({ to, counts: { restore: 2, revert: 3, delete: 1, skip: 0, conflict: 0 } });
  for (const body of ["dryRun=1", '{"dryRun":true}'])
    expect(await world.statusOf(`POST /v1/rollback?prefix=p/&to=${to}`, { body })).toBe(400);
  expect(await all()).toEqual(before);

  for (const key of ["p/late 1", "p/late 2", "p/late 4"]) await put(key, "late");
  await world.wait(client.delete("p/late 3"));
  const done = await rollBack(`prefix=p/&to=${to}&previewed=${preview.revision}`);
  expect(done.counts).toEqual({ restore: 1, revert: 1, delete: 1, skip: 0, conflict: 3 });
  expect(await all()).toEqual({
    o: "new",
    "p/changed": "old",
    "p/deleted": "old",
    "p/late 1": "late",
    "p/late 2": "late",
    "p/late 4": "late",
    "p/same": "old",
    p0: "new",
  });
});

test("leases are left alone, and a key gets its old time of expiry back if that is still to come", async () => {
  const { world, client, put, all, rollBack } = await start();
  const lease = await world.wait(client.leases.grant({ ttlMs: 600_000 }));
  await put("released", "lock", { lease });
  await put("short", "old", { ttlMs: 2_000 });
  const to = await put("long", "old", { ttlMs: 600_000 });
  const { expires } = (await world.wait(client.getRecord("long")))!;
  await world.wait(client.persist("long"));
  await world.wait(client.delete("released"));
  await put("held", "lock", { lease });
  await world.skip(3);
  expect((await rollBack(`all=1&to=${to}`)).counts).toMatchObject({ revert: 1, skip: 3 });
  expect(await all()).toEqual({ held: "lock", long: "old" });
  expect((await world.wait(client.getRecord("long")))!.expires).toBe(expires!);
});

test("a duration is exact to a second, and one beyond the history is refused", async () => {
  const { world, client, put, all, rollBack } = await start();
  await put("a", "first");
  await world.skip(4);
  const good = await put("a", "good");
  await world.skip(4);
  await put("a", "wrong");
  await world.skip(1);
  expect((await rollBack("prefix=a&to=1d&dryRun=1")).to).toBe(1);
  await world.wait(client.compact(good));
  expect((await rollBack("prefix=a&to=7s")).error).toMatchObject({
    code: "ErrCompacted",
    oldestRevision: good,
  });
  expect((await rollBack(`prefix=a&to=${good - 1}`)).error.code).toBe("ErrCompacted");
  expect((await rollBack("prefix=a&to=99999")).error.code).toBe("ErrFutureRevision");
  expect((await rollBack("prefix=a&to=3s")).to).toBe(good);
  expect(await all()).toEqual({ a: "good" });
  for (const query of ["prefix=a", "to=1", "prefix=a&to=0", "prefix=a&to=3s&previewed=5"])
    expect(await world.statusOf(`POST /v1/rollback?${query}`)).toBe(400);
});

test("more keys than one transaction takes come back", async () => {
  const { world, client, rollBack } = await start();
  const keys = Array.from({ length: 9_000 }, (_, at) => `k/${at}`);
  const to = await world.wait(client.batch(keys.map((key) => ({ type: "put", key, value: key }))));
  await world.wait(client.deleteRange({ prefix: "k/" }));
  const { counts, keys: shown } = await rollBack(`prefix=k/&to=${to}`);
  expect([counts.restore, shown.length]).toEqual([9_000, 20]);
  const records = await world.wait(client.scan().toArray());
  expect(records.map(({ valueText }) => valueText)).toEqual(keys.toSorted());
});

test("changes are listed in pages, and a partial undo leaves what has changed since the revision or the preview", async () => {
  const { world, client, put, all } = await start(3);
  const keys = Array.from({ length: 30 }, (_, at) => `p/${at}`);
  const first = await world.wait(
    client.batch([...keys, "q"].map((key) => ({ type: "put", key, value: "1" }))),
  );
  const last = await put("p/0", "since");
  const changes = async (query) => (await world.ask(`GET /v1/changes?prefix=p/&${query}`)).json;
  expect(await changes("limit=1")).toEqual({
    changes: [
      {
        revision: last,
        time: expect.any(String),
        counts: { put: 1, delete: 0, expired: 0 },
        keys: [{ type: "put", key: "p/0" }],
      },
    ],
    more: true,
  });
  const { changes: older, more } = await changes(`revision=${last - 1}`);
  expect([older[0].counts.put, older[0].keys.length, more]).toEqual([30, 20, false]);
  expect((await changes(`since=${last}`)).changes).toEqual([]);
  const undo = async (query) =>
    (await world.ask(`POST /v1/undo?revision=${first}&prefix=p/&partial=1&${query}`)).json;
  expect(await undo("dryRun=1")).toMatchObject({ revision: last, counts: { delete: 29, conflict: 1 } });
  await put("p/1", "late");
  expect((await undo(`previewed=${last}`)).counts).toMatchObject({ delete: 28, conflict: 2 });
  expect(await all()).toEqual({ "p/0": "since", "p/1": "late", q: "1" });
  expect(await world.statusOf("POST /v1/undo")).toBe(400);
});

test.each([
  ["one transaction", 3],
  ["several transactions", 9_000],
])(
  "an undo of %s writes nothing if a key has changed since the revision or the preview",
  async (_, length) => {
    const { world, client, put } = await start();
    const keys = Array.from({ length }, (_, at) => `k/${at}`).sort();
    const last = keys.at(-1)!;
    const slip = await world.wait(client.batch(keys.map((key) => ({ type: "put", key, value: "1" }))));
    const undo = (query) => world.ask(`POST /v1/undo?revision=${slip}&${query}`);
    await put(last, "late");
    for (const query of [`previewed=${slip}`, "partial=0"]) {
      const { status, json } = await undo(query);
      expect([status, json.error]).toMatchObject([409, { code: "Conflict", outcome: "refused" }]);
      expect(json.error.message).toContain(`"${last}" has changed since`);
    }
    expect((await undo("dryRun=1")).json).toMatchObject({
      counts: { delete: 0, conflict: 1 },
      keys: [{ action: "conflict", key: last }],
    });
    expect(await world.wait(client.count())).toBe(length);
    await world.wait(client.delete(last));
    expect((await undo("partial=0")).json.counts).toMatchObject({ delete: length - 1, conflict: 0 });
  },
);

test.each([
  ["that it writes", 3, "k/1", 0],
  ["that is as it was", 3, "gone", 0],
  ["of its second transaction", 9_000, "k/5", 3_999],
])("an undo stops if a key %s changes just before the first write", async (_, length, key, undone) => {
  const { world, client } = await start();
  const keys = ["gone", ...Array.from({ length }, (_, at) => `k/${at}`)];
  const slip = await world.wait(client.batch(keys.map((key) => ({ type: "put", key, value: "1" }))));
  await world.wait(client.delete("gone"));
  const plan = await world.wait(
    planUndo(client, { range: { start: emptyBytes }, revisions: [slip], isPartial: false }),
  );
  async function* steps() {
    await client.put(key, "late");
    yield* undoSteps(client, plan, 0);
  }
  expect(await world.wait(applyUndo(client, plan, steps()).catch((error) => error))).toMatchObject(
    undone === 0 ? { counts: { delete: 0, conflict: 1 } } : { outcome: "unknown", code: "Conflict" },
  );
  expect(await world.wait(client.count({ prefix: "k/" }))).toBe(length - undone);
});

test("an undo that would skip a part of a revision must be partial, and a harmless skip need not", async () => {
  const { world, client, put, all } = await start();
  const lease = await world.wait(client.lease({ ttlMs: 600_000 }));
  const undo = (revision, query = "") => world.ask(`POST /v1/undo?revision=${revision}${query}`);
  const move = (from, to, options = {}) =>
    world.wait(
      client.batch([
        { type: "delete", key: from },
        { type: "put", key: to, value: "1", ...options },
      ]),
    );
  await put("job", "1");
  const taken = await move("job", "running", { lease });
  const { status, json } = await undo(taken);
  expect([status, json.error.message]).toEqual([409, expect.stringContaining('"running" has a lease')]);
  expect((await undo(taken, "&dryRun=1")).json.counts).toMatchObject({ restore: 0, conflict: 1 });
  expect(await all()).toEqual({ running: "1" });
  expect((await undo(taken, "&partial=1")).json.counts).toMatchObject({ restore: 1, skip: 1 });
  expect((await undo(await put("lock", "1", { lease }))).json.counts).toMatchObject({ skip: 1, conflict: 0 });
  await put("token", "1", { ttlMs: 1000 });
  const used = await move("token", "session");
  await world.skip(3);
  expect((await undo(used)).json.counts).toMatchObject({ delete: 1, conflict: 0 });
});
