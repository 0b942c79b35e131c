/**
 * Reads and writes backups as SQLite files. backup/FORMAT.md defines their tables. Every SQLite tool can read them.
 */

import { constants, Database, SQLiteError, type Statement } from "bun:sqlite";
import * as fs from "node:fs";
import { dirname } from "node:path";
import { mayLackLocks } from "../../lib/advice.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type ErrorCode, KvraftError, messageOf } from "../../lib/error.ts";
import { unpackerOf } from "../disk/compressed-file.ts";
import { flushDriveCache } from "../disk/drive-cache.ts";
import { rightsAdviceFor } from "../disk/rights-advice.ts";
import { codeOf } from "../error-code.ts";
import { ScratchMap } from "./scratch-map.ts";

/**
 * A key that a client wrote, as a backup stores it. `lease` and `expires` come from the SQL table `lifetimes`. The other
 * fields come from the table `kv`.
 */
export interface BackupRow {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly created: number;
  readonly modified: number;
  readonly count: number;
  readonly lease?: string | undefined;
  readonly expires?: number | undefined;
}

/**
 * An internal row of the store, such as a lease, as opposed to a client's key. A backup keeps these in the SQL table
 * `state`.
 */
export interface OtherRow {
  readonly storeKey: Bytes;
  readonly value: Bytes;
}

/** A row read from a backup but not validated yet. A corrupt file may hold any type in any column. */
type Unchecked<Row> = { readonly [Column in keyof Row]: unknown };

/** A backup's metadata: the names and values in its SQL table `backup`. */
export type BackupFields = ReadonlyMap<string, string | number>;

const schema = [
  "CREATE TABLE kv (key BLOB PRIMARY KEY, value BLOB NOT NULL, created INTEGER NOT NULL, modified INTEGER NOT NULL, " +
    "count INTEGER NOT NULL) WITHOUT ROWID",
  "CREATE TABLE backup (name TEXT PRIMARY KEY, value NOT NULL) WITHOUT ROWID",
];
/** The SQL tables for leases and TTLs. A backup that needs neither omits them, so that older releases can still read it. */
const laterSchema = [
  "CREATE TABLE lifetimes (key BLOB PRIMARY KEY, lease TEXT, expires INTEGER) WITHOUT ROWID",
  "CREATE TABLE state (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
];
/** "KVBK". Tools such as `file` use this number to recognise a backup. */
const applicationId = 0x4b56_424b;
/**
 * The SQLite page size of a backup, in bytes. A row larger than a quarter of a page spills onto overflow pages, so this size
 * keeps rows of up to about 4 KB in one piece.
 */
const pageBytes = 16_384;
const cacheKib = 2048;
/**
 * Makes SQLite wait up to 100 ms for a lock. Without the wait, processes that try to lock a file simultaneously could all
 * fail.
 */
const lockPatience = "PRAGMA busy_timeout=100";
/**
 * The maximum number of attempts to create and lock a backup's `.part` file while other processes try the same. Each retry
 * follows a random pause of up to `pauseMsMax` ms, so that one process wins.
 */
const attemptsMax = 10;
const pauseMsMax = 20;
/** A backup is synced each time it grows by this many bytes. One huge sync could stall a server on the same disk. */
const syncEveryBytes = 4 * 1024 * 1024;

/**
 * Writes a backup to FILE.part, and moves it to FILE once it is complete and synced. Never overwrites an existing FILE. If a
 * method throws, the only call allowed afterwards is `abandon`.
 */
export class SqliteBackupWriter {
  readonly #path: string;
  readonly #partPath: string;
  #database: Database | undefined;
  #insert: Statement | undefined;
  #laterInserts:
    | {
        readonly lifetime: Statement;
        readonly other: Statement;
        readonly expires: Statement<{ expires: number | null }>;
      }
    | undefined;
  /**
   * The file descriptor used to sync the backup. It is opened before SQLite's first write, because a sync may not report
   * write errors that happened before its descriptor was opened.
   */
  #descriptor: number | undefined;
  /** Whether this process has locked the backup's `.part` file. The lock keeps other backups from deleting it. */
  #isLocked = false;
  #unsyncedBytes = 0;

