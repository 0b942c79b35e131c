import { afterAll, beforeAll, expect, test } from "bun:test";
import { randomBytes, X509Certificate } from "node:crypto";
import { copyFileSync } from "node:fs";
import { type CertificateFiles, days, TestCa } from "../../support/certificates.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { sampleIn } from "../../support/simulated/scrape.ts";
import { until } from "../../support/wait.ts";

// Goal: the HTTP port has the TLS of the native port: verified clients, users from certificates, reloads, revocation.

const cluster = new Cluster({ nodes: 1 });
const server = cluster.servers[0]!;
const address = `127.0.0.1:${freePorts(1)[0]}`;
const ca = await TestCa.make(`${cluster.directory}/ca`);
const [own, root] = [await ca.server(), await ca.client("root")];

function start(files: CertificateFiles | undefined, path: string, ...flags: string[]) {
  const shown = files === undefined ? [] : ["--cert", files.cert, "--key", files.key];
  return Bun.spawn([
    "curl",
    "-sN",
    "--retry",
    "9",
    "--cacert",
    ca.ca,
    ...shown,
    ...flags,
    `https://${address}${path}`,
  ]);
}
const curl = (...given: Parameters<typeof start>) => new Response(start(...given).stdout).text();

/** Opens an event stream. `text` grows while the stream runs. */
async function watch(files: CertificateFiles) {
  const child = start(files, "/v1/watch?key=a");
  const stream = { child, text: "" };
  void Array.fromAsync(child.stdout, (bytes) => {
    stream.text += Buffer.from(bytes).toString();
  });
  await until("the stream has begun", () => stream.text.includes("progress"), 60_000);
  return stream;
}

beforeAll(async () => {
  server.environment = {
    KVRAFT_HTTP_LISTEN: address,
    KVRAFT_TLS_CERT: own.cert,
    KVRAFT_TLS_KEY: own.key,
    KVRAFT_TLS_CLIENTCA: ca.ca,
    KVRAFT_TLS_CRL: ca.crl,
    KVRAFT_TLS_CLIENTAUTH: "required",
    KVRAFT_CLUSTERKEY: `${cluster.directory}/cluster.key`,
  };
  await Bun.write(`${cluster.directory}/cluster.key`, randomBytes(32).toHex());
  server.start();
  await until(
    "the port is open",
    () => server.log.includes("serves HTTPS"),
    60_000,
    () => server.log,
  );
  const client = cluster.client({ tls: root, timeoutMs: 60_000 });
  await client.users.add("root", null);
  await client.users.grant("root", "admin");
  await client.auth.enable();
});
afterAll(() => cluster[Symbol.asyncDispose]());

test("the metrics tell when the certificate expires", async () => {
  const { validTo } = new X509Certificate(await Bun.file(own.cert).text());
  const metrics = await curl(root, "/metrics");
  expect(sampleIn(metrics, 'certificate_expiry_timestamp_seconds{use="tls"}')).toBe(
    Date.parse(validTo) / 1000,
  );
});

test("plain HTTP, and a missing, expired or self-signed certificate, get the reason", async () => {
  expect(await (await fetch(`http://${address}/version`)).text()).toContain("begin the URL with https://");
  expect(await curl(undefined, "/version")).toContain("requires a certificate");
  expect(await curl(await ca.client("root", days(-9, -1)), "/version")).toContain("expired");
  expect(await curl(await ca.selfSigned(), "/version")).toContain('"code":"Tls"');
});

test("a certificate names the user, and a large value passes in both directions", async () => {
  expect(await curl(await ca.client("eve"), "/v1/kv/a")).toContain("who is no user");
  const value = randomBytes(3_000_000).toHex();
  await Bun.write(`${cluster.directory}/value`, value);
  await curl(root, "/v1/kv/large", "-T", `${cluster.directory}/value`);
  expect((await curl(root, "/v1/kv/large", "-H", "Connection: close")).endsWith(value)).toBe(true);
});

test("GHSA-3wh4-j44w-pg92: on HTTP, a reload ends the stream of a revoked certificate, and keeps the others", async () => {
  const stolen = await ca.client("root");
  const [kept, ended] = [await watch(root), await watch(stolen)];
  const renewed = await ca.server(["renewed.example", "127.0.0.1"]);
  await ca.revoke(stolen);
  copyFileSync(renewed.cert, own.cert);
  copyFileSync(renewed.key, own.key);
  server.signal("SIGHUP");
  await until("the stream has ended", () => ended.child.exitCode !== null);
  expect(await curl(stolen, "/v1/kv/a")).toContain("revoked");
  await until("the new certificate is shown", async () =>
    (await curl(root, "/livez", "-v", "--stderr", "-")).includes("renewed.example"),
  );
  await curl(root, "/v1/kv/a", "-XPUT", "-d", "later");
  await until("the other stream goes on", () => kept.text.includes("later"));
  kept.child.kill();
});
