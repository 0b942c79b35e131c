/**
 * Stores the table files (the store's sorted data) as SQLite files. Each file contains numbered blocks. The blocks are
 * written once, in order, and are only read afterwards.
 *
 *     CREATE TABLE block (number INTEGER PRIMARY KEY, bytes BLOB NOT NULL) STRICT
 *
 * An SQLite page has 4,096 bytes. A block of at most `pageBlockBytes` fits into one page. A larger block continues on
 * overflow pages, which it shares with no other block. A new file has no journal on disk, because an unfinished file is
 * never read. SQLite builds the files, and sqlite-blocks.ts reads them.
 */

import { Database, SQLiteError, type Statement } from "bun:sqlite";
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
import { corruptFile, UnreadableFile } from "../../lib/corrupt-file.ts";
import { type ErrorCode, KvraftError, messageOf } from "../../lib/error.ts";
import { descriptorLimit } from "../descriptor-limit.ts";
import { flushDriveCache } from "../disk/drive-cache.ts";
import { codeOf, lacksDescriptor } from "../error-code.ts";
import { type Closable, OpenTables, openTablesMaxOf } from "./open-tables.ts";
import { type FileCalls, PageReads } from "./page-reads.ts";
import { SqliteBlocks, schema } from "./sqlite-blocks.ts";
import {
  type FoundBlock,
  type MemoryFor,
  sqlitePageBytes,
  type TableBuilder,
  type TableReader,
  type TableSyncs,
  type Tables,
} from "./tables.ts";

/** The size (KiB) of SQLite's page cache while it builds a table file. A small one stays in the CPU's cache. */
const builderCacheKib = 64;
/** A table file that is synced in steps grows by this many bytes in each. */
const syncEveryBytes = 1024 * 1024;
/** So many builds in a row may fail for a cause that has passed by the time it is probed. The next one is an I/O error. */
const passingFailuresMax = 8;
/**
 * Each time a thread has read this many bytes from table files, it requests a garbage collection. The read buffers are
 * outside the JavaScript heap, so the collector would otherwise run too late.
 *
 * The collection is asynchronous, because a synchronous one would add 2.5 us to the average `get()` of the store. An
 * asynchronous collection finishes only between iterations of the event loop. So it frees no memory during a long
 * synchronous loop of reads.
 */
const collectEveryBytes = 32 * 1024 * 1024;
let uncollectedBytes = 0;

/** Implements `Tables` with one SQLite file for each of the store's table files. Each thread has its own instance. */
export class SqliteTables implements Tables {
  readonly cold: PageReads;
  readonly #open: OpenTables;
  readonly #builds: BuildRecord = { passingFailures: 0 };

  /** `openMax` is the largest number of files that are open at the same time. */
  constructor(openMax = openTablesMaxOf(descriptorLimit()), calls?: FileCalls) {
    this.cold = new PageReads(calls);
    this.#open = new OpenTables(openMax);
  }

