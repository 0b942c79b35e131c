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
import { InstallWalk } from "./install-walk.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-install-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function memoryEnv() {
  const disk = new MemoryDisk();
  const tables = new MemoryTables(disk);
  return { disk, tables, workers: new MemoryWorkers({ disk, tables: new MemoryTables(disk) }) };
}

test("an installed state replaces the content of a store, whatever both stores do meanwhile", async () => {
  const told = { installs: 0, refusals: 0 };
  const walks = repetitions(12, 30);
  await eachSeedLater(walks, async (prng) => {
    const envs = [memoryEnv(), memoryEnv()] as const;
    const work = () => {
      for (let slices = prng.pick([1, 1, 2, 5, 30]); slices > 0; slices--)
        for (const { workers } of envs) workers.step();
    };
    const walk = new InstallWalk(envs, "store", prng, work);
    await walk.run(600);
    for (const { tables } of envs) expect(tables.openCount).toBe(0);
    told.installs += walk.installs;
    told.refusals += walk.refusals;
  });
  if (process.env["SEED"] !== undefined) return;
  expect(told.installs).toBeGreaterThan((80 * walks) / 30);
  expect(told.refusals).toBeGreaterThan((10 * walks) / 30);
});

test("an installed state replaces the content of a store on real files with a worker thread", async () => {
  await eachSeedLater(repetitions(1, 3), async (prng, seed) => {
    // The walk must not depend on the progress of the worker, so the worker has its own random numbers.
    const pauses = new Prng(seed);
    const work = () => Bun.sleep(pauses.pick([0, 0, 1, 5]));
    await new InstallWalk([realEnv(), realEnv()], join(directory, String(seed)), prng, work).run(400);
  });
});
