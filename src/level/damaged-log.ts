import type { Disk } from "../env/disk.ts";
import type { LoggedWrite } from "../leveldb/repair/rebuild.ts";
import type { LostWrites } from "../leveldb/repair/repair-report.ts";
import type { OwnerLog } from "../leveldb/repair/repair-store.ts";
import { WriteBatch } from "../leveldb/write-batch.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { logFilesIn, recordsOf } from "./log-record.ts";

/** Reads the log for a repair. An open stops at the first missing write, and this reader goes on behind it. */
export class DamagedLog implements OwnerLog {
  readonly #disk: Disk;
  readonly #folder: string;

  constructor(disk: Disk, folder: string) {
    this.#disk = disk;
    this.#folder = folder;
  }

  names(): string[] {
    return logFilesIn(this.#disk, this.#folder).map(({ path }) => path.slice(this.#folder.length + 1));
  }

  lostWrites(after: number): LostWrites[] {
    const lost: LostWrites[] = [];
    let known = after;
    for (const { sequence, batch } of this.#records(after)) {
      const last = batch === undefined ? sequence : sequence - 1;
      if (last > known) lost.push({ first: known + 1, last });
      known = sequence;
    }
    return lost;
  }

  *writes(after: number): Iterable<LoggedWrite> {
    for (const { sequence, batch } of this.#records(after))
      if (batch !== undefined) yield { sequence, batch };
  }

  /** Yields the first record of each sequence number. A record without a batch only proves that the write existed. */
  *#records(after: number): Iterable<{ sequence: number; batch: WriteBatch | undefined }> {
    let known = after;
    for (const file of logFilesIn(this.#disk, this.#folder))
      for (const { sequence, payload } of recordsOf(this.#disk.read(file.path) ?? emptyBytes, file)) {
        if (sequence <= known) continue;
        known = sequence;
        yield { sequence, batch: batchOf(payload) };
      }
  }
}

function batchOf(payload: Bytes): WriteBatch | undefined {
  try {
    return payload.length === 0 ? undefined : WriteBatch.decode(payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
