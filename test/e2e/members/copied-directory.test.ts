import { afterAll, expect, test } from "bun:test";
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { BootStore } from "../../../src/replica/boots/boot-store.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { ServerProcess } from "../../support/processes/server-process.ts";
import { hangMs, until } from "../../support/wait.ts";
import { startProxied } from "../proxied-cluster.ts";

// A server starts on a copy of a data directory, or on a directory that was set back to an earlier state. Such a directory has
// forgotten votes and acknowledgements. Goal: no acknowledged write is lost, whatever the order of events.

afterAll(cleanUp);

const timings = { heartbeat: "20ms", electionMin: "150ms", electionMax: "300ms" };
/** Longer than the two election timeouts of `steadyTimings` after which a silent original gives way to its copy. */
const beyondSilenceMs = 10_000;
/** The admission of a start is logged only at this level. */
const logLevel = "debug";
const numbers = Array.from({ length: 30 }, (_, at) => at);

async function putAll(cluster: Cluster, name: string): Promise<void> {
  const client = cluster.client({ timeoutMs: 20_000 });
  await Promise.all(numbers.map((at) => client.put(`${name} ${at}`, `value ${at}`)));
  await client.close();
}

async function expectAll(cluster: Cluster, name: string): Promise<void> {
  const client = cluster.client({ timeoutMs: 20_000 });
  const values = await Promise.all(numbers.map((at) => client.get(`${name} ${at}`)));
  expect(values, name).toEqual(numbers.map((at) => `value ${at}`));
  await client.close();
}

function copyDirectory(cluster: Cluster, index: number): string {
  const copy = join(cluster.directory, `copy of ${index}`);
  cpSync(cluster.dataDir(index), copy, { recursive: true });
  return copy;
}

/** Replaces the directory of a stopped node by an older copy. */
function setBack(cluster: Cluster, index: number, copy: string): void {
  renameSync(cluster.dataDir(index), `${cluster.dataDir(index)} aside`);
  cpSync(copy, cluster.dataDir(index), { recursive: true });
}

/** Makes a server with a copy of the directory of node `index`, at another port. */
function copyOf(cluster: Cluster, index: number, dataDir: string): ServerProcess {
  const path = join(cluster.directory, "copy");
  const config = JSON.parse(readFileSync(cluster.servers[index]!.configPath, "utf8"));
  config.servers[index].port = freePorts(1)[0];
  writeFileSync(`${path}.yml`, JSON.stringify({ ...config, dataDir }));
  return new ServerProcess(`${path}.yml`, `${path}.txt`);
}

/** Waits until the others have admitted the second start of node 2. Equal logs do not show that. */
async function awaitAdmitted(cluster: Cluster): Promise<void> {
  for (const index of [0, 1])
    await until(`node ${index} admits node 2`, () => cluster.logOf(index).includes("admitted start 2"));
}

const saysWhatToDo = /it is a copy of the node's directory, or was reverted.*must not vote.*--join/s;

test("a directory that is set back to an older copy is condemned, and no write is lost", async () => {
  await using cluster = await Cluster.start({ timings, logLevel });
  await cluster.stop(2);
  const copy = copyDirectory(cluster, 2);
  cluster.restart(2);
  await cluster.awaitEqual();
  // The copy lacks these writes. Together with the node that is down here, it would be a majority without them.
  await cluster.stop(1);
  await putAll(cluster, "key");
  await cluster.kill9(2);
  setBack(cluster, 2, copy);
  cluster.restart(2);
  cluster.restart(1);
  // The other two are a majority again, and their leader quarantines the directory.
  expect(await cluster.servers[2]!.ended(20_000)).toBe(2);
  expect(cluster.logOf(2)).toMatch(saysWhatToDo);
  await until("the refusal in the log", () => /Refused .*went back|Refused .*copy/.test(cluster.logOf(0)));
  await expectAll(cluster, "key");
  cluster.restart(2);
  expect(await cluster.servers[2]!.ended()).toBe(2);
  // The newest directory of the node can still be used.
  rmSync(cluster.dataDir(2), { recursive: true });
  renameSync(`${cluster.dataDir(2)} aside`, cluster.dataDir(2));
  cluster.restart(2);
  await cluster.awaitCaughtUp(2);
  await expectAll(cluster, "key");
});

