import type { Disk } from "../env/disk.ts";
import { corruption } from "../leveldb/corruption.ts";
import type { LevelDB as Store } from "../leveldb/level-db.ts";
import type { Applied } from "../leveldb/manifest.ts";
import { WriteBatch } from "../leveldb/write-batch.ts";
import { emptyBytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { type LogFile, logFilesIn, recordsOf } from "./log-record.ts";

/** Returns the place in the log that the content of the store corresponds to. This log has no terms. */
export function appliedOf(store: Store): Applied {
  return { index: store.sequence, term: 0 };
}

/**
 * Moves the writes of the log into the files of a store that was just opened, and removes the log. Stops at the first
 * write that is missing, so a crash loses only the last writes. Throws CORRUPTION, and keeps the log, if a later record
 * proves that the missing write was durable.
 */
export function recover(disk: Disk, folder: string, store: Store): void {
  const files = logFilesIn(disk, folder);
  if (files.length === 0) return;
  for (const file of files) {
    // Each file has fitted into one memtable. Several files together may not fit.
    if (store.isFull) store.flush(appliedOf(store));
    replay(disk, file, store);
  }
  store.flush(appliedOf(store));
  removeLog(disk, folder);
}

/**
 * Removes the log durably. Its files may contain writes behind a gap. New writes get the same numbers, so these files
 * must never come back.
 */
export function removeLog(disk: Disk, folder: string): void {
  for (const { path } of logFilesIn(disk, folder).toReversed()) disk.remove(path);
  disk.syncFolder(folder);
}

function replay(disk: Disk, file: LogFile, store: Store): void {
  try {
    for (const { sequence, synced, payload } of recordsOf(disk.read(file.path) ?? emptyBytes, file)) {
      const next = store.sequence + 1;
      if (synced >= next) throw new DecodeError(`write ${next} was synced, and is now damaged or missing`);
      if (sequence === next) store.write(WriteBatch.decode(payload), sequence);
    }
  } catch (error) {
    throw error instanceof DecodeError
      ? corruption(`read the log "${file.path}"`, error.message, error)
      : error;
  }
}
