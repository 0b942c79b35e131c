import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";

/** A place that keeps whole files by name: a folder, or a prefix of an S3 bucket. Its methods reject with KvraftErrors. */
export interface BackupStorage {
  /** The folder, if the files can be opened where they are. */
  readonly folder: string | undefined;
  /** Returns the path or the `s3://` address of a file. */
  addressOf(name: string): string;
  /** Lists the files whose names begin with `prefix`. Those of subfolders are left out. */
  list(prefix?: string): Promise<StoredFile[]>;
  has(name: string): Promise<boolean>;
  /**
   * Stores the local file `path` durably. The name appears only when the file is whole. If the storage is a folder, `path`
   * must be in it.
   */
  put(path: string, name: string): Promise<void>;
  /** Calls `use` with the path of the file, or of a temporary copy. */
  withFile<T>(name: string, use: (path: string) => Promise<T>): Promise<T>;
  /** Like `put`, for a small file whose name follows from its content. So it may replace a file, and reads nothing back. */
  write(name: string, content: Bytes): Promise<void>;
  /** Returns the content of a small file, or undefined if there is none. */
  read(name: string): Promise<Bytes | undefined>;
  remove(name: string): Promise<void>;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

/** Hears that a transfer has moved on. */
export type Moved = (progress: { readonly done: number; readonly total: number }) => void;

/** Rejects with EXISTS if the name is taken. */
export async function checkFree(storage: BackupStorage, name: string): Promise<void> {
  if (!(await storage.has(name))) return;
  throw new KvraftError(
    "EXISTS",
    `Cannot write the backup "${storage.addressOf(name)}": it exists, and no backup is ever overwritten; ` +
      "choose another name",
  );
}
