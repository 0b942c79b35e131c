import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import type { RunState } from "../manifest.ts";
import type { Table } from "./table.ts";

/**
 * An open file of a run. The rows with keys before `from` do not belong to the run any more, because a merge has
 * already copied them to another run.
 */
export interface OpenPart {
  readonly table: Table;
  readonly from: Bytes | undefined;
}

/** A sorted run whose files are open for reading. The files are in key order, and their key ranges do not overlap. */
export class Run {
  readonly id: number;
  readonly parts: readonly OpenPart[];
  readonly bytes: number = 0;
  readonly rows: number = 0;
  readonly sequenceMin: number = Infinity;
  /**
   * Only a read below `splitMax` needs the files' section `older`, and only one below `deletedMax` their section `deleted`.
   */
  readonly splitMax: number = 0;
  readonly deletedMax: number = 0;
  /** The bytes of this run's rows that scans have skipped because newer runs hide them (compaction/hidden-rows.ts). */
  hiddenBytes = 0;

  constructor(state: RunState, tableOf: (number: number) => Table) {
    this.id = state.id;
    this.parts = state.parts.map(({ file, from }) => ({ table: tableOf(file.number), from }));
    for (const { table } of this.parts) {
      const { rows, split, sequenceMin, sequenceMax } = table.footer;
      this.bytes += table.file.bytes;
      this.rows += rows;
      this.sequenceMin = Math.min(this.sequenceMin, sequenceMin);
      if (split === undefined) continue;
      this.splitMax = Math.max(this.splitMax, sequenceMax);
      this.deletedMax = Math.max(this.deletedMax, split.deletedMax);
    }
  }

  /** Returns the file that may have the key; undefined if the run certainly has no version of it. */
  tableOf(key: Bytes, hash: number): Table | undefined {
    const part = this.parts[this.partOf(key)];
    if (part === undefined) return undefined;
    const { table, from } = part;
    if (compareBytes(key, table.file.smallest) < 0 || !table.mayContain(hash)) return undefined;
    return from !== undefined && compareBytes(key, from) < 0 ? undefined : table;
  }

  /**
   * Returns the index of the first part (file of the run) whose largest key is at or after the key. If there is none,
   * returns the number of parts.
   */
  partOf(key: Bytes): number {
    let from = 0;
    let to = this.parts.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(this.parts[middle]!.table.file.largest, key) < 0) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}
