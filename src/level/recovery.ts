import type { Disk } from "../env/disk.ts";
import type { EmbeddedEnv } from "../env/embedded-env.ts";
import { corruption } from "../leveldb/corruption.ts";
import type { LevelDB as Store } from "../leveldb/level-db.ts";
import type { Applied } from "../leveldb/manifest.ts";
import { WriteBatch } from "../leveldb/write-batch.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { type LogFile, logFilesIn, recordsOf } from "./log-record.ts";
import { WriteAheadLog } from "./write-ahead-log.ts";

/** Returns the place in the log that the content of the store corresponds to. This log has no terms. */
export function appliedOf(store: Store): Applied {
  return { index: store.sequence, term: 0 };
}

/** A log of at most this many bytes is copied instead of flushed. That takes less time than the start of the worker. */
export const smallLogBytesMax = 256 * 1024;

/**
 * Applies the log to a store that was just opened, makes the result durable in new files, and returns the log for the next
 * writes. Stops at the first write that is missing, so a crash loses only the last writes. Throws CORRUPTION, and keeps the
 * log, if a later record proves that the missing write was durable.
 */
export function recover(env: EmbeddedEnv, folder: string, store: Store): WriteAheadLog {
  const files = logFilesIn(env.disk, folder);
  let unflushed: Bytes[] = [];
  let logBytes = 0;
  for (const file of files) {
    const content = env.disk.read(file.path) ?? emptyBytes;
    unflushed = unflushed.concat(replay(content, file, store));
    logBytes += content.length;
    if (logBytes <= smallLogBytesMax && !store.isFull) continue;
    store.flush(appliedOf(store));
    unflushed = [];
  }
  const log = new WriteAheadLog(env, folder, store.sequence - unflushed.length);
  try {
    copyInto(log, unflushed);
    if (files.length > 0) removeLog(env.disk, folder, files);
  } catch (error) {
    log.close();
    throw error;
  }
  return log;
}

/** Writes the payloads durably. Removes the copy if that fails, so that attempts on a full disk leave no files. */
function copyInto(log: WriteAheadLog, payloads: readonly Bytes[]): void {
  try {
    for (const payload of payloads) log.append(payload);
    log.sync();
    log.noteSynced();
  } catch (error) {
    log.endFile();
    log.dropUpTo(Infinity);
    throw error;
  }
}

/**
 * Removes the log durably. Its files may contain writes behind a gap. New writes get the same numbers, so these files
 * must never come back.
 */
export function removeLog(disk: Disk, folder: string, files = logFilesIn(disk, folder)): void {
  for (const { path } of files.toReversed()) disk.remove(path);
  disk.syncFolder(folder);
}

/** Returns the payloads that it has applied. */
function replay(content: Bytes, file: LogFile, store: Store): Bytes[] {
  const applied: Bytes[] = [];
  try {
    for (const { sequence, synced, payload } of recordsOf(content, file)) {
      const next = store.sequence + 1;
      if (synced >= next) throw new DecodeError(`write ${next} was synced, and is now damaged or missing`);
      if (sequence !== next) continue;
      store.write(WriteBatch.decode(payload), sequence);
      applied.push(payload);
    }
    return applied;
  } catch (error) {
    throw error instanceof DecodeError
      ? corruption(`read the log "${file.path}"`, error.message, error)
      : error;
  }
}
