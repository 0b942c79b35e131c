/** The rows of docs/reference/client-contract.md, for each client. Those that take 18 s or more are in the `.release` file. */
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { neverMs, until } from "../../support/wait.ts";
import { forms } from "./drivers.ts";
import { Stage } from "./stage.ts";

afterAll(cleanUp);

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1);

test("when members die or hang, no call fails, no write is applied twice, and a watch misses nothing", async () => {
  await using stage = await Stage.start(3);
  const { cluster } = stage;
  await stage.connect(undefined, stage.relays.slice(0, 1));
  const watches = await stage.each((driver) => driver.call("watch", driver.own("")));
  const sums: number[][] = stage.drivers.map(() => []);
  let isOver = false;
  const counting = stage.each((driver, at) =>
    Promise.all(
      upTo(3).map(async () => {
        while (!isOver) sums[at]!.push(await driver.call("increment", driver.own("n")));
      }),
    ),
  );
  const awaitMore = (before = sums.map(({ length }) => length)) =>
    Promise.race([
      counting,
      until("more writes", () => sums.every(({ length }, at) => length > before[at]! + 20)),
    ]);
  for (const at of [0, 1, 2]) {
    await awaitMore();
    if (at === 1) cluster.pause(at);
    else await cluster.kill9(at);
    await awaitMore();
    await cluster.kill9(at);
    cluster.restart(at);
    await cluster.awaitCaughtUp(at);
  }
  isOver = true;
  await counting;
  await stage.each(async (driver, at) => {
    expect(sums[at]!.toSorted((one, other) => one - other)).toEqual(upTo(sums[at]!.length));
    for (const sum of upTo(sums[at]!.length))
      expect(await driver.call<string>("next", watches[at])).toBe(`${driver.own("n")}=${sum}`);
  });
});

test("behind a balancer, five hidden members cost no call and no lock when one dies or the balancer restarts", async () => {
  await using stage = await Stage.start(5);
  const follower = ((await stage.cluster.awaitLeader()) + 1) % 5;
  const balancer = stage.relay(stage.ports[follower]!);
  stage.setMode("silent");
  await stage.connect(10_000, [balancer]);
  const locks = await stage.each((driver) => driver.call("lock", driver.own("lock"), 10_000));
  const count = (sum: number) =>
    stage.each(async (driver) => expect(await driver.call("increment", driver.own("n"))).toBe(sum));
  await count(1);
  balancer.target = stage.ports[(follower + 1) % 5]!;
  await stage.cluster.kill9(follower);
  await count(2);
  balancer.stop();
  await Promise.all([count(3), Bun.sleep(500).then(() => balancer.start())]);
  await stage.each(async (driver, at) => expect(await driver.call<boolean>("isLost", locks[at])).toBe(false));
});

test("a new client loses one short wait to the silent servers of its URL, however many they are", async () => {
  await using stage = await Stage.start(1);
  const silent = upTo(6).map(() => Object.assign(stage.relay(0), { mode: "silent" }));
  await stage.connect(10_000, [...silent, ...stage.relays]);
  await stage.each((driver) => driver.call("put", driver.own("a"), "1"));
});

test("thousands of calls at once all pass over a bounded number of connections, and a lock stays", async () => {
  await using stage = await Stage.start(1);
  await stage.connect();
  await stage.each(async (driver) => {
    const lock = await driver.call("lock", driver.own("lock"), 10_000);
    expect(new Set(await driver.call<string[]>("putAtOnce", driver.own("k"), 2_000))).toEqual(
      new Set(["ok"]),
    );
    expect(await driver.call<boolean>("isLost", lock)).toBe(false);
  });
  expect(stage.relays[0]!.accepted).toBeLessThan(80 * stage.drivers.length);
});

test("a write whose answer is lost is unknown, and one that is reported as not done is never applied", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(4_000);
  await stage.each((driver) => driver.call("put", driver.own("a"), "1"));
  stage.setMode("mute");
  const outcomes = await stage.each((driver) => driver.call<string[]>("putAtOnce", driver.own("k"), 100));
  stage.setMode("open");
  await stage.each(async (driver, at) => {
    const stored = await stage.admin.getMany(outcomes[at]!.map((_, index) => driver.own(`k${index}`)));
    expect(new Set(outcomes[at]!.filter((_, index) => stored[index] !== undefined))).toEqual(
      new Set(["unknown"]),
    );
    expect(outcomes[at]).not.toContain("ok");
  });
});

