import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { Project } from "../package/project.ts";
import { run, runtimes } from "../package/run.ts";
import { deno } from "./application-tools.ts";

// Goal: on each runtime, the client accepts the same certificates of a server. Method: a relay on Node.js shows each
// certificate before a real server, and the client writes through it.

const project = new Project();
const host = "subjectAltName=DNS:localhost";
const authority = "basicConstraints=CA:TRUE";

/** Each row has a name, its issuer, its extensions, and the verdict for a server. Without extensions, it has version 1. */
const certificates = [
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
  const request = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
  if (issuer === undefined) return void (await openssl(`${request} -x509`, ...key, "-out", `${name}.crt`));
  await openssl(`${request} -new -out request`, ...key);
  const more = extensions === "" ? [] : ["-extfile", project.write("extensions", `${extensions}\n`)];
  const own = await openssl(
    "x509 -req -days 2 -in request",
    "-CA",
    `${issuer}.crt`,
    "-CAkey",
    `${issuer}.key`,
    ...more,
  );
  const isBelowRoot = ["trusted", "other"].includes(issuer);
  project.write(
    `${name}.crt`,
    own + (isBelowRoot ? "" : readFileSync(join(project.directory, `${issuer}.crt`))),
  );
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

const commands = { "Node.js": [runtimes.node], Bun: [runtimes.bun], Deno: deno };
const runOn = async (runtime, file, variables = {}) =>
  JSON.parse(
    await run([...commands[runtime], file], project.directory, {
      DENO_DIR: temporaryDirectory(),
      DENO_NO_UPDATE_CHECK: "1",
      ...variables,
    }),
  );

const writingWith = (tls) => `import { makeKVClient } from "kvraft-client";
  const verdicts = [];
  for (const port of ${ports}) {
    const client = makeKVClient("localhost:" + port, { pinned: true, failFast: "tls", timeoutMs: 60_000, tls: ${tls} });
    verdicts.push(await client.put("a", "1").then(() => "accepted", ({ message }) => /its certificate/.test(message) ? "refused" : message));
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
