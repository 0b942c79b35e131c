import { afterAll, beforeAll, expect, test } from "bun:test";
import { concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { frameKind } from "../../../src/rpc/frame.ts";
import { method } from "../../../src/rpc/method.ts";
import { encodeRequestHead } from "../../../src/rpc/request.ts";
import { encodeCommand } from "../../../src/wire/command.ts";
import { nobody } from "../../../src/wire/command-head.ts";
import { bytecodeBinary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { frame, Stranger } from "../../support/processes/stranger.ts";
import { hangMs, until } from "../../support/wait.ts";

// Goal: the memory that a leader uses for its clients has a limit, whatever they send or do not read, and the leader
// frees it again. Method: the leader tells its live bytes after a collection. Only the bytecode build can load the code for that.

const mebibyte = 1024 * 1024;
/** Three times the limit, in MiB: a buffer that has just grown counts twice. Without a limit, each test holds more. */
const growthMax = 96;
let cluster: Cluster;
let leader: number;
beforeAll(async () => {
  cluster = new Cluster({ limits: { clientBytes: "32MiB" } });
  for (const server of cluster.servers) {
    server.binary = bytecodeBinary;
    server.environment = { BUN_OPTIONS: `--preload=${import.meta.dir}/../programs/tell-live-bytes.ts` };
    server.start();
  }
  await cluster.awaitLeader();
  leader = await cluster.pinLeader();
  await cluster.client().put("large", new Uint8Array(4 * mebibyte).fill(0x61));
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Returns the live memory of the leader, in MiB. */
async function live(): Promise<number> {
  const mark = cluster.logOf(leader).length;
  process.kill(cluster.servers[leader]!.pid, "SIGUSR2");
  const bytes = await until(
    "the live bytes",
    () => /live bytes: (\d+)\n/.exec(cluster.logOf(leader).slice(mark))?.[1],
  );
  return Math.round(Number(bytes) / mebibyte);
}

async function clients(count: number): Promise<Stranger[]> {
  return Promise.all(Array.from({ length: count }, () => Stranger.accepted(cluster.ports[leader]!)));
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
  let isSent = false;
  void Promise.all(strangers.map((stranger) => sendAll(stranger, bytes))).then(() => {
    isSent = true;
  });
  while (!isSent) most = Math.max(most, await live());
  return Math.max(most, await live());
}

test("a small write does not keep the memory of the large request that arrived with it", async () => {
  const before = await live();
  const [stranger] = await clients(1);
  // Without followers, the writes stay in the memory of the leader.
  for (const index of [0, 2]) await cluster.kill9(index);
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
  const after = await live();
  // Server 2 never campaigns, but would vote for server 0 until it has the writes. That election would drop them.
  cluster.restart(2);
  await cluster.awaitEqual(hangMs, [leader, 2]);
  cluster.restart(0);
  await cluster.awaitEqual();
  process.stdout.write(`800 small writes with 160 MiB around them: ${before} MiB before, ${after} after\n`);
  expect(after - before).toBeLessThan(16);
  // A read need not see writes that were never acknowledged, but they are committed before a later write.
  await cluster.client({ timeoutMs: hangMs }).put("after", "");
  // A refused write would keep no memory either.
  expect(await cluster.client().count({ prefix: "k" })).toBeGreaterThan(0);
});

test("clients with unfinished large frames are cut off when their frames take too much memory, or do not progress", async () => {
  const before = await live();
  const part = frame(frameKind.request, method.put, (body) =>
    body.raw(new Uint8Array(8 * mebibyte)),
  ).subarray(0, 7 * mebibyte);
  const strangers = await clients(40);
  const most = await mostWhileSending(strangers, part);
  const cut = () => strangers.filter(({ isClosed }) => isClosed).length;
  await until("most are cut off", () => cut() >= 30);
  await until("the limit in the log", () =>
    /clients hold more than 33554432 bytes together, and this one \d+ of them/.test(cluster.logOf(leader)),
  );
  expect(await cluster.client().get("large")).toHaveLength(4 * mebibyte);
  await until("the others are, too, since they stand still", () => cut() === 40);
  // The server writes this line shortly after it closes the connection.
  await until("the reason", () => /a frame has stalled after \d+ bytes/.test(cluster.logOf(leader)));
  process.stdout.write(
    `unfinished frames: ${before} MiB before, ${most} at the most, ${await live()} in the end\n`,
  );
  expect(most - before).toBeLessThan(growthMax);
});

test.each([
  ["control", "nodes that are not members", 60, /clients hold more than 33554432 bytes together/],
  ["form", "servers that form the cluster", 16, /clients hold more than 33554432 bytes together/],
  ["bulk", "a member", 40, undefined],
] as const)(
  "strangers on a %s connection that pose as %s cannot hold more memory than the limit",
  async (purpose, _, count, line) => {
    const before = await live();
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
    const cut = () => strangers.filter(({ isClosed }) => isClosed).length;
    await until("half of them are cut off", () => cut() >= count / 2, hangMs, cut);
    if (line !== undefined) expect(cluster.logOf(leader)).toMatch(line);
    process.stdout.write(
      `${count} for ${purpose}: ${before} MiB before, ${most} at the most, ${await live()} in the end\n`,
    );
    // Members have a limit of their own, of 128 MiB.
    expect(most - before).toBeLessThan(purpose === "bulk" ? 160 : growthMax);
    if (purpose === "control")
      await until("all are cut off", () => strangers.every(({ isClosed }) => isClosed));
    for (const stranger of strangers) stranger.end();
    await cluster.client({ timeoutMs: 10_000 }).put("still", "there");
  },
);

test("clients that do not read large replies are cut off when the replies take too much memory", async () => {
  const before = await live();
  const strangers = await clients(40);
  for (const stranger of strangers) stranger.stopReading();
  const get = frame(frameKind.request, method.get, (body) => {
    encodeRequestHead(body, 5_000);
    body.u8(0);
    body.text("large");
  });
  for (const stranger of strangers) for (let count = 0; count < 4; count++) stranger.send(get);
  // Reads are answered in turns, so each of these follows a read of every stranger.
  const client = cluster.client({ timeoutMs: hangMs });
  for (let count = 0; count < 4; count++) await client.get("small");
  const most = await live();
  process.stdout.write(`unread replies: ${before} MiB before, ${most} while 640 MiB are asked for\n`);
  expect(most - before).toBeLessThan(growthMax);
  expect(await cluster.client().get("large")).toHaveLength(4 * mebibyte);
  for (const stranger of strangers) stranger.end();
});