test("a node that was set back forms no majority with a node that was away, and no write is lost", async () => {
  await using cluster = await Cluster.start({ timings, logLevel });
  await cluster.stop(2);
  const copy = copyDirectory(cluster, 2);
  cluster.restart(2);
  await awaitAdmitted(cluster);
  await cluster.awaitEqual();
  await cluster.stop(1);
  await putAll(cluster, "key");
  // Only node 0 will have the writes, and it restarts last. Node 1 remembers the last process of node 2.
  await cluster.kill9(0);
  await cluster.kill9(2);
  setBack(cluster, 2, copy);
  const mark = cluster.logOf(1).length;
  for (const index of [2, 1]) cluster.restart(index);
  await until("node 1 refuses the copy", () => /Refused .*copy/.test(cluster.logOf(1).slice(mark)));
  cluster.restart(0);
  await expectAll(cluster, "key");
});

test("a copy of a directory waits while the original node answers, and is refused when it does not", async () => {
  await using cluster = await Cluster.start({ timings, logLevel });
  await cluster.stop(2);
  const copy = copyDirectory(cluster, 2);
  cluster.restart(2);
  await awaitAdmitted(cluster);
  await cluster.awaitEqual();
  await putAll(cluster, "before");
  const second = copyOf(cluster, 2, copy);
  second.start();
  await until(
    "the copy waits",
    () => second.log.includes("this process waits"),
    hangMs,
    () => second.log,
  );
  const two = /Two processes say that they are node/;
  await until(
    "a member reports both processes",
    () => [0, 1].some((index) => two.test(cluster.logOf(index))),
    hangMs,
    () => [0, 1].map((index) => cluster.logOf(index)).join("\n--\n") + second.log,
  );
  await cluster.stop(1);
  await putAll(cluster, "key");
  await cluster.kill9(2);
  cluster.restart(1);
  await expectAll(cluster, "key");
  expect(await second.ended(20_000)).toBe(2);
  expect(second.log).toMatch(saysWhatToDo);
  cluster.restart(2);
  await cluster.awaitEqual();
  await expectAll(cluster, "before");
  await expectAll(cluster, "key");
});

test("a complete copy does not take the place of a running original, whether leader or follower", async () => {
  await using cluster = await Cluster.start({ logLevel, timings: steadyTimings });
  await putAll(cluster, "key");
  await cluster.awaitEqual();
  const leader = await cluster.awaitLeader();
  for (const index of [leader, (leader + 1) % 3]) {
    const copy = copyDirectory(cluster, index);
    rmSync(join(copy, "LOCK"), { force: true });
    const second = copyOf(cluster, index, copy);
    second.start();
    await until(
      "the copy waits",
      () => second.log.includes("this process waits"),
      hangMs,
      () => second.log,
    );
    await Bun.sleep(beyondSilenceMs);
    expect(second.isRunning).toBe(true);
    expect(cluster.logOf(index)).not.toContain("The cluster looks for this node");
    await second.kill9();
    rmSync(copy, { recursive: true });
  }
  expect(await cluster.awaitLeader()).toBe(leader);
  for (const index of [0, 1, 2]) {
    expect(cluster.servers[index]!.isRunning).toBe(true);
    expect(cluster.logOf(index)).not.toContain("admitted start 2");
  }
  await putAll(cluster, "more");
  await expectAll(cluster, "key");
});

test("a complete copy waits at a member that has lost its link to the original, while the third member hears it", async () => {
  await using cluster = new Cluster({ logLevel, timings: steadyTimings });
  const proxies = await startProxied(cluster, new Prng(1));
  await putAll(cluster, "before");
  const leader = await cluster.awaitLeader();
  const cutOff = (leader + 1) % 3;
  await cluster.awaitEqual();
  const second = copyOf(cluster, leader, copyDirectory(cluster, leader));
  second.start();
  await until("the copy waits", () => second.log.includes("this process waits"));
  proxies.rows[leader]![cutOff]!.close();
  proxies.rows[cutOff]![leader]!.close();
  await Bun.sleep(beyondSilenceMs);
  expect(cluster.logOf(cutOff)).not.toContain("admitted start 2");
  await putAll(cluster, "key");
  await second.kill9();
  await expectAll(cluster, "key");
});

