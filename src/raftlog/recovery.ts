/**
 * Reads a log from its segment files. Uses these rules to tell apart the normal end of the log, an interrupted last write,
 * and corruption:
 *
 * 1. A segment gets its final name only after its header and first batch were synced (log-writer.ts). So a bad header or a
 *    bad first batch is always corruption.
 * 2. The header of each segment says after which batch the segment continues the log. If that is batch 5, all bytes after
 *    batch 5 in the older segments are ignored. A missing or bad batch up to batch 5 is corruption.
 * 3. In the last segment, the log ends normally if only zeros follow the last valid batch. Any other bytes are an
 *    interrupted write, unless the header of a later batch follows them. Then they are corruption, because batch n is
 *    written only after batch n - 1 was synced.
 *
 * This file changes nothing on the disk.
 */

import type { Disk, DiskFile } from "../env/disk/disk.ts";
import { withFile } from "../env/disk/with-file.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { HardState, Index } from "../raft/types.ts";
import { batchHeaderBytes, batchSeed } from "./batch.ts";
import { BatchReader, endOfContent, findBatch } from "./batch-reader.ts";
import { corruptionError } from "./log-errors.ts";
import { LogMap } from "./log-map.ts";
import type { LogOwner } from "./log-options.ts";
import { RecordReader } from "./records.ts";
import { decodeSegmentHeader, firstBatchOfName, type SegmentHeader, segmentHeaderBytes } from "./segment.ts";
import { StoredSegment } from "./stored-segment.ts";

/** Recovery reads log files in chunks of this many bytes. Larger reads are not faster. */
const chunkBytes = 1024 * 1024;

/**
 * The position of the log's last batch, and the state of the log before that batch. The previous process may have died
 * before it synced the batch. So at startup, `Persister` copies the batch into a new segment to make it durable.
 */
export interface LastBatch {
  readonly path: string;
  readonly offset: number;
  readonly payloadBytes: number;
  readonly number: number;
  /** The number of the previous batch. Usually `number - 1`, but a new segment file can skip numbers. */
  readonly afterBatch: number;
  readonly link: number;
  /** The index of the first entry in the batch. If the batch has no entry, the index that the next entry will have. */
  readonly firstIndex: Index;
  readonly hardStateBefore: HardState;
}

/** Bytes at the end of the log that are not a complete batch, because a crash interrupted their write. */
export interface TornWrite {
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
  /** The number of the batch (one write to the log) that was interrupted. */
  readonly batch: number;
}

/** Returns the log line that reports the removal of a torn write. */
export function describeCut({ path, offset, bytes, batch }: TornWrite): string {
  return (
    `Cut a torn write off the Raft log: "${path}" at byte ${offset}, ${bytes} bytes of batch ${batch}, ` +
    "which looks like a write that a crash interrupted"
  );
}

export interface RecoveredLog {
  readonly map: LogMap;
  readonly hardState: HardState;
  readonly last: LastBatch;
  readonly torn: TornWrite | undefined;
  /** The paths of segment files that a newer segment has completely superseded. */
  readonly obsoletePaths: readonly string[];
}

/**
 * Reads the log in a directory. Returns undefined when the directory has no log. Throws CORRUPTION for corruption, FORMAT
 * for another format, and IDENTITY for the log of another node.
 */
export function recoverLog(disk: Disk, directory: string, owner: LogOwner): RecoveredLog | undefined {
  const obsoletePaths: string[] = [];
  const segments = chainOf(readSegments(disk, directory, owner), obsoletePaths);
  if (segments.length === 0) return undefined;
  const scan = new LogScan(disk, batchSeed(owner));
  for (let at = 0; at < segments.length; at++) scan.segment(segments[at]!, segments[at + 1]);
  assert(scan.last !== undefined, "every segment has a first batch");
  return { map: scan.map, hardState: scan.hardState, last: scan.last, torn: scan.torn, obsoletePaths };
}

/** Returns the segments (files of the log) in a directory, the oldest first. */
export function readSegments(disk: Disk, directory: string, owner: LogOwner): StoredSegment[] {
  const segments: StoredSegment[] = [];
  for (const name of disk.list(directory))
    if (name.endsWith(".log")) segments.push(readSegment(disk, directory, name, owner));
  return segments.sort((a, b) => a.header.firstBatch - b.header.firstBatch);
}

