import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Prng } from "../../../src/env/prng.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { StoreWalk } from "./store-walk.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-model-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test("a store in memory gives the same answers as the model, during flushes, merges and reads", async () => {
  let merges = 0;
  const walks = repetitions(30, 60);
  await eachSeedLater(walks, async (prng) => {
    const disk = new MemoryDisk();
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables: new MemoryTables(disk) });
    const work = () => {
      for (let slices = prng.pick([1, 1, 2, 5, 30]); slices > 0; slices--) workers.step();
    };
    const walk = new StoreWalk({ disk, tables, workers }, "store", prng, work);
    await walk.run(700);
    expect(tables.openCount).toBe(0);
    merges += walk.lines.filter((line) => line.startsWith("Merged")).length;
  });
  expect(merges).toBeGreaterThan(process.env["SEED"] === undefined ? (500 * walks) / 60 : 0);
});

test("a store on real files with a worker thread gives the same answers as the model", async () => {
  await eachSeedLater(repetitions(2, 4), async (prng, seed) => {
    // The walk must not depend on the progress of the worker, so the worker has its own random numbers.
    const pauses = new Prng(seed);
    const work = () => Bun.sleep(pauses.pick([0, 0, 1, 5]));
    await new StoreWalk(realEnv(), join(directory, String(seed)), prng, work).run(500);
  });
});
