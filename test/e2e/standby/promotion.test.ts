// Goal: `standby promote` does what it says, and programs notice it in time.
import { afterAll, expect, test } from "bun:test";
import { hasCode } from "../../../src/client/kv-error.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient, textOf } from "../etcd/clients.ts";
import { Terminal } from "../terminal.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  Link,
  metricOf,
  nameSource,
  patient,
  prints,
  promoteBehindCut,
  recordsOf,
  restartAll,
  Sites,
  says,
  startAll,
  startPair,
  wipe,
  withHttp,
  writeMeanwhile,
} from "./sites.ts";

afterAll(cleanUp);

const promote = (cluster, ...flags) => cluster.cli(["standby", "promote", "--yes", ...flags], patient);
const refusalOf = (call) =>
  call.then(
    () => "none",
    ({ code }) => code,
  );

/** Puts a new key at whichever cluster takes it. */
function writeAtEither(clients, acknowledged: string[]) {
  return writeMeanwhile(async (count) => {
    for (const client of clients) {
      try {
        await client.put(`load/${count}`, "1");
        return void acknowledged.push(`load/${count}`);
      } catch (error) {
        if (!hasCode(error, "ErrFenced") && !hasCode(error, "ErrStandby")) throw error;
      }
    }
  });
}

test("it asks, loses no write, and the old primary follows and is promoted back", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  expect(await standby.cli(["standby", "promote"])).toMatchObject(says(2, "add --yes"));
  expect(await promote(standby, "--force", "--abort")).toMatchObject(says(2, "exclude each other"));
  expect(await promote(standby, "--drill")).toMatchObject(says(2, "--drill needs --force"));
  expect(await promote(standby, "--force", "--drill", "--failover")).toMatchObject(
    says(2, "exclude each other"),
  );
  for (const purpose of [[], ["--failover"], ["--drill"]])
    expect(await promote(standby, "--force", ...purpose)).toMatchObject(says(4, "leave out --force"));
  await expect(atStandby.standby.promote({ force: true })).rejects.toMatchObject({ code: "ErrStandby" });
  expect(await promote(source)).toMatchObject(says(4, "is no standby"));
  expect(await promote(standby, "--abort")).toMatchObject(prints(0, "no promotion is under way"));
  expect(await standby.cli(["standby", "detach"])).toMatchObject({ code: 4 });
  expect(await standby.cli(["standby", "detach", "--force"])).toMatchObject(says(4, "is no primary"));

  const acknowledged: string[] = [];
  await using load = writeAtEither([atSource, atStandby], acknowledged);
  const awaitWrites = async (wanted = acknowledged.length + 20) =>
    until("writes", () => acknowledged.length > wanted);
  for (const [answer, code, role] of [
    ["n", 1, "following"],
    ["y", 0, "primary"],
  ]) {
    const terminal = new Terminal(["-e", standby.endpoints, "standby", "promote"], standby.directory);
    await terminal.see("will be fenced");
    await terminal.see("[y/N]");
    await awaitWrites();
    terminal.press(`${answer}\r`);
    expect(await terminal.ended(), terminal.shown).toBe(code);
    expect((await atStandby.standby.plan()).role).toBe(role);
  }
  await awaitWrites();
  expect(await source.cli(["put", "k", "v"])).toMatchObject(says(4, standby.endpoints));
  expect(await source.cli(["status"])).toMatchObject(prints(0, "fenced: takes no writes"));
  expect(await source.cli(["health"])).toMatchObject(prints(1, "^degraded"));
  expect(await promote(standby)).toMatchObject(prints(0, "is the primary already"));

  // The new primary still has the setting.
  await restartAll(standby);
  nameSource(source, standby);
  await restartAll(source);
  await awaitFollowing(source);
  await awaitWrites();
  const back = await promote(source, "-o", "json");
  expect(JSON.parse(back.stdout), back.stderr).toEqual({
    promoted: true,
    forced: false,
    revision: expect.any(Number),
  });
  await awaitWrites();
  await load.stop();
  await awaitFollowing(standby);
  const records = await recordsOf(atSource, { prefix: "load/" });
  expect(records.map(({ keyText }) => keyText)).toEqual(acknowledged.sort());
  expect(await recordsOf(atStandby, { prefix: "load/" })).toEqual(records);
});

