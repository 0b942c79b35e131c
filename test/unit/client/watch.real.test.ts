import { afterAll, beforeAll, expect, test } from "bun:test";
import { clientEndsOf, type KVClient, makeKVClient, type WatchOptions } from "kvraft";
import { RealCluster } from "./real-cluster.ts";

// `watch` and `follow` as a program uses them, on three real servers. test/cluster/service/watch.test.ts has the faults.

const cluster = new RealCluster();
const newClient = () => makeKVClient(clientEndsOf(cluster.addresses), { timeoutMs: 30_000 });
let client: KVClient;

beforeAll(async () => {
  await cluster.startAll();
  client = newClient();
});

afterAll(async () => {
  await client.close();
  await cluster.end();
});

async function take<Update>(count: number, updates: AsyncIterable<Update>): Promise<Update[]> {
  const taken: Update[] = [];
  for await (const update of updates) if (taken.push(update) === count) break;
  return taken;
}

test("a watch delivers whole revisions of a key, a prefix or a range, with filters and previous values", async () => {
  const before = await client.put("a/1", "old");
  const selections: WatchOptions[] = [
    { prefix: "a/", previous: true },
    { key: "a/1" },
    { start: "a/10", end: "c" },
    { types: ["delete"] },
  ];
  const watches = selections.map((options) => client.watch(options));
  for (const { started } of watches) expect(await started).toBe(before);
  await client.batch(["a/1", "a/10", "b", "c"].map((key) => ({ type: "put", key, value: "new" })));
  await client.delete("a/10");
  const textsOf = async (place: number, count: number) =>
    (await take(count, watches[place]!)).map(({ revision, events }) => [
      revision - before,
      ...events.map(
        (event) =>
          `${event.type} ${event.keyText} ${event.previous?.valueText ?? ""}>${event.record?.valueText ?? ""}`,
      ),
    ]);
  expect(await textsOf(0, 2)).toEqual([
    [1, "put a/1 old>new", "put a/10 >new"],
    [2, "delete a/10 new>"],
  ]);
  expect(await textsOf(1, 1)).toEqual([[1, "put a/1 >new"]]);
  expect(await textsOf(2, 1)).toEqual([[1, "put a/10 >new", "put b >new"]]);
  expect(await textsOf(3, 1)).toEqual([[2, "delete a/10 >"]]);
  const [old] = await take(1, client.watch({ from: before }));
  expect(old!.events[0]!.record).toMatchObject({ created: before, modified: before, count: 1 });
});

test("follow delivers the present state and then the changes, without a gap", async () => {
  await client.batch(Array.from({ length: 1500 }, (_, at) => ({ type: "put", key: `f/${at}`, value: "" })));
  const seen: unknown[] = [];
  for await (const { events, isInitial, isComplete } of client.follow({ prefix: "f/" })) {
    seen.push([events.length, events[0]!.type, isInitial, isComplete]);
    if (!isComplete) await client.delete("f/999");
    if (!isInitial) break;
  }
  expect(seen).toEqual([
    [1000, "put", true, false],
    [500, "put", true, true],
    [1, "delete", false, true],
  ]);
  expect(await take(1, client.follow({ key: "f/" }))).toMatchObject([{ events: [], isComplete: true }]);
});

test("close ends a loop that waits, and a signal or the end of the client make it throw", async () => {
  const own = newClient();
  const stop = new AbortController();
  const watches = [own.watch(), own.watch({ signal: stop.signal }), own.watch()];
  const endOf = (watch: AsyncIterable<unknown>) => take(1, watch).catch((error) => error.code);
  const ends = watches.map(endOf);
  await Promise.all(watches.map(({ started }) => started));
  watches[0]!.close();
  stop.abort();
  ends.push(endOf(own.watch({ signal: stop.signal })));
  await own.close();
  ends.push(endOf(own.watch()));
  expect(await Promise.all(ends)).toEqual([[], "Aborted", "Closed", "Aborted", "Closed"]);
});

test("options that allow no event, or are not valid, are refused", async () => {
  const mistakes: [unknown, string][] = [
    [{ start: "b", end: "a" }, "an empty range"],
    [{ key: "a", prefix: "a" }, "a key and a range"],
    [{ key: undefined }, "undefined"],
    ["a", "wanted an object"],
    [{ from: 0 }, "a whole number"],
    [{ types: [] }, "put, delete, expired"],
    [{ types: ["PUT"] }, "put, delete, expired"],
  ];
  for (const [options, text] of mistakes) expect(() => client.watch(options as WatchOptions)).toThrow(text);
  const refusal = await client.watch({ key: "k".repeat(65_537) }).started.catch((error) => error);
  expect(refusal).toMatchObject({ outcome: "refused", code: "ErrTooLarge" });
});
