import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { restoreNote } from "../notes.ts";

// A restore does not make a member of a cluster. It prepares directories for a new cluster, which is formed when all of its
// servers have started. Goal: a directory from the same backup never takes the place of a lost directory, because it lacks the
// votes and acknowledgements of that directory.

/** Two backups of one cluster, at different moments. */
let backup: string;
let laterBackup: string;

beforeAll(async () => {
  await using origin = await Cluster.start({ nodes: 1 });
  const client = origin.client();
  await Promise.all(Array.from({ length: 30 }, (_, at) => client.put(`old ${at}`, `${at}`)));
  backup = join(temporaryDirectory(), "monday.kvraft");
  laterBackup = join(temporaryDirectory(), "tuesday.kvraft");
  expect((await origin.cli(["snapshot", "save", backup])).code).toBe(0);
  await client.put("later", "1");
  expect((await origin.cli(["snapshot", "save", laterBackup])).code).toBe(0);
}, 300_000);

afterAll(cleanUp);

async function restore(cluster: Cluster, index: number, from = backup): Promise<void> {
  expect(await kvraft(["snapshot", "restore", from, cluster.servers[index]!.configPath])).toMatchObject({
    code: 0,
    stderr: restoreNote(cluster.servers.length),
  });
}

/** Makes a cluster of three whose directories are all prepared from the backup. Does not start it. */
async function prepared(): Promise<Cluster> {
  const cluster = new Cluster();
  for (const index of [0, 1, 2]) await restore(cluster, index);
  return cluster;
}

async function startAll(cluster: Cluster): Promise<void> {
  for (const index of cluster.ports.keys()) cluster.restart(index);
  await cluster.awaitLeader();
  await cluster.awaitEqual();
}

function fingerprint(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((item) => item.isFile() && item.name !== "LOCK")
    .map(({ parentPath, name }) => `${parentPath}/${name} ${Bun.hash(readFileSync(join(parentPath, name)))}`)
    .sort();
}

test("a member whose directory is restored again forms no quorum without the writes that it had acknowledged", async () => {
  await using cluster = await prepared();
  cluster.restart(0);
  cluster.restart(1);
  await until("they wait for the third", () =>
    [0, 1].every((index) => cluster.logOf(index).includes(`waiting for ${cluster.address(2)}`)),
  );
  expect(await cluster.leader()).toBeUndefined();
  cluster.restart(2);
  await cluster.awaitLeader();
  await cluster.awaitEqual();
  await cluster.kill9(2);

  // The first two servers acknowledge these writes.
  const client = cluster.client();
  const values = Array.from({ length: 20 }, (_, at) => `${at}`);
  await Promise.all(values.map((value) => client.put(`new ${value}`, value)));
  const readValues = () => Promise.all(values.map((value) => client.get(`new ${value}`)));
  await cluster.kill9(0);
  await cluster.kill9(1);
  rmSync(cluster.dataDir(1), { recursive: true });
  await restore(cluster, 1);
  cluster.restart(1);
  cluster.restart(2);
  expect(await cluster.servers[1]!.ended()).toBe(2);
  expect(cluster.logOf(1)).toContain(
    `the data directory "${cluster.dataDir(1)}" was prepared from a backup, but ` +
      `${cluster.address(2)} belongs to the formed cluster`,
  );
  expect(cluster.logOf(1)).toContain("must not vote again");
  await Bun.sleep(1500);
  expect(await cluster.leader()).toBeUndefined();

  // The other server with these writes starts again. The lost one joins as a new member, as its message told.
  cluster.restart(0);
  await cluster.awaitLeader();
  expect(await readValues()).toEqual(values);
  expect(await client.get("old 7")).toBe("7");
  const members = await cluster.client().members();
  const lost = members.members.find(({ address }) => address === cluster.address(1))!;
  const added = cluster.add();
  cluster.join(added, 0);
  await until("the new server is a learner", async () =>
    (await client.members()).members.some(({ role }) => role === "learner"),
  );
  const learner = (await client.members()).members.find(({ role }) => role === "learner")!;
  await until("it has caught up", async () => {
    const found = (await client.members()).members.find(({ nodeId }) => nodeId === learner.nodeId);
    return found?.match !== undefined && found.match > 0 && found.lag === 0;
  });
  expect(await cluster.cli(["member", "replace", `${lost.nodeId}=${learner.nodeId}`])).toMatchObject({
    code: 0,
  });
  await cluster.kill9(0);
  await cluster.client({}, [cluster.ports[2]!, cluster.ports[added]!]).put("quorum of the two", "1");
  expect(await readValues()).toEqual(values);
}, 300_000);

