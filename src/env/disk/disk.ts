import type { Bytes } from "../../lib/bytes.ts";

/**
 * The file system interface. A crash may undo all or part of an unsynced write. It may also undo creating, renaming or
 * deleting a file, until the file's directory is synced.
 *
 * Every failure is a KvraftError (IO_ERROR, NO_SPACE or NOT_FOUND) whose message names the action and the path.
 */
export interface Disk {
  /**
   * Creates the directory and its missing parents, and makes them durable. An existing directory is not an error, and keeps
   * its permissions. If `access` is "private", new directories get mode 0700.
   */
  createFolder(path: string, access?: "private"): void;
  /** Returns the sorted names of the files in a directory. Returns no names when the directory does not exist. */
  list(path: string): string[];
  /** The same for the directories in a directory. */
  listFolders(path: string): string[];
  exists(path: string): boolean;
  /**
   * Returns a text that identifies the file at this path, or undefined if there is none. No other file gets the same text
   * while this file is open. Only the real disk has this method.
   */
  fileId?(path: string): string | undefined;
  /** Whether the file has a second name, so that its removal frees no space. */
  isLinked?(path: string): boolean;
  /** Makes the next read of the file come from the device instead of memory, if possible. Only the real disk has this. */
  forgetCached?(path: string): void;
  /**
   * Allocates blocks for the first `bytes` of a file, without changing its size, as far as there is space. Creates the file
   * if `bytes` is above 0. Returns how many bytes are allocated then, or undefined if the system cannot do this.
   */
  allocate?(path: string, bytes: number): number | undefined;
  /** Returns the whole content of a small file, or undefined when the file does not exist. */
  read(path: string): Bytes | undefined;
  /**
   * Opens a file. The modes:
   *
   * - "create": makes a new file for reading and writing, with mode 0600 unless `access` is "public". Fails when the file
   *   exists.
   * - "write": opens an existing file for reading and writing.
   * - "read": opens an existing file for reading only.
   */
  open(path: string, mode: "create" | "write" | "read", access?: "public"): DiskFile;
  /**
   * Takes the permissions of the group and of other users from a file, or from all files below a directory. Returns the
   * paths of the files that stay readable for all users, such as those of another owner. Only the real disk has this.
   */
  makePrivate?(path: string): string[];
  /** Renames a file or a directory. The new name is durable only after `syncFolder`. */
  rename(from: string, to: string): void;
  /**
   * Gives a file a second name, which is durable only after `syncFolder`. Returns false if that fails, as it does where
   * the file system has no hard links.
   */
  link?(from: string, to: string): boolean;
  /**
   * Removes a file. A missing file is not an error. The removal is durable only after `syncFolder`. If `freeing` is "soon",
   * the file disappears at once, but its disk space may be freed in the background, because that is slow.
   */
  remove(path: string, freeing?: "now" | "soon"): void;
  /** Removes a directory and the directories in it, as far as they hold no file. Only the real disk has this. */
  removeFolder?(path: string): void;
  /** Whether the directory `name` in `parent` is a link or a mount. Only the real disk has this. */
  isMountOrLink?(parent: string, name: string): boolean;
  /** Makes all new names, renames and removals in this directory durable. */
  syncFolder(path: string): void;
  /**
   * Like `syncFolder`, but does not block the event loop. `done` never runs before this method returns. A disk that never
   * waits lacks this method: call it through `syncDirectoryBeside`.
   */
  beginSyncFolder?(path: string, done: (error?: Error) => void): void;
  /**
   * Locks a file until `release` is called or the process exits. Returns undefined if the file is already locked. Throws if
   * the file cannot be locked reliably: it is not writable, is a link, or lies on a read-only disk.
   */
  lock(path: string): DiskLock | undefined;
}

export interface DiskFile {
  /** Returns the current size of the file in bytes. */
  size(): number;
  /** Returns `length` bytes from `offset` on, or fewer at the end of the file. */
  read(offset: number, length: number): Bytes;
  /** Writes all bytes at the offset. They are durable only after `sync`. */
  write(offset: number, bytes: Bytes): void;
  sync(): void;
  /**
   * Syncs without blocking the event loop. All bytes that were written before the call are durable when `done` runs
   * without an error. `done` never runs before this method returns.
   */
  beginSync(done: (error?: Error) => void): void;
  /**
   * Writes all bytes at the offset, without blocking the event loop. They are durable when `done` runs without an
   * error. The caller must not change `bytes` before `done` runs. `done` never runs before this method returns.
   */
  writeDurably(offset: number, bytes: Bytes, done: (error?: Error) => void): void;
  /** Closes the file. If a write or a sync is in progress, the file stays open until that has ended. */
  close(): void;
}

export interface DiskLock {
  release(): void;
}

/** The names of the directories in which backups wait begin with this; see spool-directory.ts. */
export const spoolPrefix = "kvraft-spool-";
