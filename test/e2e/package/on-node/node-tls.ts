// Goal: the client uses TLS on Node.js, too. The binary makes the certificates, and is the server.
import { expect, test } from "bun:test";
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { makeKVClient, tryConnect } from "../../../../src/client/kv-client.ts";
import { freePort } from "./real-cluster.ts";

test("a client on Node.js checks the server, shows its certificate, and moves large values", async () => {
  const binary = process.env["SERVER_BINARY"]!;
  for (const words of ["ca", "server 127.0.0.1", "client alice"])
    execFileSync(binary, ["cert", ...words.split(" ")]);
  const [port, peerPort, ca] = [freePort(), freePort(), "certs/ca.crt"];
  const own = { cert: "certs/127.0.0.1.crt", key: "certs/127.0.0.1.key", clientCa: ca };
  writeFileSync(
    "tls.yml",
    JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port, peerPort }], tls: own }),
  );
  const server = spawn(binary, ["server", "--exit-with-stdin", "tls.yml"]);
  try {
    const [address, tls] = [`127.0.0.1:${port}`, { ca, cert: "certs/alice.crt", key: "certs/alice.key" }];
    await using client = makeKVClient(address, { tls, timeoutMs: 60_000 });
    const value = randomBytes(5 << 20);
    await client.put("large", value);
    expect(value.equals((await client.getBytes("large"))!)).toBe(true);
    for (const [to, options, text] of [
      [address, { ca }, "requires a certificate"],
      [address, {}, "is not signed by a trusted CA"],
      [address, { insecureSkipVerify: true }, "requires a certificate"],
      [`localhost:${port}`, tls, "its certificate is not for localhost"],
      [`127.0.0.1:${peerPort}`, tls, "it does not use TLS on this port"],
    ] as const)
      expect(JSON.stringify(await tryConnect(to, 60_000, options))).toContain(text);
  } finally {
    server.kill("SIGKILL");
  }
});

test("a client on Node.js trusts an issuing CA, and takes no host from the common name", async () => {
  const issue = (name: string, more: string) => {
    const kind = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name}`;
    execFileSync("openssl", `req -x509 ${kind} -keyout ${name}.key -out ${name}.crt ${more}`.split(" "), {
      stdio: "ignore",
    });
  };
  issue("root", "-days 9");
  issue("issuing", "-CA root.crt -CAkey root.key");
  issue("localhost", "-CA issuing.crt -CAkey issuing.key -addext subjectAltName=IP:127.0.0.1");
  const [port, peerPort] = [freePort(), freePort()];
  const own = { cert: "localhost.crt", key: "localhost.key" };
  writeFileSync(
    "chain.yml",
    JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port, peerPort }], dataDir: "chain", tls: own }),
  );
  const server = spawn(process.env["SERVER_BINARY"]!, ["server", "--exit-with-stdin", "chain.yml"]);
  try {
    const tls = { ca: "issuing.crt" };
    await using client = makeKVClient(`127.0.0.1:${port}`, { tls, timeoutMs: 30_000 });
    await client.put("key", "value");
    expect(JSON.stringify(await tryConnect(`localhost:${port}`, 30_000, tls))).toContain(
      "is not for localhost",
    );
  } finally {
    server.kill("SIGKILL");
  }
});