test("directories from different backups, or prepared and empty ones, form no cluster, and each server logs the reason", async () => {
  await using cluster = new Cluster();
  await restore(cluster, 0);
  await restore(cluster, 1, laterBackup);
  for (const index of [0, 1, 2]) cluster.restart(index);
  const checksumOf = async (path: string) =>
    JSON.parse((await kvraft(["snapshot", "inspect", "-o", "json", path])).stdout).checksum.slice(0, 12);
  const what = [`backup ${await checksumOf(backup)}`, `backup ${await checksumOf(laterBackup)}`, "nothing"];
  const told = what.map((each, index) => `${cluster.address(index)} has ${each}`).join(", ");
  for (const index of [0, 1, 2])
    await until(
      `server ${index} says it`,
      () => cluster.logOf(index).includes(told),
      10_000,
      () => cluster.logOf(index),
    );
  expect(await cluster.leader()).toBeUndefined();
  for (const index of [0, 1, 2]) await cluster.kill9(index);

  // Two servers with the same backup are not enough, because all three are needed.
  rmSync(cluster.dataDir(1), { recursive: true });
  await restore(cluster, 1);
  for (const index of [0, 1, 2]) cluster.restart(index);
  await until("the mix is told", () => cluster.logOf(2).includes(`${cluster.address(1)} has ${what[0]}`));
  await Bun.sleep(500);
  expect(await cluster.leader()).toBeUndefined();
  await cluster.kill9(2);
  rmSync(cluster.dataDir(2), { recursive: true });
  await restore(cluster, 2);
  cluster.restart(2);
  await cluster.awaitLeader();
  expect(await cluster.client().get("old 3")).toBe("3");
}, 300_000);

test("a prepared directory starts only at its own place, with its own list, and without --join", async () => {
  await using cluster = await prepared();
  const [server] = cluster.servers;
  const before = fingerprint(cluster.dataDir(0));
  const refused = async (flags: readonly string[] = []): Promise<string> => {
    const { code, stderr } = await kvraft(["server", server!.configPath, ...flags]);
    expect(code).toBe(2);
    expect(fingerprint(cluster.dataDir(0))).toEqual(before);
    return stderr;
  };
  const [first, second, third] = cluster.ports as [number, number, number];
  cluster.configure(0, [first, third, second]);
  expect(await refused()).toMatch(
    /was prepared from a backup for the servers .*, and the configuration lists .*snapshot restore/,
  );
  cluster.configure(0, [first, second]);
  expect(await refused()).toContain("was prepared from a backup for the servers");
  cluster.configure(0);
  writeFileSync(server!.configPath, readFileSync(server!.configPath, "utf8").replace('"me": 0', '"me": 1'));
  expect(await refused()).toContain('it belongs to the server at index 0 of the list; "me" is 1');
  cluster.configure(0);
  expect(await refused(["--join", cluster.address(1)])).toMatch(
    /Cannot join a cluster: the data directory ".*" was prepared from a backup/,
  );
  await startAll(cluster);
  expect(await cluster.client().get("old 1")).toBe("1");
}, 300_000);

test("a server with a prepared directory stops when it meets a running cluster, and does not disturb the cluster", async () => {
  await using cluster = await Cluster.start();
  await cluster.client().put("kept", "safe");
  await cluster.kill9(2);
  rmSync(cluster.dataDir(2), { recursive: true });
  await restore(cluster, 2);
  cluster.restart(2);
  expect(await cluster.servers[2]!.ended()).toBe(2);
  expect(cluster.logOf(2)).toContain("was prepared from a backup, but");
  expect(cluster.logOf(2)).toContain("--join");
  expect(await cluster.client().get("kept")).toBe("safe");
}, 300_000);

test("two clusters from the same backup stay separate, also when their servers swap addresses", async () => {
  await using one = await prepared();
  await using two = await prepared();
  await startAll(one);
  await startAll(two);
  await one.client().put("whose", "one");
  await two.client().put("whose", "two");
  const idsOf = async (cluster: Cluster) =>
    (await cluster.status()).flatMap(({ clusterId, nodeId }) => [clusterId, nodeId]);
  const [ids, otherIds] = [await idsOf(one), await idsOf(two)];
  expect(ids.filter((id) => otherIds.includes(id))).toEqual([]);
  await one.kill9(2);
  await two.kill9(2);
  // The two servers swap their directories, as if somebody had mixed up the disks.
  const [directory, other] = [one.dataDir(2), two.dataDir(2)];
  const aside = `${directory}.aside`;
  for (const [from, to] of [
    [directory, aside],
    [other, directory],
    [aside, other],
  ] as const) {
    cpSync(from, to, { recursive: true });
    rmSync(from, { recursive: true });
  }
  one.restart(2);
  two.restart(2);
  await Bun.sleep(1500);
  const without = (cluster: Cluster) => cluster.client({}, cluster.ports.slice(0, 2));
  expect(await without(one).get("whose")).toBe("one");
  expect(await without(two).get("whose")).toBe("two");
  // Each cluster finds its own member at the new address, and ignores the server of the other cluster.
  await one.kill9(1);
  await two.kill9(0);
  await without(one).put("who else", "one");
  expect(await without(one).get("whose")).toBe("one");
  expect(await without(two).get("whose")).toBe("two");
  expect(await without(two).get("who else")).toBeUndefined();
}, 300_000);

