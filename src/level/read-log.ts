import type { Disk } from "../env/disk.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { type LogFile, recordsOf } from "./log-record.ts";

export interface LogContent {
  /** The encoded batches by sequence number, unordered. An empty one marks a write that existed, but was not found. */
  readonly payloads: Map<number, Bytes>;
  /** The highest sequence number that any record reports as synced to disk. */
  readonly synced: number;
  /** The total size of the log files. */
  readonly bytes: number;
}

/**
 * Reads all writes with sequence numbers above `after`, even if some in between are missing. Merges duplicates, because a
 * crash during recovery can leave two partial copies of the log. Throws as `recordsOf` does.
 */
export function readLog(disk: Pick<Disk, "read">, files: readonly LogFile[], after: number): LogContent {
  const log = { payloads: new Map<number, Bytes>(), synced: 0, bytes: 0 };
  for (const file of files) {
    const content = disk.read(file.path) ?? emptyBytes;
    log.bytes += content.length;
    for (const { sequence, synced, payload } of recordsOf(content, file)) {
      log.synced = Math.max(log.synced, synced);
      if (sequence > after && !log.payloads.get(sequence)?.length) log.payloads.set(sequence, payload);
    }
  }
  return log;
}