test("a copy of a running node is refused because its log is too old, although it knows all boots", async () => {
  // With the short timings, a busy machine could cause an election. The copy would then be refused for its term.
  await using cluster = await Cluster.start();
  await putAll(cluster, "before");
  await cluster.awaitEqual();
  const copy = copyDirectory(cluster, 2);
  await putAll(cluster, "key");
  const { nodeId, lastIndex } = (await cluster.awaitEqual())[2]!;
  // If node 2 leads, the others learn only from its next heartbeat how far its log goes.
  const knownTo = (index: number) =>
    BootStore.check(new BunDisk(), cluster.dataDir(index)).nodes.get(nodeId as NodeId)?.index ?? 0;
  await until("a member knows the log of node 2", () => Math.max(knownTo(0), knownTo(1)) >= lastIndex!);
  await cluster.kill9(2);
  setBack(cluster, 2, copy);
  rmSync(join(cluster.dataDir(2), "LOCK"), { force: true });
  cluster.restart(2);
  expect(await cluster.servers[2]!.ended(20_000)).toBe(2);
  expect(cluster.logOf(2)).toMatch(/had the log up to entry \d+ when it was started/);
  await expectAll(cluster, "key");
  expect(existsSync(join(cluster.dataDir(2), "condemned-boots"))).toBe(true);
});

test("the true directory is accepted after a copy was refused because its log is too old", async () => {
  await using cluster = await Cluster.start();
  // Only a leader knows how far the log of a follower goes. So the other follower first saves the boot of the copy.
  const node = ((await cluster.awaitLeader()) + 1) % 3;
  const copy = copyDirectory(cluster, node);
  await putAll(cluster, "key");
  const { nodeId, lastIndex } = (await cluster.awaitEqual())[node]!;
  const others = [0, 1, 2].filter((index) => index !== node);
  const known = () =>
    others.map((index) => BootStore.check(new BunDisk(), cluster.dataDir(index)).nodes.get(nodeId as NodeId));
  await until("a member knows the log", () => known().some((peer) => (peer?.index ?? 0) >= lastIndex!));
  await cluster.kill9(node);
  setBack(cluster, node, copy);
  cluster.restart(node);
  expect(await cluster.servers[node]!.ended(20_000)).toBe(2);
  await putAll(cluster, "meanwhile");
  await until("no member keeps the boot of the copy", () =>
    known().every((peer) => peer?.boot?.number === 1),
  );
  rmSync(cluster.dataDir(node), { recursive: true });
  renameSync(`${cluster.dataDir(node)} aside`, cluster.dataDir(node));
  cluster.restart(node);
  await cluster.awaitEqual();
});

test("a node that was killed right after each of 50 starts is still accepted as itself", async () => {
  await using cluster = await Cluster.start({ timings, logLevel });
  await putAll(cluster, "key");
  await cluster.kill9(2);
  const path = join(cluster.dataDir(2), "boots");
  const before = readFileSync(path).length;
  for (let starts = 1; starts <= 50; starts++) {
    cluster.restart(2);
    await until("the next start", () => readFileSync(path).length >= before + 12 * starts);
    await cluster.kill9(2);
  }
  cluster.restart(2);
  await cluster.awaitCaughtUp(2);
  await expectAll(cluster, "key");
  expect(cluster.logOf(2)).not.toMatch(/refuses this process/);
});

test("new members refuse a directory that was set back, although they never met its last process", async () => {
  await using cluster = await Cluster.start({ timings, logLevel });
  await cluster.stop(2);
  const copy = copyDirectory(cluster, 2);
  cluster.restart(2);
  await awaitAdmitted(cluster);
  await cluster.awaitEqual();
  await putAll(cluster, "key");
  await cluster.kill9(2);
  // While this node is down, new servers replace the other two.
  for (const old of [0, 1]) {
    const index = cluster.add();
    const client = cluster.client();
    cluster.join(index, old);
    await until(
      `server ${index} is a learner`,
      async () => (await client.members()).members.some(({ address }) => address === cluster.address(index)),
      20_000,
    );
    await client.close();
    const { code, stderr } = await cluster.cli([
      "--timeout",
      "30s",
      "member",
      "replace",
      `${cluster.address(old)}=${cluster.address(index)}`,
    ]);
    expect(code, stderr).toBe(0);
  }
  // The old servers would remember the last process, so they are killed.
  for (const old of [0, 1]) await cluster.kill9(old);
  setBack(cluster, 2, copy);
  // Its configuration does not have the new members. It meets them when they dial it.
  cluster.restart(2);
  const refused = () => [3, 4].some((index) => /Refused .*copy/s.test(cluster.logOf(index)));
  await until("the new members refuse it", refused, 20_000, () => cluster.logOf(2).slice(-3000));
  // All members in its directory are gone, so the new members must tell the node that they refuse it.
  const isTold = () => /says that it refuses this process: .*must not vote.*--join/s.test(cluster.logOf(2));
  await until("the node logs the refusal", isTold, 5_000, () =>
    [2, 3, 4].map((index) => cluster.logOf(index).slice(-2500)).join("\n== "),
  );
  await expectAll(cluster, "key");
});
