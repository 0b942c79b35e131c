/**
 * The corrupt files of a Raft log. The log may refuse to open, and then it must not change a file. Otherwise it must
 * show one of its earlier states, and only batches that the corruption has touched may be missing.
 */
import type { Prng } from "../../../src/env/prng.ts";
import { type Bytes, copyBytes } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { readU32 } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { HardState, Index } from "../../../src/raft/types.ts";
import { batchHeaderBytes, batchSeed } from "../../../src/raftlog/batch.ts";
import { BatchReader } from "../../../src/raftlog/batch-reader.ts";
import type { Persister } from "../../../src/raftlog/persister.ts";
import { segmentHeaderBytes } from "../../../src/raftlog/segment.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import {
  contentOf,
  directory,
  entries,
  openLog,
  owner,
  peer,
  randomEntry,
  save,
  smallOptions,
  state,
} from "../../unit/raftlog/log-fixture.ts";
import { damage, type Files } from "./file-damage.ts";
import { ensure, ensureEqual, type FuzzTarget, withinMemory } from "./fuzzer.ts";
import { mutate, overwrite, splice } from "./mutate.ts";
import { encoded } from "./values.ts";

/** With these options, each save is one batch, and the log has several segments of a few batches. */
const options = {
  ...smallOptions,
  batchBytesMax: 1 << 20,
  segmentBytesMax: 5500,
  aheadBytes: 512,
  fillBytes: 256,
};
const seedOfBatches = batchSeed(owner);

interface Content {
  readonly hardState: HardState;
  readonly firstIndex: Index;
  readonly entries: readonly string[];
}

/** A batch with its place, and the content of the log right after this batch was written. */
interface Place {
  readonly path: string;
  readonly offset: number;
  readonly bytes: Bytes;
  readonly content: Content;
}

interface Written {
  readonly disk: CrashDisk;
  /** The batches by their numbers, in order. */
  readonly batches: ReadonlyMap<number, Place>;
  readonly firstIndex: Index;
}

function contentNow(log: Persister): Content {
  const { firstIndex, entries } = contentOf(log);
  return { hardState: log.readRaftState().hardState, firstIndex, entries };
}

/** Writes a log with random saves, replaced entries, compactions, new starts after a snapshot, and restarts. Closes it. */
function writeLog(prng: Prng): Written {
  const disk = new CrashDisk();
  const contents = new Map<number, Content>();
  let { log } = openLog(disk, options);
  let term = 1;
  const remember = (): void => {
    const numbers = [...batchesOf(filesOf(disk)).keys()];
    for (const number of numbers) if (!contents.has(number)) contents.set(number, contentNow(log));
  };
  remember();
  for (let saves = prng.int(1, 12); saves > 0; saves--) {
    if (prng.chance(1, 6)) {
      log.close();
      log = openLog(disk, options).log;
      remember();
    }
    if (prng.chance(1, 5)) log.compact({ upTo: log.lastIndex, tailEntries: prng.int(0, 5), tailBytes: 1e9 });
    const { firstIndex, lastIndex } = log;
    const isAnew = prng.chance(1, 20);
    const isReplaced = !isAnew && lastIndex > firstIndex && prng.chance(1, 6);
    if (isReplaced || isAnew) term++;
    const decided = Math.max(lastIndex, log.readRaftState().hardState.commit);
    const start = isAnew ? { term, index: decided + prng.int(0, 5) } : undefined;
    const from = isReplaced
      ? prng.int(Math.max(firstIndex, lastIndex - 3), lastIndex)
      : (start?.index ?? lastIndex) + 1;
    const list = Array.from({ length: prng.int(isReplaced ? 1 : 0, 4) }, (_, at) =>
      randomEntry(prng, from + at, term),
    );
    const hardState = prng.chance(1, 2)
      ? state(term, prng.int(0, 3), prng.pick([peer, undefined]))
      : undefined;
    save(disk, log, { hardState, entries: list, start });
    remember();
  }
  const { firstIndex } = log;
  log.close();
  const batches = new Map<number, Place>();
  for (const [number, place] of batchesOf(filesOf(disk)))
    batches.set(number, { ...place, content: contents.get(number)! });
  return { disk, batches, firstIndex };
}

function filesOf(disk: CrashDisk): Map<string, Bytes> {
  return new Map(
    disk.list(directory).map((name) => [`${directory}/${name}`, copyBytes(disk.raw(`${directory}/${name}`))]),
  );
}

/** Returns the batches in these files by their numbers. If two batches have the same number, the later segment counts. */
function batchesOf(files: Files): Map<number, Omit<Place, "content">> {
  const found = new Map<number, Omit<Place, "content">>();
  const disk = diskWith(files);
  for (const [path, bytes] of files) {
    const file = disk.open(path, "read");
    const reader = new BatchReader(file, path, segmentHeaderBytes, bytes.length, seedOfBatches, bytes.length);
    while (reader.next() && reader.header !== undefined) {
      const end = reader.offset + batchHeaderBytes + reader.header.payloadBytes;
      found.set(reader.header.number, {
        path,
        offset: reader.offset,
        bytes: copyBytes(bytes.subarray(reader.offset, end)),
      });
    }
    file.close();
  }
  return new Map([...found].sort(([a], [b]) => a - b));
}

function diskWith(files: Files): CrashDisk {
  const disk = new CrashDisk();
  for (const [path, bytes] of files) disk.replace(path, bytes);
  return disk;
}

