import * as fs from "node:fs";
import { dirname, resolve } from "node:path";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { UnreadableFile } from "../../lib/corrupt-file.ts";
import { type ErrorCode, KvraftError } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { codeOf } from "../error-code.ts";
import { allocate } from "./allocate.ts";
import type { Disk, DiskFile, DiskLock } from "./disk.ts";
import { beginFlushDriveCache, flushDriveCache } from "./drive-cache.ts";
import { lockFile } from "./file-lock.ts";
import { makePrivate } from "./make-private.ts";
import { forgetCached } from "./page-cache.ts";
import { rightsAdviceFor } from "./rights-advice.ts";

const openFlags = {
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
  write: fs.constants.O_RDWR,
  read: fs.constants.O_RDONLY,
} as const;

/** The disk of this machine, through node:fs. */
export class BunDisk implements Disk {
  createFolder(path: string, access?: "private"): void {
    const mode = access === "private" ? 0o700 : 0o777;
    const first = attempt("create the directory", path, () => fs.mkdirSync(path, { recursive: true, mode }));
    // Sync the parent directory even if `path` already existed: the process that created `path` may have crashed before it
    // synced the parent. Skip the sync only if `path` existed and the parent is unreadable. Such a parent probably belongs
    // to another OS user.
    const parent = dirname(resolve(path));
    if (first === undefined && !isReadable(parent)) return;
    const highest = dirname(resolve(first ?? path));
    for (let directory = parent; ; directory = dirname(directory)) {
      this.syncFolder(directory);
      if (directory === highest) return;
    }
  }

  makePrivate(path: string): string[] {
    return makePrivate(path);
  }

  list(path: string): string[] {
    return this.#names(path, false);
  }

  listFolders(path: string): string[] {
    return this.#names(path, true);
  }

