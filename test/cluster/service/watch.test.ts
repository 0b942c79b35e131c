import { afterEach, expect, spyOn, test } from "bun:test";
import { clientEndsOf, KVClient, type KVError, type WatchUpdate } from "../../../src/client/kv-client.ts";
import type { Limits, ServerConfig } from "../../../src/config/config.ts";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Raft } from "../../../src/raft/raft.ts";
import { method } from "../../../src/rpc/method.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { encodeOrder } from "../../../src/wire/history/watch-messages.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { Program } from "../coordination/stage.ts";
import { RawClient } from "./raw-client.ts";

// Goal: a watch misses nothing and repeats nothing, or it says why it ends.
// Method: the client library and whole servers in memory, in virtual time.

let world: World;
let client: KVClient;

afterEach(() => world.stop());

async function start(
  count: number,
  limits: Partial<Limits> = {},
  config: Partial<ServerConfig> = {},
): Promise<void> {
  world = new World(count, 1, limits);
  for (const machine of world.machines) machine.start(config);
  client = world.client();
  await world.wait(client.get("first"));
  await world.run(200);
}

const follower = () => world.machines.find((machine) => machine !== world.leader)!;
const clientOf = ({ address }: Machine) => new KVClient(clientEndsOf([address], world), { env: world });
const put = (key: string, value = "v") => world.wait(client.put(key, value));

async function watchCounts(): Promise<(number | undefined)[]> {
  return (await world.wait(client.status())).map((node) => (node.reachable ? node.watches : undefined));
}

/** Reads a watch in the background. Each update becomes a line such as "5 put a, delete b". */
class Lines {
  readonly all: string[] = [];
  error: KVError | undefined;

  constructor(updates: AsyncIterable<WatchUpdate>) {
    this.#read(updates).catch((error) => {
      this.error = error;
    });
  }

  async until(count: number): Promise<string[]> {
    await world.until(() => this.all.length >= count || this.error !== undefined, `${count} updates`, 20_000);
    if (this.error !== undefined) throw this.error;
    return this.all;
  }

  async failure(): Promise<KVError> {
    await world.until(() => this.error !== undefined, "the watch has failed");
    return this.error!;
  }

  async #read(updates: AsyncIterable<WatchUpdate>): Promise<void> {
    for await (const { revision, events } of updates)
      this.all.push(
        `${revision} ${events.map(({ type, keyText }) => `${type} ${keyText}`).join(", ")}`.trim(),
      );
  }
}

test("a watch misses and repeats nothing while one server after the other crashes", async () => {
  await start(3);
  const delays: (string | undefined)[] = [];
  const lines = new Lines(
    clientOf(world.machines[0]!).watch({ from: 1, onDelay: (why) => delays.push(why) }),
  );
  const wanted: string[] = [];
  for (const machine of world.machines) {
    wanted.push(`${await put("before")} put before`);
    await lines.until(wanted.length);
    machine.crash();
    wanted.push(`${await put("during")} put during`);
    machine.start();
  }
  expect(await lines.until(6)).toEqual(wanted);
  await world.until(() => delays.at(-1) === undefined, "the delay is over");
  expect(delays[0]).toContain("Lost the connection to sim:7001");
});

test("a watch never goes back in time when it resumes on a server that is behind", async () => {
  await start(3);
  const [leader, slow] = [world.leader!, follower()];
  const other = world.machines.find((machine) => machine !== leader && machine !== slow)!;
  const watch = clientOf(leader).watch({ from: 2 });
  const lines = new Lines(watch);
  slow.isDiskHung = true;
  for (const key of ["a", "b"]) await put(key);
  await lines.until(2);
  for (const machine of [leader, other]) machine.crash();
  await world.run(50);
  watch.requestProgress();
  expect(await lines.until(3)).toEqual(["2 put a", "3 put b", "3"]);
  slow.isDiskHung = false;
  world.start();
  await put("c");
  expect((await lines.until(4)).slice(3)).toEqual(["4 put c"]);
});

test.each(["hangs", "is silent"])("a watch leaves a server that %s", async (fault) => {
  await start(3);
  const bad = follower();
  const watch = clientOf(bad).watch({ from: 2 });
  await world.wait(watch.started);
  expect((await watchCounts())[bad.place]).toBe(1);
  if (fault === "hangs") bad.isDiskHung = true;
  else world.net.silence(bad.address.port);
  await put("a");
  expect(await new Lines(watch).until(1)).toEqual(["2 put a"]);
  bad.crash();
});

test("a watch outlasts a stop of all servers, but ends when they belong to another cluster", async () => {
  await start(1);
  const lines = new Lines(world.client(300).watch({ from: 2 }));
  await put("a");
  await lines.until(1);
  await world.stop();
  await world.run(1000);
  world.start();
  await put("b");
  expect(await lines.until(2)).toEqual(["2 put a", "3 put b"]);
  await world.stop();
  world.machines[0]!.disk = new CrashDisk();
  world.start();
  expect(await lines.failure()).toMatchObject({
    code: "Unreachable",
    message: expect.stringContaining("This is cluster"),
  });
});