/**
 * Makes the last write of a killed server durable, as far as the disk allows. Otherwise a power cut could take the entry
 * for which an operator has chosen this member as the furthest.
 */
export function syncLogEnd(disk: Disk, directory: string): void {
  const batchOf = (name: string): number => firstBatchOfName(name) ?? -1;
  try {
    const [newest] = disk.list(directory).toSorted((a, b) => batchOf(b) - batchOf(a));
    if (newest === undefined || batchOf(newest) < 0) return;
    withFile(disk, `${directory}/${newest}`, (file) => file.sync());
    disk.syncFolder(directory);
  } catch (error) {
    // A read-only or failing disk must stay readable, because it may hold the last copy.
    if (!(error instanceof KvraftError)) throw error;
  }
}

/** Reads the header of the segment file `name`. Throws CORRUPTION if `name` is not a valid segment file name. */
export function readSegment(disk: Disk, directory: string, name: string, owner: LogOwner): StoredSegment {
  const path = `${directory}/${name}`;
  if (firstBatchOfName(name) === undefined)
    throw corruptionError(path, 0, "segments only in this directory", "another name");
  return withFile(disk, path, (file) => {
    const header = decodeSegmentHeader(file.read(0, segmentHeaderBytes), path, name, owner);
    return new StoredSegment(path, header, file.size());
  });
}

/**
 * Returns the segment files that make up the current log, and adds the paths of the others to `obsoletePaths`.
 *
 * A newer segment can replace older ones. Its header names the batch (log write) after which it continues the log:
 * `afterBatch`. Example: if `afterBatch` is 5, every older segment that begins with batch 6 or later is obsolete.
 */
export function chainOf(segments: readonly StoredSegment[], obsoletePaths: string[]): StoredSegment[] {
  const chain: StoredSegment[] = [];
  let lastBatch = Number.MAX_SAFE_INTEGER;
  for (const segment of segments.toReversed()) {
    if (segment.header.firstBatch > lastBatch) {
      obsoletePaths.push(segment.path);
      continue;
    }
    chain.push(segment);
    lastBatch = segment.header.afterBatch;
  }
  return chain.reverse();
}

/**
 * Reads and validates a log's segment files, oldest first. Also checks that each file's header continues where the previous
 * file left off.
 */
export class LogScan {
  readonly map = new LogMap();
  hardState: HardState = { term: 0, vote: undefined, commit: 0 };
  torn: TornWrite | undefined;
  last: LastBatch | undefined;
  readonly #disk: Disk;
  readonly #seed: number;
  /**
   * The sequence number and header checksum of the last batch read. The next batch must store that checksum as its `link`,
   * which lets the scan detect a missing batch.
   */
  #number = 0;
  #link = 0;

  constructor(disk: Disk, seed: number) {
    this.#disk = disk;
    this.#seed = seed;
  }

