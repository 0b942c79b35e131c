import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { hashKey } from "../key-hash.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { MemtableCursor } from "../memtable/memtable-cursor.ts";
import type { Run } from "../run/run.ts";
import { type BlockReading, RunCursor } from "../run/run-cursor.ts";
import type { Cursor } from "./cursor.ts";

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

  /** Returns another view of the same state. Each of the two views must be released. */
  share(): View {
    assert(!this.#isReleased, "a released view is not shared");
    for (const { memtable, stamp } of this.memory) memtable.pinAgain(stamp);
    return new View(this.memory, this.runs, this.sequence);
  }

  /** Returns one cursor for each memtable and each run, newest first. The cursors see no version above `sequence`. */
  cursors(sequence: number, reading?: BlockReading): Cursor[] {
    return [
      ...this.memory.map(({ memtable, stamp }) => new MemtableCursor(memtable, stamp, sequence)),
      ...this.runs.map((run) => new RunCursor(run, sequence, reading)),
    ];
  }

  /** Returns cursors for all memtables and for the runs that may contain `key`, newest first. */
  cursorsOf(key: Bytes, sequence: number): Cursor[] {
    const hash = hashKey(key);
    return [
      ...this.memory.map(({ memtable, stamp }) => new MemtableCursor(memtable, stamp, sequence)),
      ...this.runs
        .filter((run) => run.tableOf(key, hash) !== undefined)
        .map((run) => new RunCursor(run, sequence)),
    ];
  }

  release(): void {
    assert(!this.#isReleased, "a view is released once");
    this.#isReleased = true;
    for (const { memtable, stamp } of this.memory) memtable.unpin(stamp);
    for (const run of this.runs) for (const { table } of run.parts) table.release();
  }
}
