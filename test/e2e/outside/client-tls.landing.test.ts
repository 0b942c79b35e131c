import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { Project } from "../package/project.ts";
import { run, runtimes } from "../package/run.ts";
import { deno, oldestDeno } from "./deno.ts";

// Goal: on each runtime, the client accepts the same certificates of a server. Method: a relay on Node.js shows each
// certificate before a real server, and the client writes through it.

const project = new Project();
const host = "subjectAltName=DNS:localhost";
const authority = "basicConstraints=CA:TRUE";

const curve = (bits) => `ec -pkeyopt ec_paramgen_curve:P-${bits}`;
const pss = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
/** The key of a CA that has this kind in its name, and the options with which that CA signs. */
const signatures = {
  "P-256 and SHA-384": [curve(256), "-sha384"],
  "P-384 and SHA-256": [curve(384), "-sha256"],
  "P-521 and SHA-256": [curve(521), "-sha256"],
  "P-521 and SHA-512": [curve(521), "-sha512"],
  "RSA-PKCS1": ["rsa:2048", "-sha512"],
  "RSA-PSS and SHA-256": ["rsa:2048", `-sha256 ${pss}`],
  "RSA-PSS and SHA-384": ["rsa:2048", `-sha384 ${pss}`],
  Ed25519: ["ed25519", ""],
};
const signatureOf = (name) =>
  Object.entries(signatures).find(([kind]) => name.includes(`${kind} CA`))?.[1] ?? [curve(256), ""];

/** Each row has a name, its issuer, its extensions, and the verdict for a server. Without extensions, it has version 1. */
const certificates = [
  ...Object.keys(signatures).flatMap((kind) => [
    [`${kind} CA`, "trusted", authority],
    [`signed by ${kind}`, `${kind} CA`, host, "accepted"],
    [`altered after ${kind}`, `${kind} CA`, host, "refused"],
  ]),
  ["valid", "trusted", host, "accepted"],
  ["upper case", "trusted", "subjectAltName=DNS:LOCALHOST", "accepted"],
  ["issuing CA", "trusted", authority],
  ["below an issuing CA", "issuing CA", host, "accepted"],
  ["common name", "trusted", "extendedKeyUsage=serverAuth", "refused"],
  ["comma in a name", "trusted", "subjectAltName=@names\n[names]\nURI.1=x://a, DNS:localhost", "refused"],
  ["for clients", "trusted", `${host}\nextendedKeyUsage=clientAuth`, "refused"],
  ["foreign", "other", `${host}\nauthorityKeyIdentifier=none`, "refused"],
  ["foreign of version 1", "other", "", "refused"],
  ["foreign CA of version 1", "other", ""],
  ["below a foreign CA of version 1", "foreign CA of version 1", host, "refused"],
  ["user of version 1", "trusted", ""],
  ["below a user", "user of version 1", host, "refused"],
];
const servers = certificates.filter(([, , , verdict]) => verdict !== undefined);
let ports;

async function issue(name, issuer, extensions, commonName): Promise<void> {
  const openssl = (words, ...more) => project.run("openssl", ...words.split(" "), ...more);
  const key = ["-subj", `/CN=${commonName}`, "-keyout", `${name}.key`];
  const request = `req -newkey ${signatureOf(name)[0]} -nodes`;
  if (issuer === undefined) return void (await openssl(`${request} -x509`, ...key, "-out", `${name}.crt`));
  await openssl(`${request} -new -out request`, ...key);
  const more = extensions === "" ? [] : ["-extfile", project.write("extensions", `${extensions}\n`)];
  const own = await openssl(
    `x509 -req -days 2 -in request ${signatureOf(issuer)[1]}`.trim(),
    "-CA",
    `${issuer}.crt`,
    "-CAkey",
    `${issuer}.key`,
    ...more,
  );
  const isBelowRoot = ["trusted", "other"].includes(issuer);
  project.write(
    `${name}.crt`,
    (name.startsWith("altered") ? withVersion2(own) : own) +
      (isBelowRoot ? "" : readFileSync(join(project.directory, `${issuer}.crt`))),
  );
}

/** Deno itself accepts such a certificate by its names, so only the client's check of the signature can refuse it. */
function withVersion2(pem: string): string {
  const der = Buffer.from(pem.replace(/-----.+-----/g, ""), "base64");
  const version3 = Buffer.from("a003020102", "hex");
  der[der.indexOf(version3) + version3.length - 1] = 1;
  return `-----BEGIN CERTIFICATE-----\n${der.toString("base64").replace(/.{1,64}/g, "$&\n")}-----END CERTIFICATE-----\n`;
}

