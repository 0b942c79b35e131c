import type { Disk, DiskFile } from "../env/disk/disk.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { LogOptions } from "./log-options.ts";

/** How many bytes to preallocate in a new segment file. Later preallocations are larger, up to the option `aheadBytes`. */
const firstAheadBytes = 256 * 1024;

/**
 * A sync that grows the file also writes about this much journal and metadata. Zeros avoid that, but send each byte to the
 * disk twice. So they pay only while the average batch is smaller.
 */
const growthCostBytes = 16 * 1024;
/** The average follows about this many batches, so that a few small ones between large ones cause no zeros. */
const averagedBatches = 64;

/** The bytes that a log has written to its files since it was opened. */
export interface LogWritten {
  entries: number;
  zeros: number;
}

type Done = (error?: Error) => void;

/** A shared buffer of zeros for preallocating log files. It grows on demand. */
let zeros: Bytes = new Uint8Array(0);

function zerosOf(length: number): Bytes {
  if (zeros.length < length) zeros = new Uint8Array(length);
  return zeros.subarray(0, length);
}

/**
 * Appends batches to the newest segment file. While batches are small, preallocates space by writing zeros after the last
 * one, because a sync is cheaper if the file size has not changed. If a new batch would overlap zeros that are still being
 * written, the batch waits until they are written. The file's layout:
 *
 *     header, batches | zeros, durable | zeros being written |
 *                 #position        #filledTo            #fillingTo
 */
export class SegmentAppender {
  /** The file offset up to which blocks are allocated, if this was the spare segment. Zeros might go beyond them. */
  allocatedTo = 0;
  readonly #file: DiskFile;
  /**
   * A second descriptor, for preallocation. Linux reports a failed sync once per descriptor, and a batch must not miss it.
   */
  readonly #zerosFile: DiskFile;
  readonly #options: LogOptions;
  readonly #written: LogWritten;
  /** Called when preallocation (writing zeros) fails. The content of the file is unknown from then on. */
  readonly #failed: (error: Error) => void;
  /** The file offset at which the next batch will be written. */
  #position: number;
  #filledTo: number;
  #averageBatchBytes: number;
  /** The file offset up to which zeros are being written to preallocate space. Undefined if no such write is in flight. */
  #fillingTo: number | undefined;
  #waiting: { bytes: Bytes; done: Done } | undefined;
  #isClosed = false;

  constructor(
    disk: Disk,
    path: string,
    position: number,
    options: LogOptions,
    written: LogWritten,
    failed: (error: Error) => void,
  ) {
    this.#file = disk.open(path, "write");
    try {
      this.#zerosFile = disk.open(path, "write");
    } catch (error) {
      this.#file.close();
      throw error;
    }
    this.#position = position;
    this.#filledTo = position;
    this.#averageBatchBytes = position;
    this.#options = options;
    this.#written = written;
    this.#failed = failed;
  }

  get position(): number {
    return this.#position;
  }

  /** The size of the file in bytes, not including a preallocation write that is still in flight. */
  get fileBytes(): number {
    return Math.max(this.#position, this.#filledTo);
  }

  /**
   * Appends a batch. The batch is durable when `done` runs without an error. Only one batch may be in progress, and
   * the caller must not change `bytes` before `done` runs.
   */
  append(bytes: Bytes, done: Done): void {
    assert(!this.#isClosed, "a segment is closed after its last batch");
    if (this.#fillingTo !== undefined && this.#position + bytes.length > this.#filledTo) {
      this.#waiting = { bytes, done };
      return;
    }
    const offset = this.#position;
    this.#position += bytes.length;
    this.#file.writeDurably(offset, bytes, done);
    this.#filledTo = Math.max(this.#filledTo, this.#position);
    this.#averageBatchBytes += (bytes.length - this.#averageBatchBytes) / averagedBatches;
    this.#fill();
  }

  /** Closes the file. An `append` in progress may still call `done`. An `append` that is only queued never calls `done`. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#waiting = undefined;
    this.#file.close();
    this.#zerosFile.close();
  }

  /**
   * Preallocates more of the file, by writing zeros, when little preallocated space is left. The amount grows with the
   * file, so that a node that writes little or restarts often does not waste megabytes.
   */
  #fill(): void {
    if (this.#position < this.allocatedTo) return;
    const { aheadBytes, fillBytes, segmentBytesMax } = this.#options;
    const ahead = Math.min(aheadBytes, Math.max(firstAheadBytes, this.#position));
    const limit = Math.min(this.#position + ahead, segmentBytesMax);
    if (this.#isClosed || this.#fillingTo !== undefined || this.#averageBatchBytes >= growthCostBytes) return;
    if (limit - this.#filledTo < Math.min(fillBytes, ahead / 2)) return;
    const offset = this.#filledTo;
    const length = Math.min(fillBytes, limit - offset);
    if (length <= 0) return;
    this.#fillingTo = offset + length;
    this.#written.zeros += length;
    this.#zerosFile.writeDurably(offset, zerosOf(length), (error) => this.#filled(error));
  }

  #filled(error: Error | undefined): void {
    if (this.#isClosed) return;
    if (error !== undefined) {
      this.#failed(error);
      this.#waiting?.done(error);
      return;
    }
    this.#filledTo = this.#fillingTo!;
    this.#fillingTo = undefined;
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting !== undefined) this.append(waiting.bytes, waiting.done);
    else this.#fill();
  }
}