/** Opens a log with these files. Returns undefined when the log refuses them, and checks that no file has changed then. */
function open(files: Files, story: string): { disk: CrashDisk; log: Persister } | undefined {
  const disk = diskWith(files);
  const before = disk.snapshot();
  const bytes = [...files.values()].reduce((sum, content) => sum + content.length, 0);
  let log: Persister | undefined;
  try {
    withinMemory(bytes + 4096, () => {
      log = openLog(disk, options).log;
    });
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    ensure(["CORRUPTION", "FORMAT", "IDENTITY"].includes(error.code), `a log is refused as ${error.code}`);
    ensureEqual(disk.snapshot(), before, `a refused log is left as it is (${story})`);
    return undefined;
  }
  ensure(disk.largestRead <= bytes, "no read is longer than the files");
  return log === undefined ? undefined : { disk, log };
}

/** Checks that the log shows one of its earlier states, and that only corrupt batches are missing. */
function judge(log: Persister, written: Written, files: Files, story: string): void {
  const found = contentNow(log);
  const numbers = [...written.batches.keys()].toReversed();
  const isShown = ({ content }: Place): boolean => {
    const skipped = found.firstIndex - content.firstIndex;
    const { hardState } = content;
    const entries = content.entries.slice(Math.max(0, skipped));
    return skipped >= 0 && Bun.deepEquals({ hardState, firstIndex: found.firstIndex, entries }, found);
  };
  for (const number of numbers) {
    const batch = written.batches.get(number)!;
    if (isShown(batch)) break;
    const there = files.get(batch.path)?.subarray(batch.offset, batch.offset + batch.bytes.length);
    const isWhole = there !== undefined && Buffer.compare(there, batch.bytes) === 0;
    ensure(!isWhole, `batch ${number} stands whole in "${batch.path}" and is not shown (${story})`);
  }
  const isKnown = numbers.some((number) => isShown(written.batches.get(number)!));
  ensure(isKnown || isEmptyLog(found, log), `a log shows only what was once its content (${story})`);
  const isFrontGone = [...written.batches.values()].some(({ path }) => !files.has(path));
  ensure(
    found.firstIndex === written.firstIndex || isFrontGone,
    `a log begins late only when a file is gone (${story})`,
  );
}

/**
 * Whether the log is empty. This is correct when all files are gone. The identity of the node shows that there was a
 * log.
 */
function isEmptyLog({ entries, hardState }: Content, log: Persister): boolean {
  return entries.length === 0 && hardState.term === 0 && log.lastIndex === 0;
}

/** Writes to the opened log and opens it again. It must have exactly the new content. */
function goOn(disk: CrashDisk, log: Persister, story: string): void {
  save(disk, log, { entries: entries(log.lastIndex + 1, log.lastIndex + 3, 1000) });
  const wanted = contentNow(log);
  log.close();
  const again = openLog(disk, options).log;
  ensureEqual(contentNow(again), wanted, `a log that was opened and written is opened as it was (${story})`);
  again.close();
}

/** Copies a whole batch over the place of another one, like a disk that writes to a wrong place. */
function misplace(prng: Prng, written: Written): { files: Map<string, Bytes>; story: string } {
  const files = filesOf(written.disk);
  const batches = [...written.batches.values()];
  const [from, to] = [prng.pick(batches), prng.pick(batches)];
  const content = files.get(to.path)!;
  files.set(to.path, overwrite(content, to.offset, from.bytes));
  return {
    files,
    story: `the batch at byte ${from.offset} of "${from.path}" over that at ${to.offset} of "${to.path}"`,
  };
}

/** Changes the records or the header of a batch, and gives it correct checksums. */
function forge(prng: Prng, written: Written): Map<string, Bytes> {
  const files = filesOf(written.disk);
  const batch = prng.pick([...written.batches.values()]);
  const payload = mutate(prng, batch.bytes.subarray(batchHeaderBytes));
  let header = batch.bytes.subarray(0, batchHeaderBytes);
  if (prng.chance(1, 2)) header = overwrite(header, prng.int(4, 20), mutate(prng, header.subarray(4, 12)));
  const isHonest = prng.chance(2, 3);
  const length = encoded((writer) => writer.u32(isHonest ? payload.length : readU32(header, 16)));
  header = overwrite(overwrite(header, 16, length), 24, sealOf(payload));
  header = overwrite(header, 28, sealOf(header.subarray(0, 28)));
  const end = batch.offset + batch.bytes.length;
  const bytes = splice(files.get(batch.path)!, batch.offset, end, Buffer.concat([header, payload]));
  return files.set(batch.path, bytes);
}

function sealOf(bytes: Bytes): Bytes {
  return encoded((writer) => writer.u32(crc32(bytes, seedOfBatches)));
}

export const raftLogTarget: FuzzTarget = {
  name: "raft-log",
  run(prng) {
    const written = writeLog(prng);
    const pristine = filesOf(written.disk);
    for (let rounds = 0; rounds < 8; rounds++) {
      const { files, story } = prng.chance(1, 8)
        ? misplace(prng, written)
        : damage(prng, pristine, (path) => copyName(prng, path));
      const opened = open(files, story);
      if (opened === undefined) continue;
      judge(opened.log, written, files, story);
      goOn(opened.disk, opened.log, story);
    }
    // Only a bug could write such a log. It still must be read or refused.
    const opened = open(forge(prng, written), "forged");
    opened?.log.close();
  },
};

/** Returns the name of a copy: a name with .bak, or the name of another segment. */
function copyName(prng: Prng, path: string): string {
  const digits = (): string => String(prng.int(0, 20)).padStart(20, "0");
  return prng.chance(1, 2) ? `${path}.bak` : `${directory}/${digits()}-${digits()}.log`;
}
