import { expect, test } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import type { SnapshotStream } from "../../../src/client/kv-client.ts";
import { concatBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { method } from "../../../src/rpc/method.ts";
import { FakeCluster, type FakeServer, type Request } from "./fake-cluster.ts";

const pieces = ["one", "two", "three", ""].map(toUtf8);
const head = { token: 7, index: 40, term: 3, revision: 12, bytes: 11, level: 1 };

interface Behaviour {
  readonly isLeader?: boolean;
  /** The server believes that it leads, but no majority confirms this any more. */
  readonly isDeposed?: boolean;
  /**
   * Runs instead of the answer to piece `number`, at the `count`th request for it. When it returns false, the server
   * answers normally.
   */
  readonly instead?: (request: Request, number: number, count: number) => boolean;
  readonly crc?: number;
}

/** Makes a server that sends these pieces. Returns the list of the requests that it has received, in order. */
function serveSnapshot(
  server: FakeServer,
  { isLeader = true, isDeposed = false, instead, crc }: Behaviour = {},
): string[] {
  const asked: string[] = [];
  const counts = new Map<number, number>();
  server.handle = (request) => {
    switch (request.method) {
      case method.readIndex:
        if (isLeader && !isDeposed) return request.answer((body) => body.varint(40));
        return request.refuse("ErrWrongLeader", { leader: server.cluster.servers[1]!.name });
      case method.openSnapshot:
        asked.push(`open ${request.arguments!.u8()}`);
        return request.answer((body) => adminCalls.openSnapshot.response.write(body, head));
      default: {
        const [token, number] = [request.arguments!.varint(), request.arguments!.varint()];
        expect([request.method, token]).toEqual([method.readSnapshot, 7]);
        asked.push(`read ${number}`);
        const count = (counts.get(number) ?? 0) + 1;
        counts.set(number, count);
        if (instead?.(request, number, count)) return;
        const isLast = number === pieces.length - 1;
        const end = { rowCount: 5, crc: crc ?? crc32(concatBytes(pieces)) };
        request.answer((body) =>
          adminCalls.readSnapshot.response.write(body, {
            rows: pieces[number]!,
            end: isLast ? end : undefined,
          }),
        );
      }
    }
  };
  return asked;
}

/** Lets time pass until the promise settles. */
async function settle<T>(cluster: FakeCluster, promise: Promise<T>): Promise<T> {
  let isSettled = false;
  const settled = () => {
    isSettled = true;
  };
  promise.then(settled, settled);
  await cluster.runUntil(() => isSettled);
  return promise;
}

async function readAll(stream: SnapshotStream): Promise<string[]> {
  const chunks: string[] = [];
  for await (const rows of stream) chunks.push(fromUtf8(rows));
  return chunks;
}

test("a snapshot comes from the leader, in order, and tells its log index, term and revision", async () => {
  const cluster = new FakeCluster(2);
  const [follower, leader] = cluster.servers as [FakeServer, FakeServer];
  serveSnapshot(follower, { isLeader: false });
  const asked = serveSnapshot(leader);
  const stream = await settle(cluster, cluster.client.snapshot({ fresh: true }));
  const { index, term, revision, bytes, address } = stream;
  expect([index, term, revision, bytes, address.port]).toEqual([40, 3, 12, 11, 5002]);
  expect(stream.rowCount).toBeUndefined();
  expect(await settle(cluster, readAll(stream))).toEqual(["one", "two", "three", ""]);
  expect(stream.rowCount).toBe(5);
  expect(asked).toEqual(["open 1", "read 0", "read 1", "read 2", "read 3"]);
  await cluster.close();
});

test("a fresh snapshot does not come from a deposed leader that still believes to lead", async () => {
  const cluster = new FakeCluster(2);
  const asked = serveSnapshot(cluster.servers[0]!, { isDeposed: true });
  serveSnapshot(cluster.servers[1]!);
  const stream = await settle(cluster, cluster.client.snapshot({ fresh: true }));
  expect(stream.address.port).toBe(5002);
  expect(asked).toEqual([]);
  stream.close();
  await cluster.close();
});

test("the error of a failed snapshot says that a snapshot was to be read, not a key", async () => {
  const cluster = new FakeCluster(1);
  await cluster.client.close();
  await expect(cluster.client.snapshot({ fresh: true })).rejects.toThrow("Cannot read a snapshot: ");
  await cluster.close();
});

test("a snapshot can come from a given node, and the client requests one piece ahead", async () => {
  const cluster = new FakeCluster(2);
  const asked = serveSnapshot(cluster.servers[0]!, { isLeader: false });
  const stream = await settle(cluster, cluster.client.snapshot({ from: cluster.servers[0]!.address }));
  const iterator = stream[Symbol.asyncIterator]();
  await settle(cluster, iterator.next());
  await cluster.run(100);
  expect(asked).toEqual(["open 0", "read 0", "read 1"]);
  await settle(cluster, iterator.return(undefined));
  await cluster.run(100);
  expect(asked.length).toBe(3);
  await cluster.close();
});

test("a piece is requested again after a broken connection, a silence or a refusal by a busy node", async () => {
  const cluster = new FakeCluster(1);
  const instead = (request: Request, number: number, count: number) => {
    if (count > 1) return false;
    if (number === 1) request.cut();
    if (number === 3) request.refuse("ErrBusy");
    return number !== 0;
  };
  const asked = serveSnapshot(cluster.servers[0]!, { instead });
  const stream = await settle(cluster, cluster.client.snapshot());
  expect(await settle(cluster, readAll(stream))).toEqual(["one", "two", "three", ""]);
  expect(asked.slice(1)).toEqual([0, 1, 1, 2, 2, 3, 3].map((number) => `read ${number}`));
  await cluster.close();
});

const failures: [name: string, behaviour: Behaviour, code: string, message: string][] = [
  [
    "is gone",
    {
      instead: (request, number) => {
        if (number === 1) request.refuse("ErrSnapshot");
        return number === 1;
      },
    },
    "ErrSnapshot",
    "Cannot read the snapshot of fake:5001: ErrSnapshot; open a new snapshot",
  ],
  [
    "hangs",
    { instead: (_, number) => number === 1 },
    "Deadline",
    "Cannot read the snapshot of fake:5001: fake:5001 did not answer within",
  ],
  [
    "is corrupt on the way",
    { crc: 1 },
    "Damaged",
    "Cannot read the snapshot of fake:5001: found the checksum 09e1c092, wanted 00000001; open a new snapshot",
  ],
];
for (const [name, behaviour, code, message] of failures)
  test(`a snapshot that ${name} fails clearly`, async () => {
    const cluster = new FakeCluster(1);
    serveSnapshot(cluster.servers[0]!, behaviour);
    const stream = await settle(cluster, cluster.client.snapshot());
    const error = await settle(
      cluster,
      readAll(stream).catch((thrown: unknown) => thrown),
    );
    expect(error).toMatchObject({ outcome: "not-done", code, message: expect.stringContaining(message) });
    await cluster.close();
  });

test("close() ends a snapshot while it is read", async () => {
  const cluster = new FakeCluster(1);
  serveSnapshot(cluster.servers[0]!, { instead: (_, number) => number === 1 });
  const stream = await settle(cluster, cluster.client.snapshot());
  const read = readAll(stream).catch((error: unknown) => error);
  await cluster.run(10);
  await cluster.close();
  expect(await settle(cluster, read)).toMatchObject({ outcome: "not-done", code: "Closed" });
});
