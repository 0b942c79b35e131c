import { afterEach, expect, test } from "bun:test";
import { clientEndsOf, KVClient } from "../../../../src/client/kv-client.ts";
import { defaultEtcd } from "../../../../src/config/defaults.ts";
import { toUtf8 } from "../../../../src/lib/bytes.ts";
import { openEtcdPort } from "../../../../src/server/assembly/etcd-port.ts";
import { HttpWorld, RawHttp } from "./http-world.ts";

// Goal: the HTTP port and the etcd port outlive the node that a rejoin replaces. Method: servers with a cluster key in
// virtual time. A voter is away, so that the corrupt one waits for its approval as long as a test likes.

const settings = { rejoin: { perDay: 5 }, clusterKey: ["key"] };
const root = { user: "root", password: "secret of root" };
const headers = { Authorization: `Basic ${btoa(`${root.user}:${root.password}`)}` };
let world;
let client;
let damaged;
let away;

afterEach(async () => {
  await world.wait(client.close());
  await world.stop();
  expect(world.httpLog.filter((line) => line.startsWith("error"))).toEqual([]);
});

const isReady = ({ server }) => server?.monitor.checks("ready").every(({ isOk }) => isOk) === true;

function start(machine) {
  const etcd = { ...defaultEtcd, listen: [{ host: "127.0.0.1", port: 9001 + machine.place }] };
  machine.files.set("key", toUtf8("k".repeat(32)));
  world.serve(machine, {}, { ...settings, etcd });
  const log = (level, line) => void world.httpLog.push(`${level} ${line}`);
  const env = { clock: machine.clock, net: world.net, random32: () => world.prng.u32() };
  openEtcdPort(machine.server, { ...machine.config, etcd }, log, env);
}

async function formed() {
  world = new HttpWorld(3, 1, { memtableBytes: 2000 });
  client = new KVClient(clientEndsOf(world.addresses, world), { env: world, ...root });
  for (const machine of world.machines) start(machine);
  await world.wait(client.allowFormation());
  await world.until(() => world.machines.every(isReady), "all are ready");
  await world.wait(client.put("key", "x".repeat(3000)));
  [damaged, away] = world.machines.filter((machine) => machine !== world.leader);
}

async function damage() {
  await away.stop();
  damaged.disk.replace("data/identity", toUtf8("spoiled"));
  damaged.server.scrub();
  await world.until(() => !isReady(damaged), "the corruption is found");
}

async function repaired() {
  start(away);
  await world.until(() => world.machines.every(isReady), "all are ready", 20_000);
}

function callEtcd(path, request, more = "") {
  const body = JSON.stringify(request);
  const head = `POST /v3/${path} HTTP/1.1\r\nHost: sim\r\nConnection: close\r\nContent-Length: ${body.length}\r\n${more}`;
  return new RawHttp(world, 9001 + damaged.place, `${head}\r\n${body}`);
}

test("a stream of etcd that needs a leader ends, and the server goes on", async () => {
  await formed();
  const watch = callEtcd(
    "watch",
    { create_request: { key: btoa("key") } },
    "Grpc-Metadata-Hasleader: true\r\n",
  );
  await watch.has('"created":true');
  await damage();
  await watch.end();
  expect(watch.body).toContain('"code":14');
  await world.run(1000);
  await repaired();
  expect((await callEtcd("kv/range", { key: btoa("key") }).end()).json.count).toBe("1");
});

test("a stream of etcd without a watch ends too, so that no later watch begins on the old node", async () => {
  await formed();
  // A call waits until the port is ready, which is a little later than the member.
  expect((await callEtcd("kv/range", { key: btoa("key") }).end()).status).toBe(200);
  const stream = callEtcd("watch", {});
  await world.run(50);
  await damage();
  await world.run(50);
  expect([stream.status, stream.json.code]).toEqual([503, 14]);
});

test("with users on, a server that waits for its permit can be scraped, and tells nothing about the data", async () => {
  await formed();
  await world.wait(client.users.add(root.user, root.password));
  await world.wait(client.users.grant(root.user, "admin"));
  await world.wait(client.auth.enable());
  await world.run(100);
  const asked = { at: damaged, headers };
  expect((await world.ask("GET /metrics", asked)).body).toContain("kvraft_keys");
  expect(await world.statusOf("GET /v1/kv/key", asked)).toBe(200);
  await damage();
  expect((await world.ask("GET /metrics", asked)).body).toContain("\nkvraft_rejoining 1");
  expect((await world.ask("GET /metrics", { at: damaged })).body).not.toContain("kvraft_keys");
  const stranger = world.send("GET /v1/kv/key?stale=true", { at: damaged });
  await repaired();
  expect((await stranger.end()).status).toBeOneOf([401, 503]);
  expect(await world.statusOf("GET /v1/kv/key", asked)).toBe(200);
  expect(await world.statusOf("GET /metrics", { at: damaged })).toBe(401);
});

test("an event stream goes on, or ends, when its server rejoins", async () => {
  await formed();
  const stream = world.send("GET /v1/watch?prefix=k", { at: damaged });
  await stream.has("\r\n\r\n");
  expect(stream.status).toBe(200);
  await damage();
  await repaired();
  await world.wait(client.put("key", "later"));
  await world.until(() => stream.isEnded || stream.events.length > 0, "the stream has moved");
});
