import { withFile } from "../../env/disk/with-file.ts";
import type { TableSyncs } from "../../env/tables/tables.ts";
import type { WorkerEnv } from "../../env/workers.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { runPath } from "../directory-names.ts";
import type { TableFile } from "../manifest.ts";
import type { DroppedRows } from "../retention.ts";
import type { FileSample } from "./key-sample.ts";
import type { RunRowSink } from "./row-stream.ts";
import type { TableLayout } from "./table-layout.ts";
import { TableWriter } from "./table-writer.ts";

/**
 * A finished table file, and a sample of its keys. The worker compares the samples of all files to estimate how much of the
 * store is garbage: if a newer file has the same key, the older version is obsolete.
 */
export interface BuiltFile {
  readonly file: TableFile;
  readonly sample: FileSample;
}

export interface RunWriterOptions {
  readonly directory: string;
  readonly nextNumber: () => number;
  /**
   * Selects the temporary rows, by the first byte of their key. The store may discard such a row once it is older than the
   * oldest readable sequence number.
   */
  readonly dropped: DroppedRows | undefined;
  readonly layout: TableLayout;
  /** Whether no older run has any of the keys. */
  readonly isBottom?: boolean;
  readonly syncs?: TableSyncs;
  /** Long keys make a file no larger than this. */
  readonly fileBytesMax?: number | undefined;
  /** Called for each file when it is complete. */
  readonly built: (file: TableFile) => void;
}

/**
 * MANIFEST has two keys of each file, and is copied at each change. So a file with keys above `longKeyBytes` gets the size
 * of `keysPerFile` of them, up to `longFileBytesMax`. With files of 1 MiB, MANIFEST would take an eighth of the data.
 */
const longKeyBytes = 4096;
const keysPerFile = 256;
const longFileBytesMax = 8 * 1024 * 1024;
/** An index is built and read as a whole, so it must not grow with the files of a large merge. */
const indexBytesMax = 2 * 1024 * 1024;

/**
 * Writes rows into the files of a run. Rows must be added in sorted order. When a file is complete, its content is synced to
 * disk. The caller must still sync the directory, to make the file's directory entry durable.
 */
export class RunWriter implements RunRowSink {
  readonly outputs: BuiltFile[] = [];
  readonly #env: Pick<WorkerEnv, "disk" | "tables">;
  readonly #options: RunWriterOptions;
  #writer: TableWriter | undefined;
  #path = "";
  /** The size that the longest key of the present file asks for. */
  #leastBytes = 0;

  constructor(env: Pick<WorkerEnv, "disk" | "tables">, options: RunWriterOptions) {
    this.#env = env;
    this.#options = options;
  }

  /** Current size of the file that is being written, in bytes. */
  get fileBytes(): number {
    return this.#writer?.bytes ?? 0;
  }

  /** Whether the file that is being written should end, if files usually have `usualBytes`. */
  isFull(usualBytes: number): boolean {
    const { fileBytes } = this;
    if (this.#writer?.hasFullHeads === true) return true;
    if (fileBytes < usualBytes) return (this.#writer?.indexBytes ?? 0) >= indexBytesMax;
    return fileBytes >= Math.min(this.#leastBytes, longFileBytesMax, this.#options.fileBytesMax ?? Infinity);
  }

  /** Adds a row, and begins a file if none is open. See `TableWriter.add`. */
  add(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void {
    this.#writer ??= this.#beginFile();
    if (keyEnd - keyStart > longKeyBytes)
      this.#leastBytes = Math.max(this.#leastBytes, keysPerFile * (keyEnd - keyStart));
    this.#writer.add(bytes, keyStart, keyEnd, recordEnd, sequence);
  }

  /** Completes the file that is being written, if any. The next `add` starts a new file. */
  endFile(): void {
    if (this.#writer === undefined) return;
    const { sample, ...file } = this.#writer.finish();
    this.#writer = undefined;
    withFile(this.#env.disk, this.#path, (onDisk) => {
      this.outputs.push({ file: { ...file, bytes: onDisk.size() }, sample });
    });
    this.#options.built(this.outputs.at(-1)!.file);
  }

  /** Removes the unfinished file, if any. Completed files are kept. */
  abandon(): void {
    this.#writer?.abandon();
    this.#writer = undefined;
  }

  #beginFile(): TableWriter {
    const number = this.#options.nextNumber();
    this.#leastBytes = 0;
    this.#path = runPath(this.#options.directory, number);
    const { dropped, layout, isBottom, syncs } = this.#options;
    return new TableWriter(number, this.#env.tables.begin(this.#path, syncs), dropped, layout, isBottom);
  }
}