beforeAll(async () => {
  const [cluster] = await Promise.all([Cluster.start({ nodes: 1 }), project.installClient()]);
  for (const name of ["trusted", "other"]) await issue(name, undefined, "", "Our CA");
  for (const [name, issuer, extensions, verdict] of certificates)
    await issue(name, issuer, extensions, verdict === undefined ? name : "localhost");
  await issue(
    "wildcard",
    "trusted",
    "subjectAltName=DNS:*.example.org,DNS:*.org,DNS:a*.example.com",
    "wildcard",
  );
  const relay = `const [fs, net, tls] = ["fs", "net", "tls"].map(require);
    Promise.all(${JSON.stringify(servers.map(([name]) => name))}.map((name) => new Promise((resolve) => {
      const files = { cert: fs.readFileSync(name + ".crt"), key: fs.readFileSync(name + ".key") };
      const server = tls.createServer(files, (near) => near.on("error", () => {})
        .pipe(net.connect(${`${cluster.endpoints}`.split(":")[1]}, "127.0.0.1").on("error", () => {})).pipe(near));
      server.listen(0, "127.0.0.1", () => resolve(server.address().port));
    }))).then((ports) => console.log(JSON.stringify(ports)));`;
  const child = track(
    Bun.spawn([runtimes.node, "--input-type=commonjs", "-e", relay], {
      cwd: project.directory,
      stdout: "pipe",
    }),
  );
  ports = Buffer.from((await child.stdout.getReader().read()).value).toString();
});
afterAll(cleanUp);

const commands = {
  "Node.js": [runtimes.node],
  Bun: [runtimes.bun],
  Deno: deno,
  "the oldest Deno": oldestDeno,
};
const runOn = async (runtime, file, variables = {}, flags = []) =>
  JSON.parse(
    await run([...commands[runtime], ...flags, file], project.directory, {
      DENO_DIR: temporaryDirectory(),
      DENO_NO_UPDATE_CHECK: "1",
      ...variables,
    }),
  );

const writingWith = (tls) => `import { makeKVClient } from "kvraft-client";
  const verdicts = [];
  for (const port of ${ports}) {
    const client = makeKVClient("localhost:" + port, { pinned: true, failFast: "tls", timeoutMs: 60_000, tls: ${tls} });
    verdicts.push(await client.put("a", "1").then(() => "accepted", ({ message }) => /its certificate|DECODE_ERROR/.test(message) ? "refused" : message));
    await client.close();
  }
  console.log(JSON.stringify(verdicts));`;
const named = (verdicts) => Object.fromEntries(servers.map(([name], at) => [name, verdicts[at]]));

test.each(Object.keys(commands))(
  "on %s, a server needs a chain of signatures to a trusted CA, and its host as an alternative name",
  async (runtime) => {
    const expected = named(servers.map(([, , , verdict]) => verdict));
    expect(
      named(await runOn(runtime, project.write("given.js", writingWith('{ ca: "trusted.crt" }')))),
    ).toEqual(expected);
    const defaults = project.write("defaults.js", writingWith("{}"));
    expect(named(await runOn(runtime, defaults))).toEqual(named(servers.map(() => "refused")));
    expect(named(await runOn(runtime, defaults, { NODE_EXTRA_CA_CERTS: "trusted.crt" }))).toEqual(expected);
  },
);

test.each(["Deno", "the oldest Deno"])(
  "on %s, each way to add a default CA gives the same verdicts",
  async (runtime) => {
    const expected = named(servers.map(([, , , verdict]) => verdict));
    const defaults = project.write("defaults.js", writingWith("{}"));
    expect(named(await runOn(runtime, defaults, { DENO_CERT: "trusted.crt" }))).toEqual(expected);
    expect(named(await runOn(runtime, defaults, {}, ["--cert", "trusted.crt"]))).toEqual(expected);
    // The first connection makes the client read the default CAs before the program replaces them.
    const replacing = `import { readFileSync } from "node:fs";
    import tls from "node:tls";
    const early = makeKVClient("localhost:" + ${ports}[0], { pinned: true, timeoutMs: 60_000, tls: {} });
    await early.put("a", "1").finally(() => early.close());
    tls.setDefaultCACertificates([readFileSync("trusted.crt", "utf8")]);
    ${writingWith("{}")}`;
    const replaced = await runOn(runtime, project.write("replacing.js", replacing), {
      DENO_CERT: "trusted.crt",
    });
    expect(named(replaced)).toEqual(expected);
  },
);

test.each(Object.keys(commands))("on %s, a wildcard stands for one whole label", async (runtime) => {
  const hosts = ["db1.example.org", "DB1.example.org.", "a.b.example.org", "example.org", "ab.example.com"];
  const source = `import { X509Certificate } from "node:crypto";
    import { readFileSync } from "node:fs";
    import { ParsedCertificate } from "${join(import.meta.dir, "../../../dist/library/env/crypto/parsed-certificate.js")}";
    const certificate = new ParsedCertificate(new X509Certificate(readFileSync("wildcard.crt")));
    console.log(JSON.stringify(${JSON.stringify(hosts)}.map((host) => certificate.covers(host))));`;
  expect(await runOn(runtime, project.write("wildcard.js", source))).toEqual([
    true,
    true,
    false,
    false,
    false,
  ]);
});
