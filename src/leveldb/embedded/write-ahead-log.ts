import type { DiskFile } from "../../env/disk/disk.ts";
import type { EmbeddedEnv } from "../../env/embedded-env.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { type LogFile, logFileOf, writeRecord } from "./log-record.ts";

/** A write buffer of more than this many bytes is not reused. This frees the memory of a huge batch. */
export const keptBufferBytesMax = 4 * 1024 * 1024;

interface OpenLogFile extends LogFile {
  readonly file: DiskFile;
  bytes: number;
  lastSequence: number;
}

/**
 * Appends writes to the log. There is one file for each memtable that is not flushed yet. After any call has failed, the
 * content of the files is unknown, and the owner may only call `close`.
 */
export class WriteAheadLog {
  readonly #env: EmbeddedEnv;
  readonly #directory: string;
  /** The open log files, oldest first. */
  readonly #files: OpenLogFile[] = [];
  /** The file to which the next record is appended. Undefined if the next record will start a new file. */
  #current: OpenLogFile | undefined;
  #writer = new ByteWriter();
  #sequence: number;
  #synced: number;
  #areNamesSynced = true;

  /** Starts an empty log whose first write is `sequence + 1`. All earlier writes must already be durable in the store. */
  constructor(env: EmbeddedEnv, directory: string, sequence: number) {
    this.#env = env;
    this.#directory = directory;
    this.#sequence = sequence;
    this.#synced = sequence;
  }

  /** The total size of the log files. */
  get bytes(): number {
    return this.#files.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Appends the next write. When the call returns, the write survives a crash of the process, but not a power cut. */
  append(payload: Bytes): void {
    this.#sequence++;
    this.#current ??= this.#create();
    this.#write(this.#current, payload);
  }

  /** Makes all writes so far durable. */
  sync(): void {
    for (const { file } of this.#prepareSync()) file.sync();
    this.#synced = this.#sequence;
  }

  /**
   * Like `sync`, but does not block while the files are synced. Calls `done` once, and never before the method has
   * returned.
   */
  beginSync(done: (error?: Error) => void): void {
    const sequence = this.#sequence;
    const files = this.#prepareSync();
    if (files.length === 0) return this.#env.clock.soon(done);
    let remaining = files.length;
    let failure: Error | undefined;
    const ended = (error?: Error): void => {
      failure ??= error;
      if (--remaining > 0) return;
      if (failure === undefined) this.#synced = Math.max(this.#synced, sequence);
      done(failure);
    };
    for (const { file } of files) file.beginSync(ended);
  }

  /**
   * Appends a sync marker: a record without a payload that only says how far the log is synced. With the marker, recovery
   * can tell that the last writes were synced, and reports any corruption in them. Without it, recovery could mistake that
   * corruption for an append that a crash interrupted, and would silently drop those writes.
   */
  noteSynced(): void {
    const newest = this.#files.at(-1);
    if (newest !== undefined) this.#write(newest, emptyBytes);
  }

  /** Rotates the log: the next write starts a new file. */
  endFile(): void {
    this.#current = undefined;
  }

  /**
   * Deletes the finished log files that hold no write after `sequence`. The store must have flushed all writes up to
   * `sequence`. The deletions need no sync: if a file reappears after a crash, recovery skips its writes.
   */
  dropUpTo(sequence: number): void {
    while (this.#files[0] !== this.#current && this.#files[0]!.lastSequence <= sequence) {
      const { file, path } = this.#files.shift()!;
      file.close();
      this.#env.disk.remove(path);
    }
  }

  close(): void {
    for (const { file } of this.#files.splice(0)) file.close();
    this.#current = undefined;
  }

  /**
   * Syncs the directory if a log file was created, and returns all files with unsynced writes. Syncing only the newest file
   * is not enough: if an older write is lost, recovery drops all writes after it.
   */
  #prepareSync(): OpenLogFile[] {
    if (!this.#areNamesSynced) this.#env.disk.syncFolder(this.#directory);
    this.#areNamesSynced = true;
    return this.#files.filter(({ lastSequence }) => lastSequence > this.#synced);
  }

  #create(): OpenLogFile {
    const { path, salt } = logFileOf(this.#directory, this.#sequence, this.#env.random32());
    const created = { path, salt, file: this.#env.disk.open(path, "create"), bytes: 0, lastSequence: 0 };
    this.#areNamesSynced = false;
    this.#files.push(created);
    return created;
  }

  #write(target: OpenLogFile, payload: Bytes): void {
    const writer = this.#writer;
    writer.clear();
    writeRecord(writer, { sequence: this.#sequence, synced: this.#synced, payload }, target.salt);
    target.file.write(target.bytes, writer.view());
    target.bytes += writer.length;
    target.lastSequence = this.#sequence;
    if (writer.capacity > keptBufferBytesMax) this.#writer = new ByteWriter();
  }
}
