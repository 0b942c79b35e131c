/** Goal: `kvraft cert` writes files that other tools accept and loses none, and no setting leaves a way in by mistake. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { runCommandLine } from "../../../src/cli/main/commands.ts";
import { processContext } from "../../../src/cli/main/process-context.ts";
import { resolveTls } from "../../../src/cli/tls-flags.ts";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { days, TestCa } from "../../support/certificates.ts";
import { Stage } from "./stage.ts";

const root = mkdtempSync(`${tmpdir()}/kvraft-cert-`);
afterAll(() => rmSync(root, { recursive: true }));

/** Runs `kvraft cert`, and returns the exit status and all output as one text. */
async function cert(directory: string, ...args: string[]): Promise<string> {
  let text = "";
  const write = (data: unknown) => {
    text += data;
  };
  const output = { isTerminal: false, write, send: async () => true };
  const flags = args[0] === "show" ? [] : ["--dir", directory];
  const status = await runCommandLine({ ...processContext(), stdout: output, stderr: output }, [
    "cert",
    ...args,
    ...flags,
  ]);
  return `${status} ${text}`;
}

async function directoryWith(...commands: string[]): Promise<string> {
  const directory = mkdtempSync(`${root}/`);
  for (const command of commands) expect(await cert(directory, ...command.split(" "))).toStartWith("0 wrote");
  return directory;
}

function openssl(cwd: string, line: string): string {
  const { stdout, stderr } = Bun.spawnSync(["openssl", ...line.split(" ")], { cwd });
  return `${stdout}${stderr}`;
}

test("openssl accepts each certificate for its purpose only, and only the owner reads the keys", async () => {
  const directory = await directoryWith(
    "ca",
    "server db1 ::1",
    "client alice",
    "ca --peer",
    "server --peer db1",
    "key",
  );
  const verify = (rest: string) => openssl(directory, `verify -x509_strict -CAfile ${rest}`);
  expect(verify("ca.crt -purpose sslserver -verify_hostname db1 -verify_ip ::1 db1.crt")).toBe(
    "db1.crt: OK\n",
  );
  expect(verify("ca.crt -purpose sslclient alice.crt")).toBe("alice.crt: OK\n");
  expect(verify("ca.crt -purpose sslserver alice.crt")).toContain("certificate purpose");
  expect(verify("peer-ca.crt -purpose sslclient db1.peer.crt")).toBe("db1.peer.crt: OK\n");
  const keys = readdirSync(directory).filter((name) => name.endsWith(".key"));
  expect(keys.map((name) => statSync(`${directory}/${name}`).mode & 0o777)).toEqual(Array(6).fill(0o600));
});

test("nothing is overwritten, and a command that fails leaves no file", async () => {
  const directory = await directoryWith("ca");
  writeFileSync(`${directory}/bob.key`, "precious");
  const contents = () =>
    readdirSync(directory)
      .toSorted()
      .map((name) => readFileSync(`${directory}/${name}`, "utf8"));
  const before = contents();
  for (const line of ["ca", "client ca", "client bob", "key bob"])
    expect(await cert(directory, ...line.split(" "))).toMatch(/^2 .*is not overwritten/);
  for (const line of [
    "client ../x",
    "server ../x",
    "server db1:5001",
    "server 0.0.0.0",
    "client x --days 0",
    "key ../x",
  ])
    expect(await cert(directory, ...line.split(" "))).toStartWith("2 ");
  expect(await cert(directory, "server", "--peer", "db1")).toContain('run "kvraft cert ca --peer" first');
  expect(contents()).toEqual(before);
});

test("a renewal is told to move the old files, and then works", async () => {
  const directory = await directoryWith("ca", "client alice");
  expect(await cert(directory, "client", "alice")).toMatch(/^2 .*to renew .*move alice.crt and alice.key to/);
  expect(await cert(directory, "ca")).toMatch(/^2 .*keep using this CA/);
  for (const name of ["alice.crt", "alice.key"]) renameSync(`${directory}/${name}`, `${root}/${name}`);
  expect(await cert(directory, "client", "alice")).toStartWith("0 wrote");
});

test("revoke warns that the servers need the list, unless it revokes nothing", async () => {
  const directory = await directoryWith("ca", "client a", "ca --peer", "server --peer db1");
  expect(await cert(directory, "revoke")).toBe(`0 wrote ${directory}/ca.crl\n`);
  expect(await cert(directory, "revoke", `${directory}/a.crt`)).toMatch(
    /warning: .*ca.crl" to .* in tls.crl/,
  );
  expect(await cert(directory, "revoke", "--peer", `${directory}/db1.peer.crt`)).toMatch(
    /warning: .*peer-ca.crl" to .* in peerTls.crl\n$/,
  );
});

test("revoke keeps the earlier entries, also with an RSA CA of openssl, and refuses a foreign certificate", async () => {
  const directory = await directoryWith();
  openssl(directory, "req -x509 -newkey rsa:2048 -nodes -subj /O=Acme/CN=acme -keyout ca.key -out ca.crt");
  for (const name of ["a", "b", "c"]) await cert(directory, "client", name);
  for (const name of ["a", "b", "a"])
    expect(await cert(directory, "revoke", `${directory}/${name}.crt`)).toStartWith("0 ");
  const verdicts = openssl(directory, "verify -CAfile ca.crt -CRLfile ca.crl -crl_check a.crt b.crt c.crt");
  expect(verdicts.match(/certificate revoked|c.crt: OK/g)).toEqual([
    "c.crt: OK",
    "certificate revoked",
    "certificate revoked",
  ]);
  expect(await cert(await directoryWith("ca"), "revoke", `${directory}/a.crt`)).toMatch(
    /^2 .*another CA has signed it/,
  );
});

