import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Stranger } from "../../support/processes/stranger.ts";
import { hangMs, until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { smallLimits } from "../small-limits.ts";

// Real servers with few file descriptors. Strangers and clients take as many as they can. Goal: the log, the store and
// the members always get a descriptor, and no accepted client loses its connection.

afterAll(cleanUp);

const limitedTo = (count: number) => ["sh", "-c", `ulimit -n ${count}; exec "$@"`, "sh"];
/** With these limits, the log begins a new file after each 64 KiB. */
const limits = { keyBytes: "1KiB", valueBytes: "16KiB", segmentBytes: "64KiB" };

const descriptorsOf = (pid: number) => readdirSync(`/proc/${pid}/fd`).length;

test("a server with too few descriptors does not start, and tells how to raise the limit", async () => {
  await using cluster = new Cluster({ nodes: 1, wrapper: limitedTo(96) });
  cluster.servers[0]!.start();
  expect(await cluster.servers[0]!.ended()).toBe(2);
  expect(cluster.logOf(0)).toContain(
    "this process may open 96 files and connections, at least 160 are wanted",
  );
  expect(cluster.logOf(0)).toContain("ulimit -n");
});

test("with 200 descriptors, too many clients and silent strangers harm neither the leader, nor its log, nor idle clients", async () => {
  await using cluster = await Cluster.start({ wrapper: limitedTo(200), limits });
  const leader = await cluster.pinLeader();
  const term = (await cluster.status())[leader]!.term;
  const port = cluster.ports[leader]!;
  const guest = cluster.client();
  await guest.put("before", "1");
  // These clients send only a hello. More of them connect until the server refuses one.
  const accepted: Stranger[] = [];
  for (let count = 0; count < 200; count++) {
    const stranger = await Stranger.connect(port);
    stranger.greet();
    accepted.push(stranger);
  }
  await until("all are answered", () =>
    accepted.every(({ reply, isClosed }) => isClosed || reply !== undefined),
  );
  await until("some are refused", () => accepted.filter(({ isClosed }) => isClosed).length > 50);
  const idle = accepted.filter(({ isAccepted }) => isAccepted);
  expect(idle).not.toEqual([]);
  await until("all others are closed", () => accepted.every((each) => each.isAccepted || each.isClosed));
  const silent = await Stranger.flood(port, 1_500);
  expect(descriptorsOf(cluster.servers[leader]!.pid)).toBeLessThan(190);
  // The log opens and closes many files meanwhile.
  for (let count = 0; count < 40; count++) await guest.put(`k${count}`, "x".repeat(16_000));
  // A member starts again, and must be accepted although the clients have taken all free connections.
  const follower = (leader + 1) % 3;
  await cluster.kill9(follower);
  cluster.restart(follower);
  await until("the follower is back", () => / connected to /.test(cluster.logOf(follower).slice(-2_000)));
  for (let count = 0; count < 10; count++) await guest.put(`l${count}`, "x".repeat(16_000));
  for (const index of cluster.ports.keys())
    expect(cluster.servers[index]!.isRunning, cluster.logOf(index)).toBe(true);
  expect(idle.filter(({ isClosed }) => isClosed)).toEqual([]);
  expect(cluster.logOf(leader).match(/more lines like this are left out/g)!.length).toBeLessThanOrEqual(4);
  for (const stranger of [...accepted, ...silent]) stranger.end();
  const client: KVClient = makeKVClient(clientEndsOf([{ host: "127.0.0.1", port }]), { timeoutMs: 5_000 });
  await until("there is room again", async () => (await client.get("before")) === "1");
  await client.close();
  const now = (await cluster.status())[leader]!;
  expect([now.role, now.term]).toEqual(["leader", term]);
});

test("with 200 descriptors, servers survive a store of many runs, a restart, a transfer, a backup and strangers", async () => {
  const small = { ...smallLimits, ...limits, memtableBytes: "16KiB" };
  await using cluster = await Cluster.start({ wrapper: limitedTo(200), limits: small });
  const leader = await cluster.awaitLeader();
  const away = (leader + 1) % 3;
  const client = cluster.client({ timeoutMs: hangMs });
  const value = "x".repeat(1_000);
  // A merge can remove hundreds of files at any moment, so the test counts them after each step.
  const runs: number[] = [];
  const open: number[] = [];
  const countFiles = () => {
    runs.push(...cluster.ports.map((_, index) => runsOf(cluster.dataDir(index))));
    open.push(...cluster.servers.filter(({ isRunning }) => isRunning).map(({ pid }) => descriptorsOf(pid)));
  };
  const fill = async (from: number) => {
    await Promise.all(Array.from({ length: 800 }, (_, at) => client.put(`k${(from + at) % 3_000}`, value)));
    countFiles();
  };
  for (const from of [0, 800]) await fill(from);
  await cluster.kill9(away);
  for (const from of [1_600, 2_400, 400]) await fill(from);
  const silent: Stranger[] = [];
  for (const index of [leader, (leader + 2) % 3])
    silent.push(...(await Stranger.flood(cluster.ports[index]!, 300)));
  cluster.restart(away);
  await cluster.awaitEqual();
  expect(cluster.logOf(away)).toContain("Installed the state");
  countFiles();
  process.stdout.write(`runs ${runs.join(", ")}; descriptors ${open.join(", ")}\n`);
  expect(Math.max(...open)).toBeLessThan(195);
  // These are far more files than one thread keeps open.
  expect(Math.max(...runs)).toBeGreaterThan(400);
  const saved = await cluster.cli(["snapshot", "save", "backup"]);
  expect(saved).toMatchObject({ code: 0 });
  for (const index of cluster.ports.keys()) await cluster.stop(index);
  for (const index of cluster.ports.keys()) cluster.restart(index);
  for (const at of [0, 1_500, 2_399]) expect(await client.get(`k${at}`)).toBe(value);
  for (const index of cluster.ports.keys())
    expect(cluster.servers[index]!.isRunning, cluster.logOf(index)).toBe(true);
  for (const stranger of silent) stranger.end();
});

function runsOf(dataDir: string): number {
  return readdirSync(dataDir, { recursive: true }).filter((name) => String(name).endsWith(".run")).length;
}

test("a backup that finds too few descriptors is refused, and the server goes on", async () => {
  await using cluster = new Cluster({ nodes: 1 });
  const [url] = await startWithHttp(cluster);
  const { pid } = cluster.servers[0]!;
  const limit = (count: number) => Bun.$`prlimit --pid ${pid} --nofile=${count}:`;
  for (const left of [1, 2, 4, 8]) {
    await (await fetch(`${url}/v1/kv/key`, { method: "PUT", body: "not flushed" })).text();
    await limit(descriptorsOf(pid) + left);
    const response = await fetch(`${url}/v1/snapshot`);
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining("ulimit -n")]);
    await limit(1000);
  }
  expect((await fetch(`${url}/v1/snapshot`)).status).toBe(200);
});

test("a flush without a free descriptor waits, and goes on when there is one", async () => {
  await using cluster = await Cluster.start({ nodes: 1, limits: { ...limits, memtableBytes: "64KiB" } });
  await using client = makeKVClient(clientEndsOf([cluster.address(0)]));
  const setLimit = (count: number) =>
    expect(
      Bun.spawnSync(["prlimit", `--pid=${cluster.servers[0]!.pid}`, `--nofile=${count}:`]).exitCode,
    ).toBe(0);
  let count = 0;
  const write = async (kibibytes: number) => {
    for (let at = 0; at < kibibytes; at += 4) await client.put(`key${count++}`, "v".repeat(4096));
  };
  await write(100);
  await (await client.snapshot({ fresh: true })).close();
  setLimit(3);
  // This fills a memtable, and a segment of the log.
  await write(80);
  await until("the flush waits", () => cluster.logOf(0).includes("waits for a free file descriptor"));
  setLimit(1000);
  await write(400);
  expect(await client.count()).toBe(count);
});
