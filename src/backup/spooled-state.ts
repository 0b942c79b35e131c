import { BunDisk } from "../env/disk/bun-disk.ts";
import type { DiskFile } from "../env/disk/disk.ts";
import { writingBehind } from "../env/disk/write-behind.ts";
import type { SpooledRows } from "../env/spool.ts";
import { ScratchMap } from "../env/tables/scratch-map.ts";
import type { BackupRow, OtherRow } from "../env/tables/sqlite-backup.ts";
import { leasePrefix, usersPrefix } from "../kv/keys.ts";
import { RowChunk } from "../leveldb/install/row-chunk.ts";
import { type Bytes, copyBytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";
import type { Backup } from "./backup.ts";
import { metaOfState } from "./backup-writer.ts";
import { type LastEvent, LastEventRows } from "./last-events.ts";
import { kindOfRow, type StateRow, userByte } from "./state-row.ts";

/**
 * Takes the rows of a state in the order of their keys, and gives them back in the order of their revisions. The chunks go
 * into a file as they come, and only the places of their rows are sorted.
 */
export class SpooledState implements Disposable {
  #rowCount = 0;
  readonly #opened: DisposableStack;
  readonly #file: DiskFile;
  readonly #output: Pick<DiskFile, "write">;
  /** The length of each row, by its revision and its offset. Leases and users have revision 0. */
  readonly #places: ScratchMap<number>;
  readonly #events = new LastEventRows();
  #meta: Bytes | undefined;
  #keys = 0;
  #bytes = 0;
  #fileBytes = 0;

  /** The caller removes `directory` afterwards. */
  constructor(directory: string) {
    using opened = new DisposableStack();
    this.#file = opened.adopt(new BunDisk().open(`${directory}/rows`, "create"), (file) => file.close());
    this.#output = writingBehind(this.#file);
    this.#places = opened.adopt(new ScratchMap(directory), (places) => places.close());
    this.#opened = opened.move();
  }

  get backup(): Pick<Backup, "level" | "revision" | "clockMs" | "keys" | "bytes"> {
    return { ...metaOfState(this.#meta, this.#keys), keys: this.#keys, bytes: this.#bytes };
  }

  lastEvents(): Iterable<LastEvent> {
    return this.#events.eventsOf(this.backup.revision);
  }

  async fill(source: SpooledRows): Promise<void> {
    for await (const chunk of source) this.#add(chunk);
    // The rows are read again, so a write that has failed in the background must show.
    this.#file.sync();
    if (this.#rowCount !== source.rowCount)
      throw new DecodeError(`the state ends after ${this.#rowCount} rows`);
  }

  *otherRows(): Generator<OtherRow> {
    for (const row of this.#sorted()) {
      if (row.bytes[row.keyStart] === userByte) return;
      const { key, value } = currentRow(row);
      yield { storeKey: key, value };
    }
  }

  *keysByRevision(): Generator<BackupRow> {
    for (const row of this.#sorted()) if (row.bytes[row.keyStart] === userByte) yield currentRow(row, 1);
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }

  #add(chunk: Bytes): void {
    const place = Buffer.alloc(16);
    for (
      let rows = new RowChunk(chunk, false), start = 0;
      rows.isValid;
      start = rows.recordEnd, rows.advance()
    ) {
      const revision = this.#note(currentRow(rows), this.#fileBytes + rows.recordEnd);
      if (revision === undefined) continue;
      // The bytes of positive doubles sort as their values do.
      place.writeDoubleBE(revision);
      place.writeDoubleBE(this.#fileBytes + start, 8);
      this.#places.set(place, rows.recordEnd - start);
    }
    this.#output.write(this.#fileBytes, chunk);
    this.#fileBytes += chunk.length;
  }

  /** Returns the revision by which the row is sorted, or undefined if it is not. The row ends at `end` in the file. */
  #note(row: StateRow, end: number): number | undefined {
    this.#rowCount++;
    const kind = kindOfRow(row);
    if (kind === "user") {
      this.#keys++;
      this.#bytes += row.key.length - 1 + row.value.length;
      return row.modified;
    }
    if (kind === "meta") this.#meta = copyBytes(row.value);
    else if (kind === "left out") this.#events.see(row, this.#readerOf(end, row.value.length));
    else if (row.key[0] === leasePrefix || row.key[0] === usersPrefix) return 0;
    return undefined;
  }

  #readerOf(end: number, length: number): () => Bytes {
    return () => this.#read(end - length, length);
  }

  #read(offset: number, length: number): Bytes {
    const bytes = this.#file.read(offset, length);
    if (bytes.length < length) throw new DecodeError("its temporary file ends early");
    return bytes;
  }

  *#sorted(): Generator<RowChunk> {
    const place = Buffer.alloc(16);
    for (const [key, length] of this.#places) {
      place.set(key);
      yield new RowChunk(this.#read(place.readDoubleBE(8), length), false);
    }
  }
}

/** Returns the chunk's current row, without the first `skipped` bytes of its key. */
function currentRow({ bytes, keyStart, keyEnd, record, sequence }: RowChunk, skipped = 0): StateRow {
  const { value, created, count, lease, expires } = record;
  const key = bytes.subarray(keyStart + skipped, keyEnd);
  return { key, value, created, modified: sequence, count, lease, expires };
}
