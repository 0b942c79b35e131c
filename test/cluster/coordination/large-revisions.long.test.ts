import { expect, spyOn, test } from "bun:test";
import { operations } from "../../../src/client/kv-client.ts";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { isStale } from "../../../src/rpc/request.ts";
import { rangeOfPrefix } from "../../../src/wire/key-range.ts";
import { decodeLeasePage, leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { World } from "../../support/simulated/world.ts";
import { commandOf } from "../../support/state/timed-replica.ts";
import { RawClient } from "../service/raw-client.ts";
import { errorOf, onStage } from "./stage.ts";

async function take(watch, count) {
  const taken = [];
  for await (const { events } of watch)
    if (taken.push(events.map(({ type, keyText }) => `${type} ${keyText}`)) === count) break;
  return taken;
}

test(
  "watchers get a revision of 30,000 deletions whole and once, and then go on",
  onStage(async ({ world, client }) => {
    const keys = Array.from({ length: 30_000 }, (_, at) => `k${10_000 + at}`);
    for (let at = 0; at < keys.length; at += 10_000)
      await client.batch(keys.slice(at, at + 10_000).map((key) => ({ type: "put", key, value: "" })));
    const from = (await client.put("other", "")) + 1;
    const watches = ["k", "k3", "k39999"].map((prefix) => take(client.watch({ prefix, from }), 2));
    const clear = { type: "clear", range: rangeOfPrefix(toUtf8("k")), returnsPrevious: false };
    const reply = new RawClient(world, world.leader).propose(commandOf([clear]));
    while (reply.status === undefined) await client.get("other");
    await client.put("k39999", "");
    expect(await Promise.all(watches)).toEqual(
      [keys, keys.slice(20_000), keys.slice(-1)].map((some) => [
        some.map((key) => `delete ${key}`),
        ["put k39999"],
      ]),
    );
  }, 3),
);

test(
  "a watch can begin at the compacted revision, unless it wants previous records",
  onStage(async ({ client }) => {
    await client.put("a", "1");
    const { revision: from } = await client
      .transaction()
      .then(operations.delete("a"), operations.put("b", "2"));
    await client.put("c", "3");
    await client.compact(from);
    expect(await take(client.watch({ prefix: "", from }), 2)).toEqual([["delete a", "put b"], ["put c"]]);
    for (const options of [{ from, previous: true }, { from: from - 1 }])
      expect(await errorOf(take(client.watch({ prefix: "", ...options }), 1))).toMatchObject({
        code: "ErrCompacted",
      });
  }),
);

test(
  "an acquisition receives the same number of bytes behind 10 waiters as behind 1,000, and skips nested locks",
  onStage(async ({ client, program }) => {
    const received = [];
    const join = async (name, number) => {
      const id = number.toString(16);
      // As etcd's clients write them: without leading zeros.
      const lease = await client.leases.grant({ id: id.padStart(16, "0"), ttlMs: 600_000 });
      await client.put(`${name}/${id}`, "", { lease });
    };
    for (const [name, count] of [
      ["few", 10],
      ["all", 1_000],
    ]) {
      await Promise.all(Array.from({ length: count }, (_, at) => join(name, count + at)));
      const waiter = await program();
      const before = waiter.receivedBytes;
      expect(await errorOf(waiter.client.lock(name, { waitMs: 0 }))).toMatchObject({ code: "Locked" });
      received.push(waiter.receivedBytes - before);
    }
    expect(received[1]).toBeLessThan(received[0] + 20);
    await join("outer", 1);
    for (let at = 0; at < 40; at++) await client.lock(`outer/${at}`);
    expect(await errorOf(client.lock("outer", { waitMs: 0 }))).toMatchObject({ code: "Locked" });
    await client.delete("outer/1");
    await client.lock("outer", { waitMs: 0 });
  }),
);

test.each(["clear", "expiry"])(
  "members agree after one has failed in the middle of a large %s",
  async (kind) => {
    const world = new World(3);
    world.start();
    const client = world.client(30_000);
    const lease = await world.wait(client.leases.grant({ ttlMs: kind === "clear" ? 600_000 : 2_000 }));
    for (const first of [10_000, 20_000])
      await world.wait(
        client.batch(
          Array.from({ length: 10_000 }, (_, at) => ({
            type: "put",
            key: `k${first + at}`,
            value: "",
            lease,
          })),
        ),
      );
    const clear = { type: "clear", range: rangeOfPrefix(toUtf8("k")), returnsPrevious: false };
    if (kind === "clear") new RawClient(world, world.leader).propose(commandOf([clear]));
    // Writing takes no virtual time, so only the state machine itself can tell when it is under way.
    const { leader } = world;
    const { continueCommand } = StateMachine.prototype;
    let slices = 0;
    using continued = spyOn(StateMachine.prototype, "continueCommand").mockImplementation(function () {
      if (this.isWriting && ++slices === 10) throw new KvraftError("IO_ERROR", "the disk has failed");
      return continueCommand.call(this);
    });
    await world.until(() => !leader.isRunning, "the leader has failed in the middle");
    leader.start();
    expect(await world.wait(client.count())).toBe(0);
    const revision = await world.wait(client.put("after", ""));
    await world.run(1_000);
    const running = [...new Set(continued.mock.contexts)].filter((state) => state.revision === revision);
    expect(running.map(({ hash, leases }) => [hash, leases.attachedBytes])).toEqual(
      Array(3).fill([running[0].hash, 0]),
    );
  },
);

test(
  "a lease is not read while a large deletion has taken a part of its keys",
  onStage(async ({ world, client, sleep }) => {
    const lease = await client.leases.grant({ ttlMs: 600_000 });
    await client.batch(
      Array.from({ length: 9_000 }, (_, at) => ({ type: "put", key: `k${at}`, value: "", lease })),
    );
    const { continueCommand } = StateMachine.prototype;
    let slices = 0;
    using _ = spyOn(StateMachine.prototype, "continueCommand").mockImplementation(function () {
      if (!this.isWriting || ++slices !== 10) return continueCommand.call(this);
      this.waits.isWaiting = true;
      world.clock.after(100, () => (this.waits.isWaiting = false));
    });
    const raw = new RawClient(world, world.leader);
    raw.propose(commandOf([{ type: "clear", range: rangeOfPrefix(toUtf8("k")), returnsPrevious: false }]));
    while (slices < 10) await sleep(1);
    const reply = raw.range(leasesRead(), isStale);
    while (reply.status === undefined) await sleep(1);
    expect(decodeLeasePage(new ByteReader(reply.payload)).leases).toMatchObject([{ keyCount: 0 }]);
  }),
);