  /**
   * Reads the batches of `segment`. `next` is the following segment, if any. Stops after batch number
   * `next.header.afterBatch`, because the log continues in `next` from there. Any later batches in `segment` are obsolete.
   */
  segment(segment: StoredSegment, next: StoredSegment | undefined): void {
    if (this.last === undefined) this.#startFrom(segment.header);
    else this.#checkHeader(segment);
    this.map.beginSegment(segment);
    const file = this.#disk.open(segment.path, "read");
    try {
      const limit = segment.fileBytes;
      const reader = new BatchReader(file, segment.path, segmentHeaderBytes, limit, this.#seed, chunkBytes);
      const lastNumber = next?.header.afterBatch ?? Number.MAX_SAFE_INTEGER;
      let number = segment.header.firstBatch;
      for (; number <= lastNumber && this.#batch(segment, reader, number); number++);
      if (number <= lastNumber) this.#checkEnd(segment, file, reader, number, next);
    } finally {
      file.close();
    }
  }

  /** Starts the scan at the oldest segment, whose `header` gives the initial batch number, checksum and hard state. */
  #startFrom(header: SegmentHeader): void {
    this.#number = header.afterBatch;
    this.#link = header.link;
    this.hardState = header.hardState;
  }

  #checkHeader(segment: StoredSegment): void {
    const { afterBatch, link, firstIndex, previousTerm, hardState } = segment.header;
    const state = this.hardState;
    if (afterBatch !== this.#number || link !== this.#link)
      throw corruptionError(
        segment.path,
        0,
        `a segment that follows batch ${this.#number} with link ${this.#link}`,
        `one that follows batch ${afterBatch} with link ${link}`,
      );
    if (firstIndex > this.map.lastIndex + 1)
      throw corruptionError(
        segment.path,
        0,
        `entry ${this.map.lastIndex + 1} or an earlier one`,
        `entry ${firstIndex}`,
      );
    if (firstIndex >= this.map.firstIndex && this.map.term(firstIndex - 1) !== previousTerm)
      throw corruptionError(
        segment.path,
        0,
        `term ${this.map.term(firstIndex - 1)} before entry ${firstIndex}`,
        `term ${previousTerm}`,
      );
    if (hardState.term !== state.term || hardState.vote !== state.vote || hardState.commit !== state.commit)
      throw corruptionError(segment.path, 0, "the hard state of the segment before", "another one");
  }

  /** Reads the next batch, and checks that its number is `number`. Returns false if no complete batch follows. */
  #batch(segment: StoredSegment, reader: BatchReader, number: number): boolean {
    const isWhole = reader.next();
    const header = reader.header;
    if (header === undefined) return false;
    if (header.number !== number || header.link !== this.#link)
      throw corruptionError(
        segment.path,
        reader.offset,
        `batch ${number} after link ${this.#link}`,
        `batch ${header.number} after link ${header.link}`,
      );
    if (!isWhole) return false;
    const limit = reader.offset + batchHeaderBytes + header.payloadBytes;
    const firstIndex = this.map.lastIndex + 1;
    this.last = {
      path: segment.path,
      offset: reader.offset,
      payloadBytes: header.payloadBytes,
      number,
      afterBatch: number === segment.header.firstBatch ? segment.header.afterBatch : number - 1,
      link: header.link,
      firstIndex,
      hardStateBefore: this.hardState,
    };
    this.#records(segment, reader.offset, reader.payload);
    segment.addBatch(firstIndex, reader.offset, limit);
    this.#number = number;
    this.#link = header.headerCrc;
    return true;
  }

  #records(segment: StoredSegment, offset: number, payload: Bytes): void {
    try {
      const records = new RecordReader(payload);
      if (records.hardState !== undefined) this.hardState = records.hardState;
      while (records.next()) {
        const wanted = this.map.lastIndex + 1;
        if (records.index !== wanted)
          throw new DecodeError(`entry ${records.index} where entry ${wanted} belongs`);
        this.map.append(records);
      }
    } catch (error) {
      if (error instanceof DecodeError)
        throw corruptionError(segment.path, offset, "the records of a batch", error.message);
      throw error;
    }
  }

  /**
   * Called when `reader` finds no valid batch at its offset, to find out why. If the log simply ends there, does nothing. If
   * the last write was interrupted, sets `torn`. If the log is corrupt, throws.
   */
  #checkEnd(
    segment: StoredSegment,
    file: DiskFile,
    reader: BatchReader,
    number: number,
    next: StoredSegment | undefined,
  ): void {
    const { path, fileBytes } = segment;
    const offset = reader.offset;
    if (next !== undefined)
      throw corruptionError(path, offset, `batch ${number}, which "${next.path}" follows`, reader.problem);
    if (number === segment.header.firstBatch)
      throw corruptionError(
        path,
        offset,
        `batch ${number}, which was synced before the file got its name`,
        reader.problem,
      );
    const end = endOfContent(file, offset, fileBytes);
    if (end === offset) return;
    const later = findBatch(file, offset + 1, fileBytes, this.#seed, number);
    if (later !== undefined)
      throw corruptionError(
        path,
        offset,
        `batch ${number}, because batch ${later.number} stands at byte ${later.offset}`,
        reader.problem,
      );
    this.torn = { path, offset, bytes: end - offset, batch: number };
  }
}
