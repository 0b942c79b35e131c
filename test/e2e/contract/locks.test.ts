/** The rows of docs/reference/client-contract.md for locks, elections and registrations. */
import { afterAll, expect, test } from "bun:test";
import { cpSync, renameSync, rmSync } from "node:fs";
import { administrator } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { neverMs, until } from "../../support/wait.ts";
import { Stage } from "./stage.ts";

afterAll(cleanUp);

const queueOf = async ({ admin }: Stage, name: string) =>
  (await admin.scan({ prefix: `${name}/` }).toArray()).sort((one, other) => one.created - other.created);

const awaitQueue = (stage: Stage, name: string, length: number) =>
  until(`${name} has ${length} keys`, async () => (await queueOf(stage, name)).length === length);

test("all clients lead in their order while members die, and each observes each leader once", async () => {
  await using stage = await Stage.start(3);
  const { cluster, drivers } = stage;
  await stage.connect();
  const observers = await stage.each((driver) => driver.call("observe", "leader"));
  const expectLeader = (value: string | null) =>
    stage.each(async (driver, at) =>
      expect(await driver.call<string | null>("nextLeader", observers[at])).toBe(value),
    );
  await expectLeader(null);
  const campaigns = [];
  for (const driver of drivers)
    await awaitQueue(stage, "leader", campaigns.push(driver.call("elect", "leader", driver.form, 60_000)));
  for (const [at, driver] of drivers.entries()) {
    const leadership = await campaigns[at];
    await expectLeader(driver.form);
    await cluster.kill9(at);
    await driver.call("proclaim", leadership, `${driver.form} again`);
    await expectLeader(`${driver.form} again`);
    expect((await cluster.cli(["locks", "--timeout=60s"])).stdout).toContain(`${driver.form} again`);
    cluster.restart(at);
    await cluster.awaitCaughtUp(at);
    await driver.call("release", leadership);
  }
  await expectLeader(null);
});

test("an observer continues with the present leader after a compaction, also with one of etcd's API", async () => {
  await using stage = await Stage.start(1);
  const { admin, relays } = stage;
  const tls = { ca: await Bun.file(stage.cluster.key!.ca).text() };
  const etcd = async (method: string, body: object, headers = {}) => {
    const url = `https://127.0.0.1:${stage.ports[0]}/v3/${method}`;
    return (await fetch(url, { method: "POST", body: JSON.stringify(body), headers, tls })).json();
  };
  const { token } = await etcd("auth/authenticate", {
    name: administrator.user,
    password: administrator.password,
  });
  const [headers, name] = [{ Authorization: token }, btoa("leader")];
  await stage.connect();
  const observers = await stage.each((driver) => driver.call("observe", "leader"));
  await stage.each((driver, at) => driver.call("nextLeader", observers[at]));
  relays[0]!.stop();
  await (await admin.elect("leader", "missed")).release();
  // etcd's key has no leading zeros of this id.
  await etcd("lease/grant", { ID: 5, TTL: 600 }, headers);
  await etcd("election/campaign", { name, lease: 5, value: btoa("etcd") }, headers);
  await admin.compact(await admin.put("other", "1"));
  relays[0]!.start();
  await stage.each(async (driver, at) =>
    expect(await driver.call<string>("nextLeader", observers[at])).toBe("etcd"),
  );
  const winner = Promise.race(
    stage.drivers.map((driver) =>
      driver.call("elect", "leader", driver.form, 60_000).then(() => driver.form),
    ),
  );
  await awaitQueue(stage, "leader", stage.drivers.length + 1);
  await etcd("lease/revoke", { ID: 5 }, headers);
  const form = await winner;
  expect(atob((await etcd("election/leader", { name }, headers)).kv.value)).toBe(form);
});

