import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "./as-etcd.ts";

// Goal: scripts, probes, dashboards and people find what they know from etcd.

afterAll(cleanUp);

/** CONTROL_ETCD names a real etcd, which passes the tests of the probes by GET, the metrics and the defragmentation. */
const plan = (...names) => planMembers(names, { program: process.env.CONTROL_ETCD });
const quick = { "heartbeat-interval": 20, "election-timeout": 200 };
const key = btoa("a");

async function call({ url }, route, body = {}) {
  const request = { method: "POST", body: JSON.stringify(body), keepalive: false };
  return (await fetch(`${url}/v3/${route}`, request)).json();
}

async function page({ url }, path) {
  const response = await fetch(url + path, { keepalive: false });
  return `${response.status} ${await response.text()}`;
}

async function metric(member, name) {
  const line = (await page(member, "/metrics")).split("\n").find((each) => each.startsWith(`${name} `));
  return Number(line?.split(" ")[1]);
}

async function withLearner() {
  const [a, b] = plan("a", "b");
  const first = a.start({ ...quick, "initial-cluster": `a=${a.peerUrl}`, "strict-reconfig-check": false });
  await first.ready();
  const { member } = await call(a, "cluster/member/add", { peerURLs: [b.peerUrl], isLearner: true });
  const startLearner = () => b.start({ ...quick, "initial-cluster-state": "existing", "log-format": "json" });
  const learner = startLearner();
  await learner.ready();
  const stop = () => Promise.all([first.kill(), learner.kill()]);
  return { a, b, first, learner, startLearner, ID: member.ID, [Symbol.asyncDispose]: stop };
}

test("the log says in etcd's words whether a member is connected or removed", async () => {
  await using cluster = await withLearner();
  const { a, learner, ID } = cluster;
  expect(JSON.parse(learner.log().split("\n")[0])).toMatchObject({
    ts: expect.any(String),
    msg: expect.any(String),
  });
  await learner.logs('"msg":"established TCP streaming connection with remote peer');
  await learner.kill();
  await call(a, "cluster/member/remove", { ID });
  await using removed = cluster.startLearner();
  await removed.logs("the member has been permanently removed from the cluster");
  await removed.logs("etcdctl member add");
  expect(removed.log()).not.toMatch(/established TCP|--join/);
});

test("a learner is not ready, and each of etcd's checks can be asked for or excluded", async () => {
  await using cluster = await withLearner();
  const { a, b, first } = cluster;
  expect(await page(b, "/readyz")).toMatch(/^503 .*\[-\]non_learner failed: not supported for learner\n/s);
  expect(await page(a, "/readyz/non_learner?verbose")).toBe("200 [+]non_learner ok\nok\n");
  expect(await Promise.all([a, b].map((each) => metric(each, "etcd_server_is_learner")))).toEqual([0, 1]);
  await first.kill();
  await until("no quorum", async () =>
    (await page(b, "/readyz/linearizable_read")).startsWith("503 [-]linear"),
  );
  for (const path of [
    "/readyz?exclude=linearizable_read&exclude=non_learner",
    "/readyz/serializable_read",
    "/readyz/data_corruption",
    "/livez/serializable_read",
  ])
    await until(path, async () => (await page(b, path)) === "200 ok\n");
  expect(await page(b, "/livez/non_learner")).toStartWith("404");
});

test("/health names a lost leader as etcd does", async () => {
  const [a, b] = plan("a", "b");
  await using first = a.start(quick);
  await using second = b.start(quick);
  await Promise.all([first.ready(), second.ready()]);
  await second.kill();
  await until("no leader", async () => (await metric(a, "etcd_server_has_leader")) === 0);
  expect(await page(a, "/health")).toStartWith('503 {"health":"false","reason":"RAFT NO LEADER"}');
});

test("HAProxy's check with OPTIONS passes once the member serves clients, and gets no CORS headers", async () => {
  const [a, b] = plan("a", "b");
  const probes = `http://127.0.0.1:${freePorts(1)}`;
  const ask = (url) =>
    fetch(url, { method: "OPTIONS", headers: { Origin: "http://page.example" }, keepalive: false });
  const urls = ["/", "/health", "/livez", "/readyz"].map((path) => a.url + path).concat(`${probes}/health`);
  const statuses = async () => (await Promise.all(urls.map(ask))).map(({ status }) => status);
  await using first = a.start({ ...quick, "listen-metrics-urls": probes });
  await until("the ports are open", () => statuses().catch(() => undefined));
  expect(await statuses()).toEqual([503, 503, 200, 503, 503]);
  await using second = b.start(quick);
  await Promise.all([first.ready(), second.ready()]);
  await until("all pass", async () => (await statuses()).every((status) => status === 200));
  for (const url of urls) expect([...(await ask(url)).headers.keys()].join()).not.toContain("access-control");
  await second.kill();
  await until(
    "only the probes of readiness fail",
    async () => `${await statuses()}` === "200,200,200,503,503",
  );
});

