// Goal: what a deployment takes from a secure cluster (the URL, the CA and etcdctl's variables) is usable and repeatable.
import { afterAll, expect, test } from "bun:test";
import { randomBytes, X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { DerivedCa } from "../../../src/env/crypto/derived-ca.ts";
import { HmacKey } from "../../../src/env/crypto/hmac-key.ts";
import { binary } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

afterAll(cleanUp);

const cwd = temporaryDirectory();

async function kvraft(words: string, variables = {}) {
  const env = { PATH: process.env.PATH, HOME: cwd, ...variables };
  const child = Bun.spawn([binary, ...words.split(" ")], { cwd, env, stderr: "pipe" });
  return { stdout: await child.stdout.text(), stderr: await child.stderr.text(), status: await child.exited };
}

await kvraft("cert key --dir .");
const [port] = freePorts(1);
writeFileSync(
  join(cwd, "kvraft.yml"),
  `{servers: ["127.0.0.1:${port}"], secure: true, clusterKey: cluster.key, certificateHosts: [kv.example]}`,
);
const ca = (await kvraft("cert export")).stdout;
const query = `?ca=${new X509Certificate(ca).raw.toString("base64url")}`;
const url = `kvrafts://shop:s3cret@db1,db2:6001,[::1]${query}`;

test("cert export prints the same valid certificate each time", async () => {
  expect((await kvraft("cert export")).stdout).toBe(ca);
  const certificate = new X509Certificate(ca);
  expect(certificate.ca && certificate.verify(certificate.publicKey)).toBe(true);
});

test("env prints etcdctl's variables, and leaves an unchanged CA untouched", async () => {
  const path = join(cwd, "ca.crt");
  const run = () => kvraft("env --write-ca ca.crt", { KVRAFT_URL: url });
  const stdout = [
    "ETCDCTL_ENDPOINTS=https://db1:5001,https://db2:6001,https://[::1]:5001",
    "ETCDCTL_USER=shop",
    "ETCDCTL_PASSWORD=s3cret",
    `ETCDCTL_CACERT=${path}\n`,
  ].join("\n");
  expect(await run()).toEqual({ stdout, stderr: "", status: 0 });
  const { ino } = statSync(path);
  expect((await run()).stdout).toBe(stdout);
  expect([readFileSync(path, "utf8"), statSync(path).ino]).toEqual([ca, ino]);
  writeFileSync(path, ca + ca);
  await run();
  expect(readFileSync(path, "utf8")).toBe(ca);
  expect((await kvraft("env", { KVRAFT_URL: "kvrafts://db1" })).stdout).toBe(
    "ETCDCTL_ENDPOINTS=https://db1:5001\n",
  );
});

test("env writes through a link, follows a rotation of the key, and keeps the certificates of others", async () => {
  const path = join(cwd, "target.crt");
  const run = () => kvraft("env --write-ca link.crt", { KVRAFT_URL: url });
  symlinkSync("target.crt", join(cwd, "link.crt"));
  await run();
  expect(readFileSync(path, "utf8")).toBe(ca);
  writeFileSync(path, new DerivedCa(new HmacKey(randomBytes(32))).exportCert());
  await run();
  expect(readFileSync(path, "utf8")).toBe(ca);
  await kvraft("cert ca");
  for (const foreign of [rootCertificates[0], readFileSync(join(cwd, "certs/ca.crt"), "utf8")]) {
    writeFileSync(path, ca + foreign);
    expect(await run()).toMatchObject({ stdout: "", stderr: expect.stringContaining("choose another name") });
    expect(readFileSync(path, "utf8")).toBe(ca + foreign);
  }
});

test.each([
  ["env --write-ca new.crt", undefined, "KVRAFT_URL is not set"],
  ["env --write-ca new.crt --shell -o json", url, "two formats"],
  ["env --write-ca new.crt", url.replace("s3cret", "%3Ds3cret"), "the password in KVRAFT_URL"],
  ["env --write-ca new.crt", url.replace("s3cret", "s3cret%3A%3Da"), "use --shell"],
  ["env --write-ca new$.crt", url, JSON.stringify(join(cwd, "new$.crt"))],
  ["env", url, "add --write-ca FILE"],
  ["env --write-ca new.crt", "kvrafts://shop:s3cret@db1", "the URL has no CA"],
  ["env --write-ca new.crt -c kvraft.yml", url, "only from KVRAFT_URL"],
  ["env --write-ca cluster.key", url, "has content other than the CAs"],
  ["env --write-ca .", url, "has content other than the CAs"],
  ...[..." $\"'\\`#;&~\n"].map((character) => [
    "env --write-ca new.crt",
    url.replace("s3cret", `s3cret${encodeURIComponent(character)}`),
    "Cannot print ETCDCTL_PASSWORD",
  ]),
])("%s is refused, and shows no password (%#)", async (words, KVRAFT_URL, problem) => {
  const { stdout, stderr, status } = await kvraft(words, KVRAFT_URL && { KVRAFT_URL });
  expect(stderr).toContain(problem);
  expect(stderr).not.toContain("s3cret");
  expect([stdout, status > 0, await Bun.file(join(cwd, "new.crt")).exists()]).toEqual(["", true, false]);
});

test("env --shell gives a shell any path and any password", async () => {
  const [password, path] = ["=a:= $b'\"\\`~\nc", join(cwd, "it's$x.crt")];
  const KVRAFT_URL = url.replace("s3cret", encodeURIComponent(password).replace("'", "%27"));
  const { stdout } = await kvraft(`env --shell --write-ca it's$x.crt`, { KVRAFT_URL });
  const script = 'eval "$1"; printenv ETCDCTL_PASSWORD ETCDCTL_CACERT';
  expect(Bun.spawnSync(["sh", "-c", script, "sh", stdout]).stdout.toString()).toBe(`${password}\n${path}\n`);
});

test("env --shell removes the login and the CA of an earlier URL", async () => {
  const first = await kvraft("env --shell --write-ca ca.crt", { KVRAFT_URL: url });
  const second = await kvraft("env --shell", { KVRAFT_URL: "kvrafts://db9" });
  const script = 'eval "$1"; eval "$2"; env | grep ^ETCDCTL_';
  const shell = Bun.spawnSync(["sh", "-c", script, "sh", first.stdout, second.stdout]);
  expect(shell.stdout.toString()).toBe("ETCDCTL_ENDPOINTS=https://db9:5001\n");
});

test("env accepts the single server that init configures", async () => {
  const [port, http] = freePorts(2);
  const variables = { KVRAFT_URL: `kvraft://127.0.0.1:${port}` };
  await kvraft(`init local.yml --servers localhost:${port} --http 127.0.0.1:${http} --data-dir local`);
  track(Bun.spawn([binary, "server", "local.yml"], { cwd, stderr: "ignore" }));
  expect((await kvraft("health --wait 60s", variables)).status).toBe(0);
  expect(await kvraft("env", variables)).toMatchObject({ stderr: "", status: 0 });
});

test.each([
  ["", false],
  ["protocols: [native, http]", false],
  ["protocols: [native, http, etcd]", true],
])("env asks an open server with %j for etcd's API", async (setting, hasEtcd) => {
  const [port] = freePorts(1);
  const variables = { KVRAFT_URL: `kvraft://127.0.0.1:${port}` };
  writeFileSync(join(cwd, `${port}.yml`), `servers: [127.0.0.1:${port}]\ndataDir: d${port}\n${setting}`);
  track(Bun.spawn([binary, "server", `${port}.yml`], { cwd, stderr: "ignore" }));
  await kvraft("health --wait 60s", variables);
  expect(await kvraft("env --write-ca none.crt", variables)).toMatchObject(
    hasEtcd
      ? { stdout: `ETCDCTL_ENDPOINTS=http://127.0.0.1:${port}\n`, status: 0 }
      : { stdout: "", stderr: expect.stringContaining("protocols: [native, http, etcd]"), status: 2 },
  );
  const put = await fetch(`http://127.0.0.1:${port}/v1/kv/a`, { method: "PUT" });
  expect([put.status, (await put.text()).includes("protocols")]).toEqual(
    setting ? [201, false] : [404, true],
  );
});

test("a URL names a load balancer only if the servers' certificates do", async () => {
  track(Bun.spawn([binary, "server", "kvraft.yml"], { cwd, stderr: "ignore" }));
  const refused = await kvraft("user add shop --url --load-balancer other.example --timeout 60s");
  expect(refused.stderr).toMatch(/not for other\.example.*certificateHosts/);
  const added = new URL(
    (await kvraft("user add shop --url --load-balancer kv.example --timeout 60s")).stdout,
  );
  expect([added.host, added.search]).toEqual(["kv.example", query]);
  const rotated = await kvraft("user rotate shop --load-balancer kv.example:443 --timeout 60s");
  expect(new URL(rotated.stdout).host).toBe("kv.example:443");
});

test("init writes where the backups go", async () => {
  const backupOf = async (to: string) =>
    Bun.YAML.parse((await kvraft(`init - --unencrypted --backup-to ${to}`)).stdout).backup;
  expect(await backupOf("s3://bucket/kvraft")).toEqual({ to: "s3://bucket/kvraft", continuous: "5s" });
  expect(await backupOf("backups")).toEqual({ to: join(cwd, "backups"), continuous: "5s" });
  const { status, stderr } = await kvraft("init - --backup-to s3://key:s3cret@bucket");
  expect([status, stderr.includes("--backup-to is an address"), stderr.includes("s3cret")]).toEqual([
    2,
    true,
    false,
  ]);
});

test("init encrypts the backups, and makes their key only where all servers get the same one", async () => {
  const directory = temporaryDirectory();
  const [key, servers] = [join(directory, "backup.key"), "--servers 192.0.2.1,192.0.2.2,192.0.2.3"];
  const init = (file: string, flags: string) =>
    kvraft(
      `init ${file === "-" ? file : join(directory, file)} --backup-to s3://bucket/a --data-dir new ${flags}`.trim(),
    );
  for (const [file, flags] of [
    ["-", ""],
    ["a.yml", `${servers} --insecure`],
    ["a.yml", `${servers} --cluster-key cluster.key`],
  ])
    expect((await init(file, flags)).stderr).toContain("--backup-key backup.key, or add --unencrypted");
  expect((await init("a.yml", "--backup-key cluster.key")).stderr).toContain("no secret key of age");
  expect(readdirSync(directory)).toEqual([]);
  const { stdout, stderr } = await init("a.yml", servers);
  expect(stderr).toContain("Keep a copy of it away");
  expect(stdout).toContain(`must be ${join(directory, "cluster.key")} and ${key} too`);
  const backup = { to: "s3://bucket/a", continuous: "5s", keyFile: key };
  expect(Bun.YAML.parse(readFileSync(join(directory, "a.yml"), "utf8")).backup).toEqual(backup);
  const secret = readFileSync(key, "utf8");
  expect((await init("b.yml", "")).stderr).toContain(`add --backup-key ${key}`);
  expect(Bun.YAML.parse((await init("-", `--backup-key ${key}`)).stdout).backup).toEqual(backup);
  expect([readFileSync(key, "utf8"), statSync(key).mode & 0o777]).toEqual([secret, 0o600]);
});

test("init says that several machines must share the directory of their backups", async () => {
  const noteOf = async (servers: string, to: string) =>
    (await kvraft(`init - --insecure --unencrypted --servers ${servers} --backup-to ${to}`)).stderr;
  expect(await noteOf("192.0.2.1,192.0.2.2,192.0.2.3", "backups")).toContain(
    `one shared file system at ${join(cwd, "backups")}`,
  );
  expect(await noteOf("192.0.2.1,192.0.2.2,192.0.2.3", "s3://bucket/kvraft")).not.toContain("shared");
  expect(await noteOf("192.0.2.1", "backups")).not.toContain("shared");
});

test("init of an open cluster names the console", async () => {
  expect((await kvraft("init one.yml")).stdout).toContain("kvraft console\n");
  expect(
    (await kvraft("init three.yml --insecure --servers 192.0.2.1,192.0.2.2,192.0.2.3")).stdout,
  ).toContain("kvraft console -e 192.0.2.1:5001,192.0.2.2:5001,192.0.2.3:5001\n");
});
