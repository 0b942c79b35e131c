// Forks, lost files, the restore test and encryption, as a user of the binary sees them. test/cluster/backup has the faults.
import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { canMount, mountTmpfs } from "../../support/processes/tmpfs.ts";
import { hangMs, until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { awaitSaved } from "./saved.ts";

afterAll(cleanUp);

const snapshot = (...words) => kvraft(["snapshot", ...words]);
const says = (code, pattern) => ({ code, stderr: expect.stringMatching(pattern) });
const statusSays = (cluster, pattern) =>
  until(
    `the status says ${pattern}`,
    async () => pattern.test((await cluster.cli(["status"])).stdout.replaceAll(/\s+/g, " ")),
    // A helper process has a low priority, so a busy machine leaves it a hundredth of a core.
    300_000,
    () => cluster.logOf(0),
  );

async function save(cluster, value) {
  const client = cluster.client({ timeoutMs: 60_000 });
  await awaitSaved(client, await client.put("who", value));
}

function inShell(command, env = {}) {
  const script = `kvraft() { "${binary}" "$@"; }; ${command}`;
  const { exitCode, stdout, stderr } = Bun.spawnSync(["sh", "-c", script], { env: cleanEnvironment(env) });
  return { code: exitCode, stdout: `${stdout}`, stderr: `${stderr}` };
}

/** Returns a stopped production cluster, and a stopped clone of its machine at another address. */
async function cloned(backup) {
  const [production, clone] = [await Cluster.start({ nodes: 1, backup }), new Cluster({ nodes: 1, backup })];
  await save(production, "production");
  await production.stop(0);
  cpSync(production.dataDir(0), clone.dataDir(0), { recursive: true });
  return [production, clone];
}

test("a cloned machine shows as a fork, and a restore prints a command that works for each side", async () => {
  const backup = { to: `${temporaryDirectory()}/Anna's backups`, every: "8s", continuous: "100ms" };
  const clusters = await cloned(backup);
  await using production = clusters[0];
  await using clone = clusters[1];
  const [url] = await startWithHttp(production);
  clone.servers[0].start();
  await save(clone, "staging");
  await save(production, "production 2");
  for (const cluster of clusters) {
    await statusSays(cluster, /the backups forked \d+s ago: kvraft-/);
    await cluster.awaitStatus("a backup", ([node]) => node?.backup?.last?.includes("-i"));
    expect(cluster.logOf(0)).toContain("have forked");
  }
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^kvraft_backup_fork_age_seconds [\d.]+$/m);
  const ports = clusters.map(({ ports }) => `:${ports[0]})`);
  for (const cluster of clusters) await cluster.stop(0);
  const { stdout } = await snapshot("list", backup.to);
  for (const port of ports) expect(stdout.slice(stdout.indexOf("FORK"))).toContain(port);
  expect(
    Bun.JSONL.parse((await snapshot("list", backup.to, "-o", "json")).stdout).flatMap(
      ({ forks = [] }) => forks,
    ).length,
  ).toBeGreaterThan(2);

  await using next = new Cluster({ nodes: 1 });
  const restore = ["restore", backup.to, next.servers[0].configPath];
  const asked = await snapshot(...restore, "--to", "latest");
  expect(await snapshot(...restore)).toEqual(asked);
  expect(asked).toMatchObject(says(2, "the backups are of 3 clusters"));
  const commands = [...asked.stderr.matchAll(/-i\w+\.kvraft, up to .*saved by .*(:\d+\))\n {4}(kvraft .*)/g)];
  // The second command replaces what the first one has prepared.
  for (const port of ports.toReversed())
    expect(inShell(commands.find(([, each]) => each === port)[2]).code).toBe(0);
  next.servers[0].start();
  expect(await next.client({ timeoutMs: 60_000 }).get("who")).toBe("production 2");
});

test("--force-new-cluster gives a single member a new incarnation, once", async () => {
  const clusters = await cloned({ to: temporaryDirectory(), continuous: "100ms" });
  await using _production = clusters[0];
  await using drill = clusters[1];
  drill.servers[0].environment = { KVRAFT_FORCENEWCLUSTER: "true" };
  const lastBackups = [];
  for (const value of ["drill", "again"]) {
    drill.servers[0].start();
    await save(drill, value);
    const [{ backup }] = await drill.awaitStatus("a backup", ([node]) => node?.backup?.last);
    lastBackups.push([backup.last, backup.fork]);
    await drill.stop(0);
  }
  expect(lastBackups).toEqual([[expect.stringMatching(/-i\w{16}\.kvraft$/), undefined], lastBackups[0]]);
});

test("the status and the metrics tell of the restore test, and of a store that was emptied", async () => {
  const to = temporaryDirectory();
  await using cluster = new Cluster({ nodes: 1, backup: { to, every: "8s", continuous: "100ms" } });
  const [url] = await startWithHttp(cluster);
  await save(cluster, "production");
  await statusSays(cluster, /restore test: passed \d+s ago in \d+s \(every 1d\)/);
  for (const name of readdirSync(to)) rmSync(`${to}/${name}`, { force: true });
  await statusSays(cluster, /the backups got a gap \d+s ago: .* is gone/);
  await save(cluster, "again");
  const metrics = await (await fetch(`${url}/metrics`)).text();
  for (const line of [
    /gaps_total 1/,
    /gap_age_seconds [\d.]+/,
    /test_failed 0/,
    /test_duration_seconds [\d.]+/,
  ])
    expect(metrics).toMatch(new RegExp(`^kvraft_backup_${line.source}$`, "m"));
  await cluster.stop(0);
  expect((await snapshot("inspect", to, "--to", "latest")).stdout).toContain("revision 3,");
});