  #names(path: string, ofDirectories: boolean): string[] {
    if (!this.exists(path)) return [];
    return attempt("list the directory", path, () =>
      fs
        .readdirSync(path, { withFileTypes: true })
        .flatMap((item) => (item.isDirectory() === ofDirectories ? item.name : []))
        .sort(),
    );
  }

  exists(path: string): boolean {
    // Avoid `existsSync`: it returns false on a permission error, which would make a directory with data look empty.
    return attempt("look at", path, () => {
      try {
        return fs.statSync(path, { throwIfNoEntry: false }) !== undefined;
      } catch (error) {
        if (codeOf(error) === "ENOTDIR") return false;
        throw error;
      }
    });
  }

  fileId(path: string): string | undefined {
    const found = attempt("look at", path, () => fs.statSync(path, { bigint: true, throwIfNoEntry: false }));
    return found && `${found.dev}:${found.ino}`;
  }

  isLinked(path: string): boolean {
    return (attempt("look at", path, () => fs.statSync(path, { throwIfNoEntry: false }))?.nlink ?? 0) > 1;
  }

  forgetCached(path: string): void {
    attempt("open", path, () => forgetCached(path));
  }

  allocate(path: string, bytes: number): number | undefined {
    return attempt("allocate space for", path, () => allocate(path, bytes));
  }

  read(path: string): Bytes | undefined {
    return attempt("read", path, () => {
      try {
        return fs.readFileSync(path);
      } catch (error) {
        if (codeOf(error) === "ENOENT") return undefined;
        throw error;
      }
    });
  }

  open(path: string, mode: "create" | "write" | "read", access?: "public"): DiskFile {
    const action = mode === "create" ? "create" : "open";
    const descriptor = attempt(action, path, () =>
      fs.openSync(path, openFlags[mode], access === "public" ? 0o644 : 0o600),
    );
    if (mode === "read") return new BunFile(path, descriptor, undefined);
    try {
      // Open a second descriptor, with O_DSYNC, for durable writes. Do it now instead of on first use, because the file may
      // have been renamed by then.
      const flags = fs.constants.O_WRONLY | fs.constants.O_DSYNC;
      const durable = attempt(action, path, () => fs.openSync(path, flags));
      return new BunFile(path, descriptor, durable);
    } catch (error) {
      fs.closeSync(descriptor);
      // Remove the file that was just created, so that the caller can try to create it again.
      if (mode === "create") this.remove(path);
      throw error;
    }
  }

  rename(from: string, to: string): void {
    attempt(`rename to "${to}"`, from, () => fs.renameSync(from, to));
  }

  link(from: string, to: string): boolean {
    try {
      fs.linkSync(from, to);
      return true;
    } catch {
      // File systems refuse links with many different codes. A real fault shows again when the caller copies.
      return false;
    }
  }

  remove(path: string, freeing: "now" | "soon" = "now"): void {
    // The system frees a deleted file's space when its last descriptor is closed, and that is slow. If `freeing` is "soon",
    // move this work to the background: keep the file open while deleting it, and then close it asynchronously.
    const descriptor = freeing === "soon" ? openIfPossible(path) : undefined;
    try {
      attempt("remove", path, () => fs.rmSync(path, { force: true }));
    } finally {
      if (descriptor !== undefined) fs.close(descriptor, () => {});
    }
  }

  removeFolder(path: string): void {
    attempt("remove the directory", path, () => {
      if (fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return;
      for (const name of fs.readdirSync(path)) this.removeFolder(`${path}/${name}`);
      if (fs.readdirSync(path).length === 0) fs.rmdirSync(path);
    });
  }

  isMountOrLink(parent: string, name: string): boolean {
    const path = `${parent}/${name}`;
    const found = attempt("look at", path, () => fs.lstatSync(path, { throwIfNoEntry: false }));
    if (found === undefined) return false;
    if (found.isSymbolicLink() || found.dev !== fs.statSync(parent).dev) return true;
    try {
      // Detect a bind mount, which has the same device. Renaming "." always fails, but across mounts Linux reports EXDEV.
      fs.renameSync(`${path}/.`, `${parent}/.`);
    } catch (error) {
      return codeOf(error) === "EXDEV";
    }
    return false;
  }

  syncFolder(path: string): void {
    attempt("sync the directory", path, () => {
      const descriptor = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY);
      try {
        fs.fsyncSync(descriptor);
        flushDriveCache(descriptor);
      } finally {
        fs.closeSync(descriptor);
      }
    });
  }

  beginSyncFolder(path: string, done: (error?: Error) => void): void {
    const action = "sync the directory";
    const descriptor = attempt(action, path, () =>
      fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_DIRECTORY),
    );
    const ended = (error: Error | null): void => {
      fs.closeSync(descriptor);
      done(error === null ? undefined : failure(action, path, error));
    };
    fs.fsync(descriptor, (error) =>
      error === null ? beginFlushDriveCache(descriptor, ended) : ended(error),
    );
  }

  lock(path: string): DiskLock | undefined {
    return attempt("lock", path, () => lockFile(path));
  }
}

/**
 * An open file. A writable file has a second descriptor, `#durable`, which is opened with O_DSYNC. With it, `writeDurably`
 * needs one call in the thread pool instead of two (write and sync).
 */
class BunFile implements DiskFile {
  readonly #path: string;
  readonly #descriptor: number;
  readonly #durable: number | undefined;
  #writesUnderWay = 0;
  #isClosed = false;

  constructor(path: string, descriptor: number, durable: number | undefined) {
    this.#path = path;
    this.#descriptor = descriptor;
    this.#durable = durable;
  }

