/** Goal: a port with TLS serves the right clients, tells all others why not, and never stops. The certificates are real. */
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import * as net from "node:net";
import * as nodeTls from "node:tls";
import { getClientEnds, makeKVClient } from "../../../src/client/kv-client.ts";
import { TlsFiles } from "../../../src/env/crypto/tls-files.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import type { ClientEnd } from "../../../src/rpc/client-end.ts";
import { Listener, refuse } from "../../../src/rpc/listener.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { helloTimeoutMs } from "../../../src/rpc/wire-limits.ts";
import { type CertificateFiles, days, TestCa } from "../../support/certificates.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { until } from "../../support/wait.ts";
import { host, Stage } from "./stage.ts";

const stage = new Stage();
const listeners: Listener[] = [];
afterAll(() => Promise.all([stage.close(), ...listeners.map((listener) => listener.close())]));
const [ca, otherCa] = [
  await TestCa.make(`${stage.directory}/ca`),
  await TestCa.make(`${stage.directory}/other`),
];
const [own, alice, revoked] = [await ca.server(), await ca.client("alice"), await ca.client("revoked")];
const selfSigned = await ca.selfSigned();
await ca.revoke(revoked);
const tls = { cert: own.cert, key: own.key, clientCa: ca.ca, crl: ca.crl };
const node = stage.start({ tls });
await until("a leader", () => node.server.isLeader);

/** Starts a listener whose clock stands still. It refuses each hello with the name in the certificate of the client. */
function listen(files: CertificateFiles | undefined, connectionsMax = 100) {
  const [clock, lines] = [new ManualClock(), [] as string[]];
  const security = {
    tls: files && ({ files: new TlsFiles({ ...files, clientAuth: "optional" }), role: "client" } as const),
  };
  const listener = new Listener(
    { clock, net: new BunNet() },
    { host, port: 0, roles: ["client"], security, connectionsMax: () => connectionsMax },
    {
      greet: (_, { socket }) => refuse("state", `greeted ${socket.certificate?.name}`),
      ...{ frame: () => {}, closed: () => {}, log: (line) => void lines.push(line) },
    },
  );
  listeners.push(listener);
  return { listener, port: listener.port, clock, lines };
}

/** Whether a request is answered on the present connection, without a new dial. */
async function staysConnected(end: ClientEnd): Promise<boolean> {
  const before = end.helloReply;
  const result = await end.call(method.isLeader, (body) => encodeRequestHead(body, 20_000), 20_000);
  return result.ok && end.helloReply === before;
}

async function openssl(...args: string[]): Promise<string> {
  const all = ["s_client", "-connect", `${host}:${node.port}`, "-CAfile", ca.ca, ...args];
  const child = Bun.spawn(["openssl", ...all], { stdin: "ignore", stderr: "pipe" });
  return (await child.stdout.text()) + (await child.stderr.text());
}

test("a client with a certificate writes and reads values that fill the buffers of the socket", async () => {
  const client = stage.client(node.port, alice);
  const value = randomBytes(7 << 20);
  await client.put("large", value);
  for (const found of await Promise.all([1, 2, 3].map(() => client.getBytes("large"))))
    expect(value.equals(found!)).toBe(true);
});

test("tls of a client is read from client.yml, or given as PEM text", async () => {
  const path = `${stage.directory}/client.yml`;
  writeFileSync(
    path,
    JSON.stringify({ servers: [{ ip: host, port: node.port }], timeout: "30s", tls: alice }),
  );
  const client = makeKVClient(getClientEnds(path));
  await client.put("a", "1");
  await client.close();
  const pem = {
    ca: readFileSync(ca.ca),
    cert: readFileSync(alice.cert, "utf8"),
    key: readFileSync(alice.key, "utf8"),
  };
  expect(await stage.client(node.port, pem).get("a")).toBe("1");
  expect(() => stage.client(node.port, { cacert: ca.ca } as object)).toThrow("option tls.cacert");
});

