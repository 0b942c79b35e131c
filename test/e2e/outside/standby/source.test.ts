import { afterAll, expect, test } from "bun:test";
import { TestCa } from "../../../support/certificates.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { prefix, textOf } from "../../etcd/clients.ts";
import { newPath, olderReleases } from "../etcd-snapshots.ts";
import { Copy } from "./copy.ts";
import { RealEtcd } from "./real-etcd.ts";
import { quick } from "./standbys.ts";

// Goal: the source of a standby tells all of a real etcd and nothing else, whatever happens to that etcd.

afterAll(cleanUp);

const attempt = "f000000000000001";

const put = (key, value = "v") => ({ requestPut: { key, value } });
const remove = (key, rangeEnd = "") => ({ requestDeleteRange: { key, rangeEnd } });

for (const version of [undefined, "debian", ...olderReleases]) {
  const name = `etcd ${version ?? "3.7"}`;

  test(`${name}: keys, leases and compactions arrive, and a fence completes them`, async () => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    const client = etcd.client();
    // A new etcd may report this version for four seconds, and the standby then needs other calls to learn the real one.
    await until(
      "etcd has set its storage version",
      async () => (await client.call("Status", {})).storageVersion !== "3.5.0",
    );
    await client.call("Txn", { success: [put("b"), put("a")] });
    using copy = new Copy(etcd);
    await copy.seed();
    await client.call("LeaseGrant", { ID: 1, TTL: 100 });
    await client.call("LeaseGrant", { ID: -2n, TTL: 200 });
    await client.call("LeaseGrant", { ID: 3, TTL: 300 });
    await client.call("Put", { key: "leased", value: Buffer.alloc(1_000_000), lease: 3 });
    await client.call("Txn", { success: [put("twice"), remove("tw", "\0")] });
    await client.call("Txn", { success: [remove("b", "\0"), put("b", "again")] });
    const { header } = await client.call("Put", { key: "leased", lease: 3 });
    await copy.isEqual();
    await client.call("LeaseRevoke", { ID: 3 });
    await client.call("Compact", { revision: header.revision });
    await until("the compaction is known", () => copy.current.compactRevision === Number(header.revision));
    const leases = { "0000000000000001": 100_000, fffffffffffffffe: 200_000 };
    await until("the leases are known", () => Bun.deepEquals(Object.fromEntries(copy.leases), leases));
    const reads = ["Range", "Status", "Snapshot", "Watch", "LeaseLeases", "LeaseTimeToLive"];
    const lists = ["UserList", "RoleList"];
    const ofUsers = { debian: lists, "3.5.37": ["Downgrade", ...lists] }[version] ?? ["AuthStatus"];
    expect(new Set(copy.calls)).toEqual(new Set([...reads, ...ofUsers]));

    await client.call("LeaseRevoke", { ID: 1 });
    await client.call("LeaseGrant", { ID: 1, TTL: 111 });
    await client.call("UserAdd", { name: "late", password: "pw" });
    await client.call("Put", { key: "last" });
    await copy.source.fence(attempt, undefined, copy.start.clusterId);
    await until("the fence is named", () => copy.current.fences.length > 0);
    expect(copy.current).toMatchObject({ role: "fenced", fences: [attempt] });
    expect(Object.fromEntries(copy.leases)).toEqual({ ...leases, "0000000000000001": 111_000 });
    expect([copy.keys.has("last"), copy.user("late")?.hash]).toEqual([true, expect.stringMatching(/^\$2/)]);
    await expect(client.call("Put", { key: "refused" })).rejects.toThrow("corrupt cluster");
    expect(await copy.source.present()).toMatchObject({ role: "fenced", fences: [attempt] });

    await copy.source.lift("0000000000000007");
    expect((await copy.source.describe()).fences).toEqual([attempt]);
    await copy.source.lift(attempt);
    await client.call("Put", { key: "taken" });
    await copy.isEqual();
    expect(copy.current).toMatchObject({ role: "primary", fences: [] });
  });

  test(`${name}: a feed resumes at the compacted revision, and halts behind it`, async () => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    const client = etcd.client();
    using copy = new Copy(etcd);
    await copy.seed();
    const compact = ({ header }) => client.call("Compact", { revision: header.revision, physical: true });
    for (const success of [[put("a"), put("b")], [remove("a")], [remove("b"), put("c")]]) {
      const last = await client.call("Txn", { success });
      await copy.caughtUp();
      copy.stop();
      await compact(last);
      copy.follow();
      await copy.isEqual();
    }
    copy.stop();
    await compact(await client.call("DeleteRange", { key: "c" }));
    copy.follow();
    await expect(copy.caughtUp()).rejects.toMatchObject({
      trouble: { kind: "diverged", text: expect.stringContaining("compacted its history up to revision 5") },
    });
  });

  test(`${name}: users arrive by name, and an expired token is replaced`, async () => {
    await using etcd = await RealEtcd.start({ version, flags: [...quick, "--auth-token-ttl=1"] });
    const client = etcd.client();
    using stranger = new Copy(etcd);
    using copy = new Copy(etcd, { user: "root" });
    await copy.seed();
    await client.enableUsers("mia");
    await until("users are on", () => copy.users.some(({ isEnabled }) => isEnabled));
    await expect(stranger.source.describe()).rejects.toMatchObject({
      trouble: { kind: "halted", text: expect.stringContaining("set standby.user") },
    });
    const [mia, root] = [copy.user("mia"), copy.user("root")];
    copy.stop();
    await Bun.sleep(2_500);
    client.headers = {};
    await client.logIn("root");
    await client.call("UserChangePassword", { name: "mia", password: "another" });
    await client.call("UserAdd", { name: "ada", password: "pw" });
    copy.follow();
    await copy.source.fence(attempt, undefined, copy.start.clusterId);
    await until("the fence is named", () => copy.current.fences.length > 0);
    expect([copy.user("ada"), copy.user("mia"), copy.user("root")]).toMatchObject([
      { principal: 3 },
      { principal: mia.principal, generation: mia.generation + 1, roles: ["app"] },
      root,
    ]);
  });
}

