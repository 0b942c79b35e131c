/**
 * Examines closed logs. The check agrees with a start of the node, and continues after the corruption at which a start
 * ends.
 */
import { describe, expect, test } from "bun:test";
import { batchSeed } from "../../../src/raftlog/batch.ts";
import { BatchReader } from "../../../src/raftlog/batch-reader.ts";
import { checkLog, type LogCheck, ownerOfLog } from "../../../src/raftlog/check-log.ts";
import type { LogOwner } from "../../../src/raftlog/log-options.ts";
import { segmentHeaderBytes } from "../../../src/raftlog/segment.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import {
  directory,
  entries,
  errorOf,
  openLog,
  owner,
  peer,
  print,
  save,
  smallOptions,
  state,
} from "./log-fixture.ts";

const options = { ...smallOptions, aheadBytes: 256, fillBytes: 128, segmentBytesMax: 5200 };

/**
 * Returns the disk of a closed log. It has several segments with several batches each, and the second leader has
 * replaced the last entries.
 */
function smallLog(): CrashDisk {
  const disk = new CrashDisk();
  const { log } = openLog(disk, options);
  for (let at = 0; at < 12; at++)
    save(disk, log, { hardState: state(1, at, peer), entries: entries(1 + 3 * at, 4 + 3 * at, 1, 60) });
  save(disk, log, { hardState: state(2, 20), entries: entries(30, 32, 2, 60) });
  for (let at = 0; at < 6; at++)
    save(disk, log, { hardState: state(2, 30 + 2 * at), entries: entries(32 + 2 * at, 34 + 2 * at, 2, 90) });
  log.close();
  return disk;
}

function check(disk: CrashDisk, whose: LogOwner = owner): LogCheck {
  const steps = checkLog(disk, directory, whose);
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    expect(step.value.done).toBeLessThanOrEqual(step.value.total);
  }
}

interface Place {
  readonly path: string;
  readonly offset: number;
  readonly number: number;
}

function batchesOf(disk: CrashDisk): Place[] {
  return disk.list(directory).flatMap((name) => {
    const path = `${directory}/${name}`;
    const file = disk.open(path, "read");
    const reader = new BatchReader(file, path, segmentHeaderBytes, file.size(), batchSeed(owner), 4096);
    const places: Place[] = [];
    while (reader.next()) places.push({ path, offset: reader.offset, number: reader.header!.number });
    return places;
  });
}

function flip(disk: CrashDisk, path: string, offset: number): void {
  disk.raw(path)[offset]! ^= 1 << (offset & 7);
}

/** Returns the file and the offset of each finding. */
function placesOf({ findings }: LogCheck): string[] {
  return findings.map(({ file, offset }) => `${file} ${offset}`);
}

