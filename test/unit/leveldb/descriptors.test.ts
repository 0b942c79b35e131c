import { expect, test } from "bun:test";
import { Store } from "../../../src/leveldb/store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

test("flushes and a merge end well, whichever of their calls finds no free descriptor", () => {
  let calls = 1;
  for (let first = 0; first < calls; first++) {
    const [disk, clock] = [new CrashDisk(), new ManualClock()];
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables }, (run) => clock.soon(run));
    const store = Store.open({ disk, tables, workers, clock }, "store", { createIfMissing: true });
    calls = 0;
    for (const [owner, name] of [
      [disk, "open"],
      [disk, "syncFolder"],
      [tables, "open"],
    ]) {
      const call = owner[name].bind(owner);
      owner[name] = (...given) => {
        if (++calls > first && calls <= first + 2)
          throw new KvraftError("IO_ERROR", "too many open files", { cause: { code: "EMFILE" } });
        return call(...given);
      };
    }
    for (const index of [1, 2]) {
      store.put(toUtf8(`key${index}`), toUtf8("value"));
      store.seal({ index, term: 1 });
    }
    store.beginCompactRange();
    clock.run(1000);
    expect([first, store.failure, store.applied.index, store.getProperty("kvraft.runs")]).toEqual([
      first,
      undefined,
      2,
      "1",
    ]);
    expect(store.get(toUtf8("key1"))).toEqual(toUtf8("value"));
    store.close();
  }
  expect(calls).toBeGreaterThan(15);
});