test("a feed goes on through an election, a cut, a pause, a defragmentation and a restart, with mutual TLS", async () => {
  const ca = await TestCa.make(temporaryDirectory());
  await using etcd = await RealEtcd.start({
    size: 3,
    tls: await ca.server(["root", "localhost", "127.0.0.1"]),
  });
  using copy = new Copy(etcd);
  await copy.seed();
  let count = 0;
  const write = async (index) => {
    const client = etcd.client(index);
    // etcd waits for seconds before it fails a write that it has passed to a lost leader.
    const attempt = () =>
      Promise.race([client.call("Put", { key: `k${count++}` }).catch(() => {}), Bun.sleep(500)]);
    for (let done = 0; done < 20; done++) await until("a write is taken", attempt);
    await copy.isEqual();
  };
  const faults = [
    [(index) => etcd.cutOff(index), () => etcd.cutOff()],
    [(index) => etcd.signal(index, "SIGSTOP"), (index) => etcd.signal(index, "SIGCONT")],
    [(index) => etcd.kill(index), (index) => etcd.restart(index)],
    [(index) => etcd.kill(index, "SIGTERM"), (index) => etcd.restart(index)],
    [() => etcd.ctl("defrag"), () => {}],
  ];
  for (const [begin, end] of faults) {
    const index = await copy.source.members.ask(async ({ name }) => etcd.addresses.indexOf(name));
    await begin(index);
    await write((index + 1) % 3);
    end(index);
    await etcd.awaitHealthy();
  }

  using forged = new Copy(etcd, {
    tls: { ...(await (await TestCa.make(temporaryDirectory())).client("root")), ca: ca.ca },
  });
  using plain = new Copy(etcd, { tls: undefined });
  using trusting = new Copy(etcd, { tls: { ...etcd.tls, ca: (await TestCa.make(temporaryDirectory())).ca } });
  const failures = [forged, plain, trusting].map(({ source }) =>
    source.describe().catch(({ trouble }) => `${trouble.kind}: ${trouble.text}`),
  );
  expect(await Promise.all(failures)).toEqual(
    ["accepts the certificate", "a port for clients without TLS", "not signed by a trusted CA"].map((text) =>
      expect.stringContaining(text),
    ),
  );
  expect([await failures[0], await failures[2]]).toEqual(Array(2).fill(expect.stringMatching(/^halted/)));
});

