import type { CheckEnv } from "../check/check-store.ts";
import { Merge } from "../compaction/merge.ts";
import { runName, runPath } from "../directory-names.ts";
import { emptyManifest, filesOf, type Manifest, type RunPart, type RunState } from "../manifest.ts";
import { Memtable, MemtablePool } from "../memtable/memtable.ts";
import { MemtableSource } from "../memtable/memtable-source.ts";
import { RunWriter } from "../run/run-writer.ts";
import { Table } from "../run/table.ts";
import type { StoreSettings } from "../settings.ts";
import type { WriteBatch } from "../write-batch.ts";
import { newestRows } from "./newest-rows.ts";
import type { DamagedFile } from "./repair-report.ts";
import { salvageFile } from "./salvage-file.ts";

export interface LoggedWrite {
  readonly sequence: number;
  readonly batch: WriteBatch;
}

/** Writes the new table files of a repair, and builds their MANIFEST in memory. Never changes the store's original files. */
export class Rebuild {
  readonly damagedFiles: DamagedFile[] = [];
  readonly #env: CheckEnv;
  readonly #directory: string;
  readonly #settings: StoreSettings;
  #manifest = emptyManifest;
  #nextNumber: number;
  /** The highest sequence number found so far in the old MANIFEST or in the recovered rows. */
  #sequence = 0;

  constructor(env: CheckEnv, directory: string, settings: StoreSettings, firstNumber: number) {
    this.#env = env;
    this.#directory = directory;
    this.#settings = settings;
    this.#nextNumber = firstNumber;
  }

  /** The MANIFEST of the repaired store. It allows no historical reads, because old versions may have been lost. */
  get manifest(): Manifest {
    const { runs, merges } = this.#manifest;
    const merging = merges.flatMap(({ inputs, output }) => [...inputs, output]);
    return {
      ...this.#manifest,
      runs: runs.filter(({ id, parts }) => parts.length > 0 || merging.includes(id)),
      nextNumber: this.#nextNumber,
      sequence: this.#sequence,
      historyFloor: this.#sequence,
      isRepaired: true,
    };
  }

  /**
   * Adopts the runs of the old MANIFEST. Each corrupt file (a path in `problems`) is replaced by a copy of its readable
   * rows.
   */
  takeRuns(manifest: Manifest, problems: ReadonlyMap<string, string>): void {
    this.#sequence = manifest.sequence;
    const repaired = (part: RunPart): RunPart[] => {
      const problem = problems.get(runPath(this.#directory, part.file.number));
      return problem === undefined ? [part] : this.#salvage(part.file.number, part, problem);
    };
    const runs = manifest.runs.map(({ id, parts }): RunState => ({ id, parts: parts.flatMap(repaired) }));
    this.#manifest = { ...manifest, runs };
  }

  /**
   * Copies the readable rows of each file into a separate new run. Use it when MANIFEST is lost, and call `keepNewest`
   * later to merge these runs.
   */
  takeFiles(numbers: readonly number[]): void {
    for (const number of numbers) this.#addRun(this.#salvage(number, undefined, undefined));
  }

  /** Stores writes recovered from the write-ahead log as the newest runs. Their sequence numbers must ascend. */
  takeWrites(writes: Iterable<LoggedWrite>): void {
    const pool = new MemtablePool(this.#settings.memtableBytesMax);
    let memtable = new Memtable(pool, undefined);
    for (const { sequence, batch } of writes) {
      memtable.beginWrite();
      batch.iterate({
        put: (key, value) => memtable.put(key, value, sequence),
        delete: (key) => memtable.delete(key, sequence),
      });
      if (memtable.bytes < this.#settings.memtableBytesMax && !memtable.isNearLimit) continue;
      this.#flush(memtable);
      memtable = new Memtable(pool, undefined);
    }
    this.#flush(memtable);
  }

  /**
   * Merges all runs into one, keeps only the newest value of each key, and deletes the input files. Never call this after
   * `takeRuns`: the inputs would then include the store's original files, which a repair must not delete.
   */
  keepNewest(): void {
    const files = filesOf(this.#manifest);
    const parts = this.#write((writer) => {
      for (const row of newestRows(
        files,
        (file) => new Table(this.#env.tables, this.#directory, file, undefined),
      )) {
        writer.add(row.bytes, row.keyStart, row.keyEnd, row.recordEnd, row.sequence);
        if (writer.fileBytes >= this.#settings.tableBytesMax) writer.endFile();
      }
    });
    for (const { number } of files) this.#env.disk.remove(runPath(this.#directory, number));
    this.#manifest = emptyManifest;
    this.#addRun(parts);
  }

  #salvage(number: number, part: RunPart | undefined, problem: string | undefined): RunPart[] {
    return this.#write((writer) => {
      const result = salvageFile(this.#env, this.#directory, number, part, writer);
      if (problem !== undefined || result.lostKeys.length > 0)
        this.damagedFiles.push({
          name: runName(number),
          problem: problem ?? "it is corrupt or unfinished",
          ...result,
        });
    });
  }

  #flush(memtable: Memtable): void {
    const source = new MemtableSource(memtable.parts(), memtable.memory);
    const merge = new Merge([source], { isBottom: false, historyFloor: Infinity });
    const parts = this.#write((writer) => {
      while (!merge.isDone) merge.step(writer);
    });
    this.#addRun(parts);
    memtable.done();
  }

  #addRun(parts: readonly RunPart[]): void {
    this.#manifest = { ...this.#manifest, runs: [{ id: this.#nextNumber++, parts }, ...this.#manifest.runs] };
  }

  #write(fill: (writer: RunWriter) => void): RunPart[] {
    const writer = new RunWriter(this.#env, {
      directory: this.#directory,
      nextNumber: () => this.#nextNumber++,
      dropped: undefined,
      layout: this.#settings.layout,
      built: () => {},
    });
    try {
      fill(writer);
      writer.endFile();
    } finally {
      writer.abandon();
    }
    for (const { sample } of writer.outputs) this.#sequence = Math.max(this.#sequence, sample.sequenceMax);
    return writer.outputs.map(({ file }) => ({ file, from: undefined }));
  }
}
