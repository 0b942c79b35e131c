import { expect, test } from "bun:test";
import { makeKVClient } from "../../../../src/client/kv-client.ts";
import { KvraftClusterLevel } from "../../../../src/client/level/cluster-level.ts";
import { defaultHistory } from "../../../../src/config/defaults.ts";
import type { Clock } from "../../../../src/env/clock.ts";
import { World } from "../../../support/simulated/world.ts";

// What the official suite cannot test: failing servers and the passing of time. Three servers run in virtual time.

const url = "kvraft://sim:7001,sim:7002,sim:7003";
/** The history of the servers and the snapshots of the database count this time as a minute. */
const minuteMs = 1200;

async function served() {
  const world = new World(3);
  const history = { ...defaultHistory, revisions: 0, leastMs: minuteMs };
  for (const machine of world.machines) machine.start({ history });
  await world.until(() => world.leader !== undefined, "a leader");
  const speed = 60_000 / minuteMs;
  const clock: Clock = {
    monotonicMs: () => world.clock.monotonicMs() * speed,
    wallMs: () => world.clock.wallMs(),
    after: (ms, run) => world.clock.after(ms / speed, run),
    soon: (run) => world.clock.soon(run),
  };
  const client = makeKVClient(url, { env: world, timeoutMs: 3000 });
  const db = new KvraftClusterLevel(client, { env: { clock, net: world.net } });
  await world.wait(db.open());
  const failure = (call: Promise<unknown>) => world.wait(call.catch((error: unknown) => error));
  return { world, client, db, failure };
}

const keysUpTo = (count: number) => Array.from({ length: count }, (_, at) => String(at).padStart(5, "0"));
const putsOf = (count: number, value = "old") =>
  keysUpTo(count).map((key) => ({ type: "put", key, value }) as const);

test("an idle snapshot outlives the history and the leader for ten minutes, and then says ErrCompacted", async () => {
  const { world, db, failure } = await served();
  await world.wait(db.put("a", "old"));
  const snapshot = db.snapshot();
  await world.wait(db.put("a", "new"));
  await world.run(4 * minuteMs);
  world.leader!.crash();
  await world.run(5.9 * minuteMs);
  expect(await world.wait(db.get("a", { snapshot }))).toBe("old");
  await world.run(2 * minuteMs);
  const gone = { code: "ErrCompacted", oldestRevision: (await snapshot.revision) + 1 };
  expect(await failure(db.get("a", { snapshot }))).toMatchObject(gone);
  expect(await failure(db.keys({ snapshot }).all())).toMatchObject(gone);
});

test("an idle iterator holds its revision, and closed iterators and snapshots do not", async () => {
  const { world, client, db, failure } = await served();
  const revision = await world.wait(client.put("a", "old"));
  const iterator = db.values();
  await db.snapshot().close();
  await world.wait(db.put("a", "new"));
  await world.run(3 * minuteMs);
  expect(await world.wait(iterator.all())).toEqual(["old"]);
  await world.run(2 * minuteMs);
  expect(await failure(client.get("a", { revision }))).toMatchObject({ code: "ErrCompacted" });
});

test("when the leader dies, each batch is applied once, and no read sees a later write", async () => {
  const { world, client, db } = await served();
  await world.wait(db.batch(putsOf(1000)));
  const reads = [db.get("00000"), db.values({ limit: 1 }).next()];
  const batches = ["1", "2", "3", "4"].map((value) => db.batch(putsOf(1000, value)));
  world.leader!.crash();
  expect(await world.wait(Promise.all(reads))).toEqual(["old", "old"]);
  world.start();
  await world.wait(batches[0]!);
  batches.push(db.batch(putsOf(1000, "5")));
  await world.run(3);
  world.leader!.crash();
  await world.wait(Promise.all(batches));
  const [first, last] = await world.wait(client.getMany(["00000", "00999"]));
  expect([last!.valueText, last!.count, last!.modified]).toEqual(["5", 6, first!.modified]);
});

test("an iterator that has failed continues without a gap", async () => {
  const { world, db, failure } = await served();
  await world.wait(db.batch(putsOf(100, "v".repeat(30_000))));
  const iterator = db.iterator();
  const first = await world.wait(iterator.nextv(2));
  for (const machine of world.machines) machine.crash();
  expect(await failure(iterator.nextv(100))).toMatchObject({
    code: "LEVEL_CONNECTION_LOST",
    outcome: "not-done",
  });
  world.start();
  expect([...first, ...(await world.wait(iterator.all()))].map(([key]) => key)).toEqual(keysUpTo(100));
});

test("a batch that is too large changes nothing, and a write without an answer has the outcome unknown", async () => {
  const { world, db, failure } = await served();
  expect(await failure(db.batch(putsOf(10_001)))).toMatchObject({
    code: "LEVEL_REMOTE_ERROR",
    cause: { code: "ErrTooMuch" },
  });
  expect(await world.wait(db.keys().all())).toEqual([]);
  for (const machine of world.machines) machine.isDiskHung = true;
  expect(await failure(db.put("a", "1"))).toMatchObject({
    code: "LEVEL_CONNECTION_LOST",
    outcome: "unknown",
  });
});

test("open fails while the cluster is down, and close waits for running calls", async () => {
  const world = new World(3);
  const db = new KvraftClusterLevel(url, { env: world, timeoutMs: 1000 });
  expect(await world.rejectionOf(db.open())).toMatchObject({
    code: "LEVEL_DATABASE_NOT_OPEN",
    cause: { code: "LEVEL_CONNECTION_LOST" },
  });
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.wait(db.open());
  await world.wait(Promise.all([db.get("a"), db.put("a", "1"), db.close()]));
  await world.wait(db.open());
  expect(await world.wait(db.get("a"))).toBe("1");
});

test("a program may change its buffers right after a call", async () => {
  const { world, db } = await served();
  const options = { keyEncoding: "buffer", valueEncoding: "buffer" };
  const [a, b] = [Buffer.from("a"), Buffer.from("b")];
  const writes = [db.put(a, a, options), db.batch([{ type: "put", key: b, value: b }], options)];
  for (const buffer of [a, b]) buffer.fill("x");
  await world.wait(Promise.all(writes));
  expect((await world.wait(db.iterator().all())).join()).toBe("a,a,b,b");
});

test("a directory is refused as a cluster", () => {
  expect(() => new KvraftClusterLevel("./data")).toThrow("a URL looks like kvraft://");
  expect(() => new KvraftClusterLevel({} as never)).toThrow("wanted a URL such as");
});

test("keys of the largest size work as bounds", async () => {
  const { world, db } = await served();
  const keys = keysUpTo(40).map((key) => key.padEnd(64 * 1024, "k"));
  await world.wait(db.batch(keys.map((key) => ({ type: "put", key, value: "" }))));
  expect(await world.wait(db.has(keys[0]!))).toBe(true);
  await world.wait(db.clear({ gt: keys[0]!, lte: keys[2]! }));
  expect((await world.wait(db.keys().all())).length).toBe(38);
});

test("getMany returns separate buffers for a key that is named twice", async () => {
  const { world, db } = await served();
  await world.wait(db.put("a", "old"));
  const [first, second] = await world.wait(
    db.getMany<string, Buffer>(["a", "a"], { valueEncoding: "buffer" }),
  );
  first!.fill(0);
  expect(String(second)).toBe("old");
});
