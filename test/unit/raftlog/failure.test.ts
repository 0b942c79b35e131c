import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { Persister } from "../../../src/raftlog/persister.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import {
  contentOf,
  directory,
  entries,
  errorOf,
  openLog,
  print,
  save,
  seedOfRun,
  smallOptions,
  state,
} from "./log-fixture.ts";

const noSpace = new KvraftError("NO_SPACE", "Cannot write: the disk is full");

/** Returns the error of the next save. The save must not use the disk. */
function reportedError(log: Persister): Error | undefined {
  let reported: Error | undefined;
  log.saveRaftState({ hardState: undefined, entries: [] }, (error) => {
    reported = error;
  });
  return reported;
}

test("after a failed write every later save reports the same error", () => {
  const disk = new CrashDisk();
  const { log } = openLog(disk);
  save(disk, log, { entries: entries(1, 4, 1) });
  let outcome: Error | undefined;
  log.saveRaftState({ hardState: state(2), entries: entries(4, 6, 2) }, (error) => {
    outcome = error;
  });
  disk.failOne(noSpace);
  expect(outcome).toBe(noSpace);
  expect(log.lastIndex).toBe(3);
  expect(log.readRaftState().hardState.term).toBe(0);
  const operations = disk.operations;
  expect(reportedError(log)).toBe(noSpace);
  expect(reportedError(log)).toBe(noSpace);
  disk.run();
  expect(disk.operations).toBe(operations);
  log.close();
  const again = openLog(disk.crash("lost", new Prng(seedOfRun))).log;
  expect(contentOf(again).entries).toEqual(entries(1, 4, 1).map(print));
});

test("after a failed write of zeros the log accepts nothing more, also while a batch is being written", () => {
  const disk = new CrashDisk();
  const { log } = openLog(disk);
  let outcome: Error | undefined;
  log.saveRaftState({ hardState: undefined, entries: entries(1, 4, 1) }, (error) => {
    outcome = error;
  });
  expect(disk.pendingCount).toBe(2);
  disk.failLast(noSpace);
  disk.run();
  expect(outcome).toBe(noSpace);
  expect(log.lastIndex).toBe(0);
  expect(reportedError(log)).toBe(noSpace);
});

test("with an owner of the space, a save that finds none waits, and no crash loses what was acknowledged", () => {
  for (const bytes of [10, 600])
    for (const crash of ["lost", "kept", "torn"] as const) {
      const disk = new CrashDisk();
      const { log } = openLog(disk, { ...smallOptions, aheadBytes: 0 });
      log.waitsOnFullDisk = true;
      const [first, second] = [entries(1, 5, 1, 800), entries(5, 7, 1, bytes)];
      save(disk, log, { hardState: state(1), entries: first });
      const outcomes: unknown[] = [];
      log.saveRaftState({ hardState: state(2), entries: second }, (error) => outcomes.push(error));
      for (let attempt = 0; attempt < 3; attempt++) {
        while (disk.pendingCount > 0) disk.failLast(noSpace);
        expect([outcomes, log.waitsForSpace]).toEqual([[], true]);
        log.retry();
      }
      disk.run();
      expect([outcomes, log.waitsForSpace]).toEqual([[undefined], false]);
      const again = openLog(disk.crash(crash, new Prng(seedOfRun))).log;
      expect(contentOf(again).entries).toEqual([...first, ...second].map(print));
      expect(again.readRaftState().hardState.term).toBe(2);
    }
});

test("a full segment grows while there is no inode for the next one", () => {
  const disk = new CrashDisk();
  const { log } = openLog(disk, { ...smallOptions, aheadBytes: 0 });
  disk.failure = (now) => (now === "create" ? noSpace : undefined);
  for (let index = 1; index < 20; index++)
    save(disk, log, { hardState: state(1), entries: entries(index, index + 1, 1, 800) });
  expect(disk.list(directory)).toHaveLength(1);
  expect(openLog(disk.crash("lost", new Prng(seedOfRun))).log.lastIndex).toBe(19);
});

test("if a step of a new segment fails, the log accepts nothing more, and the next start has all acknowledged entries", () => {
  for (const action of ["create", "write", "rename", "syncFolder"]) {
    const disk = new CrashDisk();
    const { log } = openLog(disk, { ...smallOptions, aheadBytes: 0 });
    save(disk, log, { hardState: state(1), entries: entries(1, 5, 1, 800) });
    const filesBefore = disk.list(directory).length;
    const failure = action === "syncFolder" ? noSpace : new KvraftError("IO_ERROR", "Cannot write");
    disk.failure = (now) => (now === action ? failure : undefined);
    const error = errorOf(() => save(disk, log, { entries: entries(5, 7, 1, 600) }));
    expect(error?.code).toBe(failure.code);
    expect(reportedError(log)).toBe(failure);
    log.close();
    disk.failure = undefined;
    const { log: again } = openLog(disk.crash("torn", new Prng(seedOfRun)));
    expect(contentOf(again).entries.slice(0, 4)).toEqual(entries(1, 5, 1, 800).map(print));
    expect(filesBefore).toBeGreaterThan(0);
  }
});

test("a start on a full disk fails, and works when there is space again", () => {
  const disk = new CrashDisk();
  const { log } = openLog(disk);
  save(disk, log, { hardState: state(3), entries: entries(1, 9, 3) });
  const before = { ...contentOf(log), ...log.readRaftState() };
  log.close();
  for (const action of ["create", "write", "sync", "rename", "syncFolder"]) {
    disk.failure = (now) => (now === action ? noSpace : undefined);
    expect(errorOf(() => openLog(disk))?.code).toBe("NO_SPACE");
    disk.failure = undefined;
  }
  const again = openLog(disk).log;
  expect({ ...contentOf(again), ...again.readRaftState() }).toEqual(before);
  expect(disk.list(directory).filter((name) => name.endsWith(".tmp"))).toEqual([]);
});

test("a save that is not finished at close calls nothing and writes nothing afterwards", () => {
  const disk = new CrashDisk();
  const { log } = openLog(disk);
  let isCalled = false;
  const list = entries(1, 20, 1, 800);
  log.saveRaftState({ hardState: undefined, entries: list }, () => {
    isCalled = true;
  });
  log.close();
  disk.run();
  expect(isCalled).toBe(false);
  const found = contentOf(openLog(disk).log).entries;
  expect(found).toEqual(list.slice(0, found.length).map(print));
  expect(() => reportedError(log)).toThrow("after it was closed");
});
