/** `kvraft/leveldb`: a durable, ordered key-value database in a directory, with LevelDB's interface. It needs Bun. */

import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/tasks/waits.ts";
import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import type { StoreReadOptions, StoreSnapshot } from "../options.ts";
import type { RepairReport } from "../repair/repair-report.ts";
import { repairStore } from "../repair/repair-store.ts";
import type { Store } from "../store.ts";
import { destroyDirectory } from "../store-directory.ts";
import { WriteBatch } from "../write-batch.ts";
import { withEmbeddedAdvice } from "./advice.ts";
import { CorruptLog } from "./corrupt-log.ts";
import { bufferOf, type Data, keyBytesOf, textOf } from "./data.ts";
import { ownDirectory } from "./directory.ts";
import { GroupCommit, retryMs } from "./group-commit.ts";
import { LevelDBIterator } from "./iterator.ts";
import { removeLog } from "./log-replay.ts";
import { LoggedStore } from "./logged-store.ts";
import { envOf, type Options, storeOptionsOf } from "./open-options.ts";
import { ReusedBatch } from "./reused-batch.ts";

export type { Data, LevelDBIterator, Options, RepairReport };
export { KvraftError, WriteBatch };

export interface WriteOptions {
  /**
   * If true, this write and all earlier ones are synced to disk before the call completes, so they survive a power cut.
   * Even without `sync`, a write survives a crash of the process. Default: false.
   */
  readonly sync?: boolean | undefined;
}

export interface ReadOptions {
  /** Reads from this snapshot instead of the current state. */
  readonly snapshot?: Snapshot | null | undefined;
  /** Whether the blocks that are read go into the cache. Default: true for a get, false for an iterator. */
  readonly fillCache?: boolean | undefined;
  /** Accepted for compatibility with LevelDB, and ignored: checksums are always verified. */
  readonly verifyChecksums?: boolean | undefined;
}

/** A read-only view of the database at one moment. Release it with `releaseSnapshot` or a `using` declaration. */
export interface Snapshot {
  [Symbol.dispose](): void;
}

/** The keys from `start` (inclusive) to `limit` (exclusive). */
export interface Range {
  readonly start: Data;
  readonly limit: Data;
}

/**
 * The maximum size of a batch, in bytes. A batch must fit into one memtable, even one that is nearly full. A huge batch
 * could overflow the memtable's 32-bit addresses.
 */
const batchBytesMax = 128 * 1024 * 1024;

/**
 * An embedded key-value database with keys in bytewise order. Keys and values are copied on the way in and out. All
 * methods block, except those that return a promise. Errors are KvraftErrors; after `close` the code is CLOSED.
 */
export class LevelDB {
  readonly #clock: Clock;
  readonly #logged: LoggedStore;
  readonly #store: Store;
  readonly #writes: GroupCommit;
  readonly #batch = new ReusedBatch();
  readonly #snapshots = new Map<Snapshot, StoreSnapshot>();
  #isClosed = false;

