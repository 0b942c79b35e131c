import type { Bytes } from "../../lib/bytes.ts";

/**
 * Creates and opens table files: immutable files of numbered blocks, in which the store keeps its sorted data. Verifying a
 * block's content is left to the store. Failures are KvraftErrors (IO_ERROR, NO_SPACE, CORRUPTION).
 */
export interface Tables {
  readonly cold: ColdReads;
  /** Starts to build a new table file. An unfinished file at the same path is replaced. */
  begin(path: string, syncs?: TableSyncs): TableBuilder;
  open(path: string): TableReader;
  /**
   * Yields all blocks that can still be found in a corrupt file, sorted by block number. Several blocks may have the same
   * number, and a block may be corrupt. Throws if the file cannot be opened.
   */
  salvage(path: string): Iterable<FoundBlock>;
}

export interface ColdReads {
  /** While this is false, a read of a block that would wait for the disk throws a ColdRead. It is true at first. */
  mayWait: boolean;
}

export interface FoundBlock {
  readonly number: number;
  readonly bytes: Bytes;
}

/** The SQLite page size of a table file, in bytes. */
export const sqlitePageBytes = 4096;
/** The size (bytes) of the largest block that fits into one page of the file. SQLite needs the rest of the page. */
export const pageBlockBytes = 4056;

/**
 * Returns the size of the largest block that takes at most `fileBytes` bytes in a table file. This is `fileBytes` minus
 * SQLite's overhead: 40 bytes for the block's first page, and 4 for each further (overflow) page.
 */
export function blockBytesIn(fileBytes: number): number {
  return fileBytes - (sqlitePageBytes - pageBlockBytes) - 4 * (Math.ceil(fileBytes / sqlitePageBytes) - 1);
}

/**
 * Writes a new table file, block by block. The file's name is durable only after `Disk.syncFolder`. If a method throws, the
 * only call allowed afterwards is `abandon`.
 */
export interface TableBuilder {
  /** Adds the next block. The first block has the number 0. The caller may change the bytes after the call. */
  add(block: Bytes): void;
  /**
   * Completes the file. The content is durable when this returns. The call waits for the disk, so it must not run on
   * the event loop.
   */
  finish(): void;
  /** Closes the unfinished file and removes it if possible. Never throws. */
  abandon(): void;
}

/** An allocator for read buffers: returns a buffer of exactly `bytes` bytes. */
export type MemoryFor = (bytes: number) => Bytes;

/** A table file that is open for reading. It holds no transaction and no lock between reads. */
export interface TableReader {
  /**
   * Returns the bytes of a block. The caller may keep and change them. Throws CORRUPTION when the file has no such
   * block.
   */
  block(number: number): Bytes;
  /**
   * Returns between 1 and `most` consecutive blocks, starting with block `number`. Faster than reading them one by one. The
   * blocks may share a buffer, so holding on to one can keep all in memory.
   *
   * `memoryFor` supplies the buffer to read into, at most once in a call. It has one SQLite page if `most` is 1. By
   * default a new buffer is allocated.
   */
  blocks(number: number, most: number, memoryFor?: MemoryFor): readonly Bytes[];
  close(): void;
}

/**
 * When a new table file is synced. One huge sync at its end could stall the Raft log's writes, so the default is
 * "in steps". Without a log on the disk, "at the end" is quicker.
 */
export type TableSyncs = "in steps" | "at the end";
