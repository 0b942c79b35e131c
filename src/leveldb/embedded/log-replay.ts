import type { Disk } from "../../env/disk/disk.ts";
import type { EmbeddedEnv } from "../../env/embedded-env.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { corruption } from "../corruption.ts";
import type { Applied } from "../manifest.ts";
import type { StoreOptions } from "../options.ts";
import type { Store } from "../store.ts";
import { WriteBatch } from "../write-batch.ts";
import { type LogFile, logFilesIn } from "./log-record.ts";
import { readLog } from "./read-log.ts";
import { WriteAheadLog } from "./write-ahead-log.ts";

/**
 * Returns the log position to record with a flush. The store expects a Raft index and term. An embedded database has
 * neither, so it uses its last sequence number and term 0.
 */
export function appliedOf(store: Store): Applied {
  return { index: store.sequence, term: 0 };
}

/**
 * If the write-ahead log has more bytes than this, `open` and `close` flush its writes to table files. A smaller log is not
 * worth the time that it takes to start the worker thread for a flush. `open` copies such a log's writes into a new log file
 * instead.
 */
export const smallLogBytesMax = 256 * 1024;

/**
 * A validated write-ahead log. `bytes` is the total size of `files`. `writes` are the logged writes that the store has not
 * flushed yet. Their sequence numbers are consecutive.
 */
export interface CheckedLog {
  readonly files: readonly LogFile[];
  readonly bytes: number;
  readonly writes: readonly Bytes[];
}

/**
 * Reads the writes that follow the sequence number `flushed` from the write-ahead log, and stops at the first missing write.
 * Changes no file.
 *
 * After a power cut, it is normal that an unsynced write is missing. All later writes are then dropped. Throws CORRUPTION if
 * the missing write was synced, or if `paranoidChecks` is set and later writes exist.
 */
export function readCheckedLog(
  disk: Disk,
  directory: string,
  flushed: number,
  options: StoreOptions,
): CheckedLog {
  const files = logFilesIn(disk, directory);
  return decoding(files, () => {
    const { payloads, synced, bytes } = readLog(disk, files, flushed);
    const writes: Bytes[] = [];
    let next = flushed + 1;
    while (payloads.get(next)?.length) writes.push(payloads.get(next++)!);
    if (synced >= next) throw new DecodeError(`write ${next} was synced, and is now corrupt or missing`);
    const last = [...payloads.keys()].reduce((a, b) => Math.max(a, b), next);
    if (last > next) {
      if (options.paranoidChecks === true)
        throw new DecodeError(
          `write ${next} is corrupt or missing, and later writes exist (paranoidChecks is true)`,
        );
      options.report?.(
        `Dropped the unsynced writes ${next} to ${last} of "${directory}": the log has lost the first of them`,
      );
    }
    return { files, bytes, writes };
  });
}

/**
 * Replays the write-ahead log into a newly opened store. Flushes the replayed writes or copies them to a new log, and then
 * deletes the old log files. Returns the new log.
 */
export function recover(
  env: EmbeddedEnv,
  directory: string,
  store: Store,
  checked: CheckedLog,
): WriteAheadLog {
  const { files } = checked;
  const unflushed = decoding(files, () => replay(checked, store));
  const log = new WriteAheadLog(env, directory, store.sequence - unflushed.length);
  try {
    copyInto(log, unflushed);
    if (files.length > 0) removeLog(env.disk, directory, files);
  } catch (error) {
    log.close();
    throw error;
  }
  return log;
}

/** Appends the payloads to a new log and syncs it. On failure, deletes that log, so that failed opens leave no files. */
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
 * Deletes the log files, and syncs the directory so that they cannot reappear after a crash. This matters because the files
 * may hold writes that recovery has dropped, and new writes will reuse the sequence numbers of those writes.
 */
export function removeLog(
  disk: Disk,
  directory: string,
  files: readonly LogFile[] = logFilesIn(disk, directory),
): void {
  for (const { path } of files.toReversed()) disk.remove(path);
  disk.syncFolder(directory);
}

/** Applies the recovered writes to the store, and flushes them unless the log is small. Returns the unflushed writes. */
function replay({ writes, bytes }: CheckedLog, store: Store): readonly Bytes[] {
  let needsFlush = bytes > smallLogBytesMax;
  for (const payload of writes) {
    if (store.isFull) store.flush(appliedOf(store));
    store.write(WriteBatch.decode(payload));
    needsFlush ||= store.isFull;
  }
  if (!needsFlush) return writes;
  store.flush(appliedOf(store));
  return [];
}

/** Calls `read`, and turns its DecodeError into a CORRUPTION error that names the files. */
function decoding<Result>(files: readonly LogFile[], read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw corruption(`read the log ${files.map(({ path }) => `"${path}"`).join(", ")}`, error.message, error);
  }
}
