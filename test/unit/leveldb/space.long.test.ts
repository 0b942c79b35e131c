/** The disk space of a store: limited during the fastest overwrites, and freed when there are few writes. */
import { expect, test } from "bun:test";
import { Store } from "../../../src/leveldb/store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { eachSeed } from "../../support/seed.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

const directory = "data/store";
const keys = 20_000;
const valueBytes = 200;
/**
 * Size of a file with all keys: 1.4 times the bytes of the keys and values, because pages are small and have headers.
 */
const fileRatioMax = 1.4;

test.each([0, 12])(
  "after %d full merges, a store uses less than 2.5 times its live data during overwrites, and hardly more than it afterwards",
  (merges) => {
    eachSeed(1, (prng) => {
      const disk = new MemoryDisk();
      disk.createFolder("data");
      const tables = new MemoryTables(disk);
      const workers = new MemoryWorkers({ disk, tables });
      const store = Store.open({ disk, tables, workers }, directory, {
        createIfMissing: true,
        memtableBytesMax: 1_000_000,
      });
      const live = keys * (valueBytes + 7);
      let index = 0;
      let peak = 0;
      const work = (): void => {
        workers.step();
        peak = Math.max(peak, Number(store.getProperty("kvraft.file-bytes")) / live);
      };
      const put = (key: number): void => {
        store.put(
          toUtf8(`k${String(key).padStart(6, "0")}`),
          new Uint8Array(valueBytes).fill(prng.int(0, 255)),
        );
        while (store.pressure === 1) work();
        if (store.isFull && store.canSeal) store.seal({ index: ++index, term: 1 });
      };
      for (let key = 0; key < keys; key++) put(key);
      for (let merge = 0; merge < merges; merge++) {
        put(0);
        put(keys - 1);
        store.flush({ index: ++index, term: 1 });
        store.compactRange();
      }
      for (let count = 0; count < 4 * keys; count++) put(prng.int(0, keys - 1));
      expect(peak).toBeGreaterThan(1);
      expect(peak).toBeLessThan(2.5);
      store.flush({ index: ++index, term: 1 });
      store.tolerateGarbage("low");
      workers.settle();
      expect(Number(store.getProperty("kvraft.file-bytes")) / live).toBeLessThan(fileRatioMax);
      store.close();
    });
  },
);