test.skipIf(!canMount)(
  "a restore test without room is reported as skipped",
  async () => {
    const disk = mountTmpfs("160m");
    await using cluster = new Cluster({ nodes: 1 });
    cluster.servers[0].environment = { KVRAFT_DATADIR: `${disk}/data`, TMPDIR: `${disk}/missing` };
    cluster.restart(0);
    const client = cluster.client({ timeoutMs: 60_000 });
    for (let at = 0; at < 20; at++) await client.put(`${at}`, randomBytes(1_000_000));
    // Only one backup is made, because no test begins while backups follow each other without a pause.
    await cluster.stop(0);
    cluster.configure(0, undefined, { backup: { to: temporaryDirectory(), every: "1h", testEvery: "1s" } });
    cluster.restart(0);
    await statusSays(cluster, /restore test: skipped: it needs about \d+ bytes.*free space/);
    expect((await client.status())[0].backup.gaps).toBe(0);
  },
  400_000,
);

test("backups by hand are encrypted with a key, pass through pipes, and tell what is wrong", async () => {
  const directory = temporaryDirectory();
  const [key, other, file] = ["backup.key", "other.key", "a.kvraft"].map((name) => `${directory}/${name}`);
  expect(await snapshot("keygen", key)).toMatchObject(says(0, "away from the cluster's machines"));
  expect([statSync(key).mode & 0o777, await snapshot("keygen", key)]).toMatchObject([
    0o600,
    says(2, "the file exists"),
  ]);
  await snapshot("keygen", other);
  await using cluster = await Cluster.start({ nodes: 1 });
  await cluster.client({ timeoutMs: hangMs }).put("who", "the secret".repeat(20_000));
  const TMPDIR = temporaryDirectory();
  const env = { KVRAFT_BACKUP_KEYFILE: key, KVRAFT_ENDPOINTS: cluster.address(0), TMPDIR };
  const saveTo = `kvraft --timeout ${hangMs}ms snapshot save`;
  expect(inShell(`${saveTo} ${file}`, env)).toMatchObject({ code: 0 });
  const whole = readFileSync(file);
  expect([whole.includes("the secret"), statSync(file).mode & 0o777]).toEqual([false, 0o600]);
  expect(inShell(`${saveTo} ${file}`, env)).toMatchObject(says(2, "no backup is ever overwritten"));

  await using next = new Cluster({ nodes: 1 });
  const restore = `kvraft snapshot restore - ${next.servers[0].configPath}`;
  expect(inShell(`${saveTo} - | tee ${directory}/piped | ${restore}`, env).stdout).toContain("with 1 key");
  expect(readFileSync(`${directory}/piped`).includes("the secret")).toBe(false);
  expect(inShell(`true | ${restore}`, env)).toMatchObject(says(2, "it is empty"));
  expect(inShell(`head -c 100000 ${file} | ${restore}`, env)).toMatchObject(
    says(1, 'decrypt "-".*changed or cut short'),
  );
  expect(inShell(`${restore} --to latest < ${file}`, env)).toMatchObject(
    says(2, "--to needs the incremental backups"),
  );
  expect(readdirSync(TMPDIR)).toEqual([]);

  for (const place of [file, directory]) {
    expect(await snapshot("inspect", place)).toMatchObject(
      says(2, "it is encrypted; name its key file by --backup-key"),
    );
    expect(await snapshot("inspect", place, "--backup-key", other)).toMatchObject(
      says(2, "encrypted with another key"),
    );
    expect((await snapshot("inspect", place, "--backup-key", key)).stdout).toContain("content: 1 key");
  }
  writeFileSync(file, whole.with(-9, whole.at(-9) ^ 1));
  expect(await snapshot("inspect", file, "--backup-key", key)).toMatchObject(
    says(1, "it was changed or cut short"),
  );
  expect(existsSync(`${file}.part`)).toBe(false);
});

test("a key that cannot be used stops the start, and no message shows a secret", async () => {
  const to = temporaryDirectory();
  await snapshot("keygen", `${to}/key`);
  const secret = /AGE-SECRET\S+/.exec(readFileSync(`${to}/key`, "utf8"))[0];
  await using cluster = new Cluster({ nodes: 1, backup: { to } });
  const cases = [
    [`${to}/key`, "a file outside of the directory of the backups"],
    [`${to}.key`, "there is no such file"],
    [secret, "found a secret key; wanted the path of a key file"],
  ];
  for (const [KVRAFT_BACKUP_KEYFILE, problem] of cases) {
    const outcome = await kvraft(["server", "--check-config", cluster.servers[0].configPath], {
      env: { KVRAFT_BACKUP_KEYFILE },
    });
    expect(outcome).toMatchObject(says(2, problem));
    expect(outcome.stderr).not.toContain(secret.slice(20));
  }
});
