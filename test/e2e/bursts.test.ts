import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import type { NodeStatus } from "../../src/client/kv-client.ts";
import { encodeCommand } from "../../src/kv/command.ts";
import { nobody } from "../../src/kv/command-head.ts";
import { type Bytes, concatBytes, toUtf8 } from "../../src/lib/bytes.ts";
import type { ByteWriter } from "../../src/lib/codec.ts";
import { frameKind } from "../../src/rpc/frame.ts";
import { method } from "../../src/rpc/method.ts";
import { encodeRequestHead } from "../../src/rpc/request.ts";
import { Cluster } from "./cluster.ts";
import { cleanUp, track } from "./processes.ts";
import { frame, getOf, hello, Stranger } from "./stranger.ts";

// Goal: a burst of requests from one client does not stop the leader from doing other work. It stays the leader, and a
// request of another client waits for a few turns of the event loop at most. The tests measure this wait in processor
// time of the leader, because other programs on the machine also take time.

let cluster: Cluster;
let leader: number;
beforeAll(async () => {
  cluster = await Cluster.start({ timings: { electionMin: "1500ms", electionMax: "2s" } });
  leader = await cluster.awaitLeader();
  await cluster.client().put("key", "value");
}, 30_000);
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Returns the processor time that the event loop of the leader has used, in ms. */
function processorMs(): number {
  const { pid } = cluster.servers[leader]!;
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ")[0]) / 1_000_000;
}

const bursts: Record<string, [count: number, number: number, write: (body: ByteWriter, id: number) => void]> =
  {
    gets: [
      60_000,
      method.get,
      (body) => {
        body.u8(0);
        body.text("key");
      },
    ],
    puts: [
      15_000,
      method.put,
      (body, id) =>
        encodeCommand(body, {
          ...{ type: "put", timeMs: 0, session: undefined, ...nobody },
          ...{ key: toUtf8(`k${id % 100}`), value: toUtf8("v") },
        }),
    ],
    "status requests": [10_000, method.status, () => {}],
    "requests for members": [10_000, method.members, () => {}],
    "reads of no snapshot": [
      20_000,
      method.readSnapshot,
      (body) => {
        body.varint(1);
        body.varint(1);
      },
    ],
    "requests that cannot be read": [40_000, 77, (body) => body.raw(new Uint8Array(20).fill(0xff))],
  };

/** A message between members that asks whether a process is alive. */
const askBoots = new Uint8Array([1, 0]);

function burstOf(count: number, number: number, write: (body: ByteWriter, id: number) => void): Bytes {
  const all: Bytes[] = [];
  for (let id = 1; id <= count; id++)
    all.push(
      frame(
        frameKind.request,
        number,
        (body) => {
          encodeRequestHead(body, 20_000);
          write(body, id);
        },
        id,
      ),
    );
  return concatBytes(all);
}

for (const [name, [count, number, write]] of Object.entries(bursts))
  test(`a burst of ${name} costs the leader nothing, and others are served in between`, async () => {
    const before = (await cluster.status())[leader]!;
    const bytes = burstOf(count, number, write);
    // For gets, six clients send a burst at the same time.
    const clients = number === method.get ? 7 : 2;
    const connected = await Promise.all(
      Array.from({ length: clients }, () => Stranger.connect(cluster.ports[leader]!)),
    );
    const [other, sender, ...more] = connected;
    for (const stranger of connected) stranger.send(hello());
    while (connected.some(({ received }) => received === 0)) await Bun.sleep(1);
    for (const stranger of more) stranger.send(bytes);
    const startedMs = processorMs();
    let rest: Uint8Array = bytes;
    let heard = sender!.received;
    let quietAtMs = performance.now();
    const waits: number[] = [];
    for (let id = 1; rest.length > 0 || performance.now() - quietAtMs < 500; id++) {
      const sent = rest.length > 0 ? sender!.send(rest) : 0;
      if (sent > 0) rest = rest.subarray(sent);
      const [askedMs, had] = [processorMs(), other!.received];
      other!.send(getOf("key", id));
      while (other!.received === had && !other!.isClosed) await Bun.sleep(1);
      waits.push(processorMs() - askedMs);
      if (sender!.received > heard || sent > 0) quietAtMs = performance.now();
      heard = sender!.received;
    }
    const longestMs = Math.max(...waits);
    const tookMs = processorMs() - startedMs;
    process.stdout.write(
      `${count} ${name}: ${Math.round(tookMs)} ms of the leader; of ${waits.length} other gets one waited for ${Math.round(longestMs)} ms of them\n`,
    );
    const after = (await cluster.status())[leader]!;
    expect([after.role, after.term]).toEqual(["leader", before.term]);
    // A read waits until all writes before it are applied, so the limit is higher during a burst of puts.
    // One wait in 200 may be longer: it can include a garbage collection, or a pause of this test.
    const usualMs = waits.toSorted((a, b) => b - a)[Math.floor(waits.length / 200)];
    expect(usualMs).toBeLessThan(number === method.put ? 400 : 100);
    expect(longestMs).toBeLessThan(400);
    expect(waits.length).toBeGreaterThan(number === method.put ? 0 : 5);
    for (const stranger of connected) stranger.end();
  }, 40_000);