test("a starved watcher gets every event later, and delays no other watch", async () => {
  await start(1);
  const starved = client.watch({ from: 2 });
  const quick = new Lines(client.watch({ from: 2 }));
  await world.wait(
    Promise.all(Array.from({ length: 300 }, (_, at) => client.put(`k${at}`, "v".repeat(1000)))),
  );
  await quick.until(300);
  // The server drops its recent events meanwhile.
  await world.run(2200);
  expect(await new Lines(starved).until(300)).toEqual(quick.all);
});

test("a watcher that keeps up gets the put and the delete at the revision of a compaction", async () => {
  await start(1);
  const watch = client.watch({ previous: true });
  const lines = new Lines(watch);
  await world.wait(watch.started);
  await world.wait(
    Promise.all([client.put("a", "1"), client.put("a", "2"), client.delete("a"), client.compact()]),
  );
  expect(await lines.until(3)).toEqual(["2 put a", "3 put a", "4 delete a"]);
});

test("a compacted watch ends with the reason and the oldest usable revision", async () => {
  await start(1);
  const unread = client.watch({ from: 2 });
  await world.wait(unread.started);
  for (const key of ["a", "b", "c", "d"]) await put(key);
  await world.run(2200);
  await world.wait(client.compact(4));
  const lines = new Lines(unread);
  const compacted = { outcome: "refused", code: "ErrCompacted", oldestRevision: 5 };
  expect(await lines.failure()).toMatchObject(compacted);
  expect(lines.all).toEqual(["2 put a"]);
  expect(await new Lines(client.watch({ from: 3 })).failure()).toMatchObject(compacted);
  expect(await new Lines(client.watch({ from: 4 })).until(2)).toEqual(["4 put c", "5 put d"]);
});

test("an idle watch resumes after the history of other keys was compacted", async () => {
  await start(1);
  const lines = new Lines(client.watch({ key: "idle", from: 2 }));
  for (const key of ["a", "b"]) await put(key);
  await world.wait(client.compact());
  await world.run(100);
  world.machines[0]!.crash();
  world.start();
  await put("idle");
  expect(await lines.until(1)).toEqual(["4 put idle"]);
});

test("the automatic compaction waits for a slow watcher on a follower", async () => {
  await start(3, {}, { history: { ...defaultHistory, revisions: 0, leastMs: 2000 } });
  const slow = clientOf(follower()).watch({ from: 2 });
  await put("a");
  await world.run(200);
  for (const key of ["b", "c"]) await put(key);
  await world.run(4000);
  expect(await new Lines(client.watch({ from: 2, previous: true })).failure()).toMatchObject({
    oldestRevision: 3,
  });
  expect(await new Lines(slow).until(3)).toEqual(["2 put a", "3 put b", "4 put c"]);
});

test("progress never comes before its events, and is answered for idle watches and for watches from the future", async () => {
  await start(1);
  for (const key of ["a", "b", "c"]) await put(key, "v".repeat(70_000));
  const watches = [{ from: 2 }, { from: 2, key: "idle" }, { from: 6 }].map((options) =>
    client.watch(options),
  );
  for (const watch of watches) watch.requestProgress();
  const [behind, idle, future] = watches.map((watch) => new Lines(watch));
  expect(await behind!.until(4)).toEqual(["2 put a", "2", "3 put b", "4 put c"]);
  expect(await idle!.until(1)).toEqual(["4"]);
  for (const key of ["d", "e"]) await put(key);
  expect(await future!.until(2)).toEqual(["4", "6 put e"]);
});

test("only a watch that asks for progress wakes up without a change", async () => {
  await start(1);
  const [told, quiet] = [true, false].map(
    (progress) => new Lines(client.watch({ key: "idle", from: 2, progress })),
  );
  await put("other");
  await world.wait(client.delete("idle"));
  expect([await told!.until(1), quiet!.all]).toEqual([["2"], []]);
});

