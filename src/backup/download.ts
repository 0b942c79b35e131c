/**
 * Writes the backup file for a download in a worker thread. On the main thread, SQLite's writes and syncs would block the
 * server, and a blocked leader could lose its leadership.
 */

import { type SpooledFile, spool } from "../env/spool.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import type { SnapshotSource } from "./save.ts";

export type DownloadHead = Pick<SnapshotSource, "clusterId" | "index" | "term" | "bytes"> & {
  readonly version: string;
  readonly format: "kvraft" | "etcd";
};

/** Writes a backup to a temporary file. Rejects with a KvraftError or KVError. */
export async function saveInThread(
  source: SnapshotSource,
  { dataDir, build: { version } }: { readonly dataDir: string; readonly build: { readonly version: string } },
  signal: AbortSignal,
  format: DownloadHead["format"] = "kvraft",
): Promise<SpooledFile> {
  const { clusterId, index, term, bytes } = source;
  try {
    return await spool(
      { dataDir, bytes },
      { clusterId, index, term, bytes, version, format } satisfies DownloadHead,
      source,
      signal,
    );
  } catch (cause) {
    // A failed call of the source has its own advice.
    if (cause instanceof Error && ("outcome" in cause || "status" in cause)) throw cause;
    if (cause instanceof KvraftError && cause.code === "FORMAT") throw cause;
    const advice =
      'free space in the data directory or the TMPDIR of the server, or use "kvraft snapshot save"';
    throw new KvraftError("IO_ERROR", `Cannot prepare the backup: ${messageOf(cause)}; ${advice}`, { cause });
  }
}