  /**
   * Opens and locks the database in a directory, and replays its write-ahead log. Throws NOT_FOUND or EXISTS (see
   * `createIfMissing` and `errorIfExists`), LOCKED if the database is already open, CORRUPTION if it is corrupt, and
   * FORMAT for a directory of Google's LevelDB.
   */
  static open(directory: string, options: Options = {}): LevelDB {
    try {
      return new LevelDB(directory, options);
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  /**
   * Deletes a database's files. The directory and any unrelated files in it remain. Throws LOCKED if the database is open.
   */
  static destroy(directory: string, options: Options = {}): void {
    const env = envOf(options);
    const path = ownDirectory(env, directory, "destroy");
    destroyDirectory(env, path, () => removeLog(env.disk, path));
  }

  /**
   * Rebuilds a corrupt database from the data that is still readable, and reports what was lost. The originals of
   * replaced files are kept. An intact database is left unchanged. If a crash interrupts the repair, call `repair`
   * again. `options` apply to the files that the repair writes.
   *
   * Throws NOT_FOUND if there is no database, LOCKED if it is open, IDENTITY if it belongs to a server, FORMAT if it
   * belongs to another program or a newer version, and NO_SPACE or IO_ERROR if the disk fails.
   */
  static repair(directory: string, options: Options = {}): RepairReport {
    const env = envOf(options);
    const path = ownDirectory(env, directory, "repair");
    return repairStore(env, path, storeOptionsOf(options, env.clock), new CorruptLog(env.disk, path));
  }

  private constructor(directory: string, options: Options) {
    const env = envOf(options);
    this.#clock = env.clock;
    this.#logged = new LoggedStore(
      env,
      ownDirectory(env, directory, "open"),
      storeOptionsOf(options, env.clock),
    );
    this.#store = this.#logged.store;
    this.#writes = new GroupCommit(this.#logged, env.clock);
  }

  /**
   * Returns the value, or undefined if the key does not exist. Throws CORRUPTION or IO_ERROR, with the file's name, when
   * a file cannot be read.
   */
  get(key: Data, options?: ReadOptions): Buffer | undefined {
    const value = this.#find(key, options);
    return value && bufferOf(value, 0, value.length);
  }

  /** Does the same as `get`, and decodes the value as UTF-8. */
  getText(key: Data, options?: ReadOptions): string | undefined {
    const value = this.#find(key, options);
    return value && textOf(value, 0, value.length);
  }

  has(key: Data, options?: ReadOptions): boolean {
    return this.#find(key, options) !== undefined;
  }

  /** Sets a key to a value. See `write`. */
  put(key: Data, value: Data, options?: WriteOptions): void {
    this.write(this.#batch.empty().put(key, value), options);
  }

  /** Deletes a key, which need not exist. See `write`. */
  delete(key: Data, options?: WriteOptions): void {
    this.write(this.#batch.empty().delete(key), options);
  }

  /**
   * Applies a batch of at most 128 MiB atomically, even across a crash. An empty batch with `sync` makes the earlier
   * writes durable.
   *
   * Throws NO_SPACE or IO_ERROR if the disk fails. After such a failure, reads still work, but every write throws until
   * the database is opened again. After reopening, the failed write may or may not be present.
   */
  write(batch: WriteBatch, options?: WriteOptions): void {
    this.#checkBatch(batch);
    try {
      this.#writes.write(batch, needsSync(options));
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  /**
   * Like `write`, but does not block the event loop while waiting for a sync or flush. Concurrent writes share one sync,
   * and are applied in call order. The caller may reuse `batch` without awaiting the promise.
   */
  writeAsync(batch: WriteBatch, options?: WriteOptions): Promise<void> {
    try {
      this.#checkBatch(batch);
      return Promise.resolve(this.#writes.writeAsync(batch, needsSync(options)));
    } catch (error) {
      return Promise.reject(withEmbeddedAdvice(error));
    }
  }

  /** Resolves when all calls of `writeAsync` so far have succeeded or failed. Undefined if none is pending. */
  get pendingWrites(): Promise<unknown> | undefined {
    return this.#writes.settled;
  }

  newIterator(options?: ReadOptions): LevelDBIterator {
    return new LevelDBIterator(this.#store.newIterator(this.#readOptions(options)), this.#store);
  }

  /** Takes a snapshot of the current state. It copies nothing, but keeps memory and files in use until it is released. */
  getSnapshot(): Snapshot {
    const snapshot: Snapshot = { [Symbol.dispose]: () => this.releaseSnapshot(snapshot) };
    this.#snapshots.set(snapshot, this.#store.getSnapshot());
    return snapshot;
  }

  /** Releases a snapshot. Iterators created from it stay valid. Calling it again, or after `close`, does nothing. */
  releaseSnapshot(snapshot: Snapshot): void {
    const inner = this.#snapshots.get(snapshot);
    this.#snapshots.delete(snapshot);
    if (inner !== undefined) this.#store.releaseSnapshot(inner);
  }

  /** Returns the text of a property, such as `leveldb.stats`, or undefined if there is no such property. */
  getProperty(name: string): string | undefined {
    return this.#store.getProperty(name);
  }

  /** Estimates the disk space of each range, in bytes. Writes that are still in a memtable are not included. */
  approximateSizes(ranges: readonly Range[]): number[] {
    return this.#store.approximateSizes(
      ranges.map(({ start, limit }) => ({ start: keyBytesOf(start), limit: keyBytesOf(limit) })),
    );
  }

  /**
   * Flushes the write buffer, and frees the space of deleted and overwritten values for the keys from `begin` to `end`,
   * inclusive. A bound that is null or undefined means no limit. Throws as `write` does.
   */
  compactRange(begin?: Data | null, end?: Data | null): void {
    try {
      for (const _ of this.#compaction(begin ?? undefined, end ?? undefined)) this.#store.pause(retryMs);
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  /** Like `compactRange`, but does not block the event loop. Reads and writes may continue meanwhile. */
  async compactRangeAsync(begin?: Data | null, end?: Data | null): Promise<void> {
    try {
      for (const _ of this.#compaction(begin ?? undefined, end ?? undefined)) {
        await sleep(this.#clock, retryMs);
        this.#checkOpen();
        this.#store.pause(0);
      }
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  /**
   * Closes the database. Commits pending writes and syncs the log, unless an earlier write has failed. Even if the sync
   * throws, iterators and snapshots are released and the directory is unlocked. A second call does nothing.
   */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#snapshots.clear();
    this.#writes.finish();
    this.#logged.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** Flushes the memtable and compacts the range. Yields whenever the caller must wait for the background worker. */
  *#compaction(begin: Data | undefined, end: Data | undefined): IterableIterator<void> {
    this.#checkOpen();
    const [first, last] = [begin, end].map((key) => (key === undefined ? key : copyBytes(keyBytesOf(key))));
    const store = this.#store;
    while (!this.#logged.trySeal()) yield;
    const { sequence } = store;
    while (store.applied.index < sequence || store.isCompacting) yield;
    store.beginCompactRange(first, last);
    while (store.isCompacting) yield;
  }

  #find(key: Data, options: ReadOptions | undefined): Bytes | undefined {
    try {
      return this.#store.get(keyBytesOf(key), this.#readOptions(options));
    } catch (error) {
      throw withEmbeddedAdvice(error);
    }
  }

  /**
   * Converts the caller's read options to those of the store. Returns undefined if no option is set, because the store reads
   * faster without an options object.
   */
  #readOptions(options: ReadOptions | undefined): StoreReadOptions | undefined {
    const fillCache = options?.fillCache;
    if (typeof options === "object" && options !== null && Symbol.dispose in options)
      throw new KvraftError(
        "INVALID_ARGUMENT",
        "Cannot read: a snapshot was given instead of the options; pass { snapshot }",
      );
    if (!options?.snapshot) return fillCache === undefined ? undefined : { fillCache };
    this.#checkOpen();
    const snapshot = this.#snapshots.get(options.snapshot);
    if (snapshot !== undefined) return { snapshot, fillCache };
    throw new KvraftError(
      "INVALID_ARGUMENT",
      "Cannot read the snapshot: it was released, or belongs to another database; take a new one",
    );
  }

  #checkBatch(batch: WriteBatch): void {
    this.#checkOpen();
    if (!(batch instanceof WriteBatch))
      throw new KvraftError("INVALID_ARGUMENT", "Cannot write: the argument is no batch; pass a WriteBatch");
    if (batch.approximateSize > batchBytesMax)
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `Cannot write ${batch.approximateSize} bytes at once: at most ${batchBytesMax} are allowed; divide the batch`,
      );
  }

  #checkOpen(): void {
    if (this.#isClosed)
      throw new KvraftError("CLOSED", "Cannot use the database: it was closed; open it again");
  }
}

function needsSync(options: WriteOptions | undefined): boolean {
  if (options === undefined || typeof options === "object") return Boolean(options?.sync);
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot write: the options are a ${typeof options}; pass { sync: true }, or nothing`,
  );
}