test.each([
  ["expired", () => ca.client("a", days(-2, -1)), "has expired"],
  ["not valid yet", () => ca.client("a", days(1, 2)), "is not valid yet"],
  ["from another CA", () => otherCa.client("alice"), "is not signed by a trusted CA"],
  ["self-signed", () => selfSigned, "is not signed by a trusted CA"],
  ["revoked", () => revoked, "is revoked"],
  ["missing", () => ({}), "requires a certificate, and none was shown"],
])("a client certificate that is %s is refused, and both sides say why", async (_, make, text) => {
  expect(await stage.dial(node.port, { ...(await make()), ca: ca.ca })).toContain(text);
  await node.logs(text);
});

test.each([
  ["expired", () => ca.server([host], days(-2, -1)), "has expired"],
  ["not valid yet", () => ca.server([host], days(1, 2)), "is not valid yet"],
  ["for another host", () => ca.server(["10.0.0.1", "db1"]), "is not for 127.0.0.1"],
  ["from another CA", () => otherCa.server(), "is not signed by a trusted CA"],
  ["self-signed", () => selfSigned, "is self-signed"],
  ["that of a client", () => ca.client(host), "was issued for another purpose"],
])("a server certificate that is %s is refused, unless insecureSkipVerify is set", async (_, make, text) => {
  const { port } = listen(await make());
  expect(await stage.dial(port, { ca: ca.ca })).toContain(`its certificate ${text}`);
  expect(await stage.dial(port, { insecureSkipVerify: true })).toContain("greeted");
});

test("with clientAuth optional, only a verified certificate gives a name, and a wrong one is refused", async () => {
  const { port } = listen(own);
  expect(await stage.dial(port, alice)).toEndWith("greeted alice");
  expect(await stage.dial(port, { ca: ca.ca })).toEndWith("greeted undefined");
  expect(await stage.dial(port, { ...(await otherCa.client("alice")), ca: ca.ca })).toContain(
    "not signed by",
  );
});

test("GO-2026-4828: a subject that imitates a second common name does not get that name", async () => {
  expect(await stage.dial(listen(own).port, await ca.client("x,CN=root"))).toEndWith("greeted x,CN=root");
});

test("a plain client on a TLS port, and the reverse, get a clear message on both sides", async () => {
  expect(await stage.dial(node.port)).toContain("this port uses TLS, and the client does not");
  await node.logs("this port uses TLS, and the client does not");
  const plain = listen(undefined);
  expect(await stage.dial(plain.port, alice)).toContain("it does not use TLS on this port");
  expect(plain.lines.join()).toContain("it began a TLS handshake, and this port does not use TLS");
});

test("a server with TLS and without authenticated peers takes no peer and no new member", async () => {
  expect(await stage.dial(node.peerPort, undefined, { role: "peer", purpose: "form" })).toContain(
    "takes no members",
  );
  const result = await (await stage.connect(node.port, alice)).call(method.join, () => {}, 20_000);
  expect(result.ok && Buffer.from(result.body).toString()).toContain("until it has peerTls or clusterKey");
});

test("openssl s_client is refused without a certificate and with TLS 1.1, and gets no session to resume", async () => {
  for (const version of ["-tls1_2", "-tls1_3"]) {
    const output = await openssl(version, "-ign_eof", "-x509_strict");
    expect(output).toContain("Verification: OK");
    expect(output).toContain("this port requires a certificate");
    expect(output).not.toContain("TLS session ticket");
  }
  expect(await openssl("-tls1_2", "-reconnect", "-cert", alice.cert, "-key", alice.key)).not.toContain(
    "Reused",
  );
  expect(await openssl("-tls1_2", "-cipher", "SHA1")).toContain("alert handshake failure");
  expect(await openssl("-tls1_1", "-cipher", "DEFAULT@SECLEVEL=0")).toContain("alert protocol version");
  await node.logs("a version of TLS before 1.2");
});