describe("an intact log", () => {
  test("has no findings, and the check shows the same log as a start", () => {
    const disk = smallLog();
    const before = disk.snapshot();
    const operations = disk.operations;
    const { findings, torn, leftovers, strangers, log, firstEntry, termOf } = check(disk);
    expect({ findings, torn, leftovers, strangers }).toEqual({
      findings: [],
      torn: undefined,
      leftovers: [],
      strangers: [],
    });
    expect(disk.operations).toBe(operations);
    expect(disk.snapshot()).toEqual(before);
    const opened = openLog(disk, options).log;
    expect(log).toMatchObject({ ...opened.readRaftState(), segments: before.size });
    expect(log!.segments).toBeGreaterThan(3);
    expect(print(firstEntry!)).toBe(print(opened.slice(1, 2, 1)[0]!));
    for (let index = 0; index <= opened.lastIndex + 1; index++)
      expect(termOf(index)).toBe(opened.term(index));
  });

  test("ends in the term of its last entry, also when a later term was voted in", () => {
    const disk = smallLog();
    const { log } = openLog(disk, options);
    const last = log.term(log.lastIndex)!;
    save(disk, log, { hardState: state(last + 5, 0, peer) });
    expect(check(disk).log).toMatchObject({ lastTerm: last, hardState: { term: last + 5 } });
    save(disk, log, { start: { term: last + 1, index: 99 } });
    expect(check(disk).log).toMatchObject({ firstIndex: 100, lastIndex: 99, lastTerm: last + 1 });
  });

  test("may be missing", () => {
    expect(check(new CrashDisk())).toMatchObject({ findings: [], log: undefined, firstEntry: undefined });
    expect(ownerOfLog(new CrashDisk(), directory)).toBeUndefined();
    expect(ownerOfLog(smallLog(), directory)).toEqual(owner);
  });

  test("may have been compacted, or may have begun anew", () => {
    for (const how of ["dropped", "anew"]) {
      const disk = smallLog();
      const { log } = openLog(disk, options);
      if (how === "anew") {
        save(disk, log, { start: { term: 2, index: 99 } });
        expect(check(disk).log).toMatchObject({ firstIndex: 100, lastIndex: 99, segments: 1 });
        save(disk, log, { hardState: state(3, 100, peer), entries: entries(100, 130, 3, 200) });
      } else while (log.compact({ upTo: 30, tailEntries: 0, tailBytes: 0 }));
      expect(log.firstIndex).toBeGreaterThan(1);
      const { findings, torn, leftovers, log: found, firstEntry, termOf } = check(disk);
      expect({ findings, torn, leftovers }).toEqual({ findings: [], torn: undefined, leftovers: [] });
      expect(found).toMatchObject({ ...log.readRaftState(), segments: disk.list(directory).length });
      const { firstIndex, lastIndex } = found!;
      expect(firstEntry?.index).toBe(lastIndex < firstIndex ? undefined : firstIndex);
      for (let index = 0; index <= log.lastIndex + 1; index++) expect(termOf(index)).toBe(log.term(index));
    }
  });

  test("may still have files from before it began anew, which the next start removes", () => {
    const disk = smallLog();
    const { log } = openLog(disk, options);
    const old = disk
      .list(directory)
      .map((name) => ({ name, content: disk.raw(`${directory}/${name}`).slice() }));
    save(disk, log, { start: { term: 2, index: 99 }, entries: entries(100, 102, 2) });
    log.close();
    for (const { name, content } of old) disk.replace(`${directory}/${name}`, content);
    const { findings, leftovers, log: found } = check(disk);
    expect(findings).toEqual([]);
    expect(leftovers.toSorted()).toEqual(old.map(({ name }) => `${directory}/${name}`));
    expect(found).toMatchObject({ firstIndex: 100, lastIndex: 101, segments: 1 });
    expect(openLog(disk, options).log.readRaftState()).toMatchObject({ firstIndex: 100, lastIndex: 101 });
    expect(check(disk).leftovers).toEqual([]);
  });

  test("with a torn last write has no findings", () => {
    const disk = smallLog();
    const last = batchesOf(disk).at(-1)!;
    const content = disk.raw(last.path);
    disk.replace(last.path, content.slice(0, last.offset + 40));
    const { findings, torn, log } = check(disk);
    expect(findings).toEqual([]);
    expect(torn).toEqual({ path: last.path, offset: last.offset, bytes: 40, batch: last.number });
    expect(log!.lastIndex).toBe(41);
  });

  test("may have unfinished segments, and files that kvraft did not write", () => {
    const disk = smallLog();
    const name = disk.list(directory)[0]!;
    for (const other of [`${name}.tmp`, "notes.txt"]) disk.open(`${directory}/${other}`, "create");
    const { findings, leftovers, strangers } = check(disk);
    expect({ findings, leftovers, strangers }).toEqual({
      findings: [],
      leftovers: [`${directory}/${name}.tmp`],
      strangers: [`${directory}/notes.txt`],
    });
  });
});

/** Returns the disk of a log that began anew and was compacted afterwards. */
function shrunkLog(): CrashDisk {
  const disk = smallLog();
  const { log } = openLog(disk, options);
  save(disk, log, { start: { term: 2, index: 99 }, entries: entries(100, 112, 2, 150) });
  for (let at = 0; at < 6; at++)
    save(disk, log, { hardState: state(3, 100), entries: entries(112 + 2 * at, 114 + 2 * at, 3, 90) });
  log.compact({ upTo: 111, tailEntries: 0, tailBytes: 0 });
  expect(log.firstIndex).toBeGreaterThan(100);
  log.close();
  return disk;
}

