import type { Disk } from "../env/disk.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { type LogFile, recordsOf } from "./log-record.ts";

export interface LogContent {
  /** The payloads by their sequence numbers, in any order. An empty payload only proves that the write existed. */
  readonly payloads: Map<number, Bytes>;
  /** The log says that all writes up to this number were durable. */
  readonly synced: number;
  /** The size of all files. */
  readonly bytes: number;
}

/**
 * Reads all writes after a sequence number, also those behind a gap. A crash during an open can leave two copies of a log,
 * and each copy may lack other writes. Throws as `recordsOf` does.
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
