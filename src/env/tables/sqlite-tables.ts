/**
 * Stores the table files (the store's sorted data) as SQLite files. Each file contains numbered blocks. The blocks are
 * written once, in order, and are only read afterwards.
 *
 *     CREATE TABLE block (number INTEGER PRIMARY KEY, bytes BLOB NOT NULL) STRICT
 *
 * An SQLite page has 4,096 bytes. A block of at most `pageBlockBytes` fits into one page. A larger block continues on
 * overflow pages, which it shares with no other block. A new file has no journal on disk, because an unfinished file is
 * never read. sqlite-pages.ts writes the files, and sqlite-blocks.ts reads them.
 */

import {
  closeSync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  openSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { damagedFile, UnreadableFile } from "../../lib/damage.ts";
import { type ErrorCode, KvraftError, messageOf } from "../../lib/error.ts";
import { descriptorLimit } from "../descriptor-limit.ts";
import { lacksDescriptor } from "../error-code.ts";
import { type Closable, OpenTables, openTablesMaxOf } from "./open-tables.ts";
import { type FileCalls, PageReads } from "./page-reads.ts";
import { SqliteBlocks } from "./sqlite-blocks.ts";
import { SqlitePages } from "./sqlite-pages.ts";
import {
  type FoundBlock,
  type MemoryFor,
  sqlitePageBytes,
  type TableBuilder,
  type TableReader,
  type Tables,
} from "./tables.ts";

/**
 * A new table file is synced each time it has grown by this many bytes. This avoids one huge sync at the end, which could
 * stall the Raft log's writes.
 */
const syncEveryBytes = 1024 * 1024;
/**
 * Each time a thread has read this many bytes from table files, it requests a garbage collection. The read buffers are
 * outside the JavaScript heap, so the collector would otherwise run too late.
 *
 * The collection is asynchronous, because a synchronous one would add 2.5 us to the average `get()` of the store. An
 * asynchronous collection finishes only between turns of the event loop. So it frees no memory during a long synchronous
 * loop of reads.
 */
const collectEveryBytes = 32 * 1024 * 1024;
let uncollectedBytes = 0;

/** Implements `Tables` with one SQLite file for each of the store's table files. Each thread has its own instance. */
export class SqliteTables implements Tables {
  readonly cold: PageReads;
  readonly #open: OpenTables;

  /** `openMax` is the largest number of files that are open at the same time. */
  constructor(openMax = openTablesMaxOf(descriptorLimit()), calls?: FileCalls) {
    this.cold = new PageReads(calls);
    this.#open = new OpenTables(openMax);
  }

  begin(path: string): TableBuilder {
    return withRoom(this.#open, () => new SqliteTableBuilder(path));
  }

  open(path: string): TableReader {
    return new SqliteTable(path, this.#open, this.cold);
  }

  *salvage(path: string): Iterable<FoundBlock> {
    try {
      yield* SqliteBlocks.salvage(path);
    } catch (error) {
      throw failure("read", path, error);
    }
  }
}

/** Runs `make`, which opens a file. If file descriptors have run out, closes some cached table files and retries once. */
function withRoom<Made>(open: OpenTables, make: () => Made): Made {
  try {
    return make();
  } catch (error) {
    if (!lacksDescriptor(error) || !open.shrink()) throw error;
    return make();
  }
}

class SqliteTableBuilder implements TableBuilder {
  readonly #path: string;
  readonly #pages = new SqlitePages((offset, bytes) => this.#write(offset, bytes));
  /** Undefined after `finish` or `abandon`. */
  #descriptor: number | undefined;
  #unsyncedBytes = 0;

  constructor(path: string) {
    this.#path = path;
    this.#attempt(() => {
      rmSync(path, { force: true });
      this.#descriptor = openSync(path, "wx", 0o644);
    });
  }

  add(block: Bytes): void {
    assert(this.#descriptor !== undefined, "blocks come before the end");
    this.#pages.add(block);
  }

  finish(): void {
    assert(this.#descriptor !== undefined, "a file is completed once");
    this.#pages.finish();
    this.#attempt(() => {
      fsyncSync(this.#descriptor!);
      this.#closeDescriptor();
    });
  }

  abandon(): void {
    // Delete the unfinished file to free its disk space. Ignore errors: the store deletes such files when it next opens.
    try {
      try {
        if (this.#isAtPath()) rmSync(this.#path, { force: true });
      } finally {
        this.#closeDescriptor();
      }
    } catch {}
  }

  /** Returns false if the path now names another file, because the folder was replaced. */
  #isAtPath(): boolean {
    if (this.#descriptor === undefined) return true;
    const own = fstatSync(this.#descriptor, { bigint: true });
    const found = statSync(this.#path, { bigint: true });
    return own.dev === found.dev && own.ino === found.ino;
  }

  #write(offset: number, bytes: Bytes): void {
    this.#attempt(() => {
      for (let done = 0; done < bytes.length; ) {
        const count = writeSync(this.#descriptor!, bytes, done, bytes.length - done, offset + done);
        if (count === 0) throw Object.assign(new Error("the system wrote nothing"), { code: "EIO" });
        done += count;
      }
      this.#unsyncedBytes += bytes.length;
      if (this.#unsyncedBytes < syncEveryBytes) return;
      this.#unsyncedBytes = 0;
      fdatasyncSync(this.#descriptor!);
    });
  }

  #closeDescriptor(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #attempt(run: () => void): void {
    try {
      run();
    } catch (error) {
      throw failure("build", this.#path, error);
    }
  }
}

class SqliteTable implements TableReader, Closable {
  lastUse = 0;
  readonly #path: string;
  readonly #open: OpenTables;
  readonly #reads: PageReads;
  /** The open file, or undefined while it is closed. `OpenTables` may close it to free a descriptor; a read reopens it. */
  #file: SqliteBlocks | undefined;

  constructor(path: string, open: OpenTables, reads: PageReads) {
    this.#reads = reads;
    this.#path = path;
    this.#open = open;
    this.#file = this.#openFile();
  }

  block(number: number): Bytes {
    return this.blocks(number, 1)[0]!;
  }

  blocks(number: number, most: number, memoryFor?: MemoryFor): readonly Bytes[] {
    const file = this.#file ?? this.#openFile();
    this.#file = file;
    this.#open.used(this);
    try {
      const blocks = file.blocks(number, most, memoryFor);
      // A long block may have got a new buffer, which it then begins.
      for (const { length, byteOffset } of blocks)
        if (memoryFor === undefined || (byteOffset === 0 && length > sqlitePageBytes)) countGarbage(length);
      return blocks;
    } catch (error) {
      throw error instanceof ColdRead ? error : failure("read", this.#path, error);
    }
  }

  close(): void {
    this.#open.delete(this);
    this.closeFile();
  }

  closeFile(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #openFile(): SqliteBlocks {
    this.#open.makeRoom();
    const file = withRoom(this.#open, () => openBlocks(this.#path, this.#reads));
    this.#open.add(this);
    return file;
  }
}

function openBlocks(path: string, reads: PageReads): SqliteBlocks {
  try {
    return new SqliteBlocks(path, reads);
  } catch (error) {
    throw failure("open", path, error);
  }
}

function countGarbage(bytes: number): void {
  uncollectedBytes += bytes;
  if (uncollectedBytes < collectEveryBytes) return;
  uncollectedBytes = 0;
  Bun.gc(false);
}

function failure(verb: string, path: string, error: unknown): Error {
  const cause = { cause: error };
  const action = `${verb} run "${path}"`;
  if (error instanceof DecodeError) return damagedFile(action, error.message, error);
  const code = (error as { code?: unknown } | undefined)?.code;
  if (code === "ENOSPC")
    return new KvraftError(
      "NO_SPACE",
      { action, problem: "the disk is full", advice: "free some space and start again" },
      cause,
    );
  // Wrap only system errors, which have a code such as EIO. Return all other errors unchanged.
  if (error instanceof KvraftError || typeof code !== "string") {
    assert(error instanceof Error, "what is thrown is an Error");
    return error;
  }
  if (verb !== "build" && (code === "EIO" || code === "ENOENT"))
    return new UnreadableFile({ action, problem: messageOf(error) }, cause);
  const kind: ErrorCode = code === "EDQUOT" ? "NO_SPACE" : "IO_ERROR";
  return new KvraftError(kind, { action, problem: messageOf(error) }, cause);
}