test("a silent watch is not called current, and is replaced", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = new Copy(etcd);
  await copy.seed();
  copy.muted = "Watch";
  await etcd.client().call("Put", { key: "unseen" });
  const [writtenMs, watches] = [
    performance.now(),
    () => copy.calls.filter((name) => name === "Watch").length,
  ];
  const before = watches();
  await until("another watch begins", () => watches() > before);
  expect(copy.current.atMs).toBeLessThan(writtenMs);
  copy.muted = undefined;
  await copy.isEqual();
});

test("no key and no linearizable read outruns a revocation", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const client = etcd.client();
  await client.enableUsers("mia");
  using copy = new Copy(etcd, { user: "root" });
  await copy.seed();
  const { promise, resolve } = Promise.withResolvers();
  copy.snapshotsEnd = promise;
  await client.call("UserRevokeRole", { name: "mia", role: "app" });
  await client.call("Put", { key: "app/secret" });
  await expect(copy.source.present()).rejects.toThrow("etcd's users have changed");
  expect([copy.keys.has("app/secret"), copy.source.warnings]).toEqual([false, []]);
  resolve();
  await copy.isEqual();
  await copy.source.present();
  expect(copy.user("mia").roles).toEqual([]);
});

test("the feed of a seed passes no key that follows a revocation", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const client = etcd.client();
  await client.enableUsers("mia");
  using copy = new Copy(etcd, { user: "root" });
  const [feed, keys] = [copy.source.openFeed(undefined, { users: () => undefined }), []];
  const read = async () => {
    const { changes } = await feed.next();
    return keys.push(...changes.flatMap(({ key }) => (key === undefined ? [] : textOf(key)))) > 0;
  };
  await read();
  await client.call("Put", { key: "app/before" });
  await until("a key arrives", read);
  await client.call("UserRevokeRole", { name: "mia", role: "app" });
  await client.call("Put", { key: "app/secret" });
  const { users } = copy.source;
  await until(
    "the change is found",
    async () => (await read()) && users.state.stamp > users.stateOfSeed.stamp,
  );
  await read();
  expect(keys).toEqual(["app/before"]);
});

test("etcd 3.4 with authentication is named in a warning, and a deleted user is still noticed", async () => {
  await using etcd = await RealEtcd.start({ version: "debian", flags: quick });
  const client = etcd.client();
  await client.enableUsers("mia");
  using copy = new Copy(etcd, { user: "root" });
  await copy.seed();
  expect(copy.source.warnings).toEqual([expect.stringContaining("etcd before 3.5 does not tell")]);
  await client.call("UserDelete", { name: "mia" });
  await until("the user is gone", () => copy.user("mia") === undefined);
});

test.each([undefined, "debian", ...olderReleases])(
  "users that kvraft cannot hold block only the promotion while authentication is disabled, with etcd %p",
  async (version) => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    const client = etcd.client();
    await client.call("RoleAdd", { name: "admin" });
    using copy = new Copy(etcd);
    await copy.seed();
    await client.call("Put", { key: "followed" });
    await copy.isEqual();
    const text = await until("the obstacle is known", () => copy.source.obstacle);
    expect(text).toContain("a role named admin");
    const { clusterId } = copy.start;
    await expect(copy.source.fence(attempt, undefined, clusterId)).rejects.toThrow(text);
    expect((await copy.source.describe()).fences).toEqual([]);
    copy.stop();

    using next = new Copy(etcd);
    next.start = copy.start;
    next.follow();
    await until("another leader finds the obstacle", () => next.source.obstacle);
    await next.source.oldEtcd.raise(attempt, clusterId);
    expect((await until("the feed halts", () => next.failure)).trouble).toEqual({ kind: "halted", text });
    expect(next.batches.flatMap(({ current }) => current?.fences ?? [])).toEqual([]);
    await next.source.lift(attempt);
    await client.call("RoleDelete", { role: "admin" });
    next.follow();
    await until("the obstacle is gone", () => next.source.obstacle === undefined);
  },
);

test("with authentication, such users halt the feed, which fetches no more snapshots until they change", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const client = etcd.client();
  await client.enableUsers("mia");
  using copy = new Copy(etcd, { user: "root" });
  await copy.seed();
  await client.call("RoleAdd", { name: "admin" });
  for (let round = 0; round < 3; round++, copy.follow()) {
    const { trouble } = await until("the feed halts", () => copy.failure);
    expect(trouble).toEqual({ kind: "halted", text: expect.stringContaining("a role named admin") });
  }
  await until("the feed halts", () => copy.failure);
  expect(copy.count("Snapshot")).toBe(2);
  await client.call("RoleDelete", { role: "admin" });
  copy.follow();
  await copy.caughtUp();
});