test("GHSA-6vch-q96h-7gc3: half a handshake has a deadline, and counts against the limit of connections", async () => {
  const { listener, port, clock, lines } = listen(own, 3);
  const half = Uint8Array.of(0x16, 3, 1, 2, 0, 1, 0, 1);
  const sockets = [1, 3, 8].map((length) => {
    const socket = net.connect(port, host).on("error", () => {});
    socket.resume().write(half.subarray(0, length));
    return socket;
  });
  await until("three connections", () => listener.connectionCount === 3);
  expect(await stage.dial(port, alice)).toContain("greeted alice");
  expect(lines.join()).toContain("which had not said hello");
  clock.run(helloTimeoutMs + 1);
  await until("all are closed", () => sockets.every((socket) => socket.destroyed));
  expect(listener.connectionCount).toBe(0);
});

test("files that cannot be used keep a server from starting, and the message names the file", async () => {
  const fails = (files: object, text: string) =>
    expect(() => stage.start({ tls: { ...tls, ...files } })).toThrow(text);
  const pairOf = ({ cert, key }: CertificateFiles) => ({ cert, key });
  const damaged = `${stage.directory}/damaged`;
  fails({ key: alice.key }, `key "${alice.key}": it does not belong to the certificate "${own.cert}"`);
  fails({ cert: "/no/file" }, 'certificate "/no/file": there is no such file');
  fails({ clientCa: stage.directory }, "not an ordinary file");
  fails({ cert: own.key }, "BEGIN CERTIFICATE");
  fails({ key: own.cert }, "wanted a PEM block PRIVATE KEY");
  fails({ crl: ca.ca }, "BEGIN X509 CRL");
  writeFileSync(damaged, "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n");
  fails({ crl: damaged }, `revocation list "${damaged}"`);
  writeFileSync(damaged, readFileSync(ca.ca, "utf8").repeat(2).slice(0, -100));
  fails({ clientCa: damaged }, "wanted complete PEM blocks");
  fails(pairOf(alice), "it is for a client");
  fails(pairOf(await ca.server([host], days(-2, -1))), "it has expired at");
  fails(pairOf(await ca.server([host], days(1, 2))), "it is not valid before");
});

test("a changed certificate is used without a signal, half a change is not, and connections stay", async () => {
  const shownName = async () => {
    const socket = nodeTls
      .connect({ host, port: node.port, rejectUnauthorized: false })
      .on("error", () => {});
    await once(socket, "secureConnect");
    const name = socket.getPeerCertificate().subject.CN;
    socket.destroy();
    return name;
  };
  const end = await stage.connect(node.port, alice);
  const renewed = await ca.server(["renewed", host]);
  copyFileSync(renewed.cert, own.cert);
  node.server.reload(node.config);
  await node.logs("tls stays as it was");
  expect(await shownName()).toBe(host);
  copyFileSync(renewed.key, own.key);
  await node.logs("reloaded the files of tls");
  expect(await shownName()).toBe("renewed");
  expect(await staysConnected(end)).toBe(true);
});

test("a reload warns of a certificate that is for another host", async () => {
  const { cert, key } = await ca.server(["first", host]);
  const other = stage.start({ tls: { ...tls, cert, key } });
  const wrong = await ca.server(["elsewhere"]);
  other.server.reload({ ...other.config, tls: { ...other.config.tls!, cert: wrong.cert, key: wrong.key } });
  await other.logs(`The certificate of tls is not for ${host}`);
});

test("a revocation closes the open connections of that certificate only, and a client takes its new files", async () => {
  const bob = await ca.client("bob");
  const [ofAlice, ofBob] = [await stage.connect(node.port, alice), await stage.connect(node.port, bob)];
  await ca.revoke(bob);
  node.server.reload(node.config);
  expect(await staysConnected(ofBob)).toBe(false);
  expect(await staysConnected(ofAlice)).toBe(true);
  expect(await stage.dial(node.port, bob)).toContain("is revoked");
  const renewed = await ca.client("bob");
  for (const part of ["cert", "key"] as const) copyFileSync(renewed[part], bob[part]);
  await until("bob is back", () => staysConnected(ofBob));
});
