import type { Disk } from "../env/disk.ts";
import type { LoggedWrite } from "../leveldb/repair/rebuild.ts";
import type { LostWrites } from "../leveldb/repair/repair-report.ts";
import type { OwnerLog } from "../leveldb/repair/repair-store.ts";
import { WriteBatch } from "../leveldb/write-batch.ts";
import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import { logFilesIn } from "./log-record.ts";
import { readLog } from "./read-log.ts";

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

  /** Yields one record for each sequence number, in order. A record without a batch only proves that the write existed. */
  *#records(after: number): Iterable<{ sequence: number; batch: WriteBatch | undefined }> {
    const { payloads } = readLog(this.#disk, logFilesIn(this.#disk, this.#folder), after);
    for (const [sequence, payload] of [...payloads].sort(([one], [other]) => one - other))
      yield { sequence, batch: batchOf(payload) };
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
