import type { EmbeddedEnv } from "../env/embedded-env.ts";
import { LevelDB as Store } from "../leveldb/level-db.ts";
import type { LevelDBOptions as StoreOptions } from "../leveldb/options.ts";
import type { WriteBatch } from "../leveldb/write-batch.ts";
import { KvraftError } from "../lib/error.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import { refuseLoneLog } from "./folder.ts";
import { appliedOf, type CheckedLog, readCheckedLog, recover, smallLogBytesMax } from "./recovery.ts";
import type { WriteAheadLog } from "./write-ahead-log.ts";

/**
 * `close` waits for merges while there are more runs. Each short-lived program may add a run, and none of them would leave
 * the worker time to merge.
 */
const closedRunsMax = 24;
/** The longest time, in ms, between two looks at a worker that a blocking call waits for. */
const pauseMs = 100;

/**
 * A store together with its write-ahead log. A write has four steps: `makeRoom`, `append`, an optional sync, and the
 * change of the store. The next write begins only after the last step.
 */
export class LoggedStore {
  readonly store: Store;
  readonly #log: WriteAheadLog;
  /** The first error of the log. No write follows it, because nobody knows what the log contains now. */
  #failure: unknown;

  constructor(env: EmbeddedEnv, folder: string, options: StoreOptions) {
    refuseLoneLog(env, folder);
    let isRecovered = false;
    const flushed = (): void => {
      if (isRecovered) this.#dropFlushedLog();
    };
    let checked: CheckedLog | undefined;
    const checkLog = (sequence: number): void => {
      checked = readCheckedLog(env.disk, folder, sequence, options);
    };
    this.store = Store.open(env, folder, { ...options, flushed, checkLog });
    try {
      this.#log = recover(env, folder, this.store, checked!);
    } catch (error) {
      this.store.close();
      throw error;
    }
    // The store keeps `flushed`, and with it the variables of this call.
    checked = undefined;
    isRecovered = true;
  }

  /**
   * Seals the memtable if it is full. Returns false if the writer must wait for the worker and try again. Throws if the
   * log or the worker has failed.
   */
  makeRoom(): boolean {
    this.#checkFailure();
    if (this.store.isFull && !this.trySeal()) return false;
    return this.store.pressure < 1 || !this.#hasWorker;
  }

  /** Passes the memtable to the worker. Returns false if the worker cannot take it yet. Throws as `makeRoom` does. */
  trySeal(): boolean {
    this.#checkFailure();
    // A program that writes in one long loop gives the reports of the worker no other chance to arrive.
    this.store.pause(0);
    if (!this.store.canSeal) return false;
    this.store.seal(appliedOf(this.store));
    this.#log.endFile();
    return true;
  }

  /** Blocks until `makeRoom` succeeds. */
  waitForRoom(): void {
    while (!this.makeRoom()) this.store.pause(pauseMs);
  }

  append(batch: WriteBatch): void {
    try {
      if (batch.count > 0) this.#log.append(batch.encoded());
    } catch (error) {
      throw this.#fail(error);
    }
  }

  syncLog(): void {
    try {
      this.#log.sync();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  beginSyncOfLog(done: (error?: unknown) => void): void {
    try {
      this.#log.beginSync((error) => done(error && this.#fail(error)));
    } catch (error) {
      throw this.#fail(error);
    }
  }

  /** Shows a batch of the log to readers. */
  apply(batch: WriteBatch): void {
    try {
      if (batch.count > 0) this.store.write(batch);
    } catch (error) {
      // The memory has run out. A later flush would make half of the batch durable.
      throw this.#fail(error);
    }
  }

  /** Syncs the log, unless it has failed before. Closes everything, even if the sync throws. */
  close(): void {
    try {
      if (this.#failure !== undefined) return;
      this.syncLog();
      this.#prepareNextOpen();
    } finally {
      this.#log.close();
      this.store.close();
    }
  }

  get #hasWorker(): boolean {
    return this.store.workerSlices > 0;
  }

  #prepareNextOpen(): void {
    const { store } = this;
    try {
      this.#log.noteSynced();
      this.#log.endFile();
      if (this.#log.bytes > smallLogBytesMax) store.flush(appliedOf(store));
      while (this.#hasWorker && Number(store.getProperty("kvraft.runs")) > closedRunsMax)
        store.pause(pauseMs);
    } catch (error) {
      // All writes are durable in the log, so a full disk is no reason to fail here.
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  #dropFlushedLog(): void {
    try {
      this.#log.dropUpTo(this.store.applied.index);
    } catch (error) {
      // A file that stays does no harm, and the next open removes it.
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  #checkFailure(): void {
    const failure = this.#failure ?? this.store.failure;
    if (failure !== undefined) throw withEmbeddedAdvice(failure);
  }

  #fail(error: unknown): unknown {
    this.#failure ??= error;
    return error;
  }
}