test("a write whose answer is lost is repeated, and applied once", async () => {
  await using stage = await Stage.start(1);
  await stage.connect();
  await stage.each((driver) => driver.call("increment", driver.own("n")));
  stage.setMode("mute");
  const sums = stage.each((driver) => driver.call("increment", driver.own("n")));
  await stage.each((driver) =>
    until("the write", async () => (await stage.admin.getJson(driver.own("n"))) === 2),
  );
  stage.setMode("open");
  stage.relays[0]!.reset();
  expect(await sums).toEqual(stage.drivers.map(() => 2));
  await stage.each(async (driver) => expect(await driver.call("increment", driver.own("n"))).toBe(3));
});

test("after a lost answer, a refusal of the repeat does not say that nothing has changed", async () => {
  await using stage = await Stage.start(1);
  await stage.connectAs(await stage.addUser("app", ""));
  await stage.each((driver) => driver.call("increment", driver.own("n")));
  stage.setMode("mute");
  const failures = stage.each((driver) => driver.failure("increment", driver.own("n")));
  await stage.each((driver) =>
    until("the write", async () => (await stage.admin.getJson(driver.own("n"))) === 2),
  );
  await stage.admin.users.setPassword("app", "another long secret");
  stage.setMode("open");
  stage.relays[0]!.reset();
  for (const { outcome, message } of await failures) {
    expect(outcome).toBe("unknown");
    expect(message).not.toMatch(/nothing/i);
  }
});

test("a forbidden write blocks no later one, and the end of a permission or a password is reported", async () => {
  await using stage = await Stage.start(1);
  await stage.connectAs(await stage.addUser("app", "seen/"));
  const watches = await stage.each((driver) => driver.call("watch", "seen/quiet/"));
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  await stage.each(async (driver) => {
    expect(await driver.failure("put", "other", "1")).toMatchObject({
      code: "ErrPermission",
      outcome: "refused",
    });
    await driver.call("put", "seen/a", "1");
  });
  await stage.admin.users.revoke("app", "app");
  await stage.each(async (driver, at) => {
    expect((await driver.failure("next", watches[at])).code).toBe("ErrPermission");
    expect((await driver.laterFailure("cached", caches[at])).code).toBe("Closed");
  });
  await stage.connectAs({ user: "app", password: "a wrong SECRET" });
  await stage.each(async (driver) => {
    const { code, outcome, message } = await driver.failure("put", "seen/a", "2");
    expect([code, outcome, message.includes("SECRET")]).toEqual(["ErrUnauthenticated", "refused", false]);
  });
});

test("calls never queue behind watches and waits for locks, and the end of the client ends each wait", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(neverMs);
  const waits = await stage.each(async (driver) => {
    const names = upTo(40).map((at) => driver.own(`lock${at}`));
    await Promise.all(names.map((name) => stage.admin.lock(name, { ttlMs: neverMs })));
    const watches = await Promise.all(names.map(() => driver.call("watch", "quiet/")));
    const failures = [
      ...names.map((name) => driver.failure("lock", name, neverMs)),
      ...watches.map((watch) => driver.failure("next", watch)),
    ];
    await until("all wait", async () => (await stage.admin.count({ prefix: driver.own("lock") })) === 80);
    await driver.call("put", driver.own("a"), "1");
    return failures;
  });
  stage.setMode("mute");
  await stage.each(async (driver, at) => {
    const write = driver.failure("put", driver.own("a"), "2");
    await until("the write", async () => (await stage.admin.getJson(driver.own("a"))) === 2);
    const closing = driver.call("close");
    // A repeat after 10 s would also notice the end, so the waits get less time than that.
    const ends = await Promise.race([Promise.all(waits[at]!), Bun.sleep(6_000)]);
    expect(new Set(ends?.map(({ code }) => code))).toEqual(new Set(["Closed"]));
    expect(await write).toMatchObject({ code: "Closed", outcome: "unknown" });
    await closing;
    expect(await driver.failure("put", "a", "3")).toMatchObject({ code: "Closed", outcome: "not-done" });
  });
});

