/**
 * Writes the backup file for a download in a worker thread. On the main thread, SQLite's writes and syncs would block the
 * server, and a blocked leader could lose its leadership.
 */

import { type SpooledFile, serveSpool, spool } from "../env/spool.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import type { SnapshotSource } from "./save.ts";

type Head = Pick<SnapshotSource, "clusterId" | "index" | "term" | "bytes"> & { readonly version: string };

/** Writes a backup to a temporary file. `version` is that of the program. Rejects with a KvraftError or KVError. */
export async function saveInThread(
  source: SnapshotSource,
  version: string,
  signal: AbortSignal,
): Promise<SpooledFile> {
  const { clusterId, index, term, bytes } = source;
  try {
    return await spool("backup", { clusterId, index, term, bytes, version } satisfies Head, source, signal);
  } catch (cause) {
    // A failed call of the source has its own advice.
    if (cause instanceof Error && "outcome" in cause) throw cause;
    const advice = 'give the server another TMPDIR, or use "kvraft snapshot save"';
    throw new KvraftError("IO_ERROR", `Cannot prepare the backup: ${messageOf(cause)}; ${advice}`, { cause });
  }
}

/** The entry point of the thread. */
export async function serveBackupThread(): Promise<void> {
  const { saveSnapshot } = await import("./save.ts");
  await serveSpool<Head>(async (path, { version, ...head }, rows) => {
    const options = { createdAt: new Date().toISOString(), version, progress: () => {} };
    await saveSnapshot(path, async () => Object.assign(rows, head), options);
  });
}
