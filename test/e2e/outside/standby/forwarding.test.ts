import { afterAll, expect, test } from "bun:test";
import { Prng } from "../../../../src/env/prng.ts";
import { TestCa } from "../../../support/certificates.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { failureOf, prefix, textOf } from "../../etcd/clients.ts";
import { startProxied } from "../../proxied-cluster.ts";
import { startGrpcProxy } from "./grpc-proxy.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, postTo, quick, recordAt } from "./standbys.ts";

// Goal: clients of a forwarding standby and of its etcd see one store, and those of the standby notice no promotion.

afterAll(cleanUp);

const forwarding = { standby: { forward: true }, timings: patient };
const countOf = async (client, name) =>
  Number((await client.call("Range", { ...prefix(name), countOnly: true })).count);

test("writes, leases, locks and elections go to etcd, and are answered as kvraft", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await EtcdStandby.of(etcd, { ...forwarding, nodes: 3 });
  const [there, ...members] = [etcd.client(), ...[0, 1, 2].map((index) => standby.grpc(index))];
  for (const [at, here] of members.entries()) {
    const { header } = await here.call("Put", { key: "k", value: `${at}` });
    expect(header).toEqual((await here.call("Status")).header);
    expect(await recordAt(here, "k", { serializable: true })).toEqual(await recordAt(there, "k"));
    await there.call("Put", { key: "k", value: "direct" });
    expect(textOf((await recordAt(here, "k")).value)).toBe("direct");
  }
  const [here] = members;
  const { ID, TTL } = await here.call("LeaseGrant", { TTL: 60 });
  const txn = await here.call("Txn", {
    compare: [{ key: "absent", target: 1 }],
    success: [{ requestPut: { key: "k", lease: ID, prevKv: true } }, { requestRange: { key: "k" } }],
  });
  expect(txn).toMatchObject({
    succeeded: true,
    responses: [{}, { responseRange: { kvs: [{ lease: ID }] } }],
  });
  expect(txn.responses[1].responseRange.header.clusterId).toBe(0n);
  expect((await here.call("LeaseKeepAlive", { ID })).TTL).toBe(TTL);
  expect((await here.call("LeaseTimeToLive", { ID, keys: true })).keys.map(textOf)).toEqual(["k"]);
  expect((await here.call("LeaseLeases")).leases).toEqual([{ ID }]);
  await expect(here.call("Put", { key: "k", lease: 5 })).rejects.toMatchObject({ code: 5 });

  // etcd's own Lock service and ours share the queue.
  const other = (await there.call("LeaseGrant", { TTL: 60 })).ID;
  const held = await there.call("Lock", { name: "l", lease: other });
  const [waiter, quitter] = [ID, 0].map((lease) => here.open("Lock", { name: "l", lease }));
  for (const { stream } of [waiter, quitter]) stream.end();
  await until("both wait", async () => (await countOf(there, "l")) === 3);
  quitter.stream.cancel();
  await until("one has left", async () => (await countOf(there, "l")) === 2);
  expect(waiter.responses).toEqual([]);
  await there.call("Unlock", { key: held.key });
  await here.call("Unlock", { key: (await waiter.response(0)).key });
  const { leader } = await here.call("Campaign", { name: "e", lease: ID, value: "first" });
  await here.call("Proclaim", { leader, value: "second" });
  expect(textOf((await there.call("Leader", { name: "e" })).kv.value)).toBe("second");
  await here.call("Resign", { leader });
  expect(await failureOf(here.call("Proclaim", { leader }))).toBe("election: not leader");
  expect([await countOf(there, "l"), await countOf(there, "e")]).toEqual([0, 0]);

  await here.call("LeaseRevoke", { ID });
  expect(await recordAt(here, "k", { serializable: true })).toBeUndefined();
  expect((await here.call("LeaseKeepAlive", { ID })).TTL).toBe(0n);
  await here.call("Compact", { revision: 3 });
  expect(await failureOf(recordAt(here, "k", { revision: 2, serializable: true }))).toContain("compacted");
  await there.call("Compact", { revision: 4 });
  expect(await failureOf(recordAt(here, "k", { revision: 3 }))).toContain("compacted");

  const long = await here.call("LeaseGrant", { TTL: 9e9 });
  const { grantedTTL } = await there.call("LeaseTimeToLive", { ID: long.ID });
  expect([long.TTL, grantedTTL]).toEqual(Array(2).fill(3653n * 86_400n));

  // etcd would take these, and the standby could not follow.
  expect(await failureOf(here.call("Put", { key: "k".repeat(70_000) }))).toContain("limits.keyBytes");
  expect(await failureOf(here.call("UserAdd", { name: "u" }))).toContain("This cluster is a standby");

  await etcd.kill(0);
  expect(await postTo(standby.etcdUrls[0], "kv/put", { key: btoa("away") })).toMatchObject({ code: 14 });
  const waiting = members[1].call("Put", { key: "back" });
  etcd.restart(0);
  await waiting;
  expect([await recordAt(there, "away"), await recordAt(there, "back")]).toEqual([
    undefined,
    expect.anything(),
  ]);
});

