import { closeSync, read, readSync } from "node:fs";
import { availableParallelism } from "node:os";
import type { Bytes } from "../../lib/bytes.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { cachedRead } from "./cached-read.ts";
import { type ColdReads, sqlitePageBytes } from "./tables.ts";

/** The system calls that read a file. They return the number of bytes read. */
export interface FileCalls {
  read(descriptor: number, bytes: Bytes, position: number): number;
  /** Reads only what the system has in memory. Returns -1 if that is nothing, or if it cannot tell. */
  readCached(descriptor: number, bytes: Bytes, position: number): number;
  /** Reads on another thread. A failure gives 0. */
  readLater(descriptor: number, bytes: Bytes, position: number, done: (count: number) => void): void;
}

export const systemCalls: FileCalls = {
  read: (descriptor, bytes, position) => readSync(descriptor, bytes, 0, bytes.length, position),
  readCached: cachedRead,
  readLater: (descriptor, bytes, position, done) =>
    read(descriptor, bytes, 0, bytes.length, position, (error, count) => done(error === null ? count : 0)),
};

/** An open file, with the pages of it that were fetched a moment ago. */
export class PagedFile {
  readonly descriptor: number;
  /** By their number from 0. "failed" makes the next read go to the file, which then reports the error. */
  readonly fetched = new Map<number, Bytes | "failed">();
  /** The fetches that wait or run, by their first page. */
  readonly fetches = new Map<number, Fetch>();
  /** Whether `readCached` works on its file system; undefined until that is tried. */
  tellsCached: boolean | undefined;
  isClosed = false;

  constructor(descriptor: number) {
    this.descriptor = descriptor;
  }

  /** The descriptor stays open for fetches, because its number might be given to another file. */
  close(): void {
    this.isClosed = true;
    if (this.fetches.size === 0) closeSync(this.descriptor);
  }
}

interface Fetch {
  readonly file: PagedFile;
  readonly first: number;
  readonly count: number;
  readonly cold: ColdRead;
}

/** The fetched pages are kept until this many newer ones have come, or none for `keptMs`. */
const keptPagesMax = (32 * 1024 * 1024) / sqlitePageBytes;
const keptMs = 2000;
/** `#takeArrived` copies at most this many pages from the page cache at once, which takes about half a ms. */
const arrivedPagesMax = 128;
/** A read from memory takes microseconds. One that takes longer than this has waited for a disk, or was preempted. */
const slowMs = 1;
/** After two slow reads in a row, no file is read on this thread for this long. */
const waryMs = 250;

/**
 * Reads pages of files. While `mayWait` is false, pages that are not in memory are fetched on another thread. Linux tells
 * which these are. Elsewhere, and on file systems that do not tell, the time of the last reads decides.
 */
export class PageReads implements ColdReads {
  mayWait = true;
  readonly #calls: FileCalls;
  /** The writes of the log use the same pool of threads, which has one for each processor. */
  readonly #runningMax = Math.max(1, Math.min(16, availableParallelism() - 1));
  #running = 0;
  readonly #waiting: Fetch[] = [];
  readonly #kept: Fetch[] = [];
  #keptPages = 0;
  #forgetting: ReturnType<typeof setTimeout> | undefined;
  #wasSlow = false;
  #waryUntilMs = 0;

  constructor(calls: FileCalls = systemCalls) {
    this.#calls = calls;
  }

