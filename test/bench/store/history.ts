/**
 * A part of the store's benchmark: what history costs. Writes all keys, overwrites all of them in random order, and waits
 * until all merges are done. `history` is the number of sequence numbers that stay readable; 0 for a store without history.
 */
import { realEnv } from "../../../src/env/real-env.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { endPart, partOptions } from "./child.ts";
import { directoryBytes, directoryMark } from "./files.ts";
import { Turns } from "./heartbeat.ts";
import { processorTime, processorTimeSince } from "./processor.ts";
import { batchPuts, keyBytes, StoreBatch, StoreWorkload, shuffled, valueBytes } from "./workload.ts";

export interface HistoryFigures {
  /** CPU time for each put: of the thread that writes, and of all threads with all flushes and merges. */
  readonly mainUs: number;
  readonly allUs: number;
  readonly restedBytes: number;
  /** Size of the newest versions, and of the older ones that can be read. */
  readonly liveBytes: number;
  readonly keptBytes: number;
}

const quietMs = 3000;

const { directory, seed, keys, memtableBytesMax, history = 0 } = partOptions();
const batch = new StoreBatch(new StoreWorkload(seed));
const turns = new Turns();
let index = 0;

const db = Store.open(realEnv(), directory, {
  createIfMissing: true,
  memtableBytesMax,
  versioned: history === 0 ? undefined : { start: new Uint8Array(0) },
  failed: (error) => {
    throw error;
  },
});
const began = processorTime();
await write((at) => at);
await write(shuffled(keys, seed + 1));
await flush();
const { mainMs } = processorTimeSince(began);
db.tolerateGarbage("low");
await settle();
const { allMs } = processorTimeSince(began);
const rowBytes = keyBytes + valueBytes;
endPart({
  mainUs: (mainMs * 1000) / (2 * keys),
  allUs: (allMs * 1000) / (2 * keys),
  restedBytes: directoryBytes(directory),
  liveBytes: keys * rowBytes,
  keptBytes: Math.min(history, keys) * rowBytes,
} satisfies HistoryFigures);

async function write(order: (at: number) => number): Promise<void> {
  for (let from = 0; from < keys; from += batchPuts) {
    batch.fill(from, keys, order);
    for (let at = 0; at < batch.length; at++) db.put(batch.keys[at]!, batch.values[at]!);
    if (db.isFull && db.canSeal) seal();
    while (db.pressure >= 1) await Bun.sleep(1);
    await turns.turn();
  }
}

function seal(): void {
  db.raiseHistoryFloor(db.sequence - history);
  db.seal({ index: ++index, term: 1 });
}

async function flush(): Promise<void> {
  while (!db.canSeal) await Bun.sleep(1);
  seal();
  while (db.isSealed) await Bun.sleep(1);
}

/** Waits until no merge is under way and none begins. */
async function settle(): Promise<void> {
  let known = "";
  for (let quietSinceMs = performance.now(); performance.now() - quietSinceMs < quietMs;) {
    await Bun.sleep(100);
    const mark = directoryMark(directory);
    if (mark !== known || Number(db.getProperty("kvraft.merge-debt-bytes")) > 0)
      quietSinceMs = performance.now();
    known = mark;
  }
}
