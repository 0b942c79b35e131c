import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { FileParts, NewFileParts } from "./file-parts.ts";

/**
 * A place that keeps whole files by name: a directory, or a prefix of an S3 bucket. Its methods reject with KvraftErrors.
 */
export interface BackupStorage {
  /** The directory, if the files can be opened where they are. */
  readonly directory: string | undefined;
  /** Returns the path or the `s3://` address of a file. */
  addressOf(name: string): string;
  /**
   * Lists the files whose names begin with `prefix`. Those of subdirectories are left out. `isWanted` gets each name once,
   * in no order, and the files that it refuses take no memory.
   */
  list(prefix?: string, isWanted?: (name: string) => boolean): Promise<StoredFile[]>;
  /** Lists about a thousand of those files, in the order of their names, from the first one behind the name `after`. */
  listPage(prefix: string, after: string): Promise<FilePage>;
  /** Like a listing, it may lag. Only a read shows that a file is gone. */
  has(name: string): Promise<boolean>;
  /**
   * Stores the local file `path` durably, and returns its size in the storage. The name appears only when the file is
   * whole, and never replaces another file. If plain files go into a directory, `path` must be in it.
   */
  put(path: string, name: string): Promise<number>;
  /** Calls `use` with the path of the file, or of a temporary copy. */
  withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T>;
  /** Like `put`, for a file whose name follows from its content. So it may replace a file, and reads nothing back. */
  write(name: string, content: Bytes | NewFileParts): Promise<number>;
  /** Returns the content of a file, or undefined if there is none. A file of more than `wholeBytesMax` comes in parts. */
  read(name: string, wholeBytesMax: number): Promise<Bytes | FileParts | undefined>;
  /** Returns at least the first `bytes` of a file that has so many, or undefined if there is no file. */
  readStart(name: string, bytes: number): Promise<FileStart | undefined>;
  remove(name: string): Promise<void>;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

export interface FilePage {
  readonly files: StoredFile[];
  /** The argument `after` of `listPage` for the next page. Undefined on the last page. */
  readonly next: string | undefined;
}

export interface FileStart {
  readonly bytes: Bytes;
  /** The size of the whole content. */
  readonly total: number;
}

/** The file lies in cold storage, from which only its owner can bring it back. */
export class ArchivedFile extends KvraftError {}

/** The file is encrypted, and none of the keys at hand opens it. */
export class KeyMissing extends KvraftError {}

/** The name of a file ends with this until it is verified. */
export const unverifiedEnding = ".unverified";

/** Hears that a transfer has moved on. */
export type Moved = (progress: { readonly done: number; readonly total: number }) => void;

/** Rejects with EXISTS if the name is taken. */
export async function checkFree(storage: BackupStorage, name: string): Promise<void> {
  if (await storage.has(name)) throw nameTaken(storage.addressOf(name));
}

export function nameTaken(address: string): KvraftError {
  return new KvraftError(
    "EXISTS",
    `Cannot write the backup "${address}": it exists, and no backup is ever overwritten; choose another name`,
  );
}

/** Calls `use` with a temporary copy of a file, and lets its errors name the file itself. */
export function withCopy<T>(path: string, address: string, use: (path: string) => Promise<T>): Promise<T> {
  return use(path).catch((error: unknown) => {
    if (!(error instanceof KvraftError) || !error.message.includes(path)) throw error;
    throw new KvraftError(
      error.code,
      error.message.replaceAll(path, () => address),
    );
  });
}
