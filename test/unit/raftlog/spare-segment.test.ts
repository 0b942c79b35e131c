// Goal: the log goes on in its spare segment when no file can be made or grown, and no crash loses anything there.
import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { spareName } from "../../../src/raftlog/spare-segment.ts";
import { CrashDisk, PowerCut } from "../../support/simulated/crash-disk.ts";
import {
  contentOf,
  directory,
  entries,
  openLog,
  print,
  save,
  seedOfRun,
  smallOptions,
  state,
} from "./log-fixture.ts";

const noSpace = new KvraftError("NO_SPACE", "Cannot write: the disk is full");
const [sparePath, spareBytes] = [`${directory}/${spareName}`, 30_000];

function allocating(disk: CrashDisk) {
  const allocate = (path: string) => {
    if (!disk.exists(path)) disk.replace(path, new Uint8Array(0));
    return spareBytes;
  };
  return Object.assign(disk, { allocate });
}

/** Returns a log with four entries and a spare segment, whose newest segment can take no further write. */
function blockedLog() {
  const disk = allocating(new CrashDisk());
  const { log } = openLog(disk, { ...smallOptions, aheadBytes: 0 });
  log.waitsOnFullDisk = true;
  save(disk, log, { hardState: state(1), entries: entries(1, 5, 1, 100) });
  log.spare.allocate(spareBytes);
  const outcomes = [];
  log.saveRaftState({ hardState: state(1), entries: entries(5, 6, 1, 100) }, (error) => outcomes.push(error));
  disk.failLast(noSpace);
  disk.failure = (action) => (action === "create" ? noSpace : undefined);
  return { disk, log, outcomes };
}

test("the log stays in the spare segment beyond the usual size, even if a new file finds a few blocks", () => {
  const { disk, log, outcomes } = blockedLog();
  expect(log.heldBytes).toBe(spareBytes);
  log.resize(smallOptions);
  log.retry();
  disk.run();
  expect([outcomes, disk.exists(sparePath)]).toEqual([[undefined], false]);
  disk.failure = undefined;
  for (let index = 6; index < 26; index++) save(disk, log, { entries: entries(index, index + 1, 1, 1000) });
  const segments = () => disk.list(directory).filter((name) => name.endsWith(".log"));
  const files = segments();
  expect(files).toHaveLength(2);
  // No zeros were written, which might have gone beyond the allocated blocks.
  expect([log.heldBytes, log.written.zeros]).toEqual([
    spareBytes - disk.read(`${directory}/${files[1]}`).length,
    0,
  ]);
  log.spare.allocate(spareBytes);
  save(disk, log, { entries: entries(26, 27, 1, 1000) });
  expect([segments().length, disk.exists(sparePath)]).toEqual([3, true]);
  expect(openLog(disk.crash("lost", new Prng(seedOfRun))).log.lastIndex).toBe(26);
});

test("a power cut at any step into the spare segment loses nothing, and leaves no bytes in a spare", () => {
  for (const fate of ["lost", "kept", "torn"] as const)
    for (let steps = 1, isDone = false; !isDone; steps++) {
      const { disk, log, outcomes } = blockedLog();
      disk.powerCutAt = disk.operations + steps;
      try {
        log.retry();
        disk.run();
      } catch (error) {
        if (!(error instanceof PowerCut)) throw error;
      }
      isDone = outcomes.length > 0 && outcomes[0] === undefined;
      const after = allocating(disk.crash(fate, new Prng(seedOfRun + steps)));
      const found = contentOf(openLog(after).log).entries;
      expect(found).toEqual(
        entries(1, 6, 1, 100)
          .map(print)
          .slice(0, isDone ? 5 : Math.max(4, found.length)),
      );
      expect(after.read(sparePath)?.length ?? 0).toBe(0);
    }
});

test("a start keeps the spare segment without a word, and uses it if it can create no file", () => {
  const { disk } = blockedLog();
  const roomy = allocating(disk.crash("kept", new Prng(seedOfRun)));
  const full = allocating(roomy.copy());
  expect(openLog(roomy).log.spare.bytes).toBe(spareBytes);
  expect(openLog(roomy).lines).toEqual([]);
  full.failure = (action) => (action === "create" ? noSpace : undefined);
  const { log } = openLog(full);
  expect([log.lastIndex >= 4, log.spare.bytes, log.heldBytes > spareBytes / 2]).toEqual([true, 0, true]);
});
