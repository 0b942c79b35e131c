/** Lets a worker thread make a temporary file from rows, which it asks the main thread for, one chunk at a time. */
import { on, once } from "node:events";
import { rmSync } from "node:fs";
import { mkdtemp, open, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { parentPort, Worker, workerData } from "node:worker_threads";
import type { Bytes } from "../lib/bytes.ts";
import { type ErrorCode, KvraftError, messageOf } from "../lib/error.ts";
import { freeDiskBytes } from "./process-usage.ts";
import { workerProgram } from "./real-env.ts";
import { chooseSpool, type SpoolNeed } from "./spool-directory.ts";

export interface SpooledRows extends AsyncIterable<Bytes> {
  /** The number of rows in all chunks. It is known after the last chunk. */
  readonly rowCount: number | undefined;
}

/** An open file that has no name any more, so that closing it frees its space. */
export interface SpooledFile {
  readonly bytes: number;
  readonly chunks: AsyncIterable<Bytes>;
  readonly warnings: readonly string[];
  close(): void;
}

/** The next `chunk`, or `rowCount` after the last one. A message with neither field tells the thread to give up. */
type ToThread = { readonly chunk?: Bytes; readonly rowCount?: number | undefined };
type FromThread =
  "next" | { readonly warnings: readonly string[] } | { readonly problem: string; readonly code: ErrorCode };

/** Starts a thread, which must call `serveSpool` and gets `head` there. */
export async function spool(
  need: SpoolNeed,
  head: object,
  source: SpooledRows,
  signal: AbortSignal,
): Promise<SpooledFile> {
  let directory: string | undefined;
  // Remove the temporary directory when the process exits. A stopping server does not wait for the thread. Without this
  // handler, the directory would be left behind with a copy of the data in it.
  const removeAtExit = () => {
    try {
      if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
    } catch {
      // Ignore the error, so that it does not change the server's exit status.
    }
  };
  process.once("exit", removeAtExit);
  try {
    const { parent, prefix } = await chooseSpool(need, "download");
    directory = await mkdtemp(`${parent}/${prefix}`);
    const warnings = await feedThread(`${directory}/backup`, head, source, signal);
    const file = await open(`${directory}/backup`);
    const { size } = await file.stat();
    const chunks = file.createReadStream({ highWaterMark: 256 * 1024 });
    return { bytes: size, chunks, warnings, close: () => chunks.destroy() };
  } finally {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
    process.off("exit", removeAtExit);
  }
}

async function feedThread(
  path: string,
  head: object,
  source: SpooledRows,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const thread = new Worker(workerProgram, { workerData: { path, head } });
  const exited = once(thread, "exit").catch(() => {});
  const send = (message: ToThread) =>
    thread.postMessage(message, message.chunk === undefined ? [] : [message.chunk.buffer as ArrayBuffer]);
  const chunks = source[Symbol.asyncIterator]();
  try {
    for await (const [message] of on(thread, "message") as AsyncIterable<[FromThread]>) {
      if (message !== "next") {
        if ("warnings" in message) return message.warnings;
        throw new KvraftError(message.code, message.problem);
      }
      // The runtime delivers a thread's messages without a pause, and the thread answers an empty chunk at once.
      await new Promise(setImmediate);
      signal.throwIfAborted();
      const { done, value } = await chunks.next();
      send(done ? { rowCount: source.rowCount } : { chunk: new Uint8Array(value) });
    }
    throw new Error("its thread has ended");
  } finally {
    send({});
    await exited;
  }
}

/**
 * Returns a function that throws if more bytes would leave less than half of the space that `directory` has free now. The
 * data directory may be on the same disk, and a server stops when it cannot write its log.
 */
export function roomCheckOf(directory: string): (moreBytes: number) => void {
  const freeBytes = () => freeDiskBytes(directory) ?? Number.POSITIVE_INFINITY;
  const bytesAtStart = freeBytes();
  let takenBytes = 0;
  return (moreBytes) => {
    // Check both our own count and the free space: the disk misses SQLite's cached bytes, and the count other writers.
    takenBytes += moreBytes;
    if (Math.min(bytesAtStart - takenBytes, freeBytes() - moreBytes) >= bytesAtStart / 2) return;
    throw new Error(
      `it needs more than half of the ${bytesAtStart} bytes that are free in ${JSON.stringify(directory)}; ` +
        "free some space there",
    );
  };
}

/**
 * Runs in the thread: calls `write`, which must make the file `path`, and returns warnings. After the last row, `proceed`
 * rejects if the file is not wanted any more, or if `moreBytes` have no room.
 */
export async function serveSpool<Head>(
  write: (
    path: string,
    head: Head,
    rows: SpooledRows,
    proceed: (moreBytes: number) => Promise<void>,
  ) => Promise<readonly string[]>,
): Promise<void> {
  const { path, head } = workerData as { readonly path: string; readonly head: Head };
  const send = (message: FromThread) => parentPort!.postMessage(message);
  const checkRoom = roomCheckOf(dirname(dirname(path)));
  const ask = (): Promise<unknown[]> => {
    send("next");
    return once(parentPort!, "message");
  };
  const source = {
    rowCount: undefined as number | undefined,
    async *[Symbol.asyncIterator]() {
      for (let next = ask(); ;) {
        const [{ chunk, rowCount }] = (await next) as [ToThread];
        source.rowCount = rowCount;
        if (chunk === undefined) return;
        // The server reads the next chunk while this one is written.
        next = ask();
        checkRoom(chunk.length);
        yield chunk;
      }
    },
  };
  const proceed = async (moreBytes: number): Promise<void> => {
    checkRoom(moreBytes);
    await source[Symbol.asyncIterator]().next();
    if (source.rowCount === undefined) throw new Error("it was given up");
  };
  try {
    send({ warnings: await write(path, head, source, proceed) });
  } catch (error) {
    send({ problem: messageOf(error), code: error instanceof KvraftError ? error.code : "IO_ERROR" });
  }
}