test("no caller becomes the user of the standby's certificate when etcd turns users on", async () => {
  const ca = await TestCa.make(temporaryDirectory());
  const tls = await ca.server(["root", "localhost", "127.0.0.1"]);
  await using etcd = await RealEtcd.start({ tls, flags: quick });
  await using standby = await EtcdStandby.of(etcd, forwarding);
  const [root, guest] = [etcd.client(), await ca.client("guest")];
  await standby.grpc(0, guest).call("Put", { key: "before" });
  await root.call("UserAdd", { name: "root", password: "pw-root" });
  await root.call("UserGrantRole", { user: "root", role: "root" });
  await root.call("AuthEnable");
  const { message } = await postTo(standby.etcdUrls[0], "kv/put", { key: btoa("after") }, guest);
  expect(message).toContain("etcd has authentication enabled");
  expect(await recordAt(root, "after")).toBeUndefined();
});

test("clients of kvraft notice no promotion, and a forgotten client of etcd keeps its lock until the detach", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await EtcdStandby.of(etcd, { ...forwarding, nodes: 3 });
  const [forgotten, ...members] = [etcd.client(), ...[0, 1, 2].map((index) => standby.grpc(index))];
  const watches = await Promise.all(members.map((client) => client.watch(prefix("count"))));
  const [theirs, ours] = [
    await forgotten.call("LeaseGrant", { TTL: 5 }),
    await members[0].call("LeaseGrant", { TTL: 5 }),
  ];
  await forgotten.call("Lock", { name: "l", lease: theirs.ID });
  const waiter = members[1].open("Lock", { name: "l", lease: ours.ID });
  waiter.stream.end();
  const renewals = [forgotten, members[2]].map((client) => client.open("LeaseKeepAlive"));
  const renewing = setInterval(() => {
    for (const [at, { ID }] of [theirs, ours].entries()) renewals[at].stream.write({ ID });
  }, 20);
  using _ = { [Symbol.dispose]: () => clearInterval(renewing) };

  // A put that is done twice raises the version twice.
  const counts = Array(9).fill(0);
  let goal = Infinity;
  const total = () => counts.reduce((sum, count) => sum + count);
  const writers = Promise.all(
    counts.map(async (_, at) => {
      while (total() < goal) {
        const { prevKv } = await members[at % 3].call("Put", { key: `count/${at}`, prevKv: true });
        expect(Number(prevKv?.version ?? 0)).toBe(counts[at]++);
        const read = await recordAt(members[(at + 1) % 3], `count/${at}`);
        expect(Number(read.version)).toBe(counts[at]);
      }
    }),
  );
  await Promise.race([writers, until("writes are forwarded", () => total() > 100)]);
  const said = await standby.standby("promote --yes");
  expect(said).toContain("alarm disarm");
  goal = total() + 100;
  await writers;
  const atEtcd = (await forgotten.call("Range", prefix("count"))).kvs.reduce(
    (sum, { version }) => sum + Number(version),
    0,
  );
  expect([atEtcd > 100, atEtcd < total()]).toEqual([true, true]);
  for (const watch of watches) {
    await watch.until("the watch has all events", () => watch.events().length >= total());
    const revisions = watch.events().map(({ kv }) => Number(kv.modRevision));
    expect(revisions).toEqual([...new Set(revisions)].sort((one, other) => one - other));
    expect([revisions.length, new Set(watch.responses.map(({ header }) => header.clusterId)).size]).toEqual([
      total(),
      1,
    ]);
  }

  expect(await failureOf(forgotten.call("Put", { key: "late" }))).toBe("etcdserver: corrupt cluster");
  await Bun.sleep(6_000);
  expect([renewals[0].responses.at(-1).TTL, waiter.responses]).toEqual([5n, []]);
  expect(await standby.cli(["standby", "detach"])).toMatchObject({
    code: 4,
    stderr: expect.stringContaining("still answers"),
  });
  await etcd.kill(0);
  await standby.standby("detach");
  await waiter.response(0);
  expect([renewals[1].status, new Set(renewals[1].responses.map(({ TTL }) => TTL))]).toEqual([
    undefined,
    new Set([5n]),
  ]);
});

