import { afterAll, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { until } from "../../support/wait.ts";
import {
  copyReleaseData,
  incrementOnce,
  releases,
  runPrintedCommands,
  upgradableReleases,
} from "../release-data.ts";

afterAll(cleanUp);

// Goal: an update never makes data unreadable. Method: `releases` has a data directory and a backup of each release, which
// that release has written. The present binary must read both. After the release of a version, add a directory for it, and
// never change or delete an older one.
//
// The data directory belonged to a server that was killed with -9. Its last two writes are only in the log. The backup was
// made before these two writes. From 0.8.0 on, a chain has all writes. From 0.9.0 on, a standby was killed at the
// moment of the backup, and its encrypted chain has all writes. make-release-data.ts makes all of them.

/** The value and the number of versions of each key. */
const inBackup = {
  again: ["born again", 1],
  bytes: ["\u0000\u0001\ufffd\ufffd\n", 1],
  greeting: ["hello, world", 2],
  key1: ["value1", 1],
  key2: ["value2", 1],
  key3: undefined,
  key4: ["value4", 1],
  key5: ["value5", 1],
  later: undefined,
} as const;
const inDirectory = { ...inBackup, key5: undefined, later: ["only in the log", 1] } as const;

async function expectContent(port: number, content: typeof inBackup | typeof inDirectory): Promise<void> {
  await using client = makeKVClient(clientEndsOf([{ host: "127.0.0.1", port }]), { timeoutMs: 20_000 });
  for (const [key, wanted] of Object.entries(content)) {
    const record = await client.getRecord(key);
    const found: unknown = record && [Buffer.from(record.value).toString(), record.count];
    expect(found, key).toEqual(wanted);
  }
}

/** The releases from 0.4.0 on also have a key with a lease of ten years. */
async function expectLease(port: number, version: string): Promise<void> {
  if (Bun.semver.order(version, "0.4.0") < 0) return;
  const shown = await kvraft(["-e", `127.0.0.1:${port}`, "lease", "show", "00000000000000ab"]);
  expect(shown).toMatchObject({ code: 0, stdout: expect.stringContaining("leased") });
}

function serverWith(directory: string, port: number, dataDir: string, more = {}): ServerProcess {
  const path = join(directory, `${port}.yml`);
  writeFileSync(path, JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir, ...more }));
  return new ServerProcess(path, join(directory, `${port}.txt`));
}

for (const version of upgradableReleases)
  test(`a data directory and a backup of version ${version} can be used`, async () => {
    const directory = temporaryDirectory();
    const [port, otherPort] = freePorts(2) as [number, number];
    const dataDir = join(directory, "old");
    copyReleaseData(version, "folder", dataDir);
    const doctor = await kvraft(["doctor", dataDir]);
    expect([doctor.code, doctor.stderr]).toEqual([0, ""]);
    const server = serverWith(directory, port, dataDir);
    server.start();
    await expectContent(port, inDirectory);
    await expectLease(port, version);
    expect(await kvraft(["-e", `127.0.0.1:${port}`, "scrub"])).toMatchObject({ code: 0 });
    expect(await server.stop()).toBe(0);

    const restored = serverWith(directory, otherPort, join(directory, "restored"));
    const restore = ["snapshot", "restore", join(releases, version, "backup.kvraft"), restored.configPath];
    expect((await kvraft(restore)).code).toBe(0);
    restored.start();
    await expectContent(otherPort, inBackup);
    await expectLease(otherPort, version);
    expect(await restored.stop()).toBe(0);
  });

const releasesFrom = (first: string) =>
  upgradableReleases.filter((each) => Bun.semver.order(each, first) >= 0);

for (const version of releasesFrom("0.16.0"))
  test(`a data directory of version ${version} keeps what level 9 adds`, async () => {
    const [directory, port] = [temporaryDirectory(), freePorts(1)[0]!];
    copyReleaseData(version, "folder", join(directory, "old"));
    const server = serverWith(directory, port, join(directory, "old"));
    server.start();
    const connect = (login = {}) => makeKVClient(`127.0.0.1:${port}`, { timeoutMs: 20_000, ...login });
    await using client = connect();
    expect([await incrementOnce(client, "stored"), await incrementOnce(client, "logged")]).toEqual([1n, 1n]);
    for (const password of ["the older password", "the newer password"]) {
      await using berta = connect({ user: "berta", password });
      expect(await berta.get("tagged")).toBe("");
    }
    expect(await server.stop()).toBe(0);
  });