test("a program of the library learns of the fence before its lock goes to another", async () => {
  await using sites = new Sites();
  const { atSource, atStandby } = await sites.start();
  const lock = await atSource.lock("job", { ttlMs: 5_000 });
  const waiter = refusalOf(atSource.lock("job", { ttlMs: 5_000, waitMs: Infinity }));
  await until("the waiter has joined", async () => (await atSource.count({ prefix: "job/" })) === 2);
  using watch = atSource.watch({ key: "k" });
  const started = await watch.started;
  await atStandby.standby.promote();
  await expect(Array.fromAsync(watch)).rejects.toMatchObject({ code: "ErrFenced" });
  expect(await waiter).toBe("ErrFenced");
  expect(await refusalOf(atSource.get("k"))).toBe("ErrFenced");
  expect(await refusalOf(atSource.put("k", "v", { whileHeld: lock }))).toBe("ErrFenced");
  const next = await atStandby.lock("job", { waitMs: Infinity });
  expect(lock.signal.reason).toMatchObject({
    code: "LeaseLost",
    message: expect.stringContaining(sites.standby.endpoints),
  });
  expect(next.fence).toBeGreaterThan(lock.fence);
  await atStandby.put("k", "v");
  using resumed = atStandby.watch({ key: "k", from: started + 1 });
  expect((await resumed[Symbol.asyncIterator]().next()).value.events).toHaveLength(1);
});

test("a client of etcd's API that is led to the new primary keeps its watch and its lock", async () => {
  await using sites = new Sites({ etcd: {} });
  const { source, standby } = sites;
  await sites.start();
  using before = new GrpcClient(source.etcdAddress(0));
  using after = new GrpcClient(standby.etcdAddress(0));
  await before.call("LeaseGrant", { ID: 7n, TTL: 600n });
  const { key } = await before.call("Lock", { name: "job", lease: 7n });
  const watch = await before.watch({ key: "k" });
  await before.call("Put", { key: "k", value: "1" });
  const [{ kv }] = (await watch.response(1)).events;
  expect(await promote(standby)).toMatchObject({ code: 0 });
  // A client resumes after Unavailable, and gives up after a response that cancels.
  expect(await watch.ended).toMatchObject({ code: 14 });
  expect(watch.responses.some(({ canceled }) => canceled)).toBe(false);
  const refusal = await fetch(`${source.etcdUrls[0]}/v3/kv/put`, { method: "POST", body: '{"key": "aw=="}' });
  expect(await refusal.json()).toMatchObject({
    code: 14,
    message: expect.stringContaining(standby.endpoints),
  });

  await after.call("Put", { key: "k", value: "2" });
  const resumed = await after.watch({ key: "k", startRevision: kv.modRevision + 1n });
  expect((await resumed.response(1)).events.map(({ kv }) => textOf(kv.value))).toEqual(["2"]);
  expect(await after.call("LeaseKeepAlive", { ID: 7n })).toMatchObject({ TTL: 600n });
  await after.call("LeaseGrant", { ID: 8n, TTL: 600n });
  const rival = after.open("Lock", { name: "job", lease: 8n });
  rival.stream.end();
  await until(
    "the rival waits",
    async () => (await after.call("Range", { key: "job/", rangeEnd: "job0" })).count === 2n,
  );
  expect(rival.responses).toEqual([]);
  await after.call("Unlock", { key });
  expect(await rival.ended).toMatchObject({ code: 0 });
});

test("a timeout and Ctrl-C say how to go on, and after --abort only the source takes writes", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  using link = new Link(standby, source);
  const { atSource, atStandby } = await sites.start();
  const args = ["-e", standby.endpoints, "standby", "promote"];
  for (const [flags, code] of [
    [["--timeout", "3s"], 5],
    [[], 130],
  ]) {
    const terminal = new Terminal([...args, ...flags], standby.directory);
    await terminal.see("[y/N]");
    link.cutAtFence(standby.endpoints);
    terminal.press("y\r");
    await awaitRole(source, "the fence", ({ role }) => role === "fenced");
    if (code === 130) terminal.press("\x03");
    await terminal.see("--abort");
    expect(await terminal.ended()).toBe(code);
    expect(await promote(standby, "--abort")).toMatchObject(says(5, "may still be fenced"));
    expect(await refusalOf(atSource.put("k", "v"))).toBe("ErrFenced");
    link.isCut = false;
    await until(
      "the fence is lifted",
      async () => (await refusalOf(atSource.put("k", `${code}`))) === "none",
    );
    expect(await refusalOf(atStandby.put("k", "v"))).toBe("ErrStandby");
    expect(await atStandby.get("k")).toBe(`${code}`);
  }
});

