// Goal: what the main port of an open server on loopback speaks, and how long tokens last there. Method: virtual time.
import { afterEach, expect, test } from "bun:test";
import { defaultEtcd } from "../../../../src/config/defaults.ts";
import { openEtcdPort } from "../../../../src/server/assembly/etcd-port.ts";
import { extendMainPort } from "../../../../src/server/assembly/main-port.ts";
import { tokenLifeMs } from "../../../../src/service/access/access-limits.ts";
import { ownSource } from "../../../../src/service/caller.ts";
import { clusterLogin } from "../../../../src/wire/users/login.ts";
import { HttpWorld, RawHttp } from "./http-world.ts";

const [mainPort, etcdPort] = [7001, 9001];
const loopback = (port) => ({ host: "127.0.0.1", port });
const http = { listen: loopback(8001), allowWrites: false, hosts: [], connections: 64 };
const etcd = { ...defaultEtcd, listen: [loopback(etcdPort)] };
let world;

afterEach(() => world.stop());

async function start(settings) {
  world = new HttpWorld(1, 1, {});
  const [machine] = world.machines;
  const config = { ...machine.config, listen: loopback(mainPort), ...settings };
  const server = machine.start(config);
  const env = { clock: machine.clock, net: world.net, random32: () => world.prng.u32() };
  const log = () => {};
  extendMainPort(server, config, config.etcd && openEtcdPort(server, config, log, env), log, env);
  await world.until(() => world.leader !== undefined, "there is a leader");
}

function ask(line, { body = "", headers = {}, port = mainPort } = {}) {
  const all = { Host: "localhost", Connection: "close", "Content-Length": body.length, ...headers };
  const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
  return new RawHttp(world, port, `${line} HTTP/1.1\r\n${lines.join("")}\r\n${body}`).end();
}

const put = { body: '{"key":"YQ=="}' };

test("it speaks a protocol under the guards of that protocol's own port", async () => {
  await start({ http, etcd: { ...etcd, hosts: ["localhost"] } });
  expect((await ask("PUT /v1/kv/a")).status).toBe(201);
  expect((await ask("POST /v3/kv/put", put)).status).toBe(200);
  for (const headers of [{ Host: "evil.example" }, { Origin: "http://evil.example" }])
    for (const line of ["PUT /v1/kv/a", "POST /v3/kv/put"])
      expect([403, 421]).toContain((await ask(line, { ...put, headers })).status);
});

test.each([
  [{ http }, "POST /v3/kv/put"],
  [{ etcd }, "PUT /v1/kv/a"],
  [{ etcd }, "GET /metrics"],
  [{ http, etcd: { ...etcd, gateway: false } }, "POST /v3/kv/put"],
])("it lacks what the other ports lack: %#", async (settings, line) => {
  await start(settings);
  expect((await ask(line, put)).status).toBe(404);
});

test("the first bytes may arrive one by one", async () => {
  await start({ http });
  const raw = new RawHttp(world, mainPort, "");
  for (const part of [..."GET ", "/version HTTP/1.0\r\n\r\n"]) {
    await world.run(20);
    raw.write(part);
  }
  expect((await raw.end()).status).toBe(200);
});

async function withTokens(settings = {}) {
  await start({ http, etcd: { ...etcd, ...settings } });
  const { users, auth } = world.client();
  await world.wait(users.add("root", "secret"));
  await world.wait(users.grant("root", "admin"));
  await world.wait(auth.enable());
  const logIn = async (path, name) => {
    await world.run(1);
    return (await ask(`POST ${path}`, { body: `{"${name}":"root","password":"secret"}` })).json.token;
  };
  const tokens = { ofHttp: [], ofEtcd: [] };
  // A token's issuer must not depend on the time of the login.
  for (let count = 0; count < 6; count++) {
    tokens.ofHttp.push(await logIn("/v1/login", "user"));
    tokens.ofEtcd.push(await logIn("/v3/auth/authenticate", "name"));
  }
  const accepted = async (list, port = mainPort) => {
    let count = 0;
    for (const token of list)
      if (
        (await ask("POST /v3/kv/range", { ...put, port, headers: { Authorization: token } })).status === 200
      )
        count++;
    return count;
  };
  const pass = async (ms) => {
    world.machines[0].clock.skewMs += ms;
    await world.run(2000);
  };
  return { ...tokens, accepted, pass };
}

test("use prolongs only the tokens of etcd's Authenticate, while the separate port prolongs all", async () => {
  const { ofHttp, ofEtcd, accepted, pass } = await withTokens();
  const counts = async () => [
    await accepted(ofHttp, etcdPort),
    await accepted(ofHttp),
    await accepted(ofEtcd),
  ];
  await pass(0.6 * tokenLifeMs);
  expect(await counts()).toEqual([6, 6, 6]);
  await pass(0.6 * tokenLifeMs);
  expect(await counts()).toEqual([6, 0, 6]);
  await pass(1.1 * tokenLifeMs);
  expect(await counts()).toEqual([0, 0, 0]);
});

test("a token that is used all the time ends with its signing key", async () => {
  const { ofEtcd, accepted } = await withTokens();
  const { db } = world.machines[0].server.services.member;
  const caller = { source: ownSource, login: clusterLogin, timeoutMs: 1000, isGone: false };
  const counts = [];
  for (let rotations = 0; rotations < 3; rotations++) {
    counts.push([await accepted(ofEtcd), await accepted(ofEtcd, etcdPort)]);
    const secret = new Uint8Array(32).fill(rotations);
    await world.wait(db.changeUsers(caller, { type: "add-signing-key", secret }));
  }
  expect(counts.join(" ")).toBe("6,6 6,6 0,6");
});

test("etcd.tokenTtl and etcd.tokenRenewal apply", async () => {
  const { ofEtcd, accepted, pass } = await withTokens({ tokenTtlMs: 60_000, tokenRenewal: false });
  await pass(40_000);
  expect(await accepted(ofEtcd)).toBe(6);
  await pass(40_000);
  expect(await accepted(ofEtcd)).toBe(0);
});