  /**
   * Creates the temporary file FILE.part, where FILE is `path`. Replaces one left by an interrupted backup.
   *
   * Throws EXISTS when FILE exists, or when FILE.part exists and is not an unfinished backup. Throws LOCKED when another
   * process writes FILE.part.
   */
  constructor(path: string) {
    this.#path = path;
    this.#partPath = `${path}.part`;
    this.#attempt(() => {
      for (let attempt = 1; !this.#tryToBegin(); attempt++) {
        if (attempt === attemptsMax) throw inUse(this.#partPath);
        Bun.sleepSync(Math.random() * pauseMsMax);
      }
    });
  }

  /**
   * Adds the next row. The rows must arrive in the order of their keys. The caller may change the bytes after the
   * call.
   */
  add({ key, value, created, modified, count, lease, expires }: BackupRow): void {
    this.#attempt(() => {
      this.#insert!.run(key, value, created, modified, count);
      if (lease !== undefined || expires !== undefined)
        this.#later().lifetime.run(key, lease ?? null, expires ?? null);
      this.#wrote(key.length + value.length);
    });
  }

  addOther({ storeKey, value }: OtherRow): void {
    this.#attempt(() => {
      this.#later().other.run(storeKey, value);
      this.#wrote(storeKey.length + value.length);
    });
  }

  /** Returns the expiry time of a key that was added, if it has one. */
  expiresOf(key: Bytes): number | undefined {
    let expires: number | undefined;
    this.#attempt(() => {
      expires = this.#laterInserts?.expires.get(key)?.expires ?? undefined;
    });
    return expires;
  }

  /** Returns the statements for the optional tables `lifetimes` and `state`. The first call creates both tables. */
  #later() {
    if (this.#laterInserts !== undefined) return this.#laterInserts;
    const database = this.#database!;
    for (const statement of laterSchema) database.run(statement);
    this.#laterInserts = {
      lifetime: database.prepare("INSERT INTO lifetimes VALUES (?, ?, ?)"),
      other: database.prepare("INSERT INTO state VALUES (?, ?)"),
      expires: database.prepare("SELECT expires FROM lifetimes WHERE key = ?"),
    };
    return this.#laterInserts;
  }

  #wrote(bytes: number): void {
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes < syncEveryBytes) return;
    this.#unsyncedBytes = 0;
    fs.fdatasyncSync(this.#descriptor!);
  }

  /** Completes the backup. The file has its final name and is durable when this returns. */
  finish(fields: BackupFields): void {
    this.#attempt(() => {
      const database = this.#database!;
      const insert = database.prepare("INSERT INTO backup VALUES (?, ?)");
      for (const [name, value] of fields) insert.run(name, value);
      insert.finalize();
      database.run("COMMIT");
      fs.fsyncSync(this.#descriptor!);
      flushDriveCache(this.#descriptor!);
      if (!this.#isPartHere) throw isGone(this.#partPath);
      publishBackup(this.#partPath, this.#path);
      this.#close();
    });
  }

  /** Closes the unfinished file and removes it if possible. Never throws. */
  abandon(): void {
    try {
      if (this.#isLocked && this.#isPartHere) fs.rmSync(this.#partPath, { force: true });
      this.#close();
    } catch {}
  }

  /**
   * Creates and locks the backup's temporary `.part` file. Returns false if another process created, locked or removed that
   * file first. The caller should then retry: the other process may only be removing what an interrupted backup left behind.
   */
  #tryToBegin(): boolean {
    checkNewFile(this.#path);
    checkNoJournal(this.#partPath);
    const part = statusOf(this.#partPath);
    if (part !== undefined) removeLeftPart(this.#partPath, part);
    this.#descriptor = makePart(this.#partPath);
    if (this.#descriptor === undefined) return false;
    try {
      this.#begin();
      return true;
    } catch (error) {
      const isTaken = isBusy(error) || !this.#isPartHere;
      this.abandon();
      if (isTaken) return false;
      throw error;
    }
  }

  #begin(): void {
    const database = new Database(this.#partPath, { create: false, readwrite: true, strict: true });
    this.#database = database;
    database.run(lockPatience);
    database.run(`PRAGMA page_size=${pageBytes}`);
    database.run(`PRAGMA cache_size=-${cacheKib}`);
    // Keep SQLite's journal in memory, so that a crash leaves no journal file behind. This costs nothing, because a new file
    // has no old pages to save.
    database.run("PRAGMA journal_mode=MEMORY");
    database.run("PRAGMA synchronous=OFF");
    // Make SQLite keep its file lock after the commit, so that the backup stays locked until it is renamed to its final
    // name.
    database.run("PRAGMA locking_mode=EXCLUSIVE");
    database.run("BEGIN EXCLUSIVE");
    if (!this.#isPartHere) throw inUse(this.#partPath);
    this.#isLocked = true;
    database.run(`PRAGMA application_id=${applicationId}`);
    for (const statement of schema) database.run(statement);
    this.#insert = database.prepare("INSERT INTO kv VALUES (?, ?, ?, ?, ?)");
  }

  /**
   * Whether this writer's temporary file is still at `#partPath`. Before this writer locks the file, another backup may
   * think that the file is abandoned, and delete it.
   */
  get #isPartHere(): boolean {
    return isAt(this.#partPath, this.#descriptor!);
  }

  /**
   * Closes the SQLite connection before `#descriptor`. The reverse order would release SQLite's lock too early, because
   * closing any descriptor of a file drops all locks that the process holds on that file.
   */
  #close(): void {
    const [database, insert, descriptor] = [this.#database, this.#insert, this.#descriptor];
    this.#database = undefined;
    this.#insert = undefined;
    this.#descriptor = undefined;
    this.#isLocked = false;
    insert?.finalize();
    for (const statement of Object.values(this.#laterInserts ?? {})) statement.finalize();
    this.#laterInserts = undefined;
    database?.close(true);
    if (descriptor !== undefined) fs.closeSync(descriptor);
  }

  #attempt(run: () => void): void {
    try {
      run();
    } catch (error) {
      throw failure("write", this.#path, error);
    }
  }
}

/**
 * Moves a finished backup to its final name. Uses a hard link where supported, because a rename would overwrite a file that
 * another process has created meanwhile.
 */
export function publishBackup(partPath: string, path: string): void {
  try {
    try {
      fs.linkSync(partPath, path);
      fs.unlinkSync(partPath);
    } catch (error) {
      checkNewFile(path);
      if (!hasNoLinks(error)) throw error;
      fs.renameSync(partPath, path);
    }
    syncFolder(dirname(path));
  } catch (error) {
    throw failure("write", path, error);
  }
}

/** Throws EXISTS when a file with this name exists. */
export function checkNewFile(path: string): void {
  if (statusOf(path) === undefined) return;
  throw new KvraftError(
    "EXISTS",
    `Cannot write the backup "${path}": the file exists, and no backup is ever overwritten; choose another name`,
  );
}

/**
 * Reads a backup. The file must not change meanwhile. Throws CORRUPTION when the file is corrupt or is not a backup.
 */
export class SqliteBackupReader {
  readonly path: string;
  readonly #database: Database;
  #hasLaterTables = false;

  /** Throws NOT_FOUND when the file does not exist. */
  constructor(path: string) {
    this.path = path;
    const status = this.#attempt(() => fs.statSync(path, { throwIfNoEntry: false }));
    if (status === undefined)
      throw new KvraftError("NOT_FOUND", `Cannot read the backup "${path}": there is no such file`);
    // Accept only a regular file: reading from a named pipe, for example, could block for ever.
    if (!status.isFile())
      throw new KvraftError("NOT_FOUND", `Cannot read the backup "${path}": it is not an ordinary file`);
    const unpacker = this.#attempt(() => unpackerOf(path));
    if (unpacker !== undefined)
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `Cannot read the backup "${path}": it is compressed; unpack it with ${unpacker} first`,
      );
    this.#database = this.#attempt(() => {
      const flags = constants.SQLITE_OPEN_READONLY | constants.SQLITE_OPEN_URI;
      return new Database(immutableUri(path), flags);
    });
    try {
      this.#checkSchema();
    } catch (error) {
      this.#database.close();
      throw error;
    }
  }

  /**
   * Checks that the file has exactly the SQL tables of a backup. Without this check, a malicious file could contain a view
   * in place of a table, and reading that view might never finish.
   */
  #checkSchema(): void {
    const found = this.#attempt(() => {
      const statement = this.#database.prepare<{ sql: unknown }, []>("SELECT sql FROM sqlite_schema");
      const rows = statement.all();
      statement.finalize();
      return rows.map(({ sql }) => sql);
    });
    this.#hasLaterTables = found.length > schema.length;
    const wanted = this.#hasLaterTables ? [...schema, ...laterSchema] : schema;
    if (found.length === wanted.length && wanted.every((sql) => found.includes(sql))) return;
    throw new KvraftError(
      "CORRUPTION",
      `Cannot read the backup "${this.path}": its tables are not those of a backup; use another copy of it`,
    );
  }

  /** Returns the backup's metadata: the names and values in its SQL table `backup`, not yet validated. */
  fields(): Map<string, unknown> {
    return this.#attempt(() => {
      const statement = this.#database.prepare<{ name: unknown; value: unknown }, []>(
        "SELECT name, value FROM backup ORDER BY name",
      );
      const rows = statement.all();
      statement.finalize();
      return new Map(rows.map(({ name, value }) => [String(name), value]));
    });
  }

  /** Returns all rows of the table `kv` in the order of their keys. A missing lease or expiry is null or undefined. */
  rows(): Iterable<Unchecked<BackupRow>> {
    return this.#select(`${this.#selectKeys} ORDER BY key`);
  }

  /**
   * Returns the same rows in the order of their last changes. Only the keys are sorted, in `directory`: ORDER BY would need
   * the temporary directory of the system.
   */
  *rowsByRevision(directory: string): Generator<Unchecked<BackupRow>> {
    using find = this.#database.prepare<Unchecked<BackupRow>, [Bytes]>(`${this.#selectKeys} WHERE key = ?`);
    const order = new ScratchMap<0>(directory);
    const revision = Buffer.alloc(8);
    try {
      for (const { key, modified } of this.#select<Pick<BackupRow, "key" | "modified">>(
        "SELECT key, modified FROM kv",
      )) {
        revision.writeBigUInt64BE(BigInt(modified));
        order.set(Buffer.concat([revision, key]), 0);
      }
      for (const [place] of order) yield this.#attempt(() => find.get(place.subarray(revision.length))!);
    } finally {
      order.close();
    }
  }

  get #selectKeys(): string {
    return `SELECT * FROM kv ${this.#hasLaterTables ? "LEFT JOIN lifetimes USING (key)" : ""}`;
  }

  /** Returns the store's internal rows, such as leases, in key order. The backup keeps them in its SQL table `state`. */
  otherRows(): Iterable<Unchecked<OtherRow>> {
    return this.#hasLaterTables ? this.#select("SELECT key AS storeKey, value FROM state ORDER BY key") : [];
  }

  *#select<Row>(sql: string): Generator<Row> {
    const statement = this.#attempt(() => this.#database.prepare<Row, []>(sql));
    try {
      const iterator = statement.iterate();
      for (;;) {
        const next = this.#attempt(() => iterator.next());
        if (next.done) return;
        yield next.value;
      }
    } finally {
      statement.finalize();
    }
  }

  close(): void {
    this.#database.close();
  }

  #attempt<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw failure("read", this.path, error);
    }
  }
}

