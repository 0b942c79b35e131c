import type { Disk } from "../../env/disk/disk.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { readAroundBadSectors } from "../repair/bad-sectors.ts";
import type { LoggedWrite } from "../repair/rebuild.ts";
import type { LostWrites } from "../repair/repair-report.ts";
import type { OwnerLog } from "../repair/repair-store.ts";
import { WriteBatch } from "../write-batch.ts";
import { logFilesIn } from "./log-record.ts";
import { readLog } from "./read-log.ts";

/** Reads the write-ahead log for `repair`. Unlike normal recovery, it continues past missing or corrupt writes. */
export class CorruptLog implements OwnerLog {
  readonly #disk: Disk;
  readonly #directory: string;
  #content: { readonly payloads: [number, Bytes][]; readonly unreadable: string[] } | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  names(): string[] {
    return logFilesIn(this.#disk, this.#directory).map(({ path }) => path.slice(this.#directory.length + 1));
  }

  unreadableNames(): string[] {
    return this.#read().unreadable;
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

  /**
   * Yields the log records with sequence numbers above `after`, in order. `batch` is undefined for a write that is known
   * to have existed, but whose content is lost.
   */
  *#records(after: number): Iterable<{ sequence: number; batch: WriteBatch | undefined }> {
    for (const [sequence, payload] of this.#read().payloads)
      if (sequence > after) yield { sequence, batch: batchOf(payload) };
  }

  /**
   * Reads the log files once and caches the result. A failing disk may return less on a second read, and the repair
   * report would then not match what was recovered.
   */
  #read() {
    if (this.#content !== undefined) return this.#content;
    const unreadable: string[] = [];
    const read = (path: string): Bytes => {
      const { bytes, isComplete } = readAroundBadSectors(this.#disk, path);
      if (!isComplete) unreadable.push(path.slice(this.#directory.length + 1));
      return bytes;
    };
    const { payloads } = readLog({ read }, logFilesIn(this.#disk, this.#directory), 0);
    this.#content = { payloads: [...payloads].sort(([one], [other]) => one - other), unreadable };
    return this.#content;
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
