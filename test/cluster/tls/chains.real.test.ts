/** Goal: all that is checked or reported about a certificate covers its chain, and only its alternative names name hosts. */
import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { tryConnect } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { ParsedCertificate } from "../../../src/env/crypto/parsed-certificate.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { ServerSecurity } from "../../../src/server/security/server-security.ts";
import { days, TestCa } from "../../support/certificates.ts";
import { until } from "../../support/wait.ts";
import { host, listed, Stage } from "./stage.ts";

const stage = new Stage();
afterAll(() => stage.close());
const root = await TestCa.makeRoot(stage.directory);
const { cert, key } = await root.server();

function joined(name: string, ...paths: string[]): string {
  writeFileSync(`${stage.directory}/${name}`, paths.map((path) => readFileSync(path, "utf8")).join(""));
  return `${stage.directory}/${name}`;
}

test.each(["the root", "the root and the issuing CA", "the root, the issuing CA and a CA without its root"])(
  "a CA that its root revokes loses its connections: the server trusts %s",
  async (trusted) => {
    const name = `issuing${trusted.length}`;
    const issuing = await root.below(name);
    const foreign = await (await TestCa.makeRoot(`${stage.directory}/other-${name}`)).below("foreign");
    const clientCa = joined(
      `${name}.pem`,
      root.ca,
      ...(trusted.includes("issuing") ? [issuing.ca] : []),
      ...(trusted.includes("without") ? [foreign.ca] : []),
    );
    const lists = () => joined(`${name}.crl`, root.crl, issuing.crl);
    const { port, logs } = stage.start({ tls: { cert, key, clientCa, crl: lists() } });
    await logs("is formed");
    const [below, beside] = [{ ...(await issuing.client("ann")), ca: root.ca }, await root.client("bob")];
    const [revoked, other] = [await stage.connect(port, below), await stage.connect(port, beside)];
    await root.revoke({ cert: issuing.ca });
    lists();
    await logs("the certificate was revoked");
    await until("the connection is closed", () => !revoked.isConnected);
    expect(await stage.dial(port, below)).toContain("is revoked");
    expect(other.isConnected).toBe(true);
  },
);

test("it is enough to trust the issuing CA, and that trusts no other CA of its root", async () => {
  const [issuing, sibling] = [await root.below("alone"), await root.below("sibling")];
  const own = await issuing.server();
  const { port } = stage.start({ tls: { cert: own.cert, key: own.key, clientCa: issuing.ca } });
  expect(await stage.client(port, await issuing.client("ann")).get("key")).toBeUndefined();
  expect(await stage.dial(port, await sibling.client("bob"))).toContain(
    "its certificate is not signed by a trusted CA",
  );
  expect(await stage.dial(port, { ...(await sibling.client("bob")), ca: issuing.ca })).toContain(
    "dialling side is not signed by a trusted CA",
  );
});

test("a revocation list needs the root of its CA, and the refusal says so", async () => {
  const issuing = await root.below("listing");
  const { port } = stage.start({ tls: { cert, key, clientCa: issuing.ca, crl: issuing.crl } });
  expect(await stage.dial(port, { ...(await issuing.client("ann")), ca: root.ca })).toContain(
    "add the root CA",
  );
});

test("a host that stands only in the common name is refused, and the server names the certificate", async () => {
  const own = await root.byOpenssl(
    "localhost",
    `-addext subjectAltName=IP:${host} -addext extendedKeyUsage=serverAuth,clientAuth`,
  );
  const { port, logs } = stage.start({ tls: { cert: own.cert, key: own.key } });
  expect(await logs("has localhost only as its common name")).toContain(own.cert);
  expect(await tryConnect(`localhost:${port}`, 20_000, { ca: root.ca })).toMatchObject({
    text: expect.stringContaining("its certificate is not for localhost"),
  });
  await stage.connect(port, { ca: root.ca });
  expect(() => stage.start({ servers: [{ ...listed(), ip: "localhost" }], peerTls: own })).toThrow(
    `"${own.cert}": it is for ${host}, not for localhost, which is only its common name`,
  );
  stage.start({ servers: [listed("localhost")], peerTls: own });
});

test("a certificate for another IP address is refused", async () => {
  const own = await root.server(["10.0.0.1", "localhost"]);
  const { port } = stage.start({ tls: { cert: own.cert, key: own.key } });
  expect(await stage.dial(port, { ca: root.ca })).toContain(`its certificate is not for ${host}`);
});

test("the server name of a handshake is a host name, and never an IP address", async () => {
  for (const dialled of [host, "localhost"]) {
    const hello = Promise.withResolvers<string>();
    using server = Bun.listen({
      ...{ hostname: host, port: 0 },
      socket: {
        data(socket, bytes) {
          hello.resolve(bytes.toString("latin1"));
          socket.terminate();
        },
      },
    });
    await tryConnect(`${dialled}:${server.port}`, 20_000, { ca: root.ca });
    expect((await hello.promise).includes(dialled)).toBe(dialled !== host);
  }
});

test.each([
  ["::ffff:10.0.0.1", "0:0:0:0:0:FFFF:A00:1"],
  ["64:ff9b::192.0.2.33", "64:FF9B:0:0:0:0:C000:221"],
  ["fe80::1%eth0", "FE80:0:0:0:0:0:0:1"],
  ["2001:DB8::", "2001:DB8:0:0:0:0:0:0"],
  ["::1", "0:0:0:0:0:0:0:1"],
])("a certificate for %s has this address", async (ip, shown) => {
  const parsed = new ParsedCertificate(new X509Certificate(readFileSync((await root.server([ip])).cert)));
  expect([parsed.hosts, parsed.covers(ip)]).toEqual([[shown], true]);
});

test("the dates and usages of the CAs in the file of a certificate count as its own", async () => {
  const brief = await root.below("brief", "-days 2");
  const path = `${stage.directory}/long`;
  const leaf = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${host} -days 500 -addext subjectAltName=IP:${host}`;
  await Bun.$`openssl req -x509 ${leaf.split(" ")} -CA ${brief.ca} -CAkey ${stage.directory}/brief/ca.key -keyout ${path}.key -out ${path}.crt`.quiet();
  const { server, config, logs } = stage.start({
    tls: { cert: joined("long.pem", `${path}.crt`, brief.ca), key: `${path}.key` },
  });
  await logs("A certificate of tls is valid only until");
  expect(server.security.expiries()[0]!.notAfterMs).toBeLessThan(days(0, 3).notAfter.getTime());
  const clock = Object.assign(new BunClock(), { wallMs: () => days(0, 3).notAfter.getTime() });
  expect(() => new ServerSecurity({ ...realEnv(), clock }, config, () => {})).toThrow(
    'its CA "brief" has expired',
  );
  const narrow = await (await root.below("narrow", "-addext extendedKeyUsage=serverAuth")).server();
  expect(() => stage.start({ peerTls: narrow })).toThrow(
    'its CA "narrow" does not permit the usage clientAuth',
  );
});

test("a revocation list may be in DER, as etcd has it", async () => {
  const [ann, bob] = [await root.client("der-ann"), await root.client("der-bob")];
  await root.revoke(ann);
  const crl = `${stage.directory}/list.der`;
  writeFileSync(crl, Buffer.from(readFileSync(root.crl, "utf8").split("-----")[2], "base64"));
  const { port } = stage.start({ tls: { cert, key, clientCa: root.ca, crl } });
  expect(await stage.client(port, bob).get("key")).toBeUndefined();
  expect(await stage.dial(port, ann)).toContain("is revoked");
});
