/**
 * Measures space and time for each compression:
 *
 *     [KEYS=300000] [BLOCK=4096] [ONLY=none,prefixes,zstd] bun test/bench/compression.ts
 *
 * Times are CPU time for one row, the best of three rounds. The worker runs in this thread, and the cache is off.
 *
 * @benchmark What the compression of the embedded store saves and costs: KEYS=300000, BLOCK=4096
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { BunDisk } from "../../src/env/disk/bun-disk.ts";
import { Prng } from "../../src/env/prng.ts";
import { SqliteTables } from "../../src/env/tables/sqlite-tables.ts";
import type { Compression } from "../../src/leveldb/run/table-layout.ts";
import { Store } from "../../src/leveldb/store.ts";
import { type Bytes, toUtf8 } from "../../src/lib/bytes.ts";
import { MemoryWorkers } from "../support/simulated/memory-workers.ts";

const keys = Number(process.env["KEYS"] ?? 300_000);
const compressions = (process.env["ONLY"] ?? "none,prefixes,zstd").split(",") as Compression[];
const blockBytes = Number(process.env["BLOCK"] ?? 4096);
const gets = 10_000;
const prng = new Prng(1);

const shortKey = (number: number) => toUtf8(String(number).padStart(16, "0"));
const shapes: Record<string, (number: number) => [Bytes, Bytes]> = {
  "random bytes": (number) => [shortKey(number), crypto.getRandomValues(new Uint8Array(256))],
  JSON: (number) => {
    const order = {
      customer: `customer-${prng.int(0, 99_999)}@example.com`,
      state: prng.pick(["open", "paid", "delivered"]),
      created: new Date(1.7e12 + prng.u32()),
      items: [1, 2, 3].map(() => ({
        article: prng.int(0, 99_999),
        count: prng.int(1, 9),
        cents: prng.int(0, 9999),
      })),
    };
    return [shortKey(number), toUtf8(JSON.stringify(order))];
  },
  "long keys": (number) => [
    toUtf8(`tenants/europe-west/orders/by-customer/${1e9 + number}`),
    toUtf8(prng.u32().toString(16)),
  ],
};

function microsecondsOf(count: number, work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

function measure(rows: readonly [Bytes, Bytes][], compression: Compression): number[] {
  const directory = mkdtempSync(`${tmpdir()}/kvraft-compression-`);
  const files = { disk: new BunDisk(), tables: new SqliteTables() };
  const options = { createIfMissing: true, cacheBytesMax: 0, blockBytes, compression };
  const store = Store.open({ ...files, workers: new MemoryWorkers(files) }, directory, options);
  try {
    for (const [key, value] of rows) store.put(key, value);
    const flush = microsecondsOf(keys, () => store.flush({ index: 1, term: 1 }));
    const merge = microsecondsOf(keys, () => store.compactRange());
    const get = microsecondsOf(gets, () => {
      for (let count = 0; count < gets; count++) store.get(prng.pick(rows)[0]);
    });
    const scan = microsecondsOf(keys, () => {
      const iterator = store.newIterator();
      for (iterator.seekToFirst(); iterator.valid(); iterator.next()) iterator.row();
    });
    return [Number(store.getProperty("kvraft.file-bytes")) / keys, flush, merge, get, scan];
  } finally {
    store.close();
    rmSync(directory, { recursive: true });
  }
}

console.log("| rows | compression | bytes | flush us | merge us | get us | scan us |");
for (const [name, rowOf] of Object.entries(shapes)) {
  const rows = Array.from({ length: keys }, (_, number) => rowOf(number));
  for (const compression of compressions) {
    const rounds = [1, 2, 3].map(() => measure(rows, compression));
    const best = rounds[0]!.map((_, at) =>
      Math.min(...rounds.map((round) => round[at]!)).toFixed(at === 0 ? 0 : 2),
    );
    console.log(`| ${[name, compression, ...best].join(" | ")} |`);
  }
}
