import type { EmbeddedEnv } from "../../env/embedded-env.ts";
import { KvraftError } from "../../lib/error.ts";
import type { StoreOptions } from "../options.ts";
import { Store } from "../store.ts";
import type { WriteBatch } from "../write-batch.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import { refuseLoneLog } from "./directory.ts";
import { appliedOf, type CheckedLog, readCheckedLog, recover, smallLogBytesMax } from "./log-replay.ts";
import type { WriteAheadLog } from "./write-ahead-log.ts";

/**
 * `close` waits until merges have reduced the store to at most this many sorted runs. Otherwise a program that often opens,
 * writes and exits would add runs faster than they are merged.
 */
const closedRunsMax = 24;
/** While a call waits for the background worker, it checks at least this often (in ms) whether it can continue. */
const pauseMs = 100;

/**
 * A store together with its write-ahead log. A write has four steps: `makeRoom`, `append`, an optional sync, and `apply`.
 * The caller must finish one write before it begins the next.
 */
export class LoggedStore {
  readonly store: Store;
  readonly #log: WriteAheadLog;
  /** The first error of an append, sync or apply. All later writes throw it, because the state on disk is now uncertain. */
  #failure: unknown;

  constructor(env: EmbeddedEnv, directory: string, options: StoreOptions) {
    refuseLoneLog(env, directory);
    let isRecovered = false;
    const flushed = (): void => {
      if (isRecovered) this.#dropFlushedLog();
    };
    let checked: CheckedLog | undefined;
    const checkLog = (sequence: number): void => {
      checked = readCheckedLog(env.disk, directory, sequence, options);
    };
    this.store = Store.open(env, directory, { ...options, flushed, checkLog });
    try {
      this.#log = recover(env, directory, this.store, checked!);
    } catch (error) {
      this.store.close();
      throw error;
    }
    // Let the garbage collector free the recovered writes. They would otherwise stay in memory, because the store keeps the
    // callback `checkLog`, which refers to `checked`.
    checked = undefined;
    isRecovered = true;
  }

  /**
   * Prepares for a write: hands a full memtable to the background worker for flushing. Returns false if the worker is
   * behind, so that the caller must wait and try again. Throws if the log or the worker has failed.
   */
  makeRoom(): boolean {
    this.#checkFailure();
    if (this.store.isFull && !this.trySeal()) return false;
    return this.store.pressure < 1 || !this.#hasWorker;
  }

  /**
   * Hands the memtable to the background worker for flushing; later writes go to a new log file. Returns false if the
   * worker cannot take another memtable yet. Throws if the log or the worker has failed.
   */
  trySeal(): boolean {
    this.#checkFailure();
    // Handle any pending messages from the background worker now (`pause(0)` does not wait). If the caller writes in a tight
    // loop, the event loop does not run and cannot deliver them.
    this.store.pause(0);
    if (!this.store.canSeal) return false;
    this.store.seal(appliedOf(this.store));
    this.#log.endFile();
    return true;
  }

  /** Blocks until the store has room for another write (`makeRoom` returns true). */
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

  /** Writes `batch` to the memtable, where readers can see it. The batch must already be in the log. */
  apply(batch: WriteBatch): void {
    try {
      if (batch.count > 0) this.store.write(batch);
    } catch (error) {
      // The memtable may now hold half of the batch, for example if memory ran out. Refuse all further writes, so that
      // this memtable is never flushed.
      throw this.#fail(error);
    }
  }

  /** Syncs the log, unless an earlier write has failed. Closes the log and the store even if the sync throws. */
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
      // Ignore disk errors in this optional cleanup: all writes are already durable in the log.
      if (!(error instanceof KvraftError)) throw error;
    }
  }

  #dropFlushedLog(): void {
    try {
      this.#log.dropUpTo(this.store.applied.index);
    } catch (error) {
      // Ignore a failure to delete a flushed log file. The next `open` deletes it.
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