test("an abort lifts the fence, and a write that has waited goes to etcd", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  // A promotion cannot end while the standby gets no list of leases.
  await using proxy = await startGrpcProxy(etcd.addresses[0]);
  await using standby = await EtcdStandby.of({ urls: [proxy.url] }, forwarding);
  const here = standby.grpc();
  proxy.holds = (path) =>
    path.endsWith("/LeaseLeases") && proxy.paths.some((each) => each.endsWith("/Alarm"));
  const promotion = standby.cli(["standby", "promote", "--yes"]);
  await until("etcd is fenced", async () => (await etcd.ctl("alarm list")).includes("CORRUPT"));
  const write = here.call("Put", { key: "k" });
  await until("the fence has refused the write", () => etcd.logOf(0).includes("corrupt cluster"));
  await standby.standby("promote --abort");
  await write;
  proxy.holds = () => false;
  expect([await etcd.ctl("alarm list"), (await promotion).code]).toEqual(["", 4]);
  expect(await recordAt(etcd.client(), "k")).toMatchObject({ version: 1n });
});

test("a write whose answer is lost is not repeated", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using proxy = await startGrpcProxy(etcd.addresses[0]);
  await using standby = await EtcdStandby.of({ urls: [proxy.url] }, forwarding);
  const here = standby.grpc();
  proxy.cutsAnswer = (path) => path.endsWith("/Put");
  expect(await failureOf(here.call("Put", { key: "k" }))).toBe("etcdserver: request timed out");
  expect(await recordAt(here, "k")).toMatchObject({ version: 1n });
});

test("while the standby is behind, it answers no write, and lets no compaction overtake it", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using proxy = await startGrpcProxy(etcd.addresses[0]);
  await using standby = await EtcdStandby.of({ urls: [proxy.url] }, forwarding);
  const [there, here] = [etcd.client(), standby.grpc()];
  await here.call("Put", { key: "k" });
  // A new watch would bring the events, too.
  proxy.holds = (path) => path.endsWith("/Watch");
  const release = proxy.delayWatches();
  here.headers = { "grpc-timeout": "500m" };
  expect(await failureOf(here.call("Put", { key: "k" }))).toBe("etcdserver: request timed out");
  const { modRevision: revision } = await until("etcd has the write", async () => {
    const record = await recordAt(there, "k");
    return record.version === 2n && record;
  });
  expect(await failureOf(here.call("Compact", { revision }))).toBe("etcdserver: request timed out");
  expect(proxy.paths).not.toContain("/etcdserverpb.KV/Compact");
  proxy.holds = () => false;
  release();
  here.headers = {};
  await here.call("Compact", { revision });
});

test("a member that has missed the promotion renews no lease at the fenced etcd", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  // The member still believes in its leader when it is asked.
  const timings = { heartbeat: "100ms", electionMin: "20s", electionMax: "30s" };
  await using standby = new EtcdStandby(etcd, { ...forwarding, nodes: 3, timings });
  const links = await startProxied(standby, new Prng(1));
  const leader = await standby.awaitVoters();
  const member = standby.grpc((leader + 1) % 3);
  const { ID } = await member.call("LeaseGrant", { TTL: 60 });
  await member.call("LeaseKeepAlive", { ID });
  links.setCut((leader + 1) % 3, true);
  expect(await standby.cli(["-e", standby.address(leader), "standby", "promote", "--yes"])).toMatchObject({
    code: 0,
  });
  member.headers = { "grpc-timeout": "1S" };
  expect(await failureOf(member.call("LeaseKeepAlive", { ID }))).toMatch(/deadline|timed out/);
  expect((await etcd.client().call("LeaseKeepAlive", { ID })).TTL).toBe(60n);
});

test("a call without a span passes its trace context on, unless that is no valid header", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using proxy = await startGrpcProxy(new URL(etcd.urls[0]).host);
  await using standby = await EtcdStandby.of({ urls: [proxy.url] }, forwarding);
  const here = standby.grpc();
  const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00";
  here.headers = { traceparent, tracestate: "a=1" };
  await here.call("Put", { key: "k" });
  expect(proxy.lastHeaders.get("/etcdserverpb.KV/Put")).toMatchObject(here.headers);
  const request = { method: "POST", headers: { traceparent, tracestate: "a=\xe9" }, body: '{"key":"aw=="}' };
  expect((await fetch(`${standby.etcdUrls[0]}/v3/kv/put`, request)).status).toBe(200);
  expect(proxy.lastHeaders.get("/etcdserverpb.KV/Put").tracestate).toBeUndefined();
});
