import { expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import { ClientCore } from "../../../src/client/client-core.ts";
import {
  clientEndsOf,
  compare,
  type KVClient,
  type Lock,
  operations,
} from "../../../src/client/kv-client.ts";
import { withLockCondition } from "../../../src/client/lock/while-held.ts";
import { CompoundWrites, readRevision } from "../../../src/client/writes/compound-writes.ts";
import { leaseKeysMax } from "../../../src/wire/state-limits.ts";
import { World } from "../../support/simulated/world.ts";
import { aborted, errorOf, onStage } from "./stage.ts";

const leasesOf = (client: KVClient) => Array.fromAsync(client.leases.list(), ({ id }) => id);
const isPending = (promise: Promise<unknown>) => Bun.peek.status(promise) === "pending";

test(
  "programs get a lock one at a time, in the order in which they asked",
  onStage(async ({ client, sleep }) => {
    const [steps, fences]: [number[], number[]] = [[], []];
    const numbers = [...Array(20).keys()];
    const { signal } = new AbortController();
    await Promise.all(
      numbers.map(async (number) => {
        await using lock = await client.lock("a", { signal });
        fences.push(lock.fence);
        steps.push(number);
        await sleep(10);
        steps.push(number);
      }),
    );
    expect(steps).toEqual(numbers.flatMap((number) => [number, number]));
    expect(fences).toEqual([...new Set(fences)].sort((a, b) => a - b));
    expect([await client.count(), await leasesOf(client), getEventListeners(signal, "abort")]).toEqual([
      0,
      [],
      [],
    ]);
  }),
);

test(
  "a free lock takes one round trip, and its release takes one",
  onStage(async ({ program, sleep }) => {
    const holder = await program();
    const inOneTrip = async <T>(call: () => Promise<T>) => {
      const deliver = holder.holdAnswers();
      const done = call();
      await sleep(20);
      deliver();
      const deliverRest = holder.holdAnswers();
      await sleep(20);
      expect(isPending(done)).toBe(false);
      deliverRest();
      return done;
    };
    const lock = await inOneTrip(() => holder.client.lock("a"));
    await inOneTrip(() => lock.release());
  }),
);

test(
  "a program that gives up leaves the queue, and does not pass on a lock that it never had",
  onStage(async ({ client, sleep }) => {
    const first = await client.lock("a");
    const stop = new AbortController();
    const options = [{ waitMs: 0 }, { waitMs: 100 }, { timeoutMs: 100 }, { signal: stop.signal }];
    const impatient = options.map((each) => errorOf(client.lock("a", each)));
    const last = client.lock("a");
    await sleep(50);
    stop.abort();
    expect((await Promise.all(impatient)).map(({ code }) => code)).toEqual([
      "Locked",
      "Locked",
      "Locked",
      "Aborted",
    ]);
    await sleep(100);
    expect([isPending(last), (await leasesOf(client)).length]).toEqual([true, 2]);
    await first.release();
    await last;
  }),
);

test(
  "a call that is aborted while its request is under way leaves no key",
  onStage(async ({ client }) => {
    const stop = new AbortController();
    const failed = errorOf(client.lock("a", { signal: stop.signal }));
    stop.abort();
    expect(await failed).toMatchObject({ code: "Aborted" });
    expect(await client.count()).toBe(0);
  }),
);

test(
  "the locks a and a/b, and other keys below a/, do not block each other",
  onStage(async ({ client }) => {
    await client.put("a/note", "1");
    await client.lock("a/b");
    const lock = await client.lock("a", { waitMs: 0 });
    expect(await client.leaderOf("a")).toMatchObject({ keyText: `a/${lock.lease.id}`, created: lock.fence });
  }),
);

test(
  "a holder learns at once that somebody has revoked its lease or deleted its key",
  onStage(async ({ client }) => {
    for (const take of [
      (lock: Lock) => client.leases.revoke(lock.lease),
      (lock: Lock) => client.delete(lock.key),
    ])
      for (const compacts of [false, true]) {
        // The first renewal comes after the end of this test.
        await using lock = await client.lock("a", { ttlMs: 600_000 });
        await take(lock);
        if (compacts) await client.compact(await client.put("other", "1"));
        expect(await aborted(lock.signal)).toMatchObject({ code: "LeaseLost" });
      }
    expect(await leasesOf(client)).toEqual([]);
  }),
);

test(
  "a compaction does not take a lock from its holder",
  onStage(async ({ client, sleep }) => {
    const lock = await client.lock("a");
    await client.put("other", "1");
    await client.compact(await client.put("other", "2"));
    await sleep(300);
    expect(lock.signal.aborted).toBe(false);
  }),
);

test(
  "a waiting program whose lease was revoked does not get the lock, and joins the queue again",
  onStage(async ({ client, sleep }) => {
    const first = await client.lock("a");
    const second = client.lock("a");
    await sleep(50);
    await client.leases.revoke((await leasesOf(client)).find((id) => id !== first.lease.id)!);
    const third = client.lock("a");
    await first.release();
    await sleep(100);
    expect([isPending(second), isPending(third)]).toEqual([true, false]);
    await (await third).release();
    await client.put("b", "1", { whileHeld: await second });
  }),
);

test(
  "every kind of write with whileHeld works under the lock, and changes nothing after its loss",
  onStage(async ({ client }) => {
    const lock = await client.lock("lock");
    const held = { whileHeld: lock };
    const isFalse = compare.valueOf("none").is("1");
    const writes: [write: () => PromiseLike<unknown>, result: unknown][] = [
      [() => client.put("a", "1", held), expect.any(Number)],
      [() => client.putIfAbsent("a", "1", held), false],
      [() => client.putIfRevision("b", "1", 0, held), true],
      [() => client.compareAndSet("a", "1", "2", held), true],
      [() => client.increment("a", 1, held), 3n],
      [() => client.expire("a", 5000, held), true],
      [() => client.persist("a", held), true],
      [() => client.update("a", () => "4", held), expect.any(Number)],
      [() => client.rename("a", "c", held), true],
      [() => client.delete("b", held), true],
      [() => client.delete("b", held), false],
      [() => client.deleteRange({ prefix: "c" }, held), 1],
      [() => client.batch([{ type: "put", key: "a", value: "1" }], held), expect.any(Number)],
      [
        () => client.transaction().then(operations.add("a")).run(held),
        expect.objectContaining({ results: [2n] }),
      ],
      [
        () => client.transaction(held).if(isFalse).then().else(operations.add("a")),
        expect.objectContaining({ isTrue: false, results: [3n] }),
      ],
    ];
    for (const [write, result] of writes) expect(await write()).toEqual(result);
    await client.leases.revoke(lock.lease);
    // A new key with the same name does not bring the lock back.
    const revision = await client.put(lock.key, "");
    for (const [write] of writes)
      expect(await errorOf(write())).toMatchObject({ code: "LockLost", outcome: "refused" });
    expect(await client.put("a", "")).toBe(revision + 1);
    expect(() => operations.transaction(client.transaction(held).then())).toThrow("outermost");
  }),
);

test(
  "a lock and a grant whose answers are lost take effect once",
  onStage(async ({ world, client, program, sleep }) => {
    const holder = await program();
    const deliver = holder.holdAnswers();
    const calls = Promise.all([holder.client.lock("a"), holder.client.leases.grant({ ttlMs: 9000 })]);
    await sleep(50);
    const { created } = (await client.leaderOf("a"))!;
    world.leader!.crash();
    await sleep(20);
    deliver();
    const [lock, id] = await calls;
    expect(lock.fence).toBe(created);
    expect(await leasesOf(client)).toEqual([id, lock.lease.id].sort());
  }, 3),
);

test(
  "a waiting program outlasts a cluster that is down for longer than its time limit",
  onStage(async ({ world, client, sleep }) => {
    const first = await client.lock("a", { ttlMs: 500 });
    const second = client.lock("a", { ttlMs: 500, timeoutMs: 300, waitMs: Infinity });
    await sleep(50);
    world.leader!.crash();
    await sleep(2000);
    expect([first.signal.aborted, isPending(second)]).toEqual([true, true]);
    expect(await errorOf(client.lock("b", { timeoutMs: 100, waitMs: Infinity }))).toMatchObject({
      code: "Deadline",
    });
    world.start();
    expect((await second).fence).toBeGreaterThan(first.fence);
  }),
);

test(
  "closing a client ends its waits and leaves no timer",
  onStage(async ({ world, client, sleep }) => {
    const lock = await client.lock("a", { ttlMs: 600_000 });
    const waits = [client.lock("a", { waitMs: 600_000 }), Array.fromAsync(client.observe("a"))].map(errorOf);
    await sleep(200);
    await client.close();
    expect([...(await Promise.all(waits)), lock.signal.reason].map(({ code }) => code)).toEqual([
      "Closed",
      "Closed",
      "Closed",
    ]);
    await world.leader!.server!.stop();
    // The network still delivers the ends of the connections.
    await sleep(10);
    expect(world.clock.pendingCount).toBe(0);
  }),
);

test(
  "an observer sees each leader and each proclaimed value once, and no candidate",
  onStage(async ({ client, sleep }) => {
    const seen: (string | undefined)[] = [];
    const observed = (async () => {
      for await (const leader of client.observe("e")) if (seen.push(leader?.valueText) === 5) break;
    })();
    await sleep(20);
    const first = await client.elect("e", "alice");
    const second = client.elect("e", "bob");
    await errorOf(client.elect("e", "carol", { waitMs: 0 }));
    await client.elect("e/inner", "dave");
    await first.proclaim("alice 2");
    await first.release();
    expect(await errorOf(first.proclaim("alice 3"))).toMatchObject({ code: "LockLost" });
    await (await second).release();
    await observed;
    expect(seen).toEqual([undefined, "alice", "alice 2", "bob", undefined]);
  }),
);

test(
  "an observer that falls behind a compaction goes on with the present leader",
  onStage(async ({ client }) => {
    const leaders = client.observe("e")[Symbol.asyncIterator]();
    await leaders.next();
    await (await client.elect("e", "alice")).release();
    await client.elect("e", "bob");
    await client.compact();
    expect((await leaders.next()).value.valueText).toBe("bob");
  }),
);

test(
  "a much-used lock leaves few deleted keys, and an earlier holder of a key has no power over the next one",
  onStage(async ({ client }) => {
    const released: Lock[] = [];
    while (released.length < 30) {
      await using lock = await client.lock("a");
      released.push(lock);
    }
    expect(new Set(released.map(({ key }) => key.toHex())).size).toBe(8);
    const [earlier, lock] = [released.at(-1)!, await client.lock("a")];
    expect(lock.key).toEqual(earlier.key);
    await earlier.release();
    expect(await errorOf(client.put("b", "1", { whileHeld: earlier }))).toMatchObject({ code: "LockLost" });
    expect(await errorOf(client.lock("a", { waitMs: 0 }))).toMatchObject({ code: "Locked" });
    await client.put("b", "1", { whileHeld: lock });
  }),
);

test(
  "a write without its lock is not called done when the servers keep only the status of its result",
  onStage(async ({ world }) => {
    const core = new ClientCore(clientEndsOf(world.addresses, world), { env: world });
    // After ErrResultGone, the queue of writes also resolves a batch with its revision alone.
    const send = withLockCondition(
      (name, change) => core.send(name, change, readRevision, {}) as Promise<never>,
    );
    const batch = new CompoundWrites(send).batch([], { whileHeld: { key: "a", fence: 5 } });
    expect(await errorOf(batch)).toMatchObject({ code: "LockLost" });
  }),
);

test(
  "a release frees the lock also after a put has taken its key out of the lease",
  onStage(async ({ client }) => {
    const first = await client.elect("a", "old address");
    await client.put(first.key, "new address");
    await first.release();
    expect([await client.count(), await leasesOf(client)]).toEqual([0, []]);
    await client.put(first.key, "a key of somebody else");
    await first.release();
    expect(await client.count()).toBe(1);
  }),
);

test(
  "a lock whose lease has the maximum number of keys can be released",
  onStage(async ({ client }) => {
    const lock = await client.lock("a");
    const put = { type: "put", value: "", lease: lock.lease } as const;
    await client.batch(Array.from({ length: leaseKeysMax - 1 }, (_, at) => ({ ...put, key: `${at}` })));
    await lock.release();
    expect(await leasesOf(client)).toEqual([]);
  }),
);

test("data with a short hex name under a lock's name does not hold the lock", async () => {
  const world = new World(1);
  world.machines[0]!.start();
  const client = world.client();
  const lease = await world.wait(client.leases.grant({ ttlMs: 60_000, id: "00000000000000ab" }));
  const leaders = client.observe("jobs")[Symbol.asyncIterator]();
  await world.wait(leaders.next());
  await world.wait(client.put("jobs/1", "data"));
  await world.wait(client.put("jobs/face", "data", { lease }));
  const lock = await world.wait(client.elect("jobs", "me", { waitMs: 0 }));
  expect((await world.wait(leaders.next())).value.valueText).toBe("me");
  await world.wait(lock.release());
  // As etcd's clients write it: the key's own lease, without leading zeros.
  await world.wait(client.put("jobs/ab", "", { lease }));
  expect(await world.rejectionOf(client.lock("jobs", { waitMs: 0 }))).toMatchObject({ code: "Locked" });
});

test(
  "a lock that cannot read its queue in time is not done",
  onStage(async ({ client, program, sleep }) => {
    await client.lock("a", { ttlMs: 60_000 });
    const waiter = await program();
    const deliver = waiter.holdAnswers();
    const failure = errorOf(waiter.client.lock("a", { ttlMs: 60_000, timeoutMs: 300 }));
    await sleep(50);
    deliver();
    waiter.holdAnswers();
    expect(await failure).toMatchObject({ code: "Deadline", outcome: "not-done" });
  }),
);

test(
  "a put that brings back the key of a lost lock does not block the lock",
  onStage(async ({ client }) => {
    const lost = await client.lock("a");
    await client.leases.revoke(lost.lease.id);
    await client.put(lost.key, "late note");
    expect((await client.lock("a", { waitMs: 0 })).fence).toBeGreaterThan(lost.fence);
  }),
);