/** Returns the `lstat` result for `path`, or undefined if nothing exists there. */
function statusOf(path: string): fs.Stats | undefined {
  try {
    return fs.lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    throw failure("write", path, error);
  }
}

/** Throws EXISTS if `<partPath>-journal` or `-wal` exists. SQLite would treat that file as its journal and delete it. */
function checkNoJournal(partPath: string): void {
  for (const path of [`${partPath}-journal`, `${partPath}-wal`])
    if (statusOf(path) !== undefined) throw isNoPart(path);
}

/**
 * Creates a backup's `.part` file and returns its descriptor, or undefined when another process has just created the file.
 */
function makePart(path: string): number | undefined {
  try {
    // A backup holds all data and the hashes of the passwords, so only its owner may read it.
    return fs.openSync(path, "wx+", 0o600);
  } catch (error) {
    if (codeOf(error) === "EEXIST") return undefined;
    throw error;
  }
}

/**
 * Removes the `.part` file of an interrupted backup. Throws EXISTS if the file is not an unfinished backup, and LOCKED if
 * another process is writing it.
 *
 * This function locks the file before it deletes it, because another process may have just created the file. If the file is
 * too corrupt for SQLite to lock, the function only truncates it to 0 bytes. The next call can then lock and delete it.
 */
function removeLeftPart(path: string, status: fs.Stats): void {
  if (!status.isFile()) throw isNoPart(path);
  const descriptor = openIfThere(path);
  if (descriptor === undefined) return;
  let database: Database | undefined;
  try {
    if (!isPart(descriptor)) throw isNoPart(path);
    database = new Database(path, { readwrite: true, create: false });
    const lock = tryToLock(database);
    if (lock === "taken") throw inUse(path);
    if (lock === "damaged") fs.ftruncateSync(descriptor);
    // Delete `path` only if it is still the locked file. Another process may have created a new one there.
    else if (isAt(path, descriptor)) fs.rmSync(path, { force: true });
  } catch (error) {
    // Ignore the error if the opened file is no longer at `path`: another process has removed it, so nothing is left to do.
    // But always rethrow a KvraftError.
    if (isAt(path, descriptor) || error instanceof KvraftError) throw error;
  } finally {
    database?.close(true);
    fs.closeSync(descriptor);
  }
}