test("a large revision arrives whole, also when the connection breaks inside of it", async () => {
  await start(1);
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`);
  await world.wait(client.batch(keys.map((key) => ({ type: "put", key, value: "v".repeat(40_000) }))));
  const watcher = new Program(world);
  const lines = new Lines(watcher.client.watch({ from: 2 }));
  await world.until(() => watcher.receivedBytes > 400_000, "several pages have arrived");
  expect(lines.all).toEqual([]);
  world.net.reset(world.machines[0]!.address.port);
  expect(await lines.until(1)).toEqual([`2 ${keys.map((key) => `put ${key}`).join(", ")}`]);
});

test("of 100,000 watches of one client, 20,000 work and the others are refused with the reason", async () => {
  await start(1);
  const many = world.client(60_000);
  const watches = Array.from({ length: 100_000 }, (_, at) => many.watch({ key: `k${at}` }));
  expect((await new Lines(watches.at(-1)!).failure()).message).toStartWith("The client has 20000 watches");
  await world.wait(watches[19_999]!.started);
  await put("k19999");
  expect(await new Lines(watches[19_999]!).until(1)).toEqual(["2 put k19999"]);
  expect(await watchCounts()).toEqual([20_000]);
  watches[0]!.close();
  await world.run(20);
  expect(await watchCounts()).toEqual([19_999]);
  await world.wait(many.close());
  await world.run(20);
  expect(await watchCounts()).toEqual([0]);
}, 60_000);

test("a watch that cannot start says why", async () => {
  await start(1);
  const reasonOf = async (options: object) =>
    (await new Lines(client.watch({ timeoutMs: 200, ...options })).failure()).message;
  await world.stop();
  for (const options of [{}, { from: 2 }])
    expect(await reasonOf(options)).toMatch(/^Cannot watch: .*sim:7001/);
});

test("the server opens no watch for an inverted range or a malformed order, and one for an id that is used twice", async () => {
  await start(1);
  const raw = new RawClient(world, world.leader!);
  const open = (id: number, from: string, to: string, ...rest: number[]) =>
    raw.call(method.watch, 1000, (body) => {
      const range = { start: toUtf8(from), end: toUtf8(to) };
      encodeOrder(body, {
        type: "open",
        id,
        from: 2,
        selection: { range, kinds: ["put"], withPrevious: false },
      });
      body.raw(Uint8Array.from(rest));
    });
  const replies = [open(1, "b", "a"), open(2, "a", "b", 9), open(3, "a", "b"), open(3, "a", "c")];
  await world.run(50);
  expect(replies.map(({ status }) => status)).toEqual(["OK", "NoKeyValue", "OK", "OK"]);
  expect(await watchCounts()).toEqual([1]);
});

test("progress also tells of other keys that changed right after the last event", async () => {
  await start(1);
  for (const key of ["a", "other"]) await put(key);
  expect(await new Lines(client.watch({ key: "a", from: 2, progress: true })).until(2)).toEqual([
    "2 put a",
    "3",
  ]);
});

test("each request for progress is answered, also one that the connection has lost", async () => {
  await start(1);
  const watch = client.watch({ key: "idle" });
  const lines = new Lines(watch);
  await world.wait(watch.started);
  watch.requestProgress();
  await lines.until(1);
  await put("other");
  watch.requestProgress();
  await lines.until(2);
  await put("other");
  world.net.reset(world.machines[0]!.address.port);
  watch.requestProgress();
  expect(await lines.until(3)).toEqual(["1", "2", "3"]);
});

test("a closed watch delivers none of the updates that it has received", async () => {
  await start(1);
  await put("a");
  const watch = client.watch({ from: 2 });
  await world.wait(watch.started);
  await world.run(50);
  watch.close();
  expect(await Array.fromAsync(watch)).toEqual([]);
});

test("a watch with previous values keeps up with 64 puts of 2 KB in each of its round trips", async () => {
  await start(1);
  const { db } = world.leader!.server!.services.member!;
  let seen = 0;
  const sink = { source: ownSource, page: ({ upTo }) => (seen = upTo), progress() {}, ended() {} };
  const range = { start: toUtf8("k"), end: toUtf8("l") };
  const watcher = db.watch(sink, { range, kinds: ["put"], withPrevious: true }, 2)!;
  for (let round = 0; round < 30; round++) {
    await world.wait(
      Promise.all(Array.from({ length: 64 }, (_, index) => client.put(`k${index}`, "v".repeat(2048)))),
    );
    db.watches.resume(watcher);
  }
  expect(db.appliedRevision - seen).toBeLessThanOrEqual(2 * 64);
});

test("a follower has the last write for its watches without waiting for the next heartbeat", async () => {
  await start(3);
  const { db } = follower().server!.services.member!;
  for (let count = 0; count < 10; count++) {
    const revision = await put("a");
    await world.run(15);
    expect(db.appliedRevision).toBe(revision);
  }
});

test("the commit of a lone write is sent to the followers at once", async () => {
  // With two members, the follower has stored each entry that is committed.
  await start(2);
  const { db } = world.leader!.server!.services.member!;
  using sends = spyOn(Raft.prototype, "takeMessages");
  let lateCount = 0;
  for (let count = 0; count < 20; count++) {
    const revision = db.appliedRevision + 1;
    const written = client.put("a", "v");
    await world.until(() => db.appliedRevision === revision, "the put is committed");
    if (sends.mock.contexts.some((raft) => (raft as Raft).owesCommit)) lateCount++;
    await world.wait(written);
    await world.run(15);
  }
  expect(lateCount).toBeLessThanOrEqual(1);
});