test("revoke keeps the list of a second CA, and its new list counts when it is appended to an old one", async () => {
  const directory = await directoryWith("ca", "server 127.0.0.1", "client a", "revoke");
  const other = await directoryWith("ca", "revoke");
  const [crl, foreign] = [`${directory}/ca.crl`, readFileSync(`${other}/ca.crl`, "utf8")];
  const old = readFileSync(crl, "utf8");
  writeFileSync(crl, foreign + old);
  expect(await cert(directory, "revoke", `${directory}/a.crt`)).toStartWith("0 ");
  expect(readFileSync(crl, "utf8")).toContain(foreign);
  writeFileSync(crl, old + readFileSync(crl, "utf8"));
  const stage = new Stage();
  const filesOf = (name: string) => ({ cert: `${directory}/${name}.crt`, key: `${directory}/${name}.key` });
  const ca = `${directory}/ca.crt`;
  const { port } = stage.start({ tls: { ...filesOf("127.0.0.1"), clientCa: ca, crl } });
  const answer = await stage.dial(port, { ...filesOf("a"), ca }).finally(() => stage.close());
  expect(answer).toContain("is revoked");
});

test("revoke refuses a certificate with a negative serial number, which no list would match", async () => {
  const directory = await directoryWith("ca");
  const made =
    "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -addext basicConstraints=CA:FALSE";
  openssl(directory, `req -x509 ${made} -CA ca.crt -CAkey ca.key -set_serial -77 -keyout a.key -out a.crt`);
  expect(await cert(directory, "revoke", `${directory}/a.crt`)).toMatch(/^2 .*serial number is negative/);
});

test("show ends with 1 for an expired certificate, and prints no key", async () => {
  const old = await (await TestCa.make(`${root}/old`)).client("old", days(-2, -1));
  expect(await cert(root, "show", old.cert, "-o", "json")).toMatch(
    /^1 \{"name":"old","kind":"client".*"state":"expired"/,
  );
  expect(await cert(root, "show", old.key)).toMatch(/^2 [^\n]*BEGIN CERTIFICATE-----\n$/);
});

test("a flag overrides a variable, and a variable the file", () => {
  const [variables, file] = [
    { KVRAFT_CACERT: "variable", KVRAFT_CERT: "variable" },
    { ca: "file", cert: "file", key: "file" },
  ];
  expect(resolveTls({ ca: "flag" }, variables, file)).toEqual({
    tls: { ca: "flag", cert: "variable", key: "file" },
  });
  expect(
    resolveTls(undefined, { KVRAFT_INSECURE_SKIP_VERIFY: "false", KVRAFT_KEY: "of a lock" }, undefined),
  ).toEqual({});
  expect(() => resolveTls(undefined, { KVRAFT_INSECURE_SKIP_VERIFY: "no" }, undefined)).toThrow(
    "true or false",
  );
});

function configOf(text: string, variables = {}) {
  const head = "me: 0\nservers: [{ip: a, port: 1}, {ip: b, port: 1}, {ip: c, port: 1}]\n";
  return parseServerConfig(head + text, "n.yml", new GivenSettings(variables)).config;
}

test.each([
  ["tls: {cert: c, key: k}", "found neither peerTls nor clusterKey"],
  ["peerTls: {cert: c, key: k, ca: a}", "wanted a peerPort for each"],
  ["peerTls: {cert: c, key: k}", "peerTls.ca: found nothing"],
  ["tls: {cert: c, key: k, clientAuth: required}", "tls.clientCa: found nothing"],
  ["tls: {cert: c, key: k, ca: a}", "did you mean clientCa?"],
  ["tls: {}", "tls.cert: found nothing"],
  ["tls: {cert: , key: }", "tls.cert: found nothing"],
  ["tls: true", "wanted a mapping"],
  ["clusterKey: []", "a list of 1 to 4 paths"],
])("the setting %s is refused", (text, problem) => {
  expect(() => configOf(text)).toThrow(problem);
});

test("variables give the settings, SIGHUP takes other files, and it turns nothing off", () => {
  const running = configOf("", { KVRAFT_TLS_CERT: "c", KVRAFT_TLS_KEY: "k", KVRAFT_CLUSTERKEY: "[a, b]" });
  expect(running.clusterKey).toEqual(["a", "b"]);
  expect(reloadConfig(running, configOf("clusterKey: b"))).toMatchObject({
    config: { tls: { cert: "c" }, clusterKey: ["b"] },
    changed: ["clusterKey"],
    restart: ["tls"],
  });
});

test("an issuing CA writes its chain into each certificate, and its root can revoke it", async () => {
  const directory = await directoryWith();
  const issuing = await (await TestCa.makeRoot(directory)).below("issuing");
  expect(await cert(`${directory}/issuing`, "server", "db1")).toStartWith("0 wrote");
  const verify = "verify -CAfile ca.crt -untrusted issuing/db1.crt issuing/db1.crt";
  expect(openssl(directory, verify)).toContain(": OK");
  expect(await cert(directory, "revoke", issuing.ca)).toStartWith("0 wrote");
  expect(openssl(directory, "crl -in ca.crl -noout -text")).toContain("Serial Number");
  expect(await cert(directory, "server", "*.10.0.0.1")).toStartWith("2 ");
});
