/**
 * Locks a file for one process. The lock is an SQLite transaction (`begin exclusive`) on the file. The operating system
 * releases the lock when the process ends, also after a crash.
 *
 * If the process has no write permission for the file, SQLite opens it read-only, and `begin exclusive` succeeds without
 * locking anything. To catch this, `lockFile` checks the file's permissions before locking, and afterwards verifies that a
 * second connection cannot take the lock.
 */
import { Database } from "bun:sqlite";
import * as fs from "node:fs";
import { KvraftError } from "../../lib/error.ts";
import { isReadOnlyDisk } from "../error-code.ts";
import type { DiskLock } from "./disk.ts";
import { kindOf } from "./file-kind.ts";

/**
 * The SQLite connections that hold this process's file locks. They are referenced here because garbage collection would
 * otherwise close them and release the locks.
 */
const heldLocks = new Set<Database>();

/**
 * Locks the file. Returns undefined when this process or another one already holds the lock. Throws a KvraftError
 * when the file cannot be used as a lock, and passes on the errors of SQLite.
 */
export function lockFile(path: string): DiskLock | undefined {
  const before = fs.lstatSync(path, { throwIfNoEntry: false });
  if (before !== undefined) {
    checkKind(path, before);
    checkRights(path, before);
  }
  const database = beginExclusive(path);
  if (database === undefined) return undefined;
  heldLocks.add(database);
  return new FileLock(database);
}

class FileLock implements DiskLock {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  release(): void {
    if (!heldLocks.delete(this.#database)) return;
    this.#database.run("rollback");
    this.#database.close(true);
  }
}

function openOrCreate(path: string): Database {
  try {
    return new Database(path, { readwrite: true, create: true });
  } catch (error) {
    // SQLite does not say why it cannot create a file. The same attempt through node:fs throws the system's error.
    if (!fs.existsSync(path)) fs.closeSync(fs.openSync(path, "wx", 0o644));
    throw error;
  }
}

function beginExclusive(path: string): Database | undefined {
  const database = openOrCreate(path);
  try {
    // Keep SQLite's journal in memory. A journal on disk would need space, and the disk may be full.
    database.run("PRAGMA journal_mode=MEMORY");
    database.run("begin exclusive");
    if (!excludesOthers(path)) throw unwritable(path);
    return database;
  } catch (error) {
    database.close(true);
    if (isBusy(error)) return undefined;
    throw error;
  }
}

/**
 * Tests that the lock works: returns true if a second SQLite connection to the file cannot take the lock.
 *
 * This test must open the file through SQLite, not node:fs. When a process closes any descriptor of a file, the operating
 * system drops all of that process's locks on the file. SQLite avoids this by keeping its descriptors open until the lock is
 * released.
 */
function excludesOthers(path: string): boolean {
  const probe = new Database(path, { readonly: true });
  try {
    probe.run("begin immediate");
    return false;
  } catch (error) {
    if (isBusy(error)) return true;
    throw error;
  } finally {
    probe.close(true);
  }
}

/**
 * Throws unless the lock file is an empty regular file. A symbolic link is rejected because it could be redirected, letting
 * two servers lock different files for the same directory.
 */
function checkKind(path: string, found: fs.Stats): void {
  if (found.isFile()) {
    if (found.size === 0) return;
    throw unusable(path, `it has ${found.size} bytes, and a lock file of kvraft is empty`, removeAdvice);
  }
  throw unusable(path, `it is ${kindOf(found)}, and must be an ordinary file`, removeAdvice);
}

function checkRights(path: string, { uid, mode }: fs.Stats): void {
  try {
    fs.accessSync(path, fs.constants.R_OK | fs.constants.W_OK);
  } catch (error) {
    if (isReadOnlyDisk(error)) throw readOnly(path, error);
    const rights = (mode & 0o7777).toString(8).padStart(4, "0");
    const user = process.geteuid?.() ?? "another one";
    const found = `it belongs to user ${uid} with mode ${rights}, and this process (user ${user}) may not write it`;
    throw unusable(path, `${found}, so the lock would not exclude other processes`, rightsAdvice);
  }
}

const rightsAdvice =
  "run as the user that owns the data directory, or give this user the whole directory (chown -R)";
const removeAdvice = "make sure that no server uses the directory, remove this lock file, and try again";

function unusable(path: string, found: string, advice: string, options?: ErrorOptions): KvraftError {
  return new KvraftError("IO_ERROR", `Cannot lock "${path}": ${found}; ${advice}`, options);
}

/** SQLite does not say why it has opened the file only for reading. The same attempt through node:fs does. */
function unwritable(path: string): KvraftError {
  try {
    fs.closeSync(fs.openSync(path, "r+"));
  } catch (error) {
    if (isReadOnlyDisk(error)) return readOnly(path, error);
  }
  return unusable(
    path,
    "SQLite cannot write to it, so the lock would not exclude other processes",
    rightsAdvice,
  );
}

function readOnly(path: string, cause: unknown): KvraftError {
  const found = "its file system is read-only, so the lock would not exclude other processes";
  const advice =
    "check the disk and mount it for writing, or use a copy of the whole directory on a disk that can be written";
  return unusable(path, found, advice, { cause });
}

function isBusy(error: unknown): boolean {
  return (error as { code?: unknown } | undefined)?.code === "SQLITE_BUSY";
}