test("an empty store has a hash, and the metrics count its changes", async () => {
  const [a] = plan("a");
  await using server = a.start();
  await server.ready();
  expect((await call(a, "maintenance/hashkv")).hash).toBe(1_084_519_789);
  const { ID } = await call(a, "lease/grant", { TTL: 600 });
  await call(a, "kv/put", { key, lease: ID });
  await call(a, "kv/txn", { success: ["b", "c"].map((name) => ({ request_put: { key: btoa(name) } })) });
  await call(a, "lease/revoke", { ID });
  const { header } = await call(a, "kv/range", { key });
  expect(await metric(a, "etcd_mvcc_range_total")).toBe(1);
  await call(a, "kv/compaction", { revision: 3 });
  for (const [name, value] of Object.entries({
    'etcd_cluster_version{cluster_version="3.7"}': 1,
    [`etcd_server_version{server_version="${(await call(a, "maintenance/status")).version}"}`]: 1,
    [`etcd_server_id{server_id="${BigInt(header.member_id).toString(16)}"}`]: 1,
    etcd_mvcc_put_total: 3,
    etcd_mvcc_delete_total: 1,
    etcd_debugging_mvcc_keys_total: 2,
    etcd_debugging_mvcc_current_revision: 4,
    etcd_debugging_mvcc_compact_revision: 3,
    etcd_debugging_lease_granted_total: 1,
    etcd_debugging_lease_revoked_total: 1,
  }))
    expect([name, await metric(a, name)]).toEqual([name, value]);
});

test("a defragmentation frees the space of deleted keys, as the status and the metric show at once", async () => {
  const [a] = plan("a");
  await using server = a.start();
  await server.ready();
  for (let count = 0; count < 20; count++)
    await call(a, "kv/put", { key, value: randomBytes(1e6).toBase64() });
  const { revision } = (await call(a, "kv/deleterange", { key })).header;
  await call(a, "kv/compaction", { revision, physical: true });
  await call(a, "maintenance/defragment");
  expect(await metric(a, "etcd_mvcc_db_total_size_in_bytes")).toBeLessThan(500_000);
  expect(Number((await call(a, "maintenance/status")).dbSize)).toBeLessThan(500_000);
  await server.kill();
  await using again = a.start();
  await again.ready();
  expect((await call(a, "kv/put", { key })).header.revision).toBe("23");
});

test("port 0 gives free ports, also at the next start", async () => {
  const [a] = plan("a");
  const names = [
    "listen-client",
    "advertise-client",
    "listen-peer",
    "initial-advertise-peer",
    "listen-metrics",
  ];
  const flags = Object.fromEntries(names.map((name) => [`${name}-urls`, "http://127.0.0.1:0"]));
  for (const revision of ["2", "3"]) {
    await using server = a.start({ ...flags, "initial-cluster": "a=http://127.0.0.1:0" });
    await until("a start or an error", () => /ready to serve| error /.test(server.log()));
    const [, url] = /etcd address ([^;\s]+)/.exec(server.log());
    expect((await call({ url }, "kv/put", { key })).header.revision).toBe(revision);
  }
});

test("Kubernetes' integration tests get a socket, although they advertise port 0", async () => {
  const [a] = plan("a");
  const socket = `${a.cwd}/etcd.sock`;
  await using server = a.start({
    "listen-client-urls": `unix://${socket}`,
    "advertise-client-urls": "http://127.0.0.111:0",
    "listen-peer-urls": "http://127.0.0.1:0",
    "initial-advertise-peer-urls": undefined,
    "initial-cluster": undefined,
    name: undefined,
    "quota-backend-bytes": "8589934592",
  });
  await until("a start or an error", () => /ready to serve|error|found/.test(server.log()));
  const body = JSON.stringify({ key });
  const answer = await fetch("http://localhost/v3/kv/put", { unix: socket, method: "POST", body });
  expect((await answer.json()).header.revision).toBe("2");
});

test("advice names etcd's flags, and does not undo a member update", async () => {
  const [a] = plan("a");
  await using server = a.start();
  await server.ready();
  const ID = (await call(a, "kv/put", { key })).header.member_id;
  await call(a, "cluster/member/update", { ID, peerURLs: [`http://127.0.0.1:${freePorts(1)[0]}`] });
  await server.logs("is ignored");
  expect(server.log()).not.toContain("member update");
  expect(server.log()).toContain("--initial-advertise-peer-urls");
  expect((await call(a, "maintenance/alarm", { action: 1, alarm: 1 })).message).toContain(
    "--quota-backend-bytes",
  );
  await server.kill();
  writeFileSync(`${a.cwd}/a.etcd/member/snap/db/identity`, "damaged");
  const way = 'move the directory "member" out of its --data-dir, run "etcdctl member remove"';
  await using damaged = a.start();
  await damaged.logs(way);
  expect((await kvraft(["doctor", `${a.cwd}/a.etcd`])).stdout).toContain(way);
});