test("a flipped bit is a finding exactly when a start refuses the log", () => {
  for (const disk of [smallLog(), shrunkLog()]) flipEverywhere(disk);
});

function flipEverywhere(disk: CrashDisk): void {
  for (const name of disk.list(directory)) {
    const path = `${directory}/${name}`;
    const { length } = disk.raw(path);
    for (let offset = 0; offset < length; offset += offset < 100 || offset >= segmentHeaderBytes ? 5 : 499) {
      const copy = disk.copy();
      flip(copy, path, offset);
      const { findings } = check(copy);
      const refusal = errorOf(() => openLog(copy, options));
      expect(findings.length > 0, `byte ${offset} of ${name}`).toBe(refusal !== undefined);
      if (refusal === undefined) continue;
      expect(findings[0]!.file).toBe(path);
      expect(findings[0]!.code as string).toBe(refusal.code);
      expect(findings.length, `byte ${offset} of ${name}: ${JSON.stringify(findings)}`).toBe(1);
    }
  }
}

describe("several corrupt places", () => {
  test("in one segment and in several segments are all reported", () => {
    const disk = smallLog();
    const batches = batchesOf(disk);
    const path = disk.list(directory).map((name) => `${directory}/${name}`);
    const [first, , third] = path.map((one) => batches.filter((batch) => batch.path === one));
    const damaged = [first![1]!, first![3]!, third![0]!];
    for (const { path, offset } of damaged) flip(disk, path, offset + 40);
    expect(placesOf(check(disk))).toEqual(damaged.map(({ path, offset }) => `${path} ${offset}`));
  });

  test("a corrupt header hides neither the corruption in its segment nor the corruption after it", () => {
    const disk = smallLog();
    const batches = batchesOf(disk);
    const [first, second, third] = disk.list(directory).map((name) => `${directory}/${name}`);
    const inSecond = batches.filter(({ path }) => path === second)[1]!;
    const inThird = batches.filter(({ path }) => path === third)[1]!;
    flip(disk, second!, 77);
    flip(disk, second!, inSecond.offset + 40);
    flip(disk, third!, inThird.offset + 3);
    const result = check(disk);
    expect(placesOf(result).toSorted()).toEqual(
      [`${second} 0`, `${second} ${inSecond.offset}`, `${third} ${inThird.offset}`].toSorted(),
    );
    expect(result.log!.firstIndex).toBe(1);
    expect(batches[0]!.path).toBe(first!);
  });

  test("a missing segment is reported, and the segments after it are examined", () => {
    const disk = smallLog();
    const [first, second, third] = disk.list(directory).map((name) => `${directory}/${name}`);
    const inThird = batchesOf(disk).filter(({ path }) => path === third)[1]!;
    disk.remove(second!);
    flip(disk, third!, inThird.offset + 40);
    const { findings } = check(disk);
    expect(findings.map(({ file }) => file)).toEqual([first!, third!]);
    expect(findings[0]!.wanted).toContain(`which "${third}" follows`);
  });

  test("segments of another node, of another format, and with a wrong name are each reported once", () => {
    const disk = smallLog();
    const other = { ...owner, nodeId: "00000000000000ff" };
    const foreign = check(disk, other).findings;
    expect(foreign.map(({ code, file }) => [code, file])).toEqual(
      disk.list(directory).map((name) => ["IDENTITY", `${directory}/${name}`]),
    );
    const [first] = disk.list(directory).map((name) => `${directory}/${name}`);
    disk.raw(first!)[4] = 9;
    disk.replace(`${directory}/copy of it.log`, disk.raw(first!).slice());
    const { findings } = check(disk);
    expect(findings.map(({ code, file }) => [code, file])).toEqual([
      ["FORMAT", first!],
      ["CORRUPTION", `${directory}/copy of it.log`],
    ]);
  });
});
