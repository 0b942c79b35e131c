import { expect, spyOn, test } from "bun:test";
import { stateRetention } from "../../../src/kv/history/state-retention.ts";
import { readManifest } from "../../../src/leveldb/manifest.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { StoppedNode } from "../../../src/offline/stopped-node.ts";
import { keptScratchPaths } from "../../../src/replica/datadir/scratch.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { World } from "../../support/simulated/world.ts";

const memtableBytes = 256 << 10;
const notePath = `data/${keptScratchPaths.crashMarker}`;

function copyOf(disk: CrashDisk): CrashDisk {
  const copy = new CrashDisk();
  for (const path of disk.snapshot().keys()) copy.replace(path, disk.raw(path).slice());
  return copy;
}

/** Lets a lease with 3 MB of names expire. Returns its revision, and the files when the note came and when it went. */
async function expireManyKeys(): Promise<{ revision: number; begun: CrashDisk; ended: CrashDisk }> {
  const world = new World(1, 1, { memtableBytes });
  world.start();
  const client = world.client();
  const lease = await world.wait(client.leases.grant({ ttlMs: 1_500 }));
  for (let at = 0; at < 100; at++) await world.wait(client.put(`${at}`.padEnd(30_000, "n"), "", { lease }));
  const { disk } = world.machines[0]!;
  const disks: { begun?: CrashDisk; ended?: CrashDisk } = {};
  const [open, remove] = [disk.open.bind(disk), disk.remove.bind(disk)];
  disk.open = (path, ...more) => {
    if (path === notePath) disks.begun ??= copyOf(disk);
    return open(path, ...more);
  };
  disk.remove = (path) => {
    if (path === notePath && disk.exists(path)) disks.ended ??= copyOf(disk);
    remove(path);
  };
  await world.until(() => disks.ended !== undefined, "the note is removed");
  await world.wait(client.close());
  await world.stop();
  return { revision: 102, begun: disks.begun!, ended: disks.ended! };
}

test("the note about a large command stays until a restart would not apply the command again", async () => {
  const { revision, begun, ended } = await expireManyKeys();
  expect(readManifest(begun, "data/store").sequence).toBeLessThan(revision);
  expect(readManifest(ended, "data/store").sequence).toBe(revision);
});

test("the replay for a forced new cluster spills a large command", async () => {
  const { revision, begun } = await expireManyKeys();
  const disk = copyOf(begun);
  const tables = new MemoryTables(disk);
  const workers = new MemoryWorkers({ disk, tables });
  const copy = Store.open({ disk, tables, workers }, "data/store", {
    ...stateRetention,
    memtableBytesMax: memtableBytes,
  });
  const env = { disk: begun, tables: new MemoryTables(begun) };
  using node = StoppedNode.open({ env, directory: "data", withUncommitted: true, report: () => {} });
  using spill = spyOn(copy, "spill");
  Array.from(node.replayOnCopy(copy));
  expect([copy.sequence, spill.mock.calls.length > 2]).toEqual([revision, true]);
  expect(copy.state.memtableBytes + copy.state.sealedBytes).toBeLessThan(2 ** 21);
  copy.flush({ index: 1_000, term: 1 });
  expect([copy.hasSpills, readManifest(disk, "data/store").sequence]).toEqual([false, revision]);
  copy.close();
});
