import type { Disk, DiskFile } from "../env/disk/disk.ts";
import { syncDirectoryBeside } from "../env/disk/sync-directory-beside.ts";
import { DecodeError } from "../lib/codec.ts";
import type { Entry, Index } from "../raft/types.ts";
import { BatchReader } from "./batch-reader.ts";
import { corruptionError } from "./log-errors.ts";
import { RecordReader } from "./records.ts";
import type { StoredSegment } from "./stored-segment.ts";

const chunkBytesMin = 64 * 1024;
const chunkBytesMax = 1024 * 1024;

/** Reads old log entries from segment files, and deletes segment files. Keeps the most recently read files open. */
export class SegmentFiles {
  readonly #disk: Disk;
  readonly #seed: number;
  readonly #openMax: number;
  /** An LRU cache of open segment files, by path. The most recently used file is last. */
  readonly #files = new Map<string, DiskFile>();

  constructor(disk: Disk, seed: number, openMax: number) {
    this.#disk = disk;
    this.#seed = seed;
    this.#openMax = openMax;
  }

  get openCount(): number {
    return this.#files.size;
  }

  /**
   * Reads the entries [from, limit) of `segment`, and appends them to the array `into`. Stops at the first entry whose data
   * does not fit into the budget `bytesLeft`. But if `into` is empty, the first entry is always appended. Returns the
   * remaining budget, which is negative if an entry did not fit.
   *
   * Verifies the checksums on every read, because corrupted entries must not reach other members.
   */
  read(segment: StoredSegment, from: Index, limit: Index, bytesLeft: number, into: Entry[]): number {
    const start = segment.offsetBefore(from);
    const chunkBytes = Math.min(Math.max(bytesLeft, chunkBytesMin), chunkBytesMax);
    const file = this.#open(segment.path);
    const reader = new BatchReader(file, segment.path, start, segment.contentBytes, this.#seed, chunkBytes);
    let left = bytesLeft;
    let next = from;
    while (next < limit) {
      if (!reader.next())
        throw corruptionError(segment.path, reader.offset, `a batch with entry ${next}`, reader.problem);
      try {
        const records = new RecordReader(reader.payload);
        while (next < limit && records.next()) {
          if (records.index < next) continue;
          if (records.index > next)
            throw new DecodeError(`entry ${records.index} where entry ${next} belongs`);
          left -= records.data.length;
          if (left < 0 && into.length > 0) return left;
          into.push(records.entry());
          next++;
        }
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        throw corruptionError(segment.path, reader.offset, "the records of a batch", error.message);
      }
    }
    return left;
  }

  /**
   * Deletes segment files and syncs the directory.
   *
   * A crash during the call may leave any subset of the files. If an older segment remains and a newer one is gone, the log
   * has a gap. So log compaction must pass one file per call, oldest first. Several files may be passed together only if
   * they are no longer part of the log, because a new segment has replaced them.
   */
  remove(directory: string, paths: readonly string[]): void {
    for (const path of paths) this.#unlink(path, "now");
    if (paths.length > 0) this.#disk.syncFolder(directory);
  }

  /** Like `remove` for one file, but waits for the disk beside the event loop. `done` may run before this returns. */
  beginRemove(directory: string, path: string, done: (error?: Error) => void): void {
    try {
      this.#unlink(path, "soon");
    } catch (error) {
      return done(error as Error);
    }
    syncDirectoryBeside(this.#disk, directory, done);
  }

  #unlink(path: string, freeing: "now" | "soon"): void {
    this.#files.get(path)?.close();
    this.#files.delete(path);
    this.#disk.remove(path, freeing);
  }

  close(): void {
    for (const file of this.#files.values()) file.close();
    this.#files.clear();
  }

  #open(path: string): DiskFile {
    if (!this.#files.has(path) && !this.#disk.exists(path))
      throw corruptionError(path, 0, "a segment", "no file");
    const file = this.#files.get(path) ?? this.#disk.open(path, "read");
    this.#files.delete(path);
    this.#files.set(path, file);
    if (this.#files.size > this.#openMax) {
      const [oldest, unused] = this.#files.entries().next().value!;
      unused.close();
      this.#files.delete(oldest);
    }
    return file;
  }
}
