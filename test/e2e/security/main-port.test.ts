// Goal: the main port of a secure server speaks three protocols, and gives a machine without credentials nothing.
import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { keyHolderServerName } from "../../../src/rpc/key-proof.ts";
import { startKVServer } from "../../../src/server/embedded-server.ts";
import { TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { makeSecureFiles } from "../cluster-security.ts";
import { pathOf, textOf } from "../etcd/clients.ts";
import { asRoot, etcdClientOf, patiently, started } from "./main-port-cluster.ts";
import { askGrpc, askHttp1, askLikeHttp1, open, openHttp2, whatMainPortTells } from "./main-port-stranger.ts";

afterAll(cleanUp);

/** Connects as a proxy does. */
async function offerBoth(port: number, expected: string) {
  const socket = open(port, { ALPNProtocols: ["h2", "http/1.1"] });
  await once(socket, "secureConnect");
  expect(socket.alpnProtocol).toBe(expected);
  return socket;
}

test("each member serves HTTP and etcd's API to a user, and MemberList names the main ports", async () => {
  await using cluster = await started({ nodes: 3 });
  const [port] = cluster.ports;
  expect((await askHttp1(port, {}, "PUT /v1/kv/a", { ...asRoot, body: "1" })).status).toBe(201);
  using client = await etcdClientOf(cluster, 1);
  const watch = await client.watch({ key: "a", startRevision: 1 });
  expect(textOf((await watch.until("the event", () => watch.events()[0])).kv.value)).toBe("1");
  const urls = cluster.ports.map((each) => `https://127.0.0.1:${each}`).sort();
  await until("all URLs are listed", async () => {
    const { members } = await client.call("MemberList");
    return Bun.deepEquals(members.flatMap(({ clientURLs }) => clientURLs).sort(), urls);
  });
  const range = { headers: { Authorization: client.headers.token }, body: '{"key":"YQ=="}' };
  expect((await askHttp1(cluster.ports[2], {}, "POST /v3/kv/range", range)).body).toContain('"value":"MQ=="');
  expect(JSON.parse((await askHttp1(port, {}, "GET /version")).body)).toMatchObject({
    version: expect.any(String),
    etcdserver: "3.7.0",
  });
  const { body: metrics } = await askHttp1(port, {}, "GET /metrics", asRoot);
  expect(metrics).toContain("kvraft_has_leader 1");
  expect(metrics).toMatch(/^kvraft_main_port_http_connections [1-9]/m);
  // Without a login, the answer does not wait for a large body.
  const large = { headers: { "Content-Length": 1_000_000 } };
  expect((await askHttp1(port, {}, "POST /v3/kv/put", large)).body).toContain("user name is empty");
  expect((await askHttp1(port, {}, "POST /v3/auth/authenticate", large)).status).toBe(429);
  expect((await askHttp1(port, {}, "GET /", asRoot)).status).toBe(404);
  expect((await askHttp1(port, {}, "GET /readyz/leader")).body).toBe("ok\n");

  (await offerBoth(port, "h2")).destroy();
  expect((await askLikeHttp1(port, {}, "GET /v1/kv/a", asRoot)).body).toBe("1");
  expect((await askHttp1(port, "cleartext", "GET /version")).body).toContain("begin the URL with https://");
  expect((await askHttp1(port, { servername: keyHolderServerName }, "GET /version")).text).toBe("");

  expect(await cluster.stop(1)).toBe(0);
  expect((await watch.ended).details).toBe("etcdserver: server stopped");
});

test("an embedded server's main port lacks a protocol whose settings it ignores", async () => {
  await using cluster = new Cluster({
    key: makeSecureFiles(),
    nodes: 1,
    settings: { etcd: { tokenTtl: "5m" } },
  });
  const server = await startKVServer(cluster.servers[0].configPath, { log: () => {} });
  const { body } = await askHttp1(cluster.ports[0], {}, "GET /version").finally(() => server.stop());
  expect(Object.keys(JSON.parse(body))).toContain("version");
  expect(body).not.toContain("etcd");
});

test("a client without credentials learns nothing: during the formation, afterwards, and at a standby", async () => {
  await using forming = new Cluster({ key: makeSecureFiles(), nodes: 3 });
  forming.servers[0].start();
  await until("the port is open", () => forming.logOf(0).includes("on the main port"));
  // A proxy must not keep this connection, because it cannot carry gRPC.
  const early = await offerBoth(forming.ports[0], "http/1.1");
  early.write("POST /etcdserverpb.KV/Range HTTP/1.1\r\nHost: a\r\n\r\n");
  expect((await early.toArray()).join("")).toMatch(/^HTTP\/1.1 503.*Connection: close/s);
  const whileForming = whatMainPortTells(forming.ports[0], false);

  await using primary = await started();
  expect(await whatMainPortTells(primary.ports[0])).toEqual([]);
  const standbyOf = { standby: { of: `kvraft://${primary.address(0)}` } };
  await using standby = new Cluster({ key: primary.key, nodes: 1, settings: standbyOf });
  standby.servers[0].start();
  expect((await standby.cli(["get", "secret", patiently])).stdout).toBe("hunter2\n");
  expect(await whatMainPortTells(standby.ports[0])).toEqual([]);

  await until(
    "the promotion",
    async () => (await standby.cli(["standby", "promote", "--yes", patiently])).code === 0,
  );
  expect(await whatMainPortTells(primary.ports[0], false)).toEqual([]);
  expect((await askLikeHttp1(primary.ports[0], {}, "GET /readyz")).status).toBe(503);
  expect(await whileForming).toEqual([]);
}, 180_000);

test("a missing or revoked client certificate is refused in the client's protocol", async () => {
  const ca = await TestCa.make(temporaryDirectory());
  const [server, root] = [await ca.server(), await ca.client("root")];
  await ca.revoke();
  const tls = { cert: server.cert, key: server.key, clientCa: server.ca, crl: ca.crl };
  await using cluster = await started({ settings: { tls } });
  const [port] = cluster.ports;
  const certified = { cert: readFileSync(root.cert), key: readFileSync(root.key) };
  expect((await askHttp1(port, certified, "GET /v1/kv/secret")).body).toBe("hunter2");
  for (const way of [{}, { ALPNProtocols: ["http/1.1"] }])
    expect(await askHttp1(port, way, "GET /v1/kv/secret", asRoot)).toMatchObject({
      status: 403,
      body: expect.stringContaining("requires a certificate"),
    });
  // gRPC is told only twenty times.
  for (let count = 0; count < 22; count++)
    expect((await askLikeHttp1(port, {}, "GET /v1/kv/secret", asRoot)).status).toBe(403);
  using without = openHttp2(port, {});
  expect((await askGrpc(without, pathOf("AuthStatus"), {})).message).toContain("requires a certificate");
  await using native = cluster.client({ tls: { ca: server.ca } });
  expect(await native.get("secret").catch(({ message }) => message)).toContain("requires a certificate");
  expect((await askHttp1(port, { servername: keyHolderServerName }, "GET /v1/kv/secret", asRoot)).text).toBe(
    "",
  );

  using session = openHttp2(port, certified);
  expect((await askGrpc(session, pathOf("Range"), { key: "secret" })).data.toString()).toContain("hunter2");
  await ca.revoke(root);
  await until("the connection is closed", () => session.destroyed || session.closed);
});

test("with protocols: [native], and on a port for members, HTTP gets no answer", async () => {
  await using cluster = await started({ settings: { protocols: ["native", "http"] } });
  expect((await askHttp1(cluster.ports[0], {}, "GET /version")).body).not.toContain("etcd");
  expect((await askHttp1(cluster.ports[0], {}, "POST /v3/auth/status")).status).toBe(404);
  expect((await askHttp1(cluster.peerPorts[0], {}, "GET /version")).text).toBe("");
  await cluster.stop(0);
  cluster.configure(0, undefined, { settings: { protocols: ["native"] } });
  cluster.restart(0);
  await cluster.awaitLeader();
  expect((await askHttp1(cluster.ports[0], {}, "GET /version")).text).toBe("");
});
