import { expect, spyOn, test } from "bun:test";
import { Prng } from "../../src/env/prng.ts";
import { BoltWriter } from "../../src/etcd-format/snapshot/bolt-writer.ts";
import { Arena, ChunkPool } from "../../src/leveldb/memtable/arena.ts";
import { MessageReader, prefixOf } from "../../src/protocols/etcd/transport/message-reader.ts";
import { defaultLogOptions } from "../../src/raftlog/log-options.ts";
import { LogWriter } from "../../src/raftlog/log-writer.ts";
import { ByteLink } from "../../src/rpc/byte-link.ts";
import { CrashDisk } from "../support/simulated/crash-disk.ts";
import { ManualClock } from "../support/simulated/memory-net.ts";

// Goal: a large value takes little new memory and few writes on its way from a socket to a file. Method: counts.

/** `use` writes so many bytes, and returns the buffer that held them. */
function expectReuse(use) {
  expect(new Set(Array.from({ length: 20 }, (_, at) => use(at % 3 === 0 ? 2_000_000 : 10))).size).toBe(1);
  for (let count = 0; count < 64; count++) use(10);
  expect(use(10).length).toBeLessThan(100_000);
  use(9_000_000);
  expect(use(10).length).toBeLessThan(100_000);
}

test("a link to a peer keeps one buffer while large messages come, and then frees it", () => {
  const socket = { write: (_, from, to) => to - from };
  const link = new ByteLink(new ManualClock(), socket, {}, { side: "dialled", outputKeptBytesMax: 4 << 20 });
  expectReuse((bytes) => {
    link.begin().skip(bytes);
    const { memory } = link.writer;
    link.end(false);
    link.flush();
    return memory;
  });
});

test("the log keeps one buffer while large batches come, and then frees it", () => {
  const owner = { clusterId: "c".repeat(16), nodeId: "a".repeat(16) };
  const log = new LogWriter(
    new CrashDisk(new Prng(1)),
    "/log",
    owner,
    defaultLogOptions,
    { bytes: 0 },
    () => {},
  );
  expectReuse((bytes) => {
    const batch = log.startBatch();
    batch.skip(bytes);
    return batch.memory;
  });
});

test.each([200_000, 530_000, 1_000_000])(
  "a memtable of values of %d bytes reuses memory, and counts all of it",
  (bytes) => {
    const pool = new ChunkPool(32 << 20);
    const [first, second] = [1, 2].map(() => {
      const arena = new Arena(pool);
      for (let count = 0; count < 40; count++) arena.reserve(count % 2 === 0 ? bytes : 100);
      const buffers = new Set(arena.buffers());
      expect(arena.bytes).toBeGreaterThan((buffers.size - 1) << 20);
      arena.release();
      return buffers;
    });
    expect(second.difference(first).size).toBe(0);
  },
);

test.each([20_000, 200_000, 1_000_000])(
  "the buffers for a request of %d bytes add up to little more",
  (bytes) => {
    const input = Buffer.concat([prefixOf(bytes), Buffer.alloc(bytes, "abc")]);
    const reader = new MessageReader(bytes);
    using allocations = spyOn(Buffer, "allocUnsafe");
    for (let at = 0; at < input.length; at += 16_384) reader.push(input.subarray(at, at + 16_384), 1 << 20);
    expect(allocations.mock.calls.reduce((sum, [size]) => sum + size, 0)).toBeWithin(bytes, 1.34 * bytes);
    expect(input.subarray(5).equals(reader.next())).toBe(true);
  },
);

test("a snapshot for etcd takes about four writes for a MB", () => {
  let writes = 0;
  const bolt = new BoltWriter({ write: () => writes++, sync: () => {} });
  for (let at = 1000; at < 3000; at++) bolt.add(Buffer.from(`${at}`), new Uint8Array(2000));
  bolt.endBucket("key");
  bolt.finish();
  expect(writes).toBeLessThan(25);
});
