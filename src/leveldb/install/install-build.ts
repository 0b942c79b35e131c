import type { TableSyncs } from "../../env/tables/tables.ts";
import type { WorkerEnv } from "../../env/workers.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { DroppedRows } from "../retention.ts";
import { type BuiltFile, RunWriter } from "../run/run-writer.ts";
import type { TableLayout } from "../run/table-layout.ts";
import type { InstallReport, InstallState } from "./install-messages.ts";
import { oldestIsTombstone, type PreviousRow, RowChunk } from "./row-chunk.ts";

/** Number of rows that `work` writes before it checks again whether its time slice (`sliceMs`) is over. */
const rowsPerLook = 128;
/** Length of one slice of work, in ms. The worker reads new messages between slices. */
const sliceMs = 4;
/**
 * In a large install, later table files get larger. This keeps the number of files low. Each file may grow to 1/32 of the
 * total size of the earlier files, or to `tableBytesMax` if that is more. Example: with a `tableBytesMax` of 8 MiB, 3 GB
 * take about 110 files.
 */
const filePartOfAll = 32;

export interface InstallBuildOptions {
  readonly install: number;
  readonly directory: string;
  readonly tableBytesMax: number;
  readonly nextNumber: () => number;
  readonly dropped: DroppedRows | undefined;
  readonly layout: TableLayout;
  readonly syncs: TableSyncs;
  readonly send: (report: InstallReport) => void;
}

/**
 * Writes the rows received from another store into the files of a new run, which will replace this store's content. Runs
 * in the worker thread, in short time slices.
 */
export class InstallBuild {
  readonly install: number;
  readonly #env: WorkerEnv;
  readonly #options: InstallBuildOptions;
  readonly #writer: RunWriter;
  readonly #chunks: Bytes[] = [];
  /** The reader of `#chunks[0]`, positioned at the next row to write; undefined until that chunk is started. */
  #rows: RowChunk | undefined;
  #last: PreviousRow | undefined;
  /**
   * The lowest sequence number at which any of the received versions was overwritten by a newer version of its key. It must
   * be above the `historyFloor` (the oldest readable sequence number) of the received state. Otherwise the sender has sent a
   * version that no read can see, and the install fails.
   */
  #newerMin = Infinity;
  #chunksTaken = 0;
  #filesBytes = 0;
  #sequenceMax = 0;
  #state: InstallState | undefined;

  constructor(env: WorkerEnv, options: InstallBuildOptions) {
    this.install = options.install;
    this.#env = env;
    this.#options = options;
    const { directory, nextNumber, dropped, layout, syncs, install, send } = options;
    this.#writer = new RunWriter(env, {
      directory,
      nextNumber,
      dropped,
      layout,
      syncs,
      isBottom: true,
      built: (file) => {
        this.#filesBytes += file.bytes;
        send({ step: "built", install, file });
      },
    });
  }

  get outputs(): readonly BuiltFile[] {
    return this.#writer.outputs;
  }

  /** Whether the worker has received all rows. */
  get isFinishing(): boolean {
    return this.#state !== undefined;
  }

  get hasWork(): boolean {
    return this.#chunks.length > 0 || this.isFinishing;
  }

  add(rows: Bytes): void {
    this.#chunks.push(rows);
  }

  finish(state: InstallState): void {
    this.#state = state;
  }

  /**
   * Writes queued rows into files, for about 4 ms per call. Once `finish(state)` has been called and all rows are written,
   * returns that `state`. Until then, returns undefined.
   *
   * If a row is corrupt, throws DecodeError. After that, call only `abandon`.
   */
  work(): InstallState | undefined {
    const untilMs = this.#env.monotonicMs() + sliceMs;
    do {
      for (let count = 0; count < rowsPerLook; count++) {
        if (this.#chunks.length === 0) return this.#end();
        this.#withChunkNumber(() => this.#step());
      }
    } while (this.#env.monotonicMs() < untilMs);
    return undefined;
  }

  /**
   * Cancels the build, and removes the file that is being written. The completed files are not removed here: the store
   * removes them.
   */
  abandon(): void {
    this.#writer.abandon();
  }

  #step(): void {
    const rows = this.#rows ?? new RowChunk(this.#chunks[0]!, true, this.#last);
    this.#rows = rows;
    if (rows.isValid) {
      const { bytes, keyStart, keyEnd, recordEnd, sequence, newerSequence } = rows;
      // All versions of a key must be in one file, so switch files only at a key's first row (its newest version).
      if (newerSequence === Infinity) this.#endFullFile();
      else if (newerSequence < this.#newerMin) this.#newerMin = newerSequence;
      this.#writer.add(bytes, keyStart, keyEnd, recordEnd, sequence);
      if (sequence > this.#sequenceMax) this.#sequenceMax = sequence;
      rows.advance();
    }
    if (!rows.isValid) this.#endChunk(rows);
  }

  #endFullFile(): void {
    const fileBytes = Math.max(this.#options.tableBytesMax, this.#filesBytes / filePartOfAll);
    if (this.#writer.isFull(fileBytes)) this.#writer.endFile();
  }

  #endChunk({ bytes, keyStart, keyEnd, sequence, isTombstone }: RowChunk): void {
    this.#rows = undefined;
    this.#chunks.shift();
    this.#chunksTaken++;
    if (bytes.length > 0) this.#last = { key: bytes.slice(keyStart, keyEnd), sequence, isTombstone };
    this.#options.send({ step: "taken", install: this.install, bytes: bytes.length });
  }

  #end(): InstallState | undefined {
    const state = this.#state;
    if (state === undefined) return undefined;
    if (this.#sequenceMax > state.sequence)
      throw new DecodeError(
        `a row has the sequence number ${this.#sequenceMax}, the last is ${state.sequence}`,
      );
    const { historyFloor = state.sequence } = state;
    if (this.#newerMin <= historyFloor)
      throw new DecodeError(
        `an older version was hidden at the sequence number ${this.#newerMin}, the history floor is ${historyFloor}`,
      );
    if (this.#last?.isTombstone === true) throw oldestIsTombstone();
    this.#writer.endFile();
    return state;
  }

  #withChunkNumber(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new DecodeError(`chunk ${this.#chunksTaken + 1}: ${error.message}`);
    }
  }
}
