import type { Disk } from "../../env/disk/disk.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { type LogFile, logRecordsOf } from "./log-record.ts";

export interface LogContent {
  /**
   * Maps the sequence number of each write to its encoded batch, in no particular order. An empty value means that the write
   * itself is missing from the log: only a sync marker (an empty record) with this sequence number was found.
   */
  readonly payloads: Map<number, Bytes>;
  /** The highest sequence number up to which the log was synced, according to the `synced` fields of its records. */
  readonly synced: number;
  /** The total size of the log files. */
  readonly bytes: number;
}

/**
 * Reads from the log files all writes with a sequence number above `after`. Does not stop at a gap in the numbers.
 *
 * Recovery copies the log, so after a crash a write may be in two files. The result has that write only once.
 *
 * Throws FORMAT for a record of an unknown format, and DecodeError for a record header with a number out of range.
 */
export function readLog(disk: Pick<Disk, "read">, files: readonly LogFile[], after: number): LogContent {
  const log = { payloads: new Map<number, Bytes>(), synced: 0, bytes: 0 };
  for (const file of files) {
    const content = disk.read(file.path) ?? emptyBytes;
    log.bytes += content.length;
    for (const { sequence, synced, payload } of logRecordsOf(content, file)) {
      log.synced = Math.max(log.synced, synced);
      if (sequence > after && !log.payloads.get(sequence)?.length) log.payloads.set(sequence, payload);
    }
  }
  return log;
}
