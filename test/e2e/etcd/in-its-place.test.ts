import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:tls";
import { parseAddress } from "../../../src/address/address.ts";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { makeAuthority } from "../../../src/env/crypto/authority.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { days, TestCa } from "../../support/certificates.ts";
import { binary, kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { linkAsEtcd, planMembers, startLogged } from "./as-etcd.ts";
import { failureOf, GrpcClient, textOf } from "./clients.ts";

// Goal: the binary under the name etcd does what etcd's flags say. outside/deployments.long.test.ts has the real deployments.

afterAll(cleanUp);

const freeAddress = () => `127.0.0.1:${freePorts(1)[0]}`;
const pemOf = (files) =>
  Object.fromEntries(Object.entries(files).map(([part, path]) => [part, readFileSync(path, "utf8")]));
const flagsOf = ({ ca, cert, key }, prefix = "") => ({
  [`${prefix}cert-file`]: cert,
  [`${prefix}key-file`]: key,
  [`${prefix}trusted-ca-file`]: ca,
});
const put = async (url, options = {}) =>
  (
    await fetch(`${url}/v3/kv/put`, {
      method: "POST",
      body: '{"key": "YQ==", "value": "MQ=="}',
      keepalive: false,
      ...options,
    })
  ).status;
const get = (address, files) =>
  kvraft([
    "get",
    "a",
    "-e",
    address,
    ...(files ? ["--cacert", files.ca, "--cert", files.cert, "--key", files.key] : []),
  ]);

function startAll(members, flags) {
  const servers = members.map((member, at) => member.start(typeof flags === "function" ? flags(at) : flags));
  const stop = () => Promise.all(servers.map(({ kill }) => kill()));
  return {
    servers,
    ready: () => Promise.all(servers.map(({ ready }) => ready())),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

test("a link and a copy tell the version as playbooks read it", async () => {
  const copy = `${temporaryDirectory()}/etcd`;
  cpSync(binary, copy);
  for (const program of [linkAsEtcd(), copy])
    expect((await kvraft(["--version"], { binary: program })).stdout).toMatch(
      /^etcd Version: 3\.7\.0\nkvraft \d/,
    );
  expect(await kvraft(["etcd", "--no-such-flag"])).toMatchObject({ code: 2, stdout: "" });
});

test("a flag overrides its variable with a warning, and a file replaces both", async () => {
  const options = { cwd: temporaryDirectory(), env: { ETCD_NAME: "variable", ETCD_COLOUR: "red" } };
  const print = (...more) => kvraft(["etcd", "--print-config", "--name=flag", ...more], options);
  const { stdout, stderr } = await print();
  expect(stdout).toContain("dataDir: flag.etcd\n");
  expect(stderr).toMatch(/ignored: ETCD_COLOUR\n.*ETCD_NAME is ignored/);
  writeFileSync(`${options.cwd}/etcd.yml`, "log-level: warn");
  expect((await print("--config-file=etcd.yml")).stdout).toContain("dataDir: default.etcd\n");
  expect(readdirSync(options.cwd)).toEqual(["etcd.yml"]);
});

test("kvraft server runs the printed settings, whose client URL takes no member", async () => {
  const [{ address, peerAddress, url, peerUrl, cwd }] = planMembers(["a"]);
  const flags = [
    `--listen-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    "--log-outputs=stdout,a.log",
  ];
  writeFileSync(`${cwd}/kvraft.yml`, (await kvraft(["etcd", "--print-config", ...flags], { cwd })).stdout);
  await using server = startLogged([binary, "server", "kvraft.yml"], { cwd });
  await server.ready();
  expect([await put(url), (await get(address)).stdout]).toEqual([200, "1\n"]);
  expect(readFileSync(`${cwd}/a.log`, "utf8")).toContain("ready to serve");
  const answerOf = async (to, role, purpose, number = method.join) => {
    const nodeId = "0123456789abcdef";
    const end = new ClientEnd(
      realEnv(),
      parseAddress(to),
      makeHello({ clusterId: noId, nodeId, role, purpose }),
    );
    const write = (body) => {
      encodeRequestHead(body, 20_000);
      adminCalls.join.request.write(body, { nodeId, address: freeAddress(), level: 6 });
    };
    const result = await end.call(number, write, 20_000).finally(() => end.close());
    return result.ok ? textOf(result.body) : result.text;
  };
  for (const purpose of ["join", "form"])
    expect(await answerOf(address, "peer", purpose)).toContain("for clients only");
  for (const number of [method.join, method.approval])
    expect(await answerOf(address, "client", "client", number)).toContain("on the port for members");
  expect(await answerOf(peerAddress, "client", "client")).toContain(`clients connect to ${url}`);
});

test("each URL has its own rule for TLS, and probes need no certificate", async () => {
  const ca = await TestCa.make(temporaryDirectory());
  const [own, stranger] = [await ca.server(["127.0.0.1", "localhost", "app"]), await ca.client("stranger")];
  const [member] = planMembers(["a"], { clients: "https" });
  const [plain, both, probes] = freePorts(3).map((port) => `127.0.0.1:${port}`);
  const flags = {
    ...flagsOf(own),
    "client-cert-allowed-hostname": "app",
    "listen-client-urls": [
      member.url,
      `http://${plain}`,
      `http://${both}`,
      `https://${both}`,
      "unix://p:0",
      "unixs://s:0",
    ],
    "listen-metrics-urls": `http://${probes}`,
  };
  // A crash leaves the sockets' files behind.
  const crashed = member.start(flags);
  await crashed.ready();
  await crashed.kill();
  await using server = member.start(flags);
  await server.ready();
  const tls = pemOf(own);
  for (const [url, options, status] of [
    [member.url, { tls }, 200],
    [member.url, { tls: { ca: tls.ca } }, 403],
    [member.url, { tls: pemOf(stranger) }, 403],
    [`http://${member.address}`, {}, 400],
    [`http://${plain}`, {}, 200],
    [`http://${both}`, {}, 200],
    [`https://${both}`, { tls }, 200],
    ["http://localhost", { unix: `${member.cwd}/p:0` }, 200],
    ["http://localhost", { unix: `${member.cwd}/s:0` }, 400],
    ["https://localhost", { unix: `${member.cwd}/s:0`, tls }, 200],
    [`http://${probes}`, {}, 404],
  ])
    expect(await put(url, options), url).toBe(status);
  expect([(await get(plain)).stdout, (await get(member.address, own)).stdout]).toEqual(["1\n", "1\n"]);
  expect((await get(member.address)).stderr).toContain("this port uses TLS");
  expect((await get(member.address, stranger)).stderr).toContain("no allowed host");
  expect((await kvraft(["get", "a", "-e", member.address, "--cacert", ca.ca])).stderr).toContain(
    "requires a certificate",
  );
  const statusOf = async (path) => (await fetch(`http://${probes}${path}`)).status;
  for (const path of ["/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true"])
    expect(await statusOf(path)).toBe(200);
  for (const path of ["/", "/v1/kv/a", "/v1/users"]) expect(await statusOf(path)).toBe(404);
  expect(await (await fetch(`http://${probes}/metrics`)).text()).toContain("kvraft_has_leader 1");
});

test.each([true, false])(
  "with --client-cert-auth=%p, that is whether a certificate logs in, in each protocol",
  async (isOn) => {
    const root = await (await TestCa.make(temporaryDirectory())).server(["root", "127.0.0.1"]);
    const [member] = planMembers(["a"], { clients: "https" });
    const [plain, http] = [freeAddress(), freeAddress()];
    const flags = {
      ...flagsOf(root),
      "client-cert-auth": isOn,
      "listen-client-urls": [member.url, `http://${plain}`],
    };
    await using server = member.start(flags, { KVRAFT_HTTP_LISTEN: http });
    await server.ready();
    using client = new GrpcClient(plain);
    await client.enableUsers();
    await client.call("Put", { key: "a", value: "1" });
    const tls = pemOf(root);
    expect([
      (await put(member.url, { tls })) === 200,
      (await get(member.address, root)).code === 0,
      (await fetch(`https://${http}/v1/kv/a`, { tls })).ok,
    ]).toEqual([isOn, isOn, isOn]);
  },
);

test("a password is the bcrypt of 72 bytes, a JWT's time is not prolonged, and the gateway can be off", async () => {
  const [member] = planMembers(["a"]);
  await using server = member.start({
    "auth-token": "jwt,priv-key=k,ttl=3s",
    "bcrypt-cost": 4,
    "enable-grpc-gateway": false,
  });
  await server.ready();
  expect(await put(member.url)).toBe(404);
  using client = new GrpcClient(member.address);
  await client.call("UserAdd", { name: "long", password: `${"x".repeat(72)}a` });
  await client.enableUsers();
  await until("the token ends", async () =>
    /invalid auth token/.test(await failureOf(client.call("Range", { key: "a" }))),
  );
  client.headers = {};
  const logIn = (name, password) => failureOf(client.call("Authenticate", { name, password }));
  expect(await logIn("long", `${"x".repeat(72)}b`)).toBe("no error");
  for (const name of ["long", "nobody"])
    expect(await logIn(name, "x".repeat(71))).toContain("authentication failed");
});

test("under a small quota, a value larger than a segment of the log survives a crash", async () => {
  const [member] = planMembers(["a"]);
  using client = new GrpcClient(member.address);
  const crashed = member.start({ "quota-backend-bytes": 1_000_000 });
  await client.call("Put", { key: "a", value: "v".repeat(400_000) });
  await crashed.kill();
  await using server = member.start({ "quota-backend-bytes": 1_000_000 });
  await server.ready();
  expect((await get(member.address)).stdout).toHaveLength(400_001);
});

test.each([
  [{ "tls-min-version": "TLS1.3" }, { maxVersion: "TLSv1.2" }],
  [{ "tls-max-version": "TLS1.2" }, { minVersion: "TLSv1.3" }],
  [
    { "cipher-suites": "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384" },
    { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" },
  ],
])("%j refuses a client with %j", async (flags, refused) => {
  const [member] = planMembers(["a"], { clients: "https" });
  await using server = member.start({ ...flags, "auto-tls": true });
  await server.ready();
  const connects = (options) =>
    new Promise((resolve) => {
      const socket = connect({ ...parseAddress(member.address), rejectUnauthorized: false, ...options });
      socket
        .on("data", () => resolve(true))
        .on("error", () => {})
        .on("close", () => resolve(false));
      socket.write("GET /livez HTTP/1.0\r\n\r\n");
    });
  expect([await connects({}), await connects(refused)]).toEqual([true, false]);
});

test("members with auto-TLS form a cluster, and a start renews a certificate that has expired", async () => {
  const members = planMembers(["a", "b"], { clients: "https", peers: "https" });
  const directory = `${members[0].cwd}/a.etcd/fixtures/client`;
  mkdirSync(directory, { recursive: true });
  for (const [part, text] of Object.entries(await makeAuthority("old", days(-366, -1), ["127.0.0.1"])))
    writeFileSync(`${directory}/${part}.pem`, text);
  await using all = startAll(members, { "auto-tls": true, "peer-auto-tls": true });
  await all.ready();
  expect(await put(members[0].url, { tls: pemOf({ ca: `${directory}/cert.pem` }) })).toBe(200);
  expect(all.servers[0].log()).toContain("Members are not authenticated");
});

test("members with any names share a certificate, and a restart needs no flag of the first start", async () => {
  const members = planMembers(["10.0.0.7", "PG-Node2", `0${"n".repeat(200)}`], { peers: "https" });
  const flags = {
    ...flagsOf(await (await TestCa.make(temporaryDirectory())).server(), "peer-"),
    "peer-cert-allowed-cn": "127.0.0.1",
  };
  const expectMembers = async ({ address }) => {
    using client = new GrpcClient(address);
    const listed = (await client.call("MemberList", { linearizable: true })).members;
    expect(
      listed.map(({ name, peerURLs, clientURLs }) => `${name} ${peerURLs} ${clientURLs}`).sort(),
    ).toEqual(members.map(({ name, peerUrl, url }) => `${name} ${peerUrl} ${url}`).sort());
  };
  const first = startAll(members, flags);
  await first.ready();
  await expectMembers(members[0]);
  for (const { name, address } of members) {
    expect(await kvraft(["put", "a", "1", "-e", address])).toMatchObject({ code: 0 });
    expect(await kvraft(["leader", "transfer", name, "-e", address])).toMatchObject({ code: 0 });
  }
  await first.stop();
  // Nothing listens there, so the members must keep their addresses.
  const stale = (at) => ({
    "initial-advertise-peer-urls": members[at].peerUrl.replace("127.0.0.1", "127.0.0.9"),
  });
  await using second = startAll(members, (at) => ({ ...flags, "initial-cluster": undefined, ...stale(at) }));
  await second.ready();
  await expectMembers(members[1]);
  expect((await kvraft(["member", "list", "-o", "json", "-e", members[2].address])).stdout).not.toContain(
    "127.0.0.9",
  );
  for (const { log } of [...first.servers, ...second.servers])
    expect(log()).not.toContain("The configuration lists");
});

test("an empty directory beside a formed cluster forms nothing, and is told etcd's way back in", async () => {
  const members = planMembers(["a", "b"]);
  await using all = startAll(members, {});
  await all.ready();
  await all.servers[1].kill();
  const empty = members[1].start({ "data-dir": "empty" });
  expect([await empty.child.exited, empty.log()]).toEqual([
    2,
    expect.stringContaining('"etcdctl member add"'),
  ]);
});

test("a member that still waits for its cluster takes a corrected list", async () => {
  const member = planMembers(["a", "b"]).sort((a, b) => (a.peerAddress < b.peerAddress ? -1 : 1))[1];
  const waiting = member.start();
  await waiting.logs("waiting for");
  await waiting.kill();
  await using server = member.start({ "initial-cluster": undefined });
  await server.ready();
  expect(await put(member.url)).toBe(200);
});

test("a peer's certificate needs the CA, the peer's address unless that is skipped, and an allowed name", async () => {
  const [ca, otherCa] = [await TestCa.make(temporaryDirectory()), await TestCa.make(temporaryDirectory())];
  const [own, elsewhere] = [await ca.server(), await ca.server(["192.0.2.1"])];
  const skip = { "experimental-peer-skip-client-san-verification": true };
  for (const [{ cert, key }, more, line] of [
    [await otherCa.server(), skip, "the certificate of the dialling side"],
    [elsewhere, {}, "is not for its address 127.0.0.1"],
    [
      elsewhere,
      { ...skip, "peer-cert-allowed-cn": "127.0.0.1" },
      "the common name of the certificate is not allowed",
    ],
    [elsewhere, skip, "is formed"],
  ]) {
    const flags = {
      ...flagsOf(own, "peer-"),
      "peer-client-cert-file": cert,
      "peer-client-key-file": key,
      ...more,
    };
    await using all = startAll(planMembers(["a", "b"], { peers: "https" }), flags);
    await all.servers[0].logs(line);
    expect(all.servers[0].log().includes("is formed")).toBe(line === "is formed");
  }
});