test("an observer misses no leader of an outage, and has the present one after a reverted cluster", async () => {
  await using stage = await Stage.start(1);
  const { cluster, admin, relays } = stage;
  await stage.connect();
  const observers = await stage.each((driver) => driver.call("observe", "leader"));
  const expectLeader = async (value: string | null) =>
    expect(await stage.each((driver, at) => driver.call<string | null>("nextLeader", observers[at]))).toEqual(
      observers.map(() => value),
    );
  await expectLeader(null);
  const copy = `${cluster.dataDir(0)}.copy`;
  const first = await admin.elect("leader", "first", { ttlMs: neverMs });
  await expectLeader("first");
  relays[0]!.stop();
  await first.proclaim("brief");
  await first.proclaim("copied");
  await cluster.kill9(0);
  cpSync(cluster.dataDir(0), copy, { recursive: true });
  cluster.restart(0);
  const proclaim = (value: string) => stage.newAdmin().put(first.key, value, { lease: first.lease.id });
  const lost = await proclaim("lost");
  relays[0]!.start();
  for (const value of ["brief", "copied", "lost"]) await expectLeader(value);
  relays[0]!.stop();
  await cluster.kill9(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  renameSync(copy, cluster.dataDir(0));
  cluster.restart(0);
  // The same revision now has another change.
  expect(await proclaim("other")).toBe(lost);
  relays[0]!.start();
  await expectLeader("other");
});

test("a waiter outlasts an outage that is longer than its timeout, and joins again after its lease is revoked", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(2_000);
  const held = await stage.each((driver) => stage.admin.lock(driver.own("lock"), { ttlMs: neverMs }));
  const watches = async () => (await stage.admin.status())[0].watches;
  await until("each holder watches its key", async () => (await watches()) === held.length);
  const calls = [];
  // Until a call has seen that it must wait, an outage fails it as any other call. Its watch shows that it has.
  for (const driver of stage.drivers) {
    const before = await watches();
    calls.push(driver.call("lock", driver.own("lock"), 3_000));
    await awaitQueue(stage, driver.own("lock"), 2);
    await until(`${driver.form} waits`, async () => (await watches()) > before);
  }
  const waits = stage.each((_, at) => calls[at]);
  stage.relays[0]!.stop();
  await stage.each((driver) => awaitQueue(stage, driver.own("lock"), 1));
  await Bun.sleep(6_000);
  stage.relays[0]!.start();
  await Promise.race([
    waits,
    stage.each(async (driver, at) => {
      await awaitQueue(stage, driver.own("lock"), 2);
      await stage.admin.leases.revoke((await queueOf(stage, driver.own("lock")))[1]!.lease!);
      await awaitQueue(stage, driver.own("lock"), 2);
      await held[at]!.release();
    }),
  ]);
  await waits;
});

test("a holder that is paused, or whose lease or key is gone, learns of its loss, and its writes change nothing", async () => {
  await using stage = await Stage.start(1);
  const { admin } = stage;
  await stage.connect();
  await stage.each(async (driver) => {
    const [name, counter] = [driver.own("lock"), driver.own("n")];
    const losses = [
      async () => admin.leases.revoke((await queueOf(stage, name))[0]!.lease!),
      () => admin.deleteRange({ prefix: `${name}/` }),
      async () => {
        driver.signal("SIGSTOP");
        await awaitQueue(stage, name, 0);
        driver.signal("SIGCONT");
      },
    ];
    for (const [at, lose] of losses.entries()) {
      const lock = await driver.call("lock", name, 3_000);
      expect(await driver.call("incrementWhileHeld", counter, lock)).toBe(at + 1);
      await lose();
      expect((await driver.failure("incrementWhileHeld", counter, lock)).code).toBe("LockLost");
      await until("the loss", () => driver.call<boolean>("isLost", lock));
    }
  });
});

test("a lock whose answers are lost is taken once, and its release leaves no lease", async () => {
  await using stage = await Stage.start(1);
  const leases = async () => (await Array.fromAsync(stage.admin.leases.list())).length;
  await stage.connect();
  await stage.each((driver) => driver.call("put", driver.own("a"), "1"));
  stage.setMode("mute");
  const waits = stage.each((driver) => driver.call("lock", driver.own("lock"), 60_000));
  await until("the grants", async () => (await leases()) >= stage.drivers.length);
  stage.setMode("open");
  stage.relays[0]!.reset();
  const locks = await waits;
  await stage.each((driver, at) => driver.call("release", locks[at]));
  expect([await leases(), await stage.admin.count()]).toEqual([0, stage.drivers.length]);
});

test("an outage delays the update of a registration, and two processes with one key never fight", async () => {
  await using stage = await Stage.start(1);
  const { admin } = stage;
  await stage.connect(2_000);
  const own = await stage.each((driver) => driver.call("register", driver.own("worker"), "up", 3_000));
  const awaitValue = (value: string) =>
    stage.each((driver) => until(value, async () => (await admin.get(driver.own("worker"))) === value));
  stage.relays[0]!.stop();
  await stage.each(async (driver, at) =>
    expect((await driver.failure("update", own[at], "late")).outcome).toBe("unknown"),
  );
  stage.relays[0]!.start();
  await awaitValue("late");
  const takeOver = () =>
    stage.each((driver) => admin.register(driver.own("worker"), "other", { ttlMs: neverMs }));
  const others = await takeOver();
  await stage.each(async (driver, at) => {
    await driver.call("update", own[at], "waiting");
    expect(await admin.get(driver.own("worker"))).toBe("other");
    await others[at]!.release();
  });
  await awaitValue("waiting");
  await takeOver();
  await stage.each(async (driver, at) => {
    await driver.call("release", own[at]);
    expect(await admin.get(driver.own("worker"))).toBe("other");
  });
});