test("a server names an interrupted restore, and the restore starts again from the beginning", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const [server] = cluster.servers;
  const command = ["snapshot", "restore", backup, server!.configPath];
  let wasRestoring = false;
  for (let delayMs = 0; delayMs < 400 && !wasRestoring; delayMs += 5) {
    rmSync(cluster.dataDir(0), { recursive: true, force: true });
    const child = track(
      Bun.spawn([binary, ...command], { stdout: "ignore", stderr: "ignore", env: cleanEnvironment() }),
    );
    await until(
      "it begins, or is done",
      () => existsSync(join(cluster.dataDir(0), "identity")) || child.exitCode !== null,
    );
    await Bun.sleep(delayMs % 3);
    child.kill("SIGKILL");
    await child.exited;
    server!.start();
    await until("it ends or serves", async () => !server!.isRunning || (await cluster.leader()) === 0);
    wasRestoring = server!.status === 2;
    if (!wasRestoring) await server!.kill9();
  }
  expect(wasRestoring).toBe(true);
  expect(cluster.logOf(0)).toMatch(
    /Cannot use ".*": a restore into it was interrupted; run "kvraft snapshot restore" again/,
  );
  const doctor = await kvraft(["doctor", cluster.dataDir(0)]);
  expect(doctor).toMatchObject({ code: 1, stdout: expect.stringContaining("an unfinished restore") });
  expect(await kvraft(command)).toMatchObject({ code: 0, stderr: restoreNote(cluster.servers.length) });
  expect(await kvraft(["doctor", cluster.dataDir(0)])).toMatchObject({ code: 0 });
  server!.start();
  await cluster.awaitLeader();
  expect(await cluster.client().get("old 29")).toBe("29");
}, 300_000);

test("a restore replaces a restored directory, but not that of a running server, or of a member", async () => {
  await using cluster = await prepared();
  const again = () => kvraft(["snapshot", "restore", backup, cluster.servers[0]!.configPath]);
  expect(await again()).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("replaced an earlier restore"),
  });
  cluster.restart(0);
  await until("it waits", () => cluster.logOf(0).includes("waiting for"));
  expect(await again()).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("the directory is not empty"),
  });
  cluster.restart(1);
  cluster.restart(2);
  await cluster.awaitLeader();
  const { code, stderr } = await again();
  expect(code).toBe(2);
  expect(stderr).toContain("the directory is not empty");
  expect(stderr).toContain("start it with --join");
}, 300_000);

test("servers with restored directories form one cluster after kill -9 at any moment", async () => {
  await using cluster = await prepared();
  const endMs = performance.now() + 1500;
  for (const index of [0, 1, 2]) cluster.restart(index);
  for (let round = 0; performance.now() < endMs; round++) {
    await Bun.sleep((round * 37) % 140);
    await cluster.kill9(round % 3);
    cluster.restart(round % 3);
  }
  await cluster.awaitLeader();
  const nodes = await cluster.awaitEqual();
  expect(new Set(nodes.map(({ clusterId }) => clusterId)).size).toBe(1);
  expect(new Set(nodes.map(({ nodeId }) => nodeId)).size).toBe(3);
  const client = cluster.client();
  expect(await client.get("old 11")).toBe("11");
  await client.put("after", "1");
  for (const index of [0, 1, 2]) expect(await cluster.stop(index)).toBe(0);
  for (const index of [0, 1, 2])
    expect(await kvraft(["doctor", cluster.dataDir(index)])).toMatchObject({ code: 0 });
}, 300_000);

test("lease renew --keep-alive outlasts an outage, and ends at a restored cluster", async () => {
  await using cluster = await Cluster.start({ nodes: 1 });
  const lease = await cluster.client().leases.grant({ ttlMs: 15_000 });
  const log = join(cluster.directory, "keeper.log");
  const keeper = track(
    Bun.spawn([binary, "lease", "renew", "--keep-alive", lease, "-e", cluster.endpoints, "--timeout=2s"], {
      env: cleanEnvironment(),
      stderr: Bun.file(log),
    }),
  );
  await keeper.stdout.getReader().read();
  await cluster.kill9(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  await restore(cluster, 0);
  await until("it retries", () => readFileSync(log, "utf8").includes("trying again"));
  cluster.restart(0);
  expect(await keeper.exited).toBe(3);
  expect(readFileSync(log, "utf8")).toContain("restart this application");
});