function openIfThere(path: string): number | undefined {
  try {
    return fs.openSync(path, "r+");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/**
 * Locks the file with a transaction. Returns "taken" when another process holds the lock, and "corrupt" when the file
 * is not a database: its writer was interrupted before the file was complete.
 */
function tryToLock(database: Database): "locked" | "taken" | "damaged" {
  try {
    database.run(lockPatience);
    // Keep SQLite's journal in memory. If SQLite created a journal file, a concurrent backup to the same path would find
    // that file and fail with EXISTS.
    database.run("PRAGMA journal_mode=MEMORY");
    database.run("BEGIN EXCLUSIVE");
    return "locked";
  } catch (error) {
    if (isBusy(error)) return "taken";
    if (isCorruption(error)) return "damaged";
    throw error;
  }
}

function isBusy(error: unknown): boolean {
  return error instanceof SQLiteError && (error.errno & 0xff) === sqliteBusy;
}

/** Returns whether SQLite has found that a file is corrupt, or is not a database. */
function isCorruption(error: unknown): boolean {
  if (!(error instanceof SQLiteError)) return false;
  return corruptionCodes.includes(error.errno & 0xff) || error.errno === sqliteShortRead;
}

/** Returns whether the path still leads to the open file. Another process may have removed or replaced it. */
function isAt(path: string, descriptor: number): boolean {
  const [found, opened] = [statusOf(path), fs.fstatSync(descriptor)];
  return found?.ino === opened.ino && found.dev === opened.dev;
}

/**
 * Returns whether a `.part` file was written by a kvraft backup, which puts `applicationId` in the header. Also true if the
 * file is empty or begins with zeros, because the backup may have crashed before writing the header.
 */
function isPart(descriptor: number): boolean {
  const head = Buffer.alloc(sqliteHeaderBytes);
  fs.readSync(descriptor, head, 0, head.length, 0);
  if (head.every((byte) => byte === 0)) return true;
  return (
    head.toString("latin1", 0, sqliteMagic.length) === sqliteMagic && head.readUInt32BE(68) === applicationId
  );
}

function isNoPart(path: string): KvraftError {
  return new KvraftError(
    "EXISTS",
    `Cannot write "${path}": the file exists, and is not an unfinished backup; move it away, or choose another name`,
  );
}

function isGone(path: string): KvraftError {
  return new KvraftError(
    "IO_ERROR",
    `Cannot complete "${path}": another process has removed or replaced it; write the backup again`,
  );
}

function inUse(path: string): KvraftError {
  return new KvraftError(
    "LOCKED",
    `Cannot write "${path}": another process is writing it; choose another name, or wait for its end. ${mayLackLocks}`,
  );
}

/**
 * Returns an SQLite URI that opens the file at `path` as immutable. SQLite then assumes that the file does not change, so it
 * looks for no journal and takes no lock.
 */
function immutableUri(path: string): string {
  const encoded = path.split("/").map(encodeURIComponent).join("/");
  return `file:${path.startsWith("/") ? "//" : ""}${encoded}?immutable=1`;
}

function syncFolder(path: string): void {
  const descriptor = fs.openSync(path, "r");
  try {
    fs.fsyncSync(descriptor);
    flushDriveCache(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

const sqliteMagic = "SQLite format 3\0";
const sqliteHeaderBytes = 100;
const sqliteError = 1;
const sqliteBusy = 5;
const sqliteCorrupt = 11;
const sqliteFull = 13;
const sqliteNotADatabase = 26;
const corruptionCodes = [sqliteError, sqliteCorrupt, sqliteNotADatabase];
const sqliteShortRead = 522;

function hasNoLinks(error: unknown): boolean {
  const code = (error as { code?: unknown } | undefined)?.code;
  return (
    code === "EPERM" || code === "ENOTSUP" || code === "EOPNOTSUPP" || code === "ENOSYS" || code === "EMLINK"
  );
}

function failure(action: "read" | "write", path: string, error: unknown): unknown {
  if (error instanceof KvraftError) return error;
  const cause = { cause: error };
  if (error instanceof SQLiteError) {
    if (action === "read" && isCorruption(error))
      return new KvraftError(
        "CORRUPTION",
        `Cannot read the backup "${path}": it is corrupt, or not a backup (${error.message}); use another one`,
        cause,
      );
    const code: ErrorCode = (error.errno & 0xff) === sqliteFull ? "NO_SPACE" : "IO_ERROR";
    const advice = code === "NO_SPACE" ? "free space on that disk" : "check the disk and the path";
    return new KvraftError(
      code,
      `Cannot ${action} the backup "${path}": ${error.message} (${error.code ?? error.errno}); ${advice}`,
      cause,
    );
  }
  const code = (error as { code?: unknown } | undefined)?.code;
  if (typeof code !== "string") return error;
  const kind: ErrorCode = code === "ENOSPC" || code === "EDQUOT" ? "NO_SPACE" : "IO_ERROR";
  const advice = code === "EACCES" ? rightsAdviceFor(path) : "check the disk and the path";
  return new KvraftError(
    kind,
    `Cannot ${action} the backup "${path}": ${messageOf(error)}; ${advice}`,
    cause,
  );
}
