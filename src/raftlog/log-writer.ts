import type { Disk, DiskFile } from "../env/disk/disk.ts";
import { syncFolderBeside } from "../env/disk/sync-folder-beside.ts";
import { lacksDescriptor } from "../env/error-code.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { isNoSpace, type KvraftError } from "../lib/error.ts";
import { batchHeaderBytes, batchSeed, sealBatch } from "./batch.ts";
import { UnwrittenBatch } from "./log-errors.ts";
import type { LogOptions, LogOwner } from "./log-options.ts";
import {
  encodeSegmentHeader,
  type SegmentHeader,
  segmentHeaderBytes,
  segmentName,
  unfinishedName,
} from "./segment.ts";
import { type LogWritten, SegmentAppender } from "./segment-appender.ts";
import { StoredSegment } from "./stored-segment.ts";

/** The state of the log at the point where a new segment file begins. It is stored in that file's header. */
export type SegmentStart = Pick<SegmentHeader, "firstIndex" | "previousTerm" | "hardState">;

/**
 * Says when a write to the log starts a new segment file:
 *
 * - `when-full`: only if the write does not fit into the current segment
 * - `early`: as if the current segment were full
 * - `now`: always
 * - `anew`: always, and the new segment replaces the entire old log
 */
export type SegmentRotation = "when-full" | "early" | "now" | "anew";

/** Where a batch was written: bytes [offset, limit) of `segment`. `begins` is true for the segment's first batch. */
export interface BatchPlace {
  readonly segment: StoredSegment;
  readonly begins: boolean;
  readonly offset: number;
  readonly limit: number;
}

export type BatchDone = (error: Error | undefined, place: BatchPlace | undefined) => void;

/** The writer's buffer is soon freed if it has grown beyond this size, so that one large value does not pin memory. */
const usualBatchBytes = 1024 * 1024;
const writerBytes = 64 * 1024;
/** The disk space of a new file beyond its content: it takes whole blocks, and may need one for its name. */
const fileOverheadBytes = 8192;

/**
 * Appends batches (checksummed writes) to the log. Each batch goes into the newest segment file or starts a new one.
 *
 * The writer creates a new segment under a temporary name, with its header and first batch in one synced write. Then
 * it renames the file and syncs the folder. So a segment with its final name always has a complete header and a
 * complete first batch.
 *
 * A batch that finds no space fails with an `UnwrittenBatch`. The error may stem from a sync, so a segment in which a write
 * has failed is never written again: the next batch goes into a new file, and follows the last durable batch.
 */
export class LogWriter {
  readonly written: LogWritten = { entries: 0, zeros: 0 };
  readonly #disk: Disk;
  readonly #folder: string;
  readonly #owner: LogOwner;
  readonly #options: LogOptions;
  readonly #seed: number;
  readonly #failed: (error: Error) => void;
  /**
   * `#number` is the number of the latest batch, which may not be durable yet. `#after` is the batch that the next one
   * follows, which is the same unless the latest has failed. `#link` is the checksum of the header of `#after`. The next
   * batch normally stores this checksum, so that the batches form a chain.
   */
  #number = 0;
  #after = 0;
  #link = 0;
  /** Set if a write into the newest segment has found no space. */
  #lack: KvraftError | undefined;
  readonly #writer = new ByteWriter(writerBytes);
  #segment: StoredSegment | undefined;
  #appender: SegmentAppender | undefined;
  #isClosed = false;

  /** `failed` is called if the background preallocation of a segment (writing zeros) fails, unless for lack of space. */
  constructor(
    disk: Disk,
    folder: string,
    owner: LogOwner,
    options: LogOptions,
    failed: (error: Error) => void,
  ) {
    this.#disk = disk;
    this.#folder = folder;
    this.#owner = owner;
    this.#options = options;
    this.#seed = batchSeed(owner);
    this.#failed = failed;
  }

  /** The sequence number of the latest write to the log. That write may still be in flight. */
  get lastBatch(): number {
    return this.#number;
  }

