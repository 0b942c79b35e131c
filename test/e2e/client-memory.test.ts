import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { encodeCommand } from "../../src/kv/command.ts";
import { nobody } from "../../src/kv/command-head.ts";
import { concatBytes, toUtf8 } from "../../src/lib/bytes.ts";
import { frameKind } from "../../src/rpc/frame.ts";
import { method } from "../../src/rpc/method.ts";
import { encodeRequestHead } from "../../src/rpc/request.ts";
import { frameProgressMs } from "../../src/rpc/wire-limits.ts";
import { Cluster } from "./cluster.ts";
import { cleanUp } from "./processes.ts";
import { frame, hello, Stranger } from "./stranger.ts";
import { until } from "./wait.ts";

// Goal: the memory that a leader uses for its clients has a limit, whatever they send or do not read, and the leader
// frees it again.

const mebibyte = 1024 * 1024;
let cluster: Cluster;
let leader: number;
beforeAll(async () => {
  cluster = await Cluster.start({ limits: { clientBytes: "32MiB" } });
  leader = await cluster.awaitLeader();
  await cluster.client().put("large", new Uint8Array(4 * mebibyte).fill(0x61));
}, 30_000);
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Returns the memory of the leader's process, in MiB. */
function resident(): number {
  const status = readFileSync(`/proc/${cluster.servers[leader]!.pid}/status`, "utf8");
  return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)![1]) / 1024);
}

async function clients(count: number): Promise<Stranger[]> {
  return Promise.all(
    Array.from({ length: count }, async () => {
      const stranger = await Stranger.connect(cluster.ports[leader]!);
      stranger.send(hello());
      return stranger;
    }),
  );
}

/** Sends all bytes as fast as the server takes them. Stops when the connection closes. */
async function sendAll(stranger: Stranger, bytes: Uint8Array): Promise<void> {
  let rest = bytes;
  while (rest.length > 0 && !stranger.isClosed) {
    const count = stranger.send(rest);
    if (count > 0) rest = rest.subarray(count);
    if (rest.length > 0) await Bun.sleep(1);
  }
}

/** Returns the highest memory of the leader, in MiB, while all strangers send these bytes. */
async function mostWhileSending(strangers: readonly Stranger[], bytes: Uint8Array): Promise<number> {
  let most = 0;
  const timer = setInterval(() => {
    most = Math.max(most, resident());
  }, 20);
  await Promise.all(strangers.map((stranger) => sendAll(stranger, bytes)));
  clearInterval(timer);
  return most;
}

// This test runs first. The other tests leave 100 MiB of garbage, and its release would hide the growth.
test("a small write does not keep the memory of the large request that arrived with it", async () => {
  const before = resident();
  const [stranger] = await clients(1);
  const refused = frame(frameKind.request, method.get, (body) => {
    encodeRequestHead(body, 5_000);
    body.u8(0);
    body.bytes(new Uint8Array(200 * 1024));
  });
  for (let count = 0; count < 800; count++) {
    const put = frame(
      frameKind.request,
      method.put,
      (body) => {
        encodeRequestHead(body, 5_000);
        encodeCommand(body, {
          ...{ type: "put", timeMs: 0, session: undefined, ...nobody },
          ...{ key: toUtf8(`k${count}`), value: toUtf8("v") },
        });
      },
      count,
    );
    const heard = stranger!.received;
    await sendAll(stranger!, concatBytes([put, refused]));
    while (stranger!.received === heard && !stranger!.isClosed) await Bun.sleep(1);
  }
  const after = resident();
  process.stdout.write(`800 small writes with 160 MiB around them: ${before} MiB before, ${after} after\n`);
  expect(after - before).toBeLessThan(100);
  // A refused write would keep no memory either.
  expect(await cluster.client().count({ prefix: "k" })).toBeGreaterThan(0);
}, 40_000);