  size(): number {
    assert(!this.#isClosed, "a file is used before it is closed");
    return attempt("get the size of", this.#path, () => fs.fstatSync(this.#descriptor).size);
  }

  read(offset: number, length: number): Bytes {
    assert(!this.#isClosed, "a file is used before it is closed");
    return attempt("read", this.#path, () => {
      const bytes = Buffer.allocUnsafeSlow(length);
      let done = 0;
      while (done < length) {
        const count = fs.readSync(this.#descriptor, bytes, done, length - done, offset + done);
        if (count === 0) break;
        done += count;
      }
      return done === length ? bytes : bytes.subarray(0, done);
    });
  }

  write(offset: number, bytes: Bytes): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    attempt("write", this.#path, () => {
      let done = 0;
      while (done < bytes.length) {
        const count = fs.writeSync(this.#descriptor, bytes, done, bytes.length - done, offset + done);
        if (count === 0) throw new Error("the system wrote nothing");
        done += count;
      }
    });
  }

  sync(): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    attempt("sync", this.#path, () => {
      fs.fsyncSync(this.#descriptor);
      flushDriveCache(this.#descriptor);
    });
  }

  beginSync(done: (error?: Error) => void): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    this.#writesUnderWay++;
    // Sync through the file's second descriptor, `#durable`, if it has one. The kernel reports a write error only once per
    // descriptor. If this call used `#descriptor` and received the error, a concurrent `sync()` would miss the error and
    // wrongly succeed.
    fs.fdatasync(this.#durable ?? this.#descriptor, (error) => this.#endDurably("sync", error, done));
  }

  writeDurably(offset: number, bytes: Bytes, done: (error?: Error) => void): void {
    assert(!this.#isClosed, "a file is used before it is closed");
    assert(this.#durable !== undefined, "a file that is written was opened for writing");
    const descriptor = this.#durable;
    this.#writesUnderWay++;
    // A write may be partial, for example on a full disk. Keep writing until all bytes are written or an error occurs.
    const writeRest = (from: number): void => {
      fs.write(descriptor, bytes, from, bytes.length - from, offset + from, (error, count) => {
        if (error === null && from + count < bytes.length && count > 0) return writeRest(from + count);
        const isStuck = error === null && from + count < bytes.length;
        this.#endDurably("write", isStuck ? new Error("the system wrote nothing") : error, done);
      });
    };
    writeRest(0);
  }

  /** Ends an asynchronous write or sync, after a flush of the drive's cache unless it has failed. */
  #endDurably(action: string, error: Error | null, done: (error?: Error) => void): void {
    const ended = (cause: Error | null): void => {
      this.#writeEnded();
      done(cause ? failure(action, this.#path, cause) : undefined);
    };
    if (error) ended(error);
    else beginFlushDriveCache(this.#descriptor, ended);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#writesUnderWay === 0) this.#closeDescriptors();
  }

  /**
   * Called when an asynchronous write or sync ends. If it was the last one and `close` was called, closes the file now.
   * Closing earlier is unsafe: the kernel could reuse the descriptor, and a pending write would go to the wrong file.
   */
  #writeEnded(): void {
    this.#writesUnderWay--;
    if (this.#isClosed && this.#writesUnderWay === 0) this.#closeDescriptors();
  }

  #closeDescriptors(): void {
    fs.closeSync(this.#descriptor);
    if (this.#durable !== undefined) fs.closeSync(this.#durable);
  }
}

function openIfPossible(path: string): number | undefined {
  return orUndefined(() => fs.openSync(path, "r"));
}

function isReadable(directory: string): boolean {
  try {
    fs.accessSync(directory, fs.constants.R_OK);
    return true;
  } catch {
    return false;
  }
}

function attempt<T>(action: string, path: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw error instanceof KvraftError ? error : failure(action, path, error);
  }
}

function failure(action: string, path: string, error: unknown): KvraftError {
  const found = error instanceof Error ? error.message : String(error);
  const [code, advice] = judge(codeOf(error), path);
  const message = { action: `${action} "${path}"`, problem: found, advice };
  if (action === "read" && codeOf(error) === "EIO") return new UnreadableFile(message, { cause: error });
  return new KvraftError(code, message, { cause: error });
}

function judge(systemCode: string | undefined, path: string): [ErrorCode, string] {
  switch (systemCode) {
    case "ENOSPC":
    case "EDQUOT":
    case "SQLITE_FULL":
      return [
        "NO_SPACE",
        "free space on that disk, or raise the file system's limit for this user, and start again",
      ];
    case "ENOENT":
      return ["NOT_FOUND", "check the path and that nothing else removes files there"];
    case "EACCES":
    case "EPERM":
      return ["IO_ERROR", `give this user the right to read and write there: ${rightsAdviceFor(path)}`];
    case "EROFS":
      return [
        "IO_ERROR",
        "check the disk and mount it for writing, or choose another; under systemd, add the directory to ReadWritePaths",
      ];
    case "EEXIST":
      return [
        "IO_ERROR",
        "something of this name is there that no running server has made; choose another name",
      ];
    case "EMFILE":
    case "ENFILE":
      return ["IO_ERROR", "raise the limit of open files (ulimit -n)"];
    case "EFBIG":
      return ["IO_ERROR", "raise the limit of a file's size (ulimit -f), and start again"];
    default:
      return ["IO_ERROR", "check the disk and the path, and start again"];
  }
}