for (const version of releasesFrom("0.17.0"))
  test(`a data directory of version ${version} keeps what level 10 adds`, async () => {
    const [directory, port] = [temporaryDirectory(), freePorts(1)[0]!];
    copyReleaseData(version, "folder", join(directory, "old"));
    const server = serverWith(directory, port, join(directory, "old"));
    server.start();
    const login = { user: "carla", password: "the newer password" };
    await using client = makeKVClient(`127.0.0.1:${port}`, { timeoutMs: 20_000, ...login });
    expect(await client.get("greeting")).toBe("hello, world");
    expect((await client.status())[0].level).toBeGreaterThanOrEqual(10);
    expect(await server.stop()).toBe(0);
  });

for (const version of releasesFrom("0.9.0"))
  test(`a standby of version ${version} goes on following its source, and is promoted`, async () => {
    const [directory, ports] = [temporaryDirectory(), freePorts(2)];
    const settings = [{}, { standby: { of: `kvraft://127.0.0.1:${ports[0]}` } }];
    const [source, standby] = ["folder", "standby-folder"].map((name, at) => {
      copyReleaseData(version, name, join(directory, name));
      return serverWith(directory, ports[at], join(directory, name), settings[at]);
    });
    const ask = (...command) => kvraft(["-e", `127.0.0.1:${ports[1]}`, "--timeout", "60s", ...command]);
    expect(await kvraft(["doctor", join(directory, "standby-folder")])).toMatchObject({
      code: 0,
      stderr: "",
    });
    standby.start();
    await until("it listens", async () => (await ask("get", "--stale", "key5")).stdout !== "");
    expect(await ask("get", "--stale", "key5")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("value5"),
    });
    source.start();
    await expectContent(ports[1], inDirectory);
    expect(await ask("standby", "verify")).toMatchObject({ code: 0 });
    expect(await ask("standby", "promote", "--yes")).toMatchObject({ code: 0 });
    expect(await ask("put", "promoted", "1")).toMatchObject({ code: 0 });
    await expectLease(ports[1], version);
    expect(await Promise.all([source.stop(), standby.stop()])).toEqual([0, 0]);
  });

const chains = [
  ...releasesFrom("0.8.0").map((version) => [version, "chain", []]),
  ...releasesFrom("0.9.0").map((version) => [
    version,
    "encrypted-chain",
    ["--backup-key", join(releases, version, "backup.key")],
  ]),
];

for (const [version, chainName, flags] of chains)
  test(`the ${chainName} of version ${version} is restored to the revision of its backup, and to its end`, async () => {
    const [backup, chain] = ["backup.kvraft", chainName].map((name) => join(releases, version, name));
    const { revision } = JSON.parse((await kvraft(["snapshot", "inspect", backup, "-o", "json"])).stdout);
    for (const [to, content] of Object.entries({ [revision]: inBackup, latest: inDirectory })) {
      const [directory, port] = [temporaryDirectory(), freePorts(1)[0]!];
      const server = serverWith(directory, port, join(directory, "restored"));
      expect(
        (await kvraft(["snapshot", "restore", chain, server.configPath, "--to", to, ...flags])).code,
      ).toBe(0);
      server.start();
      await expectContent(port, content);
      await expectLease(port, version);
      expect((await kvraft(["-e", `127.0.0.1:${port}`, "user", "list"])).stdout).toContain("anna");
      expect(await server.stop()).toBe(0);
    }
  });

test("a backup of version 0.1.0 is inspected and restored, also with --token", async () => {
  const backup = join(releases, "0.1.0", "backup.kvraft");
  expect(await kvraft(["snapshot", "inspect", backup])).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/level 1\ncontent: 7 keys.*by kvraft 0\.1\.0/s),
  });
  const [directory, port] = [temporaryDirectory(), freePorts(1)[0]!];
  const server = serverWith(directory, port, join(directory, "restored"));
  expect((await kvraft(["snapshot", "restore", backup, server.configPath, "--token", "drill"])).code).toBe(0);
  server.start();
  await expectContent(port, inBackup);
  expect(await server.stop()).toBe(0);
});

test("a server that meets a directory of version 0.1.0 prints commands that migrate it", async () => {
  const [directory, port] = [temporaryDirectory(), freePorts(1)[0]!];
  const dataDir = join(directory, "it's $old");
  cpSync(join(releases, "0.1.0", "folder"), dataDir, { recursive: true });
  const server = serverWith(directory, port, dataDir);
  const refusal = await kvraft(["server", server.configPath]);
  expect(refusal.code).toBe(2);
  await runPrintedCommands(refusal.stderr, 3);
  server.start();
  await expectContent(port, inDirectory);
  expect(await server.stop()).toBe(0);
});