test("clients with unfinished large frames are cut off when their frames take too much memory, or do not progress", async () => {
  const before = resident();
  const part = frame(frameKind.request, method.put, (body) =>
    body.raw(new Uint8Array(8 * mebibyte)),
  ).subarray(0, 7 * mebibyte);
  const strangers = await clients(40);
  const most = await mostWhileSending(strangers, part);
  const cut = () => strangers.filter(({ isClosed }) => isClosed).length;
  await until("most are cut off", () => cut() >= 30, 5_000);
  await until("the limit in the log", () =>
    /clients hold more than 33554432 bytes together, and this one \d+ of them/.test(cluster.logOf(leader)),
  );
  expect(await cluster.client().get("large")).toHaveLength(4 * mebibyte);
  await until("the others are, too, since they stand still", () => cut() === 40, 15_000);
  // The server writes this line shortly after it closes the connection.
  await until("the reason", () => /a frame stands still after \d+ bytes/.test(cluster.logOf(leader)), 3_000);
  process.stdout.write(
    `unfinished frames: ${before} MiB before, ${most} at the most, ${resident()} in the end\n`,
  );
  expect(most - before).toBeLessThan(200);
}, 40_000);

test.each([
  ["control", "nodes that are not members", 60, /clients hold more than 33554432 bytes together/],
  ["form", "servers that form the cluster", 16, /clients hold more than 33554432 bytes together/],
  ["bulk", "a member", 40, undefined],
] as const)(
  "strangers on a %s connection that pose as %s cannot hold more memory than the limit",
  async (purpose, _, count, line) => {
    const before = resident();
    const { clusterId, members } = await cluster.client().members();
    const member = members.find(({ nodeId }) => nodeId !== members[leader]!.nodeId)!.nodeId;
    const strangers = await Promise.all(
      Array.from({ length: count }, async (_, at) => {
        const nodeId = purpose === "bulk" ? member : `${at}`.padStart(16, "0");
        const start = { boot: { number: 1, id: `${at}`.padStart(16, "a") }, term: 1, index: 1 };
        return Stranger.accepted(cluster.ports[leader]!, { role: "peer", purpose, clusterId, nodeId, start });
      }),
    );
    const part = frame(frameKind.request, method.form, (body) =>
      body.raw(new Uint8Array(8 * mebibyte)),
    ).subarray(0, 7 * mebibyte);
    const most = await mostWhileSending(strangers, part);
    // The log may have the line from an earlier test. Within this time, no connection is closed for lack of progress.
    const cut = () => strangers.filter(({ isClosed }) => isClosed).length;
    await until("half of them are cut off", () => cut() >= count / 2, frameProgressMs - 1_000, cut);
    if (line !== undefined) expect(cluster.logOf(leader)).toMatch(line);
    process.stdout.write(
      `${count} for ${purpose}: ${before} MiB before, ${most} at the most, ${resident()} in the end\n`,
    );
    // Without a limit the server would hold all 420 MiB. With the limit it uses more memory than the limit for a short
    // time, because the garbage collector is slower than this load.
    expect(most - before).toBeLessThan(320);
    if (purpose === "control")
      await until("all are cut off", () => strangers.every(({ isClosed }) => isClosed), 15_000);
    for (const stranger of strangers) stranger.end();
    await cluster.client({ timeoutMs: 10_000 }).put("still", "there");
  },
  40_000,
);

test("clients that do not read large replies are cut off when the replies take too much memory", async () => {
  const before = resident();
  const strangers = await clients(40);
  for (const stranger of strangers) stranger.stopReading();
  const get = frame(frameKind.request, method.get, (body) => {
    encodeRequestHead(body, 5_000);
    body.u8(0);
    body.text("large");
  });
  for (const stranger of strangers) for (let count = 0; count < 4; count++) stranger.send(get);
  await until("the leader cut some off", () => /clients hold more/.test(cluster.logOf(leader)), 8_000);
  await Bun.sleep(1_000);
  const most = resident();
  process.stdout.write(`unread replies: ${before} MiB before, ${most} while 640 MiB are asked for\n`);
  expect(most - before).toBeLessThan(200);
  expect(await cluster.client().get("large")).toHaveLength(4 * mebibyte);
  for (const stranger of strangers) stranger.end();
}, 30_000);