test("etcd's alarm NOSPACE is a warning, unless it belongs to a fence", async () => {
  await using etcd = await RealEtcd.start({ version: "debian", flags: quick });
  using copy = new Copy(etcd);
  await copy.seed();
  const alarm = (action, memberID) => etcd.client().call("Alarm", { action, memberID, alarm: 1 });
  await alarm(1, 7n);
  await until("the warning shows", () => copy.source.warnings[0]?.includes("NOSPACE"));
  await copy.source.fence(attempt, undefined, copy.start.clusterId);
  await until("the fence is named", () => copy.current.fences.length > 0);
  expect(copy.source.warnings).toEqual([]);
  await alarm(2, 7n);
  await copy.source.lift(attempt);
  await alarm(1, BigInt(`0x${attempt}`));
  await until(
    "only that alarm is left",
    () => copy.current.role === "primary" && copy.current.spaceAlarms[0] === attempt,
  );
  expect(copy.source.warnings).toEqual([]);
});

test("the fence of a second attempt stands when that of the first is lifted late", async () => {
  await using etcd = await RealEtcd.start({ version: "debian", flags: quick });
  using copy = new Copy(etcd);
  const { clusterId } = await copy.source.describe();
  const attempts = ["00000000000000a1", "00000000000000a2"];
  for (const attempt of attempts) await copy.source.fence(attempt, undefined, clusterId);
  await copy.source.lift(attempts[0]);
  await expect(etcd.client().call("Put", { key: "k" })).rejects.toMatchObject({ code: 15 });
});

test("following an idle etcd adds nothing to its log", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  using copy = new Copy(etcd);
  await copy.seed();
  const client = etcd.client();
  const { raftIndex } = await client.call("Status");
  await until("three more surveys", () => copy.calls.filter((name) => name === "LeaseLeases").length >= 4);
  expect((await client.call("Status")).raftIndex).toBe(raftIndex);
});

test("a long deletion comes in parts, and only the last has a position", async () => {
  await using etcd = await RealEtcd.start({ flags: [...quick, "--max-txn-ops=1000"] });
  const client = etcd.client();
  for (let group = 0; group < 30; group++)
    await client.call("Txn", { success: Array.from({ length: 1000 }, (_, at) => put(`k/${group}/${at}`)) });
  using copy = new Copy(etcd);
  await copy.seed();
  expect(copy.keys.size).toBe(30_000);
  await client.call("DeleteRange", prefix("k"));
  await copy.isEqual();
  const parts = copy.batches.filter(({ changes }) => changes > 100);
  expect(parts.map(({ position }) => position !== undefined)).toEqual([false, false, false, true]);
});

test("a restored etcd halts the feed, also when it has passed the standby", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const [client, snapshot] = [etcd.client(), newPath()];
  await client.call("Put", { key: "k", value: "saved" });
  await etcd.ctl(`snapshot save ${snapshot}`);
  using copy = new Copy(etcd);
  await copy.seed();
  await client.call("Put", { key: "k", value: "lost" });
  // A grant makes an entry in the log, and no revision.
  for (let count = 0; count < 50; count++) await client.call("LeaseGrant", { TTL: 600 });
  await until("the position has these entries", () => copy.start.position.index > 50);
  await etcd.restore(snapshot);
  const halts = (why) =>
    expect(copy.caughtUp()).rejects.toMatchObject({
      trouble: { kind: "diverged", text: expect.stringContaining(why) },
    });
  await halts("revision has fallen from 3 to 2");
  await client.call("Put", { key: "k", value: "other" });
  copy.follow();
  await halts("Raft index has fallen");
  for (let count = 0; count < copy.start.position.index; count++) await client.call("Put", { key: "k" });
  copy.follow();
  await halts("revision 3 differs");
  expect(textOf(copy.keys.get("k").value)).toBe("lost");

  await using other = await RealEtcd.start({ flags: quick });
  using misled = new Copy(other);
  misled.start = copy.start;
  misled.follow();
  await expect(misled.caughtUp()).rejects.toThrow(`and the source was ${copy.start.clusterId}`);
});
