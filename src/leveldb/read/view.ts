import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { hashKey } from "../../lib/key-hash.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { MemtableCursor } from "../memtable/memtable-cursor.ts";
import { HistoryCursor } from "../run/history-cursor.ts";
import type { Run } from "../run/run.ts";
import { type BlockReading, RunCursor } from "../run/run-cursor.ts";
import { type SectionName, sectionNames } from "../run/split.ts";
import type { Cursor, RowCursor } from "./cursor.ts";

/** A memtable at one moment. `stamp` is its write counter at that moment (`Memtable.pin`). Readers ignore later writes. */
export interface PinnedMemtable {
  readonly memtable: Memtable;
  readonly stamp: number;
}

/**
 * The state of the store at one moment. The view pins the memtables and runs (sorted files) of that moment until `release`,
 * so later writes, flushes and merges do not affect its readers.
 */
export class View {
  /** The sequence number of the last write that the view includes. */
  readonly sequence: number;
  /** The memtables, newest first. `runs` has the same order. */
  readonly memory: readonly PinnedMemtable[];
  readonly runs: readonly Run[];
  #isReleased = false;

  /** Returns a view of the present state. It keeps the memory and the files of this state until `release`. */
  static take(memtables: readonly Memtable[], runs: readonly Run[], sequence: number): View {
    const memory = memtables.map((memtable) => ({ memtable, stamp: memtable.pin() }));
    return new View(memory, runs, sequence);
  }

  private constructor(memory: readonly PinnedMemtable[], runs: readonly Run[], sequence: number) {
    this.memory = memory;
    this.runs = runs;
    this.sequence = sequence;
    for (const run of runs) for (const { table } of run.parts) table.hold();
  }

  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** Whether it keeps files on the disk that the store no longer needs. */
  get pinsObsoleteFiles(): boolean {
    return !this.#isReleased && this.runs.some(({ parts }) => parts.some(({ table }) => table.isObsolete));
  }

  /** Returns another view of the same state. Each of the two views must be released. */
  share(): View {
    assert(!this.#isReleased, "a released view is not shared");
    for (const { memtable, stamp } of this.memory) memtable.pinAgain(stamp);
    return new View(this.memory, this.runs, this.sequence);
  }

  /**
   * Returns the cursors of all layers, newest first, which see no version above `sequence`. Only one cursor of a layer has
   * any given key. Keys that the oldest run has deleted by `deletedAfter` may be left out.
   */
  cursors(sequence: number, reading: BlockReading, deletedAfter: number): Cursor[] {
    const newest = reading.isLazy === true ? sequence : Infinity;
    const cursors: Cursor[] = [];
    for (const { memtable, stamp } of this.memory)
      if (memtable.sequenceMin <= newest) cursors.push(new MemtableCursor(memtable, stamp, sequence));
    for (const run of this.runs) {
      if (run.sequenceMin > newest) continue;
      const isPast = sequence < run.splitMax;
      cursors.push(
        isPast ? withHistory(run, sequence, reading, "newest") : new RunCursor(run, sequence, reading),
      );
      if (deletedAfter < run.deletedMax) cursors.push(withHistory(run, sequence, reading, "deleted"));
    }
    return cursors;
  }

  /**
   * Returns cursors for the layers that may contain `key`, newest first. They reach all its versions, and read a huge value
   * only to show it.
   */
  cursorsOf(key: Bytes, sequence: number): Cursor[] {
    const hash = hashKey(key);
    const runs = this.runs.filter((run) => run.tableOf(key, hash) !== undefined);
    return [
      ...this.#memoryCursors(sequence),
      ...runs.flatMap((run) => [
        withHistory(run, sequence, { isLazy: true }, "newest"),
        withHistory(run, sequence, { isLazy: true }, "deleted"),
      ]),
    ];
  }

  /** Returns cursors that have all rows between them. The versions of a key descend from cursor to cursor. */
  rowCursors(sequence: number, reading: BlockReading): RowCursor[] {
    return [
      ...this.#memoryCursors(sequence),
      ...this.runs.flatMap((run) => sectionNames.map((name) => new RunCursor(run, sequence, reading, name))),
    ];
  }

  #memoryCursors(sequence: number): RowCursor[] {
    return this.memory.map(({ memtable, stamp }) => new MemtableCursor(memtable, stamp, sequence));
  }

  release(): void {
    assert(!this.#isReleased, "a view is released once");
    this.#isReleased = true;
    for (const { memtable, stamp } of this.memory) memtable.unpin(stamp);
    for (const run of this.runs) for (const { table } of run.parts) table.release();
  }
}

function withHistory(run: Run, sequence: number, reading: BlockReading, name: SectionName): Cursor {
  return new HistoryCursor(
    new RunCursor(run, sequence, reading, name),
    new RunCursor(run, sequence, reading, "older"),
  );
}
