// `kvraft compact --purge` on real files: each test searches the data directories for a secret.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { ClientCore } from "../../../src/client/client-core.ts";
import { clientEndsOf, type KVClient, operations, type PurgedMember } from "../../../src/client/kv-client.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { hangMs, until } from "../../support/wait.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  patient,
  Sites,
  says,
  startAll,
  startPair,
  writeMeanwhile,
} from "../standby/sites.ts";

afterAll(cleanUp);

/** The value repeats this text, because a table may split one copy at the end of a page. */
const secret = "hunter2-5f1c0b7e9a3d";
const limits = { memtableBytes: "256KiB" };

/** Applies `read` to each file that is still there. */
function eachFile<Found>(directory: string, read: (path: string) => Found): Found[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap((entry) => {
    try {
      return entry.isFile() ? [read(join(entry.parentPath, entry.name))] : [];
    } catch (error) {
      if (error.code === "ENOENT") return [];
      throw error;
    }
  });
}

function filesWithSecret(cluster: Cluster, indexes = [...cluster.ports.keys()]): string[] {
  const search = (path: string): string[] => (readFileSync(path).includes(secret) ? [path] : []);
  return indexes.flatMap((index) => eachFile(cluster.dataDir(index), search).flat());
}

/** Puts the secret into the log, a table, and the stored result of a session that then stays idle. */
async function plant(cluster: Cluster): Promise<KVClient> {
  const client = cluster.client(patient);
  await client.put("password", secret.repeat(2));
  await cluster
    .client(patient)
    .transaction()
    .then(operations.get("password"), operations.put("seen", "1"))
    .run();
  for (let at = 0; at < 20; at++) await client.put(`filler/${at}`, "x".repeat(50_000));
  for (const index of cluster.ports.keys())
    await until("a table has the secret", () =>
      filesWithSecret(cluster, [index]).some((path) => path.endsWith(".run")),
    );
  await client.delete("password");
  return client;
}

test("under load, with a member down for a while, no request fails, and no file keeps the secret", async () => {
  const to = temporaryDirectory();
  await using cluster = await Cluster.start({ limits, backup: { to, every: "1h", continuous: "1s" } });
  const client = await plant(cluster);
  const down = ((await cluster.awaitLeader()) + 1) % 3;
  await cluster.kill9(down);
  const load = writeMeanwhile(async (count) => {
    await client.increment("counter");
    await client.put(`load/${count % 100}`, "y".repeat(2000));
    await client.get("seen");
  });
  const command = cluster.cli(["compact", "--purge"], patient);
  const isFinished = ({ purge }) => purge?.finishedIndex > 0;
  await cluster.awaitStatus("two have finished", (nodes) => nodes.filter(isFinished).length === 2);
  expect(filesWithSecret(cluster, [(down + 1) % 3, (down + 2) % 3])).toEqual([]);
  const late = await cluster.cli(["compact", "--purge", "--timeout", "3s"], patient);
  expect(late).toMatchObject(
    says(5, `^${cluster.address(down)} is unreachable, and purges when it returns\n`),
  );
  cluster.restart(down);
  const outcome = await command;
  expect(outcome).toMatchObject(says(0, `All 3 members have purged[^]*the backups in ${to}:`));
  expect(filesWithSecret(cluster)).toEqual([]);
  const acknowledged = await load.stop();
  expect(await client.get("counter")).toBe(`${acknowledged}`);
});

/** Kills all members when `isReached` holds for a report, and expects the same call to end with clean files. */
async function killDuringPurge(
  cluster: Cluster,
  isReached: (member: PurgedMember) => boolean,
): Promise<void> {
  const client = cluster.client(patient);
  let members: readonly PurgedMember[] = [];
  const reached = Promise.withResolvers<void>();
  const purging = client.purge({
    onProgress(report) {
      ({ members } = report);
      if (members.some(isReached)) reached.resolve();
    },
  });
  await Promise.race([reached.promise, purging]);
  expect(members.some(isReached), JSON.stringify(members)).toBe(true);
  await killAll(cluster);
  for (const index of cluster.ports.keys()) cluster.configure(index, undefined, { limits });
  startAll(cluster);
  await purging;
  await cluster.awaitStatus("all have finished", (nodes) =>
    nodes.every(({ purge }) => purge?.finishedIndex > 0),
  );
  expect(filesWithSecret(cluster)).toEqual([]);
  expect(await client.count({ prefix: "filler/" })).toBe(20);
}

test("a purge survives a kill -9 of all members right after its start", async () => {
  await using cluster = await Cluster.start({ limits });
  await plant(cluster);
  await killDuringPurge(cluster, () => true);
});

test("a purge survives a kill -9 while a transfer, which it names, needs the log", async () => {
  const shortLog = { logTailEntries: 1, transferBytesPerSecond: "8MiB" };
  await using cluster = await Cluster.start({ limits: { ...limits, ...shortLog } });
  const client = await plant(cluster);
  const leader = await cluster.awaitLeader();
  const late = (leader + 1) % 3;
  await cluster.kill9(late);
  const { lastIndex } = (await cluster.status())[leader]!;
  for (let at = 0; at < 60; at++) await client.put(`large/${at}`, "z".repeat(500_000));
  await cluster.awaitStatus("a short log", (nodes) => nodes[leader].firstIndex > lastIndex + 1);
  cluster.restart(late);
  await until("the transfer begins", () => cluster.logOf(late).includes("Fetching the state"));
  cluster.pause(late);
  const transfer = `a snapshot is being sent to ${cluster.address(late)}`;
  await killDuringPurge(cluster, ({ step, waitsFor }) => step === "log" && waitsFor === transfer);
});