  /**
   * Fills `bytes` from the page `first` on, and returns the number of bytes read. If they must be fetched, `wanted` pages
   * are: the caller will ask for these next.
   */
  read(file: PagedFile, bytes: Bytes, first: number, wanted: number): number {
    const fetched = file.fetched.size === 0 ? "missing" : copyFetched(file, bytes, first);
    if (fetched === "copied") return bytes.length;
    const position = first * sqlitePageBytes;
    if (this.mayWait || fetched === "failed") return this.#calls.read(file.descriptor, bytes, position);
    const beganMs = performance.now();
    if (beganMs >= this.#waryUntilMs) {
      // The first page was read when the file was opened. If it has left the memory since, the time decides for this file.
      file.tellsCached ??= this.#calls.readCached(file.descriptor, new Uint8Array(sqlitePageBytes), 0) > 0;
      const count = file.tellsCached
        ? this.#calls.readCached(file.descriptor, bytes, position)
        : this.#calls.read(file.descriptor, bytes, position);
      const endedMs = performance.now();
      const isSlow = endedMs - beganMs > slowMs;
      if (isSlow && this.#wasSlow) this.#waryUntilMs = endedMs + waryMs;
      this.#wasSlow = isSlow;
      if (count === bytes.length || !file.tellsCached) return count;
    }
    throw this.#fetch(file, first, wanted);
  }

  #fetch(file: PagedFile, first: number, count: number): ColdRead {
    const known = file.fetches.get(first);
    if (known !== undefined) return known.cold;
    const fetch = { file, first, count, cold: new ColdRead(count * sqlitePageBytes) };
    file.fetches.set(first, fetch);
    this.#waiting.push(fetch);
    this.#startNext();
    return fetch.cold;
  }

  #startNext(): void {
    if (this.#running >= this.#runningMax || this.#waiting.length === 0) return;
    const at = Math.max(
      0,
      this.#waiting.findIndex(({ cold }) => cold.isUrgent),
    );
    const fetch = this.#waiting.splice(at, 1)[0]!;
    const bytes = new Uint8Array(fetch.count * sqlitePageBytes);
    this.#running++;
    this.#calls.readLater(fetch.file.descriptor, bytes, fetch.first * sqlitePageBytes, (count) => {
      this.#running--;
      this.#keep(fetch, bytes, count);
      this.#takeArrived();
      this.#startNext();
      fetch.cold.fetched();
    });
  }

  /** A failed `readCached` has made Linux begin to read. So waiting pages have often come, and need no other thread. */
  #takeArrived(): void {
    for (
      let pages = 0;
      this.#waiting[0]?.file.tellsCached === true && performance.now() >= this.#waryUntilMs;
    ) {
      const { file, first, count, cold } = this.#waiting[0];
      pages += count;
      if (pages > arrivedPagesMax) return;
      const bytes = new Uint8Array(count * sqlitePageBytes);
      if (this.#calls.readCached(file.descriptor, bytes, first * sqlitePageBytes) < bytes.length) return;
      this.#keep(this.#waiting.shift()!, bytes, bytes.length);
      cold.fetched();
    }
  }

  #keep(fetch: Fetch, bytes: Bytes, readBytes: number): void {
    const { file, first, count } = fetch;
    file.fetches.delete(first);
    if (file.isClosed) return file.close();
    while (this.#kept.length > 0 && this.#keptPages + count > keptPagesMax) this.#forgetOldest();
    for (let at = 0, end = sqlitePageBytes; at < count; at++, end += sqlitePageBytes)
      file.fetched.set(first + at, end <= readBytes ? bytes.subarray(end - sqlitePageBytes, end) : "failed");
    this.#kept.push(fetch);
    this.#keptPages += count;
    clearTimeout(this.#forgetting);
    this.#forgetting = setTimeout(() => {
      while (this.#kept.length > 0) this.#forgetOldest();
    }, keptMs).unref();
  }

  #forgetOldest(): void {
    const { file, first, count } = this.#kept.shift()!;
    for (let at = 0; at < count; at++) file.fetched.delete(first + at);
    this.#keptPages -= count;
  }
}

function copyFetched({ fetched }: PagedFile, bytes: Bytes, first: number): "copied" | "missing" | "failed" {
  for (let at = 0; at * sqlitePageBytes < bytes.length; at++) {
    const page = fetched.get(first + at) ?? "missing";
    if (typeof page === "string") return page;
    bytes.set(page, at * sqlitePageBytes);
  }
  return "copied";
}
