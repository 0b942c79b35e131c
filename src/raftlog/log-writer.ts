import type { Disk, DiskFile } from "../env/disk/disk.ts";
import { syncDirectoryBeside } from "../env/disk/sync-directory-beside.ts";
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
import type { SpareSegment } from "./spare-segment.ts";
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

/** The file of a new segment, under its temporary name. Only the spare segment exists already, and has blocks. */
type NewFile = ReturnType<SpareSegment["take"]>;
/** Gets an error from before a new segment has its final name. */
type Unfinished = (error: Error) => void;

/** The writer's buffer is soon freed if it has grown beyond this size, so that one large value does not pin memory. */
const usualBatchBytes = 1024 * 1024;
const writerBytes = 64 * 1024;
/** The disk space of a new file beyond its content: it takes whole blocks, and may need one for its name. */
const fileOverheadBytes = 8192;

/**
 * Appends batches (checksummed writes) to the log. Each batch goes into the newest segment file or starts a new one.
 *
 * The writer creates a new segment under a temporary name, with its header and first batch in one synced write. Then
 * it renames the file and syncs the directory. So a segment with its final name always has a complete header and a
 * complete first batch.
 *
 * A batch that finds no space fails with an `UnwrittenBatch`. The error may stem from a sync, so a segment in which a write
 * has failed is never written again: the next batch goes into a new file, and follows the last durable batch. If there is
 * no space for a new file, that is the spare segment.
 */
export class LogWriter {
  readonly written: LogWritten = { entries: 0, zeros: 0 };
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #owner: LogOwner;
  readonly #options: LogOptions;
  readonly #spare: SpareSegment;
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
    directory: string,
    owner: LogOwner,
    options: LogOptions,
    spare: SpareSegment,
    failed: (error: Error) => void,
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#owner = owner;
    this.#options = options;
    this.#spare = spare;
    this.#seed = batchSeed(owner);
    this.#failed = failed;
  }

  /** The sequence number of the latest write to the log. That write may still be in flight. */
  get lastBatch(): number {
    return this.#number;
  }

  /** How much the newest segment can still take without any free space. */
  get heldBytes(): number {
    if (this.#appender === undefined || this.#lack !== undefined) return 0;
    const { allocatedTo, fileBytes, position } = this.#appender;
    return Math.max(allocatedTo, fileBytes) - position;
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
    // Leaving the former spare segment would give up its blocks while there may be no others.
    const holdsLastBlocks = appender.position + bytes <= appender.allocatedTo && this.#spare.bytes === 0;
    if (mayStay() && (!isFull || holdsLastBlocks)) return this.#appendBatch(segment, appender, done);
    const isAnew = beginning === "anew";
    const header = this.#nextHeader(start, isAnew ? 0 : this.#after, isAnew ? 0 : this.#link);
    const before = [this.#number, this.#after, this.#link] as const;
    const attempt = (file: NewFile): void => {
      const unfinished = (error: Error): void => {
        [this.#number, this.#after, this.#link] = before;
        const failure = this.#abandon(file, error);
        // A full segment grows until there is a descriptor, an inode and space for the next one.
        const mayPass = lacksDescriptor(error) || failure instanceof UnwrittenBatch;
        if (mayPass && mayStay()) this.#appendBatch(segment, appender, done);
        else if (this.#fitsSpare(failure)) attempt(this.#spare.take());
        else done(failure, undefined);
      };
      try {
        this.#appendSegment(header, file, done, unfinished);
      } catch (error) {
        unfinished(error as Error);
      }
    };
    attempt(this.#newFileFor(header));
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
    try {
      return this.#beginIn(this.#newFileFor(header), header);
    } catch (error) {
      if (!this.#fitsSpare(error)) throw error;
      return this.#beginIn(this.#spare.take(), header);
    }
  }

  #beginIn(newFile: NewFile, header: SegmentHeader): BatchPlace {
    const bytes = this.#seal(header);
    let file: DiskFile | undefined;
    try {
      file = this.#open(newFile);
      file.write(0, bytes);
      file.sync();
      this.#disk.rename(newFile.path, this.#pathOf(header));
    } catch (error) {
      throw this.#abandon(newFile, error as Error);
    } finally {
      file?.close();
    }
    this.#disk.syncFolder(this.#directory);
    return this.#appendTo(header, newFile, bytes.length);
  }

  #newFileFor(header: SegmentHeader): NewFile {
    return { path: unfinishedName(this.#pathOf(header)), allocatedBytes: 0 };
  }

  #open({ path, allocatedBytes }: NewFile): DiskFile {
    return this.#disk.open(path, allocatedBytes > 0 ? "write" : "create");
  }

  #fitsSpare(failure: unknown): boolean {
    return failure instanceof UnwrittenBatch && this.#writer.length <= this.#spare.bytes;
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
  #abandon({ path }: NewFile, error: Error): Error {
    this.#spare.isTaken = false;
    if (!isNoSpace(error)) return error;
    try {
      this.#disk.remove(path);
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

  #appendSegment(header: SegmentHeader, newFile: NewFile, done: BatchDone, unfinished: Unfinished): void {
    const file = this.#open(newFile);
    const bytes = this.#seal(header);
    file.writeDurably(0, bytes, (error) => {
      file.close();
      if (this.#isClosed) return;
      if (error === undefined) this.#publish(header, newFile, bytes.length, done, unfinished);
      else unfinished(error);
    });
  }

  /** Renames a synced segment file from its temporary name to its final one, and makes that name durable. */
  #publish(
    header: SegmentHeader,
    newFile: NewFile,
    length: number,
    done: BatchDone,
    unfinished: Unfinished,
  ): void {
    try {
      this.#disk.rename(newFile.path, this.#pathOf(header));
    } catch (error) {
      return unfinished(error as Error);
    }
    const synced = (failure?: Error): void => {
      if (this.#isClosed) return;
      if (failure !== undefined) return done(failure, undefined);
      let place: BatchPlace;
      try {
        place = this.#appendTo(header, newFile, length);
      } catch (error) {
        return done(error as Error, undefined);
      }
      done(undefined, place);
    };
    syncDirectoryBeside(this.#disk, this.#directory, synced);
  }

  /** Makes a segment file with a durable name the one to which later batches are appended. */
  #appendTo(header: SegmentHeader, { allocatedBytes }: NewFile, length: number): BatchPlace {
    const path = this.#pathOf(header);
    this.#spare.isTaken = false;
    this.#appender?.close();
    this.#segment = new StoredSegment(path, header, length);
    this.#lack = undefined;
    this.#appender = new SegmentAppender(this.#disk, path, length, this.#options, this.written, (error) => {
      if (isNoSpace(error)) this.#lack = error;
      else this.#failed(error);
    });
    this.#appender.allocatedTo = allocatedBytes;
    return { segment: this.#segment, begins: true, offset: segmentHeaderBytes, limit: length };
  }

  #pathOf(header: SegmentHeader): string {
    return `${this.#directory}/${segmentName(header.firstIndex, header.firstBatch)}`;
  }
}