  /**
   * Starts a batch (one write to the log). The caller puts the records into the returned writer. It then writes the batch
   * with `append` (asynchronous) or with `begin` (blocking, into a new segment file).
   */
  startBatch(): ByteWriter {
    this.#writer.recycle(usualBatchBytes, 2 * this.#options.batchBytesMax);
    this.#writer.skip(segmentHeaderBytes + batchHeaderBytes);
    return this.#writer;
  }

  /**
   * Asynchronously writes the batch prepared with `startBatch`. Calls `done` when it is durable or has failed, but never
   * after `close`.
   *
   * If `beginning` is "anew", the batch atomically replaces the whole log. Use this when a snapshot makes the log obsolete.
   */
  append(start: SegmentStart, beginning: SegmentRotation, done: BatchDone): void {
    assert(this.#appender !== undefined && this.#segment !== undefined, "a log begins with a segment");
    const bytes = this.#writer.length - segmentHeaderBytes;
    const isFull = beginning === "early" || this.#appender.position + bytes > this.#options.segmentBytesMax;
    const [segment, appender] = [this.#segment, this.#appender];
    const mayStay = (): boolean =>
      (beginning === "when-full" || beginning === "early") && this.#lack === undefined;
    if (mayStay() && !isFull) return this.#appendBatch(segment, appender, done);
    const isAnew = beginning === "anew";
    const header = this.#nextHeader(start, isAnew ? 0 : this.#after, isAnew ? 0 : this.#link);
    const before = [this.#number, this.#after, this.#link] as const;
    const unfinished = (error: Error): void => {
      [this.#number, this.#after, this.#link] = before;
      const failure = this.#abandon(header, error);
      // A full segment grows until there is a descriptor, an inode and space for the next one.
      const mayPass = lacksDescriptor(error) || failure instanceof UnwrittenBatch;
      if (mayPass && mayStay()) this.#appendBatch(segment, appender, done);
      else done(failure, undefined);
    };
    try {
      this.#appendSegment(header, done, unfinished);
    } catch (error) {
      unfinished(error as Error);
    }
  }

  /**
   * Writes the batch (log write) that the caller has prepared with `startBatch` into a new segment file. Blocks until the
   * file is durable.
   *
   * - `number` is the highest batch number used so far. The new batch gets `number + 1`.
   * - `afterBatch` is the batch after which the new one continues the log, and `link` is that batch's header checksum. Both
   *   are 0 if the log starts with the new batch.
   *
   * Example: to replace batch 6 with a copy, pass `number` 6 and `afterBatch` 5. Batch 7 then follows batch 5.
   */
  begin(start: SegmentStart, number: number, afterBatch: number, link: number): BatchPlace {
    this.#number = number;
    const header = this.#nextHeader(start, afterBatch, link);
    const bytes = this.#seal(header);
    const unfinished = unfinishedName(this.#pathOf(header));
    let file: DiskFile | undefined;
    try {
      file = this.#disk.open(unfinished, "create");
      file.write(0, bytes);
      file.sync();
      this.#disk.rename(unfinished, this.#pathOf(header));
    } catch (error) {
      throw this.#abandon(header, error as Error);
    } finally {
      file?.close();
    }
    this.#disk.syncFolder(this.#folder);
    return this.#appendTo(header, bytes.length);
  }

  /** Writes the prepared batch into a new segment file that replaces the entire old log. Blocks until it is durable. */
  beginAnew(start: SegmentStart): BatchPlace {
    return this.begin(start, this.#number, 0, 0);
  }

  /** Closes the newest file of the log. The writer calls no callback afterwards. */
  close(): void {
    this.#isClosed = true;
    this.#appender?.close();
  }

  #nextHeader(start: SegmentStart, afterBatch: number, link: number): SegmentHeader {
    const { firstIndex, previousTerm, hardState } = start;
    return { firstBatch: this.#number + 1, afterBatch, link, firstIndex, previousTerm, hardState };
  }

  /** Returns the initial content of a new segment file: `header`, then the prepared batch with its checksums filled in. */
  #seal(header: SegmentHeader): Bytes {
    this.#sealBatch(header.firstBatch, header.link);
    const bytes = this.#writer.view();
    bytes.set(encodeSegmentHeader(header, this.#owner));
    return bytes;
  }

  #sealBatch(number: number, link: number): void {
    this.#link = sealBatch(this.#writer, segmentHeaderBytes, number, link, this.#seed);
    this.#number = this.#after = number;
    this.written.entries += this.#writer.length - segmentHeaderBytes;
  }

  /** Removes an unfinished segment that has found no space. Returns the error of its batch. */
  #abandon(header: SegmentHeader, error: Error): Error {
    if (!isNoSpace(error)) return error;
    try {
      this.#disk.remove(unfinishedName(this.#pathOf(header)));
    } catch (failure) {
      return failure as Error;
    }
    return this.#unwritten(error);
  }

  #unwritten(error: KvraftError): UnwrittenBatch {
    return new UnwrittenBatch(error, this.#writer.length + fileOverheadBytes);
  }

  #appendBatch(segment: StoredSegment, appender: SegmentAppender, done: BatchDone): void {
    const before = [this.#after, this.#link] as const;
    this.#sealBatch(this.#number + 1, this.#link);
    const bytes = this.#writer.view().subarray(segmentHeaderBytes);
    const offset = appender.position;
    appender.append(bytes, (error) => {
      if (this.#isClosed) return;
      segment.fileBytes = appender.fileBytes;
      // Fail the batch also if a preallocation (a write of zeros) has failed, because the file's content is then unknown.
      const failure = error ?? this.#lack;
      if (failure === undefined)
        return done(undefined, { segment, begins: false, offset, limit: offset + bytes.length });
      if (!isNoSpace(failure)) return done(failure, undefined);
      this.#lack = failure;
      [this.#after, this.#link] = before;
      done(this.#unwritten(failure), undefined);
    });
  }

  /** `unfinished` gets an error from before the file has its final name. */
  #appendSegment(header: SegmentHeader, done: BatchDone, unfinished: (error: Error) => void): void {
    const file = this.#disk.open(unfinishedName(this.#pathOf(header)), "create");
    const bytes = this.#seal(header);
    file.writeDurably(0, bytes, (error) => {
      file.close();
      if (this.#isClosed) return;
      if (error === undefined) this.#publish(header, bytes.length, done, unfinished);
      else unfinished(error);
    });
  }

  /** Renames a synced segment file from its temporary name to its final one, and makes that name durable. */
  #publish(header: SegmentHeader, length: number, done: BatchDone, unfinished: (error: Error) => void): void {
    const path = this.#pathOf(header);
    try {
      this.#disk.rename(unfinishedName(path), path);
    } catch (error) {
      return unfinished(error as Error);
    }
    const synced = (failure?: Error): void => {
      if (this.#isClosed) return;
      if (failure !== undefined) return done(failure, undefined);
      let place: BatchPlace;
      try {
        place = this.#appendTo(header, length);
      } catch (error) {
        return done(error as Error, undefined);
      }
      done(undefined, place);
    };
    syncFolderBeside(this.#disk, this.#folder, synced);
  }

  /** Makes a segment file with a durable name the one to which later batches are appended. */
  #appendTo(header: SegmentHeader, length: number): BatchPlace {
    const path = this.#pathOf(header);
    this.#appender?.close();
    this.#segment = new StoredSegment(path, header, length);
    this.#lack = undefined;
    this.#appender = new SegmentAppender(this.#disk, path, length, this.#options, this.written, (error) => {
      if (isNoSpace(error)) this.#lack = error;
      else this.#failed(error);
    });
    return { segment: this.#segment, begins: true, offset: segmentHeaderBytes, limit: length };
  }

  #pathOf(header: SegmentHeader): string {
    return `${this.#folder}/${segmentName(header.firstIndex, header.firstBatch)}`;
  }
}
