import type { WorkerEnv } from "../../env/workers.ts";
import { DecodeError } from "../../lib/codec.ts";
import { corruption } from "../corruption.ts";
import type { RowSource } from "../run/row-stream.ts";
import { type BuiltFile, RunWriter, type RunWriterOptions } from "../run/run-writer.ts";
import { Merge, type MergeRules } from "./merge.ts";

/** `work` checks its deadline after this many keys or bytes. Reading the clock for every key would be slow. */
const keysPerLook = 128;
const bytesPerLook = 1024 * 1024;
/** Length of one time slice of a flush or merge, in ms. The worker handles new messages between slices. */
const sliceMs = 4;

export interface RunBuildOptions extends RunWriterOptions {
  readonly newestFirst: readonly RowSource[];
  readonly rules: MergeRules;
  /** The build starts a new file once the current file has reached this many bytes. The last file may be smaller. */
  readonly tableBytesMax: number;
  /**
   * The build stops when it has merged `keysMax` keys or written `filesMax` files. `RunBuild.nextKey` then returns the
   * first key that was not merged.
   */
  readonly keysMax: number;
  readonly filesMax: number;
  /** The name of the input, for an error message. Example: "a memtable". */
  readonly what: string;
}

/**
 * Merges sources (memtables or runs) into the files of a new run. Each call of `work` takes only a few milliseconds.
 * Each completed file is synced to disk, but the caller must sync the directory to make the file's name durable.
 */
export class RunBuild {
  readonly #env: WorkerEnv;
  readonly #options: RunBuildOptions;
  readonly #merge: Merge;
  readonly #writer: RunWriter;
  #keys = 0;

  constructor(env: WorkerEnv, options: RunBuildOptions) {
    this.#env = env;
    this.#options = options;
    this.#writer = new RunWriter(env, { ...options, isBottom: options.rules.isBottom });
    this.#merge = this.#withSourceNames(() => new Merge(options.newestFirst, options.rules));
  }

  get outputs(): readonly BuiltFile[] {
    return this.#writer.outputs;
  }

  /** Returns the first key that has not been merged yet, or undefined if all keys were merged. */
  nextKey() {
    return this.#merge.nextKey();
  }

  /**
   * Merges rows into files for about 4 ms. Returns true when the input is exhausted, or `keysMax` or `filesMax` is
   * reached.
   */
  work(): boolean {
    return this.#withSourceNames(() => this.#work());
  }

  #work(): boolean {
    const untilMs = this.#env.monotonicMs() + sliceMs;
    do {
      const untilBytes = this.#merge.readBytes + bytesPerLook;
      for (let count = 0; count < keysPerLook && this.#merge.readBytes < untilBytes; count++) {
        if (this.#isOver) return this.#end();
        this.#step();
      }
    } while (this.#env.monotonicMs() < untilMs);
    return false;
  }

  abandon(): void {
    this.#writer.abandon();
  }

  get #isOver(): boolean {
    const { filesMax, keysMax } = this.#options;
    if (!this.#merge.isBetweenKeys) return false;
    return this.#merge.isDone || this.#keys >= keysMax || this.outputs.length >= filesMax;
  }

  #step(): void {
    this.#keys++;
    this.#merge.step(this.#writer);
    // A file may end only between two keys, because all versions of a key must be in the same file.
    if (this.#merge.isBetweenKeys && this.#writer.isFull(this.#options.tableBytesMax)) this.#writer.endFile();
  }

  #end(): boolean {
    this.#writer.endFile();
    return true;
  }

  /**
   * Calls `run`, and turns a DecodeError into CORRUPTION. Any input of the merge may be the corrupt one, so the message
   * names them all.
   */
  #withSourceNames<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw corruption(`merge ${this.#options.what}`, `one of them is corrupt (${error.message})`, error);
    }
  }
}