test("while no server answers, a lock is reported as lost before it expires, and a registration comes back", async () => {
  await using stage = await Stage.start(1);
  await stage.connect();
  await stage.each((driver) => driver.call("register", driver.own("worker"), "up", 3_000));
  const locks = await stage.each((driver) => driver.call("lock", driver.own("lock"), 3_000));
  stage.setMode("silent");
  await stage.each(async (driver, at) => {
    await stage.admin.lock(driver.own("lock"));
    expect(await driver.call<boolean>("isLost", locks[at])).toBe(true);
    await until("the expiry", async () => (await stage.admin.count({ prefix: driver.own("worker") })) === 0);
  });
  stage.setMode("open");
  stage.relays[0]!.reset();
  await stage.each(async (driver, at) => {
    await until("the key", async () => (await stage.admin.count({ prefix: driver.own("worker") })) === 1);
    expect(await driver.call<boolean>("isLost", locks[at])).toBe(true);
  });
});

test("a watch outlasts a restart and the end of all tokens, and fails at a gap in the history", async () => {
  await using stage = await Stage.start(1);
  await stage.connect();
  const watches = await stage.each((driver) => driver.call("watch", "seen/"));
  await stage.cluster.kill9(0);
  stage.cluster.restart(0);
  expect((await stage.cluster.cli(["auth", "revoke-tokens", "--timeout=60s"])).code).toBe(0);
  await stage.admin.put("seen/a", "1");
  await stage.each(async (driver, at) => {
    await driver.call("put", driver.own("a"), "1");
    expect(await driver.call<string>("next", watches[at])).toBe("seen/a=1");
  });
  stage.relays[0]!.stop();
  for (const value of ["2", "3", "4"]) await stage.admin.put("seen/a", value);
  await stage.admin.compact((await stage.admin.getRecord("seen/a"))!.modified);
  stage.relays[0]!.start();
  await stage.each(async (driver, at) =>
    expect((await driver.failure("next", watches[at])).code).toBe("ErrCompacted"),
  );
});

test("when all servers answer as another cluster, a watch, a cache and an observer end, and no write goes there", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(5_000);
  const watches = await stage.each((driver) => driver.call("watch", "seen/"));
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  const observers = await stage.each((driver) => driver.call("observe", "leader"));
  await stage.each((driver, at) => driver.call("nextLeader", observers[at]));
  await stage.restore();
  await stage.each(async (driver, at) => {
    expect((await driver.laterFailure("cached", caches[at])).message).toContain("restart");
    expect((await driver.failure("nextLeader", observers[at])).code).toBe("Unreachable");
    expect((await driver.failure("next", watches[at])).code).toBe("Unreachable");
    expect((await driver.failure("put", "a", "1")).outcome).toBe("not-done");
  });
});

test("waiters keep their places when more wait for a lock than a member admits over HTTP", async () => {
  const run = async (form: (typeof forms)[number]) => {
    // A tenth of the connections may ask for locks.
    await using stage = await Stage.start(1, { limits: { connections: 60 } }, [form]);
    await stage.connect();
    const lock = await stage.admin.lock("lock", { ttlMs: neverMs });
    const order: number[] = [];
    const take = async (number: number) => {
      const [driver] = stage.drivers;
      const held = await driver!.call("lock", "lock", 60_000);
      order.push(number);
      await driver!.call("release", held);
    };
    const waiters = [];
    for (const number of upTo(9)) {
      waiters.push(take(number));
      if (number <= 6)
        await until("it waits", async () => (await stage.admin.count({ prefix: "lock/" })) > number);
    }
    const queue = async () =>
      (await Array.fromAsync(stage.admin.scan({ prefix: "lock/" }))).map(({ created }) => created);
    const before = await queue();
    // Python repeats its request after 10 s.
    await Bun.sleep(11_500);
    expect(await queue(), form).toEqual(expect.arrayContaining(before));
    await lock.release();
    await Promise.all(waiters);
    expect(order.slice(0, 6), form).toEqual(upTo(6));
  };
  await Promise.all(forms.map(run));
});
