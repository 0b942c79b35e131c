import { expect, test } from "bun:test";
import { compare, operations } from "../../../src/client/kv-client.ts";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { commandBytesMax } from "../../../src/replica/replica-limits.ts";
import { method } from "../../../src/rpc/method.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { OverdueKeys } from "../../../src/service/overdue-keys.ts";
import { transactionCommand } from "../../../src/wire/command.ts";
import { leasesRead } from "../../../src/wire/lease/lease-read.ts";
import { metric } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";
import { commandOf, grant, leaseId } from "../../support/state/timed-replica.ts";
import { World as Shell } from "../../unit/cli/world.ts";
import { RawClient } from "../service/raw-client.ts";
import { errorOf, onStage, type Program } from "./stage.ts";

// Goal: times to live, locks and retries keep their promises after an outage, over the quota, and with lost replies.

/** Returns a cluster that was down while `count` keys expired. The key "z" has the latest time of them. */
async function afterOutage(servers: number, count: number) {
  const world = new World(servers);
  world.start();
  const client = world.client();
  const puts = Array.from(
    { length: count },
    (_, at) => ({ type: "put", key: `k${at}`, value: "", ttlMs: 3_000 }) as const,
  );
  await world.wait(client.batch(puts));
  await world.wait(client.put("z", "100", { ttlMs: 4_000 }));
  await world.stop();
  for (const machine of world.machines) machine.skewMs = 60_000;
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  return { world, client };
}

for (const [servers, count] of [
  [1, 0],
  [3, 0],
  [3, 9_000],
] as const)
  test(`no call sees a key that expired while ${servers} servers were down, behind ${count} others`, async () => {
    type Client = ReturnType<World["client"]>;
    const calls: [(client: Client) => Promise<unknown>, unknown][] = [
      [(client) => client.get("z"), undefined],
      [(client) => client.count({ prefix: "" }), 0],
      [(client) => Array.fromAsync(client.scan({ prefix: "z" })), []],
      [(client) => client.putIfAbsent("z", "1"), true],
      [(client) => client.expire("z", 60_000), false],
      [(client) => client.increment("z"), 1n],
    ];
    for (const [call, wanted] of calls) {
      const { world, client } = await afterOutage(servers, count);
      expect(await world.wait(call(client))).toEqual(wanted);
      await world.stop();
    }
  });

test("a follower judges a read by the leader's time, and not by its own clock", async () => {
  const { world, client } = await afterOutage(3, 9_000);
  const follower = world.machines.find((machine) => machine !== world.leader)!;
  const statusOf = async (key: string) => {
    for (const raw = new RawClient(world, follower); ;) {
      const reply = raw.call(
        method.get,
        1000,
        (body) => {
          body.u8(0);
          body.bytes(toUtf8(key));
        },
        mayForward,
      );
      await world.until(() => reply.status !== undefined, "an answer");
      if (reply.status !== "ErrWrongLeader") return reply.status;
    }
  };
  expect(await statusOf("z")).toBe("ErrNoKey");
  await world.wait(client.put("alive", "1", { ttlMs: 60_000 }));
  follower.clock!.skewMs += 3_600_000;
  expect(await statusOf("alive")).toBe("OK");
});

test("a read of one overdue key does not wait for all that expired before it", async () => {
  const { world } = await afterOutage(1, 9_000);
  const reply = new RawClient(world, world.leader!).get("z");
  await world.until(() => reply.status !== undefined, "an answer");
  expect(reply.status).toBe("ErrNoKey");
  expect(await world.wait(world.client().count({ prefix: "k", revision: reply.revision! }))).toBeGreaterThan(
    0,
  );
});

test("a lease behind thousands of overdue ones is not shown after its time", async () => {
  const world = new World(1);
  world.start();
  await world.wait(world.client().put("a", "1"));
  const raw = new RawClient(world, world.leader!);
  raw.propose(commandOf(Array.from({ length: 9_000 }, (_, at) => grant(leaseId(at + 1), 100))));
  const leases = () => metric(world.leader!, "leases");
  await world.until(() => leases() > 0, "the grants");
  await world.run(100);
  expect(leases()).toBeGreaterThan(0);
  const reply = raw.range(leasesRead(leaseId(9_000)));
  await world.until(() => reply.status !== undefined, "an answer");
  expect(Buffer.from(reply.payload).toString("hex")).not.toContain(leaseId(9_000));
});