test("connections that pose as peers and send as much as they can do not unseat the leader", async () => {
  const [before, { nodeId }] = (await cluster.status()).toSorted((one) =>
    one.role === "leader" ? -1 : 1,
  ) as [NodeStatus, NodeStatus];
  const start = { boot: { number: 1, id: "00000000000000fe" }, term: 1, index: 1 };
  const peer = { clusterId: before.clusterId!, role: "peer", start } as const;
  const members = concatBytes(
    Array.from({ length: 20_000 }, () =>
      frame(frameKind.message, method.boots, (body) => body.raw(askBoots), 0),
    ),
  );
  const requests = burstOf(20_000, method.readSnapshot, (body) => body.raw(new Uint8Array([1, 1])));
  const floods = [
    ...Array.from({ length: 12 }, (_, id) => ({ ...peer, nodeId: `00000000000000${10 + id}` })),
    { ...peer, nodeId: nodeId! },
  ].flatMap((fields) => [
    { hello: { ...fields, purpose: "control" as const }, bytes: members },
    { hello: { ...fields, purpose: "bulk" as const }, bytes: requests },
  ]);
  const other = await Stranger.connect(cluster.ports[leader]!);
  other.send(hello());
  const strangers = await Promise.all(
    floods.map(async (flood) => {
      const stranger = await Stranger.accepted(cluster.ports[leader]!, flood.hello);
      return { stranger, ...flood, rest: flood.bytes };
    }),
  );
  let longestMs = 0;
  const untilMs = performance.now() + 3_000;
  for (let id = 1; performance.now() < untilMs && !other.isClosed; id++) {
    for (const each of strangers) {
      const sent = each.stranger.isClosed ? 0 : each.stranger.send(each.rest);
      each.rest = sent < each.rest.length ? each.rest.subarray(Math.max(0, sent)) : each.bytes;
    }
    const [askedMs, had] = [processorMs(), other.received];
    other.send(getOf("key", id));
    while (other.received === had && !other.isClosed) await Bun.sleep(1);
    longestMs = Math.max(longestMs, processorMs() - askedMs);
  }
  for (const { stranger } of strangers) stranger.end();
  process.stdout.write(
    `peers that flood: another get waited for ${Math.round(longestMs)} ms of the leader\n`,
  );
  const after = (await cluster.status())[leader]!;
  expect([after.role, after.term]).toEqual(["leader", before.term]);
  expect(other.isClosed).toBe(false);
  expect(longestMs).toBeLessThan(300);
  other.end();
}, 20_000);

test("a flood of new connections does not stop the leader", async () => {
  const before = (await cluster.status())[leader]!;
  const port = cluster.ports[leader]!;
  const other = await Stranger.accepted(port);
  const command = [process.execPath, `${import.meta.dir}/programs/connection-flood.ts`, `${port}`, "3000"];
  const floods = [1, 2, 3].map(() => track(Bun.spawn(command)));
  let longestMs = 0;
  for (let id = 1; floods.some(({ exitCode }) => exitCode === null) && !other.isClosed; id++) {
    const [askedMs, had] = [processorMs(), other.received];
    other.send(getOf("key", id));
    while (other.received === had && !other.isClosed) await Bun.sleep(1);
    longestMs = Math.max(longestMs, processorMs() - askedMs);
  }
  process.stdout.write(
    `a flood of connections: a get waited for ${Math.round(longestMs)} ms of the leader\n`,
  );
  expect(await Promise.all(floods.map(({ exited }) => exited))).toEqual([0, 0, 0]);
  expect(other.isClosed).toBe(false);
  expect(longestMs).toBeLessThan(400);
  const after = (await cluster.status())[leader]!;
  expect([after.role, after.term]).toEqual(["leader", before.term]);
  other.end();
}, 30_000);

test("clients that request much data and do not read it delay others by at most one round of large reads", async () => {
  const before = (await cluster.status())[leader]!;
  await cluster.client().put("large", new Uint8Array(900_000));
  const gets = concatBytes(Array.from({ length: 1_500 }, (_, id) => getOf("large", id + 1)));
  const connected = await Promise.all(
    Array.from({ length: 201 }, () => Stranger.connect(cluster.ports[leader]!)),
  );
  for (const stranger of connected) stranger.send(hello());
  while (connected.some(({ received }) => received === 0)) await Bun.sleep(1);
  const [other, ...strangers] = connected;
  for (const stranger of strangers) stranger.stopReading();
  const startedMs = processorMs();
  for (const stranger of strangers) stranger.send(gets);
  let longestMs = 0;
  const untilMs = performance.now() + 3_000;
  for (let id = 1; performance.now() < untilMs && !other!.isClosed; id++) {
    const [askedMs, had] = [processorMs(), other!.received];
    other!.send(getOf("key", id));
    while (other!.received === had && !other!.isClosed) await Bun.sleep(1);
    longestMs = Math.max(longestMs, processorMs() - askedMs);
  }
  process.stdout.write(
    `300,000 large gets: ${Math.round(processorMs() - startedMs)} ms of the leader; another get waited for ${Math.round(longestMs)} ms\n`,
  );
  expect(other!.isClosed).toBe(false);
  const after = (await cluster.status())[leader]!;
  expect([after.role, after.term]).toEqual(["leader", before.term]);
  // One round takes 500 to 750 ms on a machine where new memory is slow. Without turns, the wait was 8 s.
  expect(longestMs).toBeLessThan(2_000);
  for (const stranger of connected) stranger.end();
}, 40_000);
