import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, compareRange } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { Merge, type MergeRules } from "../compaction/merge.ts";
import { corruption } from "../corruption.ts";
import type { Applied, Manifest, TableFile } from "../manifest.ts";
import { View } from "../read/view.ts";
import type { Retention } from "../retention.ts";
import type { RunRowSink } from "../run/row-stream.ts";
import type { OpenPart, Run } from "../run/run.ts";
import { RunSource } from "../run/run-source.ts";
import type { Table } from "../run/table.ts";
import { RowChunkWriter } from "./row-chunk.ts";

/**
 * One call of `read()` stops after it has examined about this many rows, or has dropped this many bytes, so that it does not
 * block the event loop for long. It then returns a short chunk. The chunk is empty if all examined rows were obsolete.
 */
const versionsPerReadMax = 4096;
const droppedBytesPerReadMax = 4 * 1024 * 1024;
/** A CORRUPTION error of a scan lists at most this many file names. */
const filesNamed = 16;

export interface DurableScanOptions {
  /** Keys at or above this one are left out. */
  readonly limit?: Bytes | undefined;
  /**
   * Whether the scan also returns the old versions and deletions that the store keeps for historical reads. Otherwise it
   * returns only the newest version of each existing key. Default: false.
   */
  readonly withHistory?: boolean | undefined;
  /** Whether a scan without history keeps the temporary rows (`Retention.dropped`) of the last sequence number. */
  readonly withLastDropped?: boolean | undefined;
}

/**
 * Streams the on-disk content of a store as chunks of rows in key order, for a backup or another replica. It reads the
 * files that MANIFEST listed when the scan was created. Unflushed writes are left out.
 *
 * The scan holds these files open until `close`, so later merges do not affect it. It buffers only a few blocks per run.
 */
export class DurableScan {
  /** The last Raft log entry whose writes are included in this scan. */
  readonly applied: Applied;
  /** The sequence number of the last write that is included in this scan. */
  readonly sequence: number;
  /**
   * The oldest sequence number at which the copied state can be read. Equals `sequence` unless `withHistory` was set.
   * The receiving store needs this number for `Install.finish`.
   */
  readonly historyFloor: number;
  /**
   * Size of the files that the scan reads, in bytes. This overestimates the scan's output, because the files also
   * contain deleted and overwritten data.
   */
  readonly bytes: number;
  /** Number of rows that were read so far. */
  rows = 0;
  readonly view: View;
  readonly #sources: RunSource[] = [];
  readonly #parts: readonly (readonly OpenPart[])[];
  readonly #closed: (scan: DurableScan) => void;
  readonly #chunk = new RowChunkWriter();
  readonly #sink: RunRowSink;
  readonly #rules: MergeRules;
  readonly #withHistory: boolean;
  #merge: Merge | undefined;
  #isAtLimit = false;
  #isClosed = false;

  /** `retention` says which old versions the scanned store keeps. The callback `closed` is called once, by `close`. */
  constructor(
    runs: readonly Run[],
    { applied, sequence, historyFloor }: Manifest,
    retention: Retention,
    { limit, withHistory = false, withLastDropped = false }: DurableScanOptions,
    closed: (scan: DurableScan) => void,
  ) {
    this.historyFloor = withHistory ? historyFloor : sequence;
    // `isBottom` lets the scan drop tombstones. That is safe because the scan merges all table files, so no older version of
    // a key exists elsewhere. If `withHistory` is false, a `historyFloor` of Infinity makes the scan return only the newest
    // version of each key.
    const floor = withHistory || withLastDropped ? this.historyFloor : Infinity;
    this.#rules = { ...retention, isBottom: true, historyFloor: floor };
    this.#withHistory = withHistory;
    this.applied = applied;
    this.sequence = sequence;
    this.#closed = closed;
    this.view = View.take([], runs, sequence);
    this.#parts = runs.map(({ parts }) =>
      parts.filter(({ table }) => limit === undefined || compareBytes(table.file.smallest, limit) < 0),
    );
    this.bytes = this.#parts.flat().reduce((sum, { table }) => sum + table.file.bytes, 0);
    this.#sink = {
      add: (bytes, keyStart, keyEnd, recordEnd, sequence) => {
        const isBelow = limit === undefined || compareRange(bytes, keyStart, keyEnd, limit) < 0;
        if (!isBelow) this.#isAtLimit = true;
        else {
          this.#chunk.add(bytes, keyStart, keyEnd, recordEnd, sequence);
          this.rows++;
        }
      },
    };
  }

  /**
   * Returns the next chunk of rows (row-chunk.ts), or undefined at the end. The caller owns the chunk's memory. A chunk has
   * at most `bytesMax` bytes, unless it holds a single larger row. An empty chunk does not mean the end: more rows may
   * follow.
   *
   * Throws CORRUPTION if a file is corrupt. After that, call only `close`. Throws CLOSED if called after `close`.
   */
  read(bytesMax: number): Bytes | undefined {
    assert(bytesMax > 0, "bytesMax is more than 0");
    if (this.#isClosed)
      throw new KvraftError(
        "CLOSED",
        "Cannot use the scan: the scan or its database was closed; begin a new scan",
      );
    return this.#decoding(() => this.#read(bytesMax));
  }

  /** Releases the files. Calling it again does nothing. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const source of this.#sources) source.close();
    this.view.release();
    this.#closed(this);
  }

  #read(bytesMax: number): Bytes | undefined {
    const merge = this.#merge ?? this.#begin();
    const chunk = this.#chunk;
    chunk.reserve(bytesMax);
    let versions = 0;
    const untilBytes = merge.readBytes + droppedBytesPerReadMax;
    while (
      versions < versionsPerReadMax &&
      chunk.length < bytesMax &&
      merge.readBytes - chunk.length < untilBytes
    ) {
      if (merge.isDone || this.#isAtLimit) return chunk.length === 0 ? undefined : chunk.take(bytesMax);
      versions += merge.step(this.#sink);
    }
    return chunk.take(bytesMax);
  }

  #begin(): Merge {
    const tables = new Map<number, Table>();
    for (const { table } of this.#parts.flat()) tables.set(table.file.number, table);
    const open = ({ number }: TableFile): Table => {
      const table = tables.get(number)!;
      table.hold();
      return table;
    };
    for (const parts of this.#parts) {
      const states = parts.map(({ table, from }) => ({ file: table.file, from }));
      this.#sources.push(new RunSource(states, open, { skipsOlder: !this.#withHistory, isLazy: true }));
    }
    this.#merge = new Merge(this.#sources, this.#rules);
    return this.#merge;
  }

  /**
   * Calls `run`, and turns a DecodeError into a CORRUPTION error. The scan does not know which of its files holds the
   * corrupt record, so the error names several of them.
   */
  #decoding<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const paths = this.#parts.flat().map(({ table }) => `"${table.path}"`);
      const what = `read runs ${paths.slice(0, filesNamed).join(", ")}`;
      const damage = corruption(what, `one of them is corrupt (${error.message})`, error);
      throw this.#parts.flat()[0]!.table.onDamage(damage);
    }
  }
}