test("deleted keys with a long time to live give their space back, and deletes under a lock pass over the quota", async () => {
  const limits = { quotaBytes: 0, segmentBytes: 32 * 1024 };
  const history = { ...defaultHistory, leastMs: 600 };
  const world = new World(1, 1, limits);
  const { config } = world.machines[0]!;
  const server = world.machines[0]!.start({ history });
  const client = world.client();
  const whileHeld = await world.wait(client.lock("lock"));
  const keys = Array.from({ length: 3_000 }, (_, at) => `k${at}-${world.prng.u32()}`.padEnd(200, "."));
  await world.wait(
    client.batch(keys.map((key) => ({ type: "put", key, value: "", ttlMs: 30 * 86_400_000 }))),
  );
  server.reload({ history, limits: { ...config.limits, quotaBytes: 256 * 1024 } });
  await world.run(100);
  expect(await world.rejectionOf(client.put("new", "v"))).toMatchObject({ code: "ErrQuota" });
  expect(await world.wait(client.delete(keys[0]!, { whileHeld }))).toBe(true);
  await world.wait(client.put(keys[1]!, "", { expires: 1 }));
  for (let at = 0; at < keys.length; at += 100)
    await world.wait(
      client.batch(
        keys.slice(at, at + 100).map((key) => ({ type: "delete", key })),
        { whileHeld },
      ),
    );
  await world.until(() => metric(world.leader!, "quota_exceeded") === 0, "the space returns", 30_000);
  await world.wait(client.put("new", "v"));
});

test(
  "a lock is free after its time to live, although its holder has overwritten its key",
  onStage(async ({ client, program }) => {
    const holder = await program();
    const lock = await holder.client.lock("L", { ttlMs: 500 });
    await holder.client.put(lock.key, "note");
    await holder.client.batch([{ type: "put", key: lock.key, value: "other note" }]);
    holder.holdAnswers();
    void holder.client.close();
    expect((await client.lock("L", { waitMs: 2_000 })).fence).toBeGreaterThan(lock.fence);
  }),
);

/** Runs a call whose first reply is lost. After a crash, the server would compute the result again from its log. */
async function withLostReply<T>(world: World, program: Program, call: () => PromiseLike<T>): Promise<T> {
  program.holdAnswers();
  world.clock.after(100, () => {
    program.holdAnswers()();
    void world.leader!.stop().then(() => world.start());
  });
  return call();
}

test(
  "a retry learns the branch and the revision of a transaction whose result is gone",
  onStage(async ({ world, client, program }) => {
    const revision = await client.put("task", "x".repeat(2048));
    const asker = await program();
    const whileHeld = await asker.client.lock("L", { ttlMs: 60_000 });
    for (const options of [{}, { whileHeld }])
      for (const isTrue of [false, true]) {
        const condition = compare.createdOf("task").is(isTrue ? revision : 0);
        const get = operations.get("task");
        const transaction = asker.client
          .transaction(options)
          .if(condition)
          .then(get, operations.delete("none"))
          .else(get);
        const error = await errorOf(withLostReply(world, asker, () => transaction.run()));
        expect(error).toMatchObject({ code: "ErrResultGone", isTrue, revision: whileHeld.fence });
      }
  }),
);

test(
  "txn reports no success when its results are lost, and status 1 for a false condition",
  onStage(async ({ world, client, program }) => {
    await client.put("task", "x".repeat(2048));
    const cases = [
      ["if missing task\nthen\nput task me\nelse\nget task", 1, "a condition was false"],
      ["if exists task\nthen\nget task\nput other me", 5, "its conditions were true"],
    ] as const;
    for (const [text, status, reason] of cases) {
      const [shell, asker] = [new Shell(), await program()];
      shell.openClient = async () => asker.client;
      shell.input = [toUtf8(text)];
      expect(await withLostReply(world, asker, () => shell.run("txn"))).toEqual({
        status,
        out: "",
        err: expect.stringContaining(reason),
      });
    }
  }),
);

test("reads of an overdue key among very long keys make no entry that is too large for the log", () => {
  const long = (at) => toUtf8(`${at}`.padEnd(1_000_000, "."));
  const keys = new OverdueKeys();
  for (let at = 0; at < 40; at++) keys.add([toUtf8(`z${at}`), long(at)]);
  let count = 0;
  for (let touch = keys.takeTransaction(); touch !== undefined; touch = keys.takeTransaction()) {
    expect(transactionCommand(touch).length).toBeLessThanOrEqual(commandBytesMax);
    count += touch.ifTrue.length;
  }
  expect(count).toBe(80);
});