test("with the link cut after the fence, a repeated promote says that it is under way, and that is true", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  using link = new Link(standby, source);
  await sites.start();
  link.cutAtFence(standby.endpoints);
  const abandoned = new AbortController();
  const first = standby.client(patient).standby.promote({ signal: abandoned.signal });
  await awaitRole(source, "the fence", ({ role }) => role === "fenced");
  abandoned.abort();
  await expect(first).rejects.toMatchObject({ outcome: "unknown" });
  const repeated = await promote(standby, "--timeout", "15s");
  expect(repeated).toMatchObject(says(5, "--abort"));
  expect(repeated.stderr).not.toContain("--force");
  expect(await standby.cli(["health"])).toMatchObject(prints(1, "A promotion is under way"));
  link.isCut = false;
  await awaitRole(standby, "the promotion", ({ role }) => role === "primary");
});

test("--force tells what is lost, and an old primary that comes back raises the alarm", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const url = withHttp(standby);
  const { atSource, atStandby } = await sites.start();
  const revision = await atSource.put("last", "1");
  await atStandby.get("last");
  await killAll(source);
  expect(await promote(standby)).toMatchObject(says(4, "--force"));
  const told = `last revision here is ${revision}\\. Up to \\d.* of writes may be lost[^]*two holders[^]*promoted`;
  expect(await promote(standby, "--force")).toMatchObject(prints(0, told));
  expect(await atStandby.get("last")).toBe("1");
  expect(await atStandby.put("new", "1")).toBeGreaterThan(revision + 2 ** 31);
  await expect(Array.fromAsync(atStandby.watch({ key: "k", from: revision + 1 }))).rejects.toMatchObject({
    code: "ErrCompacted",
  });

  startAll(source);
  expect(await awaitTrouble(standby, "two primaries")).toContain(source.endpoints);
  expect(await metricOf(url, 'standby_trouble{kind="two primaries"}')).toBe(1);
  expect(await standby.cli(["health"])).toMatchObject({ code: 1 });
  await wipe(source);
  expect(await standby.cli(["standby", "detach"])).toMatchObject(prints(0, "^detached\n$"));
  expect(await standby.cli(["health", "--wait", "10s"])).toMatchObject({ code: 0 });
  nameSource(source, standby);
  startAll(source);
  await awaitFollowing(source);
  expect(await source.client(patient).get("new")).toBe("1");
});

test("a fenced cluster whose successor is lost is promoted by force", async () => {
  await using sites = new Sites();
  const { atSource, atStandby } = await sites.start();
  await atStandby.standby.promote();
  await killAll(sites.standby);
  expect(await promote(sites.source)).toMatchObject(says(4, "--force"));
  expect(await promote(sites.source, "--force")).toMatchObject(
    prints(0, "the successor has written since is lost"),
  );
  await atSource.put("k", "v");
  expect(await atSource.get("seeded")).toBe("1");
});

test("of two standbys that are promoted at once, at most one becomes a primary", async () => {
  await using sites = new Sites();
  await using second = new Cluster({ nodes: 1 });
  nameSource(second, sites.source);
  const { atSource, atStandby } = await sites.start();
  startAll(second);
  await awaitFollowing(second);
  const standbys = [atStandby, second.client(patient)];
  const plans = await Promise.all(standbys.map(({ standby }) => standby.plan()));
  const results = await Promise.allSettled(
    standbys.map(({ standby }, at) => standby.promote({ epoch: plans[at].epoch })),
  );
  const failures = results.flatMap(({ reason }) => reason ?? []);
  expect(failures.length).toBeGreaterThan(0);
  for (const failure of failures)
    expect(failure).toMatchObject({
      code: "ErrStandby",
      message: expect.stringMatching(/taken over|another standby/),
    });
  const takers = () => Promise.all([atSource, ...standbys].map((client) => refusalOf(client.put("k", "v"))));
  const found = await until("a primary", () => takers().then((codes) => codes.includes("none") && codes));
  expect(found.filter((code) => code === "none")).toHaveLength(1);
});

test("a primary that has kept serving fences itself when the partition of a failover heals", async () => {
  await using pair = await startPair();
  expect(await promoteBehindCut(pair)).toMatchObject(prints(0, /This is a failover.*--drill/));
  expect(await awaitTrouble(pair.source, "halted")).toContain("has fenced itself");
  await expect(pair.atSource.put("k", "old")).rejects.toMatchObject({ code: "ErrFenced" });
  await pair.atStandby.put("k", "new");
});
