import { afterAll, expect, test } from "bun:test";
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { formatBackupName, parseBackupName } from "../../../src/backup/backup-name.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";

// The setting `backup` with a directory. outside/s3.test.ts has the same with S3.

afterAll(cleanUp);

const madeBy = (cluster, index) =>
  [...cluster.logOf(index).matchAll(/made the backup (\S+)/g)].map(([, name]) => name);
const madeIn = (cluster) => cluster.servers.flatMap((_, index) => madeBy(cluster, index)).sort();
const logsOf = (cluster) => () => cluster.servers.map(({ log }) => log).join("\n");
const awaitMore = (cluster, count, before = madeIn(cluster).length) =>
  until("more backups", () => madeIn(cluster).length >= before + count, 60_000, logsOf(cluster));

test("a cluster with users keeps its newest backups, outlives its leader, and comes back from the directory", async () => {
  const to = join(temporaryDirectory(), "new", "backups");
  await using cluster = await Cluster.start({ backup: { to, every: "1s", keep: 2 } });
  await awaitMore(cluster, 1);
  const first = madeIn(cluster)[0];
  const { clusterId } = parseBackupName(first)!;
  const old = { clusterId, timeMs: 0, revision: 0 };
  const foreign = [formatBackupName({ ...old, clusterId: "0123456789abcdef" }), "notes.txt", `${first}.copy`];
  const left = `${formatBackupName(old)}.unverified.part`;
  for (const name of [...foreign, left]) writeFileSync(join(to, name), "x");

  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("a", "1");
  await client.users.add("root", "long-enough-password");
  await client.users.grant("root", "admin");
  await client.auth.enable();
  const admin = cluster.client({ timeoutMs: 20_000, user: "root", password: "long-enough-password" });
  const leader = await until("a leader", async () => {
    const index = (await admin.status()).findIndex(({ role }) => role === "leader");
    return index >= 0 && index;
  });
  await cluster.kill9(leader);
  const revision = await admin.put("a", "2");
  const hasPut = () => madeIn(cluster).some((name) => parseBackupName(name)!.revision >= revision);
  await until("a backup with the last write", hasPut, 60_000, logsOf(cluster));
  await awaitMore(cluster, 2);
  for (const index of [0, 1, 2].filter((each) => each !== leader)) expect(await cluster.stop(index)).toBe(0);

  const names = readdirSync(to);
  expect(names).toEqual(expect.arrayContaining(foreign));
  expect(names).not.toContain(first);
  expect(names).not.toContain(left);
  // The stop may come between a new backup and the removal of the oldest.
  expect(names.filter((name) => parseBackupName(name)?.clusterId === clusterId).length).toBeOneOf([2, 3]);

  await using next = new Cluster({ nodes: 1 });
  const restore = () => kvraft(["snapshot", "restore", to, next.servers[0]!.configPath]);
  expect(await restore()).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("they are of 2 clusters"),
  });
  rmSync(join(to, foreign[0]!));
  expect(await restore()).toMatchObject({ code: 0, stderr: expect.stringContaining("the newest backup is") });
  next.servers[0]!.start();
  expect(
    await next.client({ timeoutMs: 20_000, user: "root", password: "long-enough-password" }).get("a"),
  ).toBe("2");
});

