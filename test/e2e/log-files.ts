import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { BunDisk } from "../../src/env/disk/bun-disk.ts";
import { BootStore } from "../../src/replica/boots/boot-store.ts";
import { until } from "../support/wait.ts";

/** The place of a batch in its segment. This file reads the format of src/raftlog/batch.ts with code of its own. */
export interface Batch {
  readonly number: number;
  readonly offset: number;
  readonly payloadBytes: number;
}

export interface Segment {
  readonly path: string;
  readonly name: string;
  readonly firstBatch: number;
  readonly afterBatch: number;
  /** The valid batches. A later segment may replace the last batches of this one. */
  readonly batches: readonly Batch[];
}

const headerBytes = 4096;
export const batchHeaderBytes = 32;
const batchMagic = 0x72676bd7;

/** Returns the valid segments of a node's log, in order. */
export function readSegments(dataDir: string): Segment[] {
  const directory = join(dataDir, "log");
  const all = readdirSync(directory)
    .filter((name) => name.endsWith(".log"))
    .map((name) => readSegment(join(directory, name), name))
    .sort((a, b) => a.firstBatch - b.firstBatch);
  const chain: Segment[] = [];
  let lastBatch = Number.POSITIVE_INFINITY;
  for (const segment of all.toReversed()) {
    if (segment.firstBatch > lastBatch) continue;
    chain.unshift({ ...segment, batches: segment.batches.filter(({ number }) => number <= lastBatch) });
    lastBatch = segment.afterBatch;
  }
  return chain;
}

/** Waits until a running node has recorded in `admitted` that its present last batch is synced. Returns this batch. */
export async function awaitRecordedBatch(dataDir: string): Promise<Batch> {
  const batch = readSegments(dataDir).at(-1)!.batches.at(-1)!;
  const recorded = () => BootStore.check(new BunDisk(), dataDir).logBatch;
  await until(`batch ${batch.number} is recorded`, () => recorded() >= batch.number, 20_000, recorded);
  return batch;
}

function readSegment(path: string, name: string): Segment {
  const bytes = readFileSync(path);
  const batches: Batch[] = [];
  let offset = headerBytes;
  while (offset + batchHeaderBytes <= bytes.length && bytes.readUInt32LE(offset) === batchMagic) {
    const payloadBytes = bytes.readUInt32LE(offset + 16);
    batches.push({ number: Number(bytes.readBigUInt64LE(offset + 8)), offset, payloadBytes });
    offset += batchHeaderBytes + payloadBytes;
  }
  const firstBatch = Number(bytes.readBigUInt64LE(24));
  return { path, name, firstBatch, afterBatch: Number(bytes.readBigUInt64LE(32)), batches };
}
