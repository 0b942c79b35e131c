/** Rows for tests: encodes them, sorts them, and writes them into the files of a run. */

import { runPath } from "../../../src/leveldb/directory-names.ts";
import type { TableFile } from "../../../src/leveldb/manifest.ts";
import { encodeRecord, type StoredRecord, tombstoneRecord } from "../../../src/leveldb/record.ts";
import { BlockCache } from "../../../src/leveldb/run/block-cache.ts";
import { Run } from "../../../src/leveldb/run/run.ts";
import { Table } from "../../../src/leveldb/run/table.ts";
import { TableWriter } from "../../../src/leveldb/run/table-writer.ts";
import { type Bytes, compareBytes, concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";

export interface Row {
  readonly key: Bytes;
  readonly sequence: number;
  readonly record: Bytes;
}

export function tombstone(key: string, sequence: number): Row {
  return { key: toUtf8(key), sequence, record: tombstoneRecord };
}

/**
 * Returns the row of a put. The value is the text of the key and the sequence number. `life` sets created and count.
 */
export function put(key: string, sequence: number, life: Partial<StoredRecord> = {}): Row {
  return putBytes(toUtf8(key), sequence, { value: toUtf8(`${key}@${sequence}`), ...life });
}

export function putBytes(key: Bytes, sequence: number, life: Partial<StoredRecord> & { value: Bytes }): Row {
  const rest = { isTombstone: false, isComplete: false, created: sequence, count: 1 };
  return { key, sequence, record: encodeRecord({ ...rest, ...life }) };
}

/** Compares rows in the order of a run: by key, and the newest version of a key first. */
export function compareRows(a: Row, b: Row): number {
  return compareBytes(a.key, b.key) || b.sequence - a.sequence;
}

/** Adds a row from the middle of a larger buffer, because real rows come from blocks. */
export function addRow(writer: TableWriter, { key, record, sequence }: Row): void {
  const bytes = concatBytes([new Uint8Array(3), key, record, new Uint8Array(2)]);
  writer.add(bytes, 3, 3 + key.length, 3 + key.length + record.length, sequence);
}

/** A directory for the files of runs. */
export class RunFiles {
  readonly disk = new MemoryDisk();
  readonly tables = new MemoryTables(this.disk);
  readonly cache = new BlockCache(1024 * 1024);
  #nextNumber = 1;

  constructor() {
    this.disk.createFolder("store");
  }

  build(rows: readonly Row[], layout = undefined): TableFile {
    const number = this.#nextNumber++;
    const path = runPath("store", number);
    const writer = new TableWriter(number, this.tables.begin(path), undefined, layout);
    for (const row of rows) addRow(writer, row);
    const { sample, ...file } = writer.finish();
    return { ...file, bytes: this.disk.read(path)!.length };
  }

  open(file: TableFile): Table {
    return new Table(this.tables, "store", file, this.cache);
  }

  /** Builds a run with these rows in each file. Rows below `from` do not belong to the run. */
  run(parts: readonly { readonly rows: readonly Row[]; readonly from?: Bytes | undefined }[]): Run {
    const files = parts.map(({ rows, from }) => ({ file: this.build(rows), from }));
    const tables = new Map(files.map(({ file }) => [file.number, this.open(file)]));
    return new Run({ id: 1, parts: files }, (number) => tables.get(number)!);
  }
}

/** Returns a copy of the newest version of `key` in a file, at or below `sequence`. */
export function versionIn(table, key, sequence) {
  const row = table?.rows.newest.find(key, sequence, true);
  return row && { sequence: row.sequence, record: row.record().slice() };
}