  begin(path: string, syncs: TableSyncs = "in steps"): TableBuilder {
    return withRoom(this.#open, () => new SqliteTableBuilder(path, syncs, this.#builds));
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

function createDatabase(path: string): Database {
  const create = (): Database => {
    // SQLite would create the file readable for all users.
    closeSync(openSync(path, "a", 0o600));
    return new Database(path, { create: true, readwrite: true, strict: true });
  };
  try {
    return create();
  } catch (error) {
    if (!(error instanceof SQLiteError && (error.errno & 0xff) === sqliteCannotOpen)) throw error;
    // SQLite does not say why it cannot open a file. The system does, unless the cause has passed.
    return create();
  }
}

interface BuildRecord {
  /** How many builds have failed since the last complete one, although their file could be written right afterwards. */
  passingFailures: number;
}

/**
 * Builds a table file in one SQLite transaction. Even a large file needs little memory, because SQLite spills pages to disk
 * whenever its cache is full.
 */
class SqliteTableBuilder implements TableBuilder {
  readonly #path: string;
  readonly #syncs: TableSyncs;
  readonly #builds: BuildRecord;
  /** Undefined after `finish` or `abandon`. */
  #database: Database | undefined;
  #insert: Statement | undefined;
  /**
   * The file descriptor used to sync the table file. It is opened before SQLite's first write, because a sync may not
   * report write errors that happened before its descriptor was opened.
   */
  #descriptor: number | undefined;
  #blocks = 0;
  #bytes = 0;
  #unsyncedBytes = 0;

  constructor(path: string, syncs: TableSyncs, builds: BuildRecord) {
    this.#path = path;
    this.#builds = builds;
    this.#syncs = syncs;
    this.#attempt(() => {
      rmSync(path, { force: true });
      try {
        this.#begin();
      } catch (error) {
        this.abandon();
        throw error;
      }
    });
  }

  add(block: Bytes): void {
    assert(this.#insert !== undefined, "blocks come before the end");
    this.#bytes += block.length;
    try {
      this.#insert.run(this.#blocks++, block);
      this.#unsyncedBytes += block.length;
      if (this.#syncs === "at the end" || this.#unsyncedBytes < syncEveryBytes) return;
      this.#unsyncedBytes = 0;
      fdatasyncSync(this.#descriptor!);
    } catch (error) {
      throw failure("build", this.#path, this.#causeOf(error));
    }
  }

  finish(): void {
    this.#attempt(() => {
      assert(this.#database !== undefined, "a file is completed once");
      this.#database.run("COMMIT");
      this.#closeDatabase();
      fsyncSync(this.#descriptor!);
      flushDriveCache(this.#descriptor!);
      this.#closeDescriptor();
    });
    this.#builds.passingFailures = 0;
  }

  abandon(): void {
    // Delete the unfinished file to free its disk space. Ignore errors: the store deletes such files when it next opens.
    try {
      this.#closeDatabase();
      try {
        if (this.#isAtPath()) rmSync(this.#path, { force: true });
      } finally {
        this.#closeDescriptor();
      }
    } catch {}
  }

  /** Returns false if the path now names another file, because the directory was replaced. */
  #isAtPath(): boolean {
    if (this.#descriptor === undefined) return true;
    const own = fstatSync(this.#descriptor, { bigint: true });
    const found = statSync(this.#path, { bigint: true });
    return own.dev === found.dev && own.ino === found.ino;
  }

  #begin(): void {
    const database = createDatabase(this.#path);
    this.#database = database;
    database.run(`PRAGMA page_size=${sqlitePageBytes}`);
    database.run(`PRAGMA cache_size=-${builderCacheKib}`);
    // No journal is needed, but Bun's SQLite ignores `journal_mode=OFF`. Use MEMORY, so that a crash leaves no journal file
    // behind. This costs nothing, because a new file has no old pages to save.
    database.run("PRAGMA journal_mode=MEMORY");
    database.run("PRAGMA synchronous=OFF");
    database.run("BEGIN EXCLUSIVE");
    database.run(schema);
    this.#insert = database.prepare("INSERT INTO block VALUES (?, ?)");
    this.#descriptor = openSync(this.#path, "r+");
  }

  #closeDatabase(): void {
    const database = this.#database;
    const insert = this.#insert;
    this.#database = undefined;
    this.#insert = undefined;
    // Finalize the statement first. A statement that still exists after `close` keeps SQLite's lock on the file.
    insert?.finalize();
    database?.close(true);
  }

  #closeDescriptor(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #attempt(run: () => void): void {
    try {
      run();
    } catch (error) {
      throw failure("build", this.#path, this.#causeOf(error));
    }
  }

  /**
   * SQLite reports a disk quota as a plain I/O error, and truncates the unfinished file. So this method writes as many bytes
   * again, and returns the error of the system if that fails, too. If it succeeds, space has probably come free meanwhile.
   */
  #causeOf(error: unknown): unknown {
    if (this.#descriptor === undefined || codeOf(error) !== "SQLITE_IOERR_WRITE") return error;
    const zeros = new Uint8Array(syncEveryBytes);
    const end = this.#bytes + this.#blocks * sqlitePageBytes + zeros.length;
    try {
      for (let at = 0; at < end;) at += writeSync(this.#descriptor, zeros, 0, zeros.length, at);
    } catch (reason) {
      return reason;
    }
    if (++this.#builds.passingFailures > passingFailuresMax) return error;
    const problem = "a write failed and a later one succeeded, as happens near a disk quota";
    const parts = { action: `build run "${this.#path}"`, problem, advice: "free some space and start again" };
    return new KvraftError("NO_SPACE", parts, { cause: error });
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
      // Count newly allocated buffers towards the next garbage collection. A long block at offset 0 has such a buffer.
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

const sqliteFull = 13;
const sqliteCannotOpen = 14;

function failure(verb: string, path: string, error: unknown): Error {
  const cause = { cause: error };
  const action = `${verb} run "${path}"`;
  if (error instanceof DecodeError) return corruptFile(action, error.message, error);
  if (error instanceof SQLiteError && (error.errno & 0xff) === sqliteFull)
    return new KvraftError(
      "NO_SPACE",
      { action, problem: "the disk is full", advice: "free some space and start again" },
      cause,
    );
  // Include SQLite's error code: its message alone does not say whether a read, a write or another call failed.
  if (error instanceof SQLiteError)
    return new KvraftError(
      "IO_ERROR",
      { action, problem: `${error.message} (${error.code ?? error.errno})` },
      cause,
    );
  const code = (error as { code?: unknown } | undefined)?.code;
  // Wrap only system errors, which have a code such as EIO. Return all other errors unchanged.
  if (error instanceof KvraftError || typeof code !== "string") {
    assert(error instanceof Error, "what is thrown is an Error");
    return error;
  }
  if (verb !== "build" && (code === "EIO" || code === "ENOENT"))
    return new UnreadableFile({ action, problem: messageOf(error) }, cause);
  const kind: ErrorCode = code === "ENOSPC" || code === "EDQUOT" ? "NO_SPACE" : "IO_ERROR";
  return new KvraftError(kind, { action, problem: messageOf(error) }, cause);
}
