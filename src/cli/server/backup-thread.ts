/**
 * Writes the backup file for a download in a worker thread. On the main thread, SQLite's writes and syncs would block
 * the server, and a blocked leader could lose its leadership. The worker asks the main thread for the snapshot of the
 * database, one chunk at a time.
 */
import { on, once } from "node:events";
import { rmSync } from "node:fs";
import { mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { parentPort, Worker, workerData } from "node:worker_threads";
import type { SnapshotSource } from "../../backup/save.ts";
import { KVError } from "../../client/kv-error.ts";
import { freeDiskBytes } from "../../env/process-usage.ts";
import { workerProgram } from "../../env/real-env.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import type { BackupFile } from "../../port/backup-file.ts";
import { programVersion } from "../version.ts";

type Start = Pick<SnapshotSource, "clusterId" | "index" | "term" | "bytes"> & { readonly path: string };
/**
 * A message to the worker thread. It holds the next `chunk` of the snapshot, or `rowCount` after the last chunk. A message
 * with neither field tells the thread to abort the backup.
 */
type ToThread = { readonly chunk?: Bytes; readonly rowCount?: number | undefined };
type FromThread = "next" | "done" | { readonly problem: string };

/**
 * Writes a backup to a temporary file, and returns the open file. The file is already unlinked, so closing it frees its
 * space. Rejects with a KvraftError or KVError.
 */
export async function saveInThread(source: SnapshotSource, signal: AbortSignal): Promise<BackupFile> {
  let folder: string | undefined;
  // Remove the temporary folder when the process exits. A stopping server does not wait for the backup thread. Without this
  // handler, the folder would be left behind with a copy of the data in it.
  const removeAtExit = () => {
    try {
      if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
    } catch {
      // Ignore the error, so that it does not change the server's exit status.
    }
  };
  process.once("exit", removeAtExit);
  try {
    folder = await mkdtemp(`${tmpdir()}/kvraft-backup-`);
    await feedThread(`${folder}/backup`, source, signal);
    const file = await open(`${folder}/backup`);
    const { size } = await file.stat();
    const chunks = file.createReadStream();
    return { bytes: size, chunks, close: () => chunks.destroy() };
  } catch (cause) {
    if (cause instanceof KVError) throw cause;
    const advice = 'give the server another TMPDIR, or use "kvraft snapshot save"';
    throw new KvraftError("IO_ERROR", `Cannot prepare the backup: ${messageOf(cause)}; ${advice}`, { cause });
  } finally {
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
    process.off("exit", removeAtExit);
  }
}

async function feedThread(path: string, source: SnapshotSource, signal: AbortSignal): Promise<void> {
  const { clusterId, index, term, bytes } = source;
  const thread = new Worker(workerProgram, {
    workerData: { path, clusterId, index, term, bytes } satisfies Start,
  });
  const exited = once(thread, "exit").catch(() => {});
  const send = (message: ToThread) => thread.postMessage(message);
  const chunks = source[Symbol.asyncIterator]();
  try {
    for await (const [message] of on(thread, "message") as AsyncIterable<[FromThread]>) {
      if (message === "done") return;
      if (message !== "next") throw new Error(message.problem);
      signal.throwIfAborted();
      const { done, value } = await chunks.next();
      send(done ? { rowCount: source.rowCount } : { chunk: new Uint8Array(value) });
    }
  } finally {
    send({});
    await exited;
  }
}

/**
 * Returns a function that throws if more bytes would leave less than half of the space that `folder` has free now. The data
 * folder may be on the same disk, and a server stops when it cannot write its log.
 */
function roomCheckOf(folder: string): (moreBytes: number) => void {
  const freeBytes = () => freeDiskBytes(folder) ?? Number.POSITIVE_INFINITY;
  const bytesAtStart = freeBytes();
  let takenBytes = 0;
  return (moreBytes) => {
    // The disk does not show the bytes that are still in SQLite's cache, and the sum does not show other writers.
    takenBytes += moreBytes;
    if (Math.min(bytesAtStart - takenBytes, freeBytes() - moreBytes) >= bytesAtStart / 2) return;
    throw new Error(
      `it needs more than half of the ${bytesAtStart} bytes that are free in ${JSON.stringify(tmpdir())}`,
    );
  };
}

/** The worker thread's entry point: requests snapshot chunks from the main thread, and writes them to the backup file. */
export async function serveBackupThread(): Promise<void> {
  const { saveSnapshot } = await import("../../backup/save.ts");
  const { path, ...head } = workerData as Start;
  const send = (message: FromThread) => parentPort!.postMessage(message);
  const checkRoom = roomCheckOf(dirname(path));
  const source = {
    ...head,
    rowCount: undefined as number | undefined,
    async *[Symbol.asyncIterator]() {
      for (;;) {
        send("next");
        const [{ chunk, rowCount }] = (await once(parentPort!, "message")) as [ToThread];
        source.rowCount = rowCount;
        if (chunk === undefined) return;
        checkRoom(chunk.length);
        yield chunk;
      }
    },
  };
  try {
    const options = { createdAt: new Date().toISOString(), version: programVersion(), progress: () => {} };
    await saveSnapshot(path, async () => source, options);
    send("done");
  } catch (error) {
    send({ problem: messageOf(error) });
  }
}