test("a directory that refuses is logged, shown and retried, and a restart makes no second backup", async () => {
  const to = join(temporaryDirectory(), "backups");
  writeFileSync(to, "a file is in the way");
  await using cluster = new Cluster({ nodes: 1, backup: { to } });
  const [url] = await startWithHttp(cluster);
  const metrics = async () => (await fetch(`${url}/metrics`)).text();
  await cluster.awaitStatus("a failure", ([node]) => node?.backup?.problem !== undefined);
  expect(cluster.logOf(0)).toContain("the backup failed, and is tried again in 2s");
  expect((await cluster.cli(["status"])).stdout).toMatch(/last backup: none yet[\s\S]*the backup failed/);
  expect(await metrics()).toMatch(/^kvraft_backup_failures_total [1-9]/m);
  expect(await cluster.cli(["put", "a", "1"])).toMatchObject({ code: 0 });
  expect(await cluster.cli(["health"])).toMatchObject({ code: 0 });

  rmSync(to);
  await awaitMore(cluster, 1, 0);
  const { stdout } = await cluster.cli(["status"]);
  expect(stdout).toMatch(/last backup: \d+s ago/);
  expect(stdout).not.toContain("failed");
  expect(await metrics()).toMatch(
    /^kvraft_backup_age_seconds [\d.]+\n[\s\S]*^kvraft_backup_interval_seconds 3600$/m,
  );

  await cluster.stop(0);
  cluster.restart(0);
  const [name] = madeIn(cluster);
  await cluster.awaitStatus("the backup is known", ([node]) => node?.backup?.last === name);
  expect(readdirSync(to)).toEqual([name]);
});

test.skipIf(!existsSync("/proc/self/task"))(
  "a job that hangs holds up no request, and not the stop",
  async () => {
    await using cluster = await Cluster.start({
      nodes: 1,
      backup: { to: temporaryDirectory(), every: "1s" },
    });
    const { pid } = cluster.servers[0]!;
    const stateOf = (job) => {
      try {
        return /\) (\w)/.exec(readFileSync(`/proc/${job}/stat`, "utf8"))?.[1];
      } catch {
        return undefined;
      }
    };
    const freeze = async () => {
      const job = Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"), 10);
      try {
        // Until the child runs its own program, the server waits for it.
        if (!readFileSync(`/proc/${job}/cmdline`, "utf8").includes("--backup-job")) return false;
        process.kill(job, "SIGSTOP");
      } catch {
        return false;
      }
      await Bun.sleep(100);
      return stateOf(job) === "T" && job;
    };
    const job = await until("a job is frozen", freeze, 60_000);
    const client = cluster.client({ timeoutMs: 20_000 });
    for (let at = 0; at < 20; at++) await client.put("a", `${at}`);
    expect(await cluster.stop(0)).toBe(0);
    await until("the job is gone", () => (stateOf(job) ?? "Z") === "Z");
  },
);

test("list and restore know backups that a person has named, and do not guess", async () => {
  const directory = temporaryDirectory();
  await using cluster = await Cluster.start({ nodes: 1 });
  expect(await kvraft(["snapshot", "list", directory])).toMatchObject({ code: 1, stderr: "no backups\n" });
  expect(await kvraft(["snapshot", "list", join(directory, "none")])).toMatchObject({ code: 2 });
  for (const name of ["z", "a"]) {
    await cluster.client().put(name, "1");
    await cluster.cli(["snapshot", "save", join(directory, `${name}.kvraft`)]);
  }
  const listed = (await kvraft(["snapshot", "list", directory, "-o", "json"])).stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(listed.map(({ name }) => name)).toEqual(["z.kvraft", "a.kvraft"]);
  const inspect = () => kvraft(["snapshot", "inspect", directory]);
  expect((await inspect()).stdout).toContain("content: 2 keys");

  const later = join(directory, formatBackupName({ ...listed[0], timeMs: Date.now() + 86_400_000 }));
  copyFileSync(listed[0].file, later);
  expect(await inspect()).toMatchObject({ code: 2, stderr: expect.stringContaining("has a later time") });
  rmSync(later);
  writeFileSync(join(directory, "b.kvraft"), "damaged");
  expect(await inspect()).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('"b.kvraft" cannot be read'),
  });

  const env = { KVRAFT_BACKUP_TO: join(cluster.dataDir(0), "backups") };
  const checked = await kvraft(["server", "--check-config", cluster.servers[0]!.configPath], { env });
  expect(checked).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("outside of the data directory"),
  });
});