test("a purge survives a kill -9 while a backup reads the old tables", async () => {
  await using cluster = await Cluster.start({ limits });
  const client = await plant(cluster);
  for (let at = 0; at < 12; at++) await client.put(`large/${at}`, "z".repeat(500_000));
  await client.snapshot({ fresh: true });
  await killDuringPurge(cluster, ({ step, waitsFor }) => step === "readers" && waitsFor !== undefined);
});

test("the source names its standby, which goes on following, and is purged by the advised command", async () => {
  await using sites = new Sites({ limits });
  const { source, standby } = sites;
  const { atStandby } = await sites.start();
  const client = await plant(source);
  // Shorter than the 30 s after which the source would drop the idle feed of the seed.
  const { stdout, stderr } = await source.cli(["compact", "--purge", "--timeout", "20s"], patient);
  expect(stderr).toContain(
    `the cluster kvraft://${standby.address(0)}: run "kvraft compact --purge ${stdout.trim()}" there too`,
  );
  await awaitFollowing(standby);
  expect([filesWithSecret(source).length, filesWithSecret(standby).length > 0]).toEqual([0, true]);
  expect(await standby.cli(["compact", "--purge", stdout.trim()], patient)).toMatchObject({
    code: 0,
    stdout,
  });
  expect(filesWithSecret(standby)).toEqual([]);
  await client.put("after", "1");
  await awaitFollowing(standby);
  expect(await atStandby.get("after")).toBe("1");
});

test("a purge compacts nothing while a standby restarts, and continues when that has caught up", async () => {
  await using sites = new Sites({ limits });
  const { source, standby } = sites;
  await sites.start();
  await killAll(standby);
  const client = await plant(source);
  const late = await source.cli(["compact", "--purge", "--timeout", "2s"], patient);
  expect(late.stderr).toMatch(
    new RegExp(
      `nothing was changed: the standby kvraft://${standby.address(0)} must catch up.*--skip-standbys`,
    ),
  );
  const waits = Promise.withResolvers<unknown>();
  const purging = client.purge({ onStandbyWait: waits.resolve });
  expect(await waits.promise).toEqual([`kvraft://${standby.address(0)}`]);
  startAll(standby);
  await purging;
  await awaitFollowing(standby);
  expect(filesWithSecret(source)).toEqual([]);
});

test("a standby that was skipped halts, and then refuses a purge", async () => {
  await using sites = new Sites({ limits });
  const { source, standby } = sites;
  await sites.start((client) => client.put("password", secret));
  await killAll(standby);
  await plant(source);
  // The source would keep the feed of the killed standby for a while.
  await source.cli(["compact", "--purge", "--skip-standbys", "--timeout", "2s"], patient);
  startAll(standby);
  await awaitTrouble(standby, "diverged");
  expect((await standby.cli(["compact", "--purge"], patient)).stderr).toMatch(
    /nothing was changed: this standby has halted/,
  );
  expect(await codeOfBarePurge(standby)).toBe("ErrStandby");
});

test("a standby that cannot catch up refuses a purge, and so does an old primary that is fenced", async () => {
  await using pair = await startPair();
  const { source, standby, atSource } = pair;
  const first = await atSource.put("password", secret);
  await awaitFollowing(standby);
  pair.isCut = true;
  await atSource.put("password", "changed");
  expect((await standby.cli(["compact", "--purge", "--timeout", "2s"], patient)).stderr).toMatch(
    /nothing was changed: this standby may lack the latest deletions/,
  );
  await standby.cli(["standby", "promote", "--force", "--yes"], patient);
  await killAll(source);
  pair.isCut = false;
  startAll(source);
  await awaitRole(source, "the fence", ({ role }) => role === "fenced");
  expect((await source.cli(["compact", "--purge"], patient)).stderr).toMatch(
    /nothing was changed: this cluster is fenced.*move their data directories aside/,
  );
  expect(await codeOfBarePurge(source)).toBe("ErrFenced");
  expect(await atSource.get("password", { revision: first })).toBe(secret);
  const { stderr } = await standby.cli(["compact", "--purge"], patient);
  expect(stderr).toContain(`the old primary kvraft://${source.address(0)}: `);
  expect(stderr).not.toContain("there too");
});

/** Sends the command without the checks of `purge`, as if the role had changed after them. */
async function codeOfBarePurge(cluster: Cluster): Promise<unknown> {
  const env = realEnv();
  const core = new ClientCore(clientEndsOf([{ host: "127.0.0.1", port: cluster.ports[0] }], env), { env });
  return core
    .send("purge", { type: "purge", revision: 0 }, () => "OK", { timeoutMs: 3000 })
    .catch(({ code }) => code)
    .finally(() => core.close());
}

test("a purge frees the space of 100 deleted values of 1 MB", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const client = cluster.client({ timeoutMs: hangMs });
  const usedBytes = (): number =>
    eachFile(cluster.dataDir(0), (path) => statSync(path).size).reduce((a, b) => a + b);
  const emptyBytes = usedBytes();
  for (let at = 0; at < 100; at++) await client.put(`large/${at}`, "x".repeat(1_000_000));
  await client.deleteRange({ prefix: "large/" });
  expect(usedBytes() - emptyBytes).toBeGreaterThan(70_000_000);
  const { stdout } = await cluster.cli(["compact", "--purge", "-o", "json"], patient);
  expect(JSON.parse(stdout)).toMatchObject({ oldestRevision: 102, members: [{ step: "finished" }] });
  expect(usedBytes() - emptyBytes).toBeLessThan(1_000_000);
});
