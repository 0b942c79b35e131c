/**
 * An ordered map from keys to values, with LevelDB's interface. All calls are synchronous.
 *
 *     put, delete --> memtable --seal--> sealed memtables --worker--> runs of table files, which MANIFEST lists
 *
 * Each write has a sequence number. A read searches these layers from the newest to the oldest, and takes the first version
 * that is not newer than its own sequence number. Only the first memtable ever changes, so a snapshot or an iterator just
 * pins the layers of its moment (read/view.ts), and the worker (compaction/compactor.ts) needs no lock.
 *
 * The store has no write-ahead log. Its owner keeps one, in a server the Raft log. A flush makes the writes durable,
 * together with `applied`: the last log entry whose writes are included. After a crash, the owner applies the later entries
 * again. An owner with an event loop calls `seal` when `isFull` is true, which returns at once, and slows down by
 * `pressure`. `flush` blocks the calling thread, possibly for seconds.
 *
 * The invariants, which this file asserts:
 *
 * 1. Sequence numbers and `applied` never go back, also not when another store's state is installed.
 * 2. At most two sealed memtables wait for the worker, which bounds the memory.
 * 3. Nothing is written while an install replaces the content.
 *
 * Only the thread that opened the store may call it; a lock file keeps other processes out. After `close`, all calls throw
 * CLOSED, except `close`, `pause` and the properties. In the comments below, "Requires ..." states a precondition.
 * Violating it is a bug in the caller, and throws an AssertionError.
 */

import type { DiskLock } from "../env/disk/disk.ts";
import type { ColdReads, TableSyncs } from "../env/tables/tables.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, compareBytes, copyBytes } from "../lib/bytes.ts";
import { ColdRead } from "../lib/cold-read.ts";
import { isCorruption } from "../lib/corrupt-file.ts";
import { KvraftError } from "../lib/error.ts";
import type { FileScrub } from "../lib/file-scrub.ts";
import type { Lifetime, StoreRecord } from "../lib/store-record.ts";
import {
  filesPerMemtable,
  hugeWriteBytes,
  pauseEveryBytes,
  pauseMsMax,
  pressureOf,
  sealedMax,
} from "./backpressure.ts";
import { scrubTable } from "./check/scrub-table.ts";
import { CompactorThread } from "./compaction/compactor-thread.ts";
import { HiddenRows } from "./compaction/hidden-rows.ts";
import type { GarbageTolerance } from "./compaction/merge-policy.ts";
import type { RationedWork, SpaceAllowance } from "./compaction/space-ration.ts";
import { DurableScan, type DurableScanOptions } from "./install/durable-scan.ts";
import type { Install, InstallHooks } from "./install/install.ts";
import type { Applied } from "./manifest.ts";
import { Memtable, MemtablePool } from "./memtable/memtable.ts";
import {
  type IteratorOptions,
  type StoreOptions,
  type StoreReadOptions,
  StoreSnapshot,
  viewOf,
} from "./options.ts";
import { approximateSize, propertyOf, type StoreRange, type StoreState } from "./properties.ts";
import { type Gap, Gaps } from "./read/gaps.ts";
import { type Counted, KeyCounter } from "./read/key-counter.ts";
import { headIn, type Layers, recordIn, valueIn, wholeHeadIn } from "./read/key-lookup.ts";
import { KeyVersions } from "./read/key-versions.ts";
import { MergingIterator } from "./read/merging-iterator.ts";
import type { Span } from "./read/span-list.ts";
import { type VersionVisitor, walkVersionsIn } from "./read/version-walk.ts";
import { View } from "./read/view.ts";
import type { KeyHead, WholeHead } from "./record.ts";
import { checkReadable, isVersioned, type Retention } from "./retention.ts";
import { BlockCache } from "./run/block-cache.ts";
import { RunDirectory, type StoreEnv } from "./run/run-directory.ts";
import type { Table } from "./run/table.ts";
import { type StoreSettings, settingsOf } from "./settings.ts";
import { tombstoneBytesOf } from "./space-needs.ts";
import { destroyDirectory, openStoreDirectory } from "./store-directory.ts";
import type { WriteBatch } from "./write-batch.ts";

const survey = { showsDeletions: true, readsHeads: true };

export class Store {
  readonly #compactor: CompactorThread;
  readonly #cache: BlockCache;
  readonly #pool: MemtablePool;
  readonly #lock: DiskLock;
  #memtableBytesMax: number;
  readonly #memtableBytesMin: number;
  readonly #runsMax: number;
  readonly #retention: Retention;
  readonly #autoFlush: boolean;
  readonly #views = new Set<View>();
  /** Open iterators and scans; `close` closes them. */
  readonly #readers = new Set<{ close(): void }>();
  readonly #cold: ColdReads;
  readonly #gaps = new Gaps(() => this.#iterator(survey, undefined));
  readonly #keyCounter = new KeyCounter({
    sequence: () => this.#sequence,
    open: (sequence) => this.#iterator({ ...survey, reusesMemory: true, isLazy: true, sequence }, this.#gaps),
    has: (key) => this.#hasAtOnce(key),
  });
  /** The present layers, as `#layersOf` has listed them last. */
  #layers: Layers & { readonly sealed?: unknown } = { memory: [], runs: [] };
  #memtable: Memtable;
  #sequence: number;
  /**
   * The highest value set by `raiseHistoryFloor`, or 0. The store may discard the history before this sequence number. The
   * next flush saves the value in MANIFEST.
   */
  #raisedFloor = 0;
  #hiddenRows: HiddenRows | undefined;
  /** Whether there was a `spill` since the last `seal`. */
  #hasSpilled = false;
  #stalls = 0;
  #pausedAtBytes = 0;
  #isClosed = false;

  /**
   * Opens the store in `directory` and locks the directory. When this call returns, everything that the store contains is
   * durable.
   *
   * Throws NOT_FOUND if the store does not exist and `createIfMissing` is false, EXISTS if it exists and `errorIfExists` is
   * true, LOCKED if it is already open, CORRUPTION if a file is missing or found to be corrupted, FORMAT if a file has an
   * unknown format or belongs to Google's LevelDB, and INVALID_ARGUMENT for a wrong option. After an error the store in the
   * directory is unchanged.
   */
  static open(env: StoreEnv, directory: string, options: StoreOptions = {}): Store {
    const settings = settingsOf(options);
    return openStoreDirectory(
      env,
      directory,
      options,
      (lock) => new Store(env, directory, lock, options, settings),
    );
  }

  /**
   * Removes all files of the store in `directory`, and keeps the directory and other files. Does nothing if the directory is
   * empty or missing. Throws LOCKED if the store is open, and FORMAT for a directory of Google's LevelDB.
   */
  static destroy(env: StoreEnv, directory: string): void {
    destroyDirectory(env, directory);
  }

  private constructor(
    env: StoreEnv,
    directory: string,
    lock: DiskLock,
    options: StoreOptions,
    settings: StoreSettings,
  ) {
    const { memtableBytesMax, memtableBytesMin, cacheBytesMax, ...forWorker } = settings;
    this.#lock = lock;
    this.#cold = env.tables.cold;
    this.#memtableBytesMax = memtableBytesMax;
    this.#memtableBytesMin = memtableBytesMin;
    const { versioned, dropped } = options;
    this.#retention = { versioned, dropped };
    this.#autoFlush = options.autoFlush ?? false;
    this.#runsMax = settings.runsMax;
    // Reuse the memory of flushed memtables: garbage-collecting tens of MiB would block the event loop for several ms.
    // The pool is large enough for all memtables that can exist at once.
    this.#pool = new MemtablePool((1 + sealedMax) * memtableBytesMax);
    const cache = new BlockCache(cacheBytesMax);
    this.#cache = cache;
    const report = options.report ?? (() => {});
    this.#compactor = new CompactorThread(
      env,
      (unneeded) => RunDirectory.open(env, directory, cache, report, unneeded),
      {
        directory,
        report,
        ...forWorker,
        versioned,
        dropped,
        waitsOnFullDisk: options.waitsOnFullDisk === true,
        flushed: options.flushed,
        failed: options.failed ?? (() => {}),
      },
    );
    this.#compactor.runs.onDamage = options.damaged;
    this.#sequence = this.#compactor.runs.manifest.sequence;
    this.#memtable = this.#newMemtable();
  }

  /** The sequence number of the last write, whether the write is durable or not. */
  get sequence(): number {
    return this.#sequence;
  }

  /** The last log entry whose changes the store has synced to disk. The caller may discard its log up to this entry. */
  get applied(): Applied {
    return this.#compactor.runs.manifest.applied;
  }

  /**
   * The index and term of the last Raft log entry that the most recently installed state includes (see `beginInstall`). Both
   * are 0 if no state was installed.
   */
  get logStart(): Applied {
    return this.#compactor.runs.manifest.logStart;
  }

  /**
   * The oldest sequence number at which the store can still be read. Without the option `versioned` the store keeps no
   * history, and this equals `sequence`.
   */
  get historyFloor(): number {
    if (this.#retention.versioned === undefined) return this.#sequence;
    return Math.max(this.#compactor.runs.manifest.historyFloor, this.#raisedFloor);
  }

  /**
   * Whether the memtable is full, scans want it merged, or spills wait for MANIFEST: the owner should call `seal` or
   * `flush`. The store still accepts writes.
   */
  get isFull(): boolean {
    const { bytes, writes } = this.#memtable;
    const usualBytes = Math.max(
      this.#memtableBytesMin,
      this.#compactor.runs.fileBytes / filesPerMemtable,
      bytes > writes * hugeWriteBytes ? this.#memtableBytesMax / 2 : 0,
    );
    const isDue = bytes >= usualBytes || this.#hiddenRows?.wanted !== undefined;
    return this.isAtLimit || this.#hasSpilled || (isDue && !this.isSealed);
  }

  /** Whether the memtable has reached its largest size. An owner that cannot `seal` now should `spill`, or wait. */
  get isAtLimit(): boolean {
    return this.#memtable.isNearLimit || this.#memtable.bytes >= this.#memtableBytesMax;
  }

  /** Whether `seal` may be called now: fewer than two sealed (immutable) memtables wait for the worker to flush them. */
  get canSeal(): boolean {
    return this.#compactor.sealed.length < sealedMax;
  }

  /** Whether a sealed (immutable) memtable is still waiting to be flushed. */
  get isSealed(): boolean {
    return this.#compactor.sealed.length > 0;
  }

  /** Whether a crash would lose spills, because no flush has put them into MANIFEST yet. */
  get hasSpills(): boolean {
    const { runs, sealed } = this.#compactor;
    return runs.spillCount > 0 || sealed.some(({ applied }) => applied === undefined);
  }

  /** The error that stopped the worker; undefined if the worker has not failed. */
  get failure(): KvraftError | undefined {
    return this.#compactor.failure;
  }

  /**
   * A counter that rises each time the worker thread completes a short piece of work. If it stops rising while work is
   * pending, the disk probably hangs.
   */
  get workerSlices(): number {
    return this.#compactor.slices;
  }

  /** Whether all writes must wait, because the memtable is near its hard size limit and cannot be sealed yet. */
  get mustPause(): boolean {
    return this.#memtable.isNearLimit && !this.canSeal;
  }

  /**
   * Write backpressure, from 0 (write at full speed) to 1 (stop writing until it falls). It rises when the worker thread
   * falls behind with flushes or merges.
   */
  get pressure(): number {
    if (this.mustPause) return 1;
    const memtables = (this.#memtable.bytes + this.#sealedBytes) / Math.max(1, this.#memtableBytesMax);
    return pressureOf(memtables, this.#compactor.runs.runs.length, this.#runsMax);
  }

  /**
   * Returns the newest value of `key`, or undefined if the key does not exist. The caller may keep the value and must
   * not change its bytes. Throws CORRUPTION if a file that the read needs is corrupt, and IO_ERROR if it cannot be
   * read; both errors name the file. `options` can select an older state; see `StoreReadOptions` for its errors.
   */
  get(key: Bytes, options?: StoreReadOptions): Bytes | undefined {
    this.#checkOpen();
    return valueIn(this.#layersOf(options), key, this.#sequenceOf(options, key), options?.fillCache ?? true);
  }

  /**
   * Returns the value of `key` with its metadata, or undefined if the key does not exist. Can be slower than `get`,
   * because computing `created` and `count` may require reading the key's older versions. Throws as `get` does.
   */
  getRecord(key: Bytes, options?: StoreReadOptions): StoreRecord | undefined {
    this.#checkOpen();
    return recordIn(this.#layersOf(options), key, this.#sequenceOf(options, key), options?.fillCache ?? true);
  }

  /** Returns what the newest version of `key` tells without its value. Reads no large value. Throws as `get` does. */
  getHead(key: Bytes): KeyHead | undefined {
    this.#checkOpen();
    return headIn(this.#layersOf(undefined), key, Infinity);
  }

  /** Like `getRecord`, but with only the length of the value. Reads no large value. */
  getWholeHead(key: Bytes, options?: StoreReadOptions): WholeHead | undefined {
    this.#checkOpen();
    return wholeHeadIn(this.#layersOf(options), key, this.#sequenceOf(options, key));
  }

  /**
   * Counts the keys in a first part of `span`, with a bounded amount of work. The span must lie in the range
   * `versioned`. Reads no large values. Throws as `newIterator` and its iterator do.
   */
  countSome(span: Span, options?: Pick<StoreReadOptions, "sequence">): Counted {
    this.#checkOpen();
    return this.#keyCounter.countSome(span, Math.min(this.#sequenceOf(options), this.#sequence));
  }

  /** Shows the stored versions of a range to `visitor`. Returns false if the visitor has stopped before the end. */
  walkVersions(visitor: VersionVisitor): boolean {
    this.#checkOpen();
    const view = this.#takeView();
    try {
      return walkVersionsIn(view, visitor);
    } finally {
      view.release();
    }
  }

  /** The spans that are known to have no live key. They make iterators faster, and change no result. */
  get gaps(): readonly Gap[] {
    return this.#gaps.all;
  }

  /** Takes a span that `gaps` has returned in an earlier process. Requires that no key in it was put since then. */
  addGap(gap: Gap): void {
    this.#gaps.add(gap);
  }

  /**
   * Runs `read` without waiting for the disk. A read of the store that would have to wait throws a ColdRead instead, and
   * an iterator is then invalid until its next seek. If `read` lets that through, it is returned.
   */
  withoutBlocking<Given, Found>(read: (given: Given) => Found, given: Given): Found | ColdRead {
    const { mayWait } = this.#cold;
    this.#cold.mayWait = false;
    try {
      return read(given);
    } catch (error) {
      if (error instanceof ColdRead) return error;
      // `read` itself may find that rows with sound checksums contradict each other.
      if (isCorruption(error)) this.#compactor.runs.onDamage?.(error);
      throw error;
    } finally {
      this.#cold.mayWait = mayWait;
    }
  }

  /** From now on, new files with large values get heads. kvraft 0.5.0 cannot open a store with such a file. */
  keepHeads(): void {
    this.#compactor.changeLayout({ keepsHeads: true, fillsPages: true });
  }

  /** From now on, new files with history are split, and scans cause merges. kvraft 0.7.0 cannot open a split file. */
  splitFiles(): void {
    this.#compactor.changeLayout({ splits: true });
  }

  /**
   * Limits what the worker writes. From the first call on, a flush or a merge that runs out of space is no failure: it is
   * tried again after a later call. An install is refused then.
   */
  allowSpace(allowance: SpaceAllowance): void {
    if (!this.#isClosed && this.failure === undefined) this.#compactor.allowSpace(allowance);
  }

  get waitsForSpace(): ReadonlySet<RationedWork> {
    return this.#compactor.waitsForSpace;
  }

  /** Returns the size of the present files that a merge would not free, because a scan or a hard link keeps them. */
  keptBytes({ disk }: StoreEnv): number {
    const tablesOf = (runs: View["runs"]): Table[] =>
      runs.flatMap(({ parts }) => parts.map(({ table }) => table));
    const scans = [...this.#readers].filter((reader) => reader instanceof DurableScan);
    const scanned = new Set(scans.flatMap(({ view }) => tablesOf(view.runs)));
    return tablesOf(this.#compactor.runs.runs)
      .filter((table) => scanned.has(table) || disk.isLinked?.(table.path) === true)
      .reduce((sum, { file }) => sum + file.bytes, 0);
  }

  /** Returns the checks of the present table files. */
  scrubs(env: StoreEnv): FileScrub[] {
    const tables = () => this.#compactor.runs.runs.flatMap(({ parts }) => parts.map(({ table }) => table));
    let [known, live] = [this.#compactor.runs.runs, new Set(tables())];
    const isLive = (table: Table): boolean => {
      if (known !== this.#compactor.runs.runs) [known, live] = [this.#compactor.runs.runs, new Set(tables())];
      return live.has(table);
    };
    return tables().map((table) => ({
      bytes: table.file.bytes,
      isLive: () => isLive(table),
      steps: scrubTable(env, table),
    }));
  }

  /**
   * Iterates over the versions of `key`, newest first. Skips those newer than `options.sequence`. Goes back no further than
   * the version that was current at `historyFloor`, the oldest readable sequence number. A key outside the `versioned` range
   * has only one version. Throws as `get` does.
   *
   * The iterator keeps memory and files in use until it is exhausted or closed. A `for...of` loop always closes it.
   */
  versions(key: Bytes, options?: StoreReadOptions): KeyVersions {
    this.#checkOpen();
    const sequence = this.#sequenceOf(options, key);
    const floor = isVersioned(this.#retention, key) ? this.historyFloor : Number.MAX_SAFE_INTEGER;
    const view = viewOf(options)?.share() ?? this.#takeView();
    const closed = (versions: KeyVersions) => this.#readers.delete(versions);
    const versions = new KeyVersions(view, key, { sequence, floor }, closed);
    this.#readers.add(versions);
    return versions;
  }

  /**
   * Sets `key` to `value`. The next read sees the new value. The store copies both, so the caller may reuse their memory.
   * The write is only in memory until the next `seal` or `flush` makes it durable.
   *
   * - `sequence` is the number of the write. It must not be lower than that of the previous write.
   * - Do not call between `Install.finish` and the end of that install.
   * - With `autoFlush`, the call may wait for the background worker. If the worker has failed, the call throws, and the
   *   write stays in memory but never becomes durable.
   */
  put(key: Bytes, value: Bytes, sequence = this.#sequence + 1, lifetime?: Lifetime): void {
    this.#beginWrite(sequence);
    this.#put(key, value, sequence, lifetime);
    if (this.#autoFlush) this.#endWrite();
  }

  /**
   * Deletes `key`. A missing key is not an error. All rules in the comment of `put` apply here too: the sequence number, the
   * durability, the preconditions and the errors.
   */
  delete(key: Bytes, sequence = this.#sequence + 1): void {
    this.#beginWrite(sequence);
    this.#delete(key, sequence);
    if (this.#autoFlush) this.#endWrite();
  }

  /**
   * Applies all operations of the batch in order, with one sequence number. A read, snapshot or flush includes either
   * all of them or none. A later operation on the same key replaces an earlier one. The sequence number, durability,
   * requirements and errors are as for `put`.
   */
  write(batch: WriteBatch, sequence = this.#sequence + 1): void {
    this.#beginWrite(sequence);
    batch.iterate({
      put: (key, value) => this.#put(key, value, sequence),
      delete: (key) => this.#delete(key, sequence),
    });
    if (this.#autoFlush) this.#endWrite();
  }

  /**
   * Returns an iterator over the present state, or over the state that `options` selects. Later writes do not affect it.
   * Call a seek method first. The caller must `close` it, because it keeps memory and files in use. `StoreReadOptions` lists
   * the errors of this call. The iterator's methods throw CORRUPTION or IO_ERROR, as `get` does.
   */
  newIterator(options?: IteratorOptions): MergingIterator {
    this.#checkOpen();
    return this.#iterator(options, this.#gaps);
  }

  /**
   * Returns a snapshot of the present state, including the writes that are not durable yet. Later writes do not change
   * it. A snapshot copies no data, but it keeps memory and files in use until `releaseSnapshot` or `close`.
   */
  getSnapshot(): StoreSnapshot {
    this.#checkOpen();
    const view = this.#takeView();
    this.#views.add(view);
    return new StoreSnapshot(view, this.#gaps.changes, this.historyFloor);
  }

  /**
   * Releases a snapshot, which must not be used any more. Iterators that were made from it stay valid. Requires a
   * snapshot of this store that was not released before.
   */
  releaseSnapshot(snapshot: StoreSnapshot): void {
    this.#checkOpen();
    assert(this.#views.delete(snapshot.view), "a snapshot of this database is released once");
    snapshot.view.release();
  }

  /**
   * Starts a background flush of all writes so far, and returns at once. `applied` is the last log entry that these writes
   * cover. The flush saves it too. Once the writes are durable, `this.applied` returns that entry.
   *
   * `canSeal` must be true, and `applied` must not be older than in the previous call.
   * Do not call between `Install.finish` and the end of that install.
   * If the background worker has failed, throws its error. Reads still work after such an error.
   */
  seal(applied: Applied): void {
    assert(applied.index >= this.applied.index, "the applied entry never goes back");
    this.#seal(applied);
    if (this.#hiddenRows?.wanted !== undefined) {
      this.#compactor.mergeDownTo(this.#hiddenRows.wanted);
      this.#hiddenRows.wanted = undefined;
    }
  }

  /**
   * Moves the memtable to files in the background, in the middle of a log entry. Reads see no difference. The writes
   * become durable only with the next `seal`, and a crash before that loses them all. Requires what `seal` requires.
   */
  spill(): void {
    this.#seal(undefined);
  }

  #seal(applied: Applied | undefined): void {
    this.#checkOpen();
    this.#checkWritable();
    assert(this.canSeal, "at most two sealed memtables wait for the worker");
    const [sequence, historyFloor] = [this.#sequence, this.historyFloor];
    this.#compactor.seal({ memtable: this.#memtable, sequence, applied, historyFloor });
    this.#hasSpilled = applied === undefined;
    this.#memtable = this.#newMemtable();
    this.#pausedAtBytes = 0;
  }

  /**
   * Blocks the thread until all sealed (immutable) memtables are durable. If the worker thread has failed, throws its error.
   * If the worker makes no progress for 5 s, throws IO_ERROR.
   */
  flushSealed(): void {
    this.#checkOpen();
    this.#compactor.finishFlushes();
  }

  /**
   * Blocks until all earlier writes are durable. Also stores `applied`, the last log entry that these writes include.
   * `applied` must not be older than in the previous flush or `seal`. Do not call this between `Install.finish` and the end
   * of that install. Unlike `seal`, it also works when `canSeal` is false. Throws the errors of `seal` and `flushSealed`.
   */
  flush(applied: Applied): void {
    this.#checkWritable();
    this.flushSealed();
    const { applied: known, sequence, historyFloor } = this.#compactor.runs.manifest;
    const isKnown =
      applied.index === known.index && applied.term === known.term && historyFloor === this.historyFloor;
    if (this.#memtable.isEmpty && !this.#hasSpilled && isKnown && this.#sequence === sequence) return;
    this.seal(applied);
    this.flushSealed();
  }

  /**
   * Merges the rows from `begin` to `end` (both included; undefined means no limit) into one run, and drops their
   * obsolete versions. Files outside the range stay as they are. Blocks the thread until the merge is done. With
   * `autoFlush`, it flushes first; otherwise, writes that are only in memory are left out. Throws as `flush` does.
   */
  compactRange(begin?: Bytes, end?: Bytes): void {
    this.#checkOpen();
    if (this.#autoFlush) this.flush(this.applied);
    this.beginCompactRange(begin, end);
    this.#compactor.finishCompactions();
  }

  /**
   * Like `compactRange`, but works in the background and returns at once. It does not flush first, so the writes in the
   * active memtable are not compacted.
   */
  beginCompactRange(begin?: Bytes, end?: Bytes): void {
    this.#checkOpen();
    if (begin !== undefined && end !== undefined && compareBytes(begin, end) > 0) return;
    this.#compactor.beginCompaction({ begin: begin && copyBytes(begin), end: end && copyBytes(end) });
  }

  /** Drops all garbage, as `beginCompactRange` does for all keys, but leaves the files that have none as they are. */
  beginDefragment(): void {
    this.#checkOpen();
    this.#compactor.beginCompaction({ begin: undefined, end: undefined, sparesCleanFiles: true });
  }

  /** Whether a compaction started by `beginCompactRange` is still pending. False if the worker has failed. */
  get isCompacting(): boolean {
    return this.#compactor.isCompacting;
  }

  /**
   * Blocks the calling thread until the background worker reports progress, for at most `ms`. If the worker has failed,
   * throws its error.
   */
  pause(ms: number): void {
    this.#compactor.pause(ms);
  }

  /**
   * Starts reading the store's flushed data in chunks, to copy it to another store. Close the scan to release its files.
   * The scan skips temporary rows (keys with the prefix `StoreOptions.dropped`), unless `options.withHistory` is set.
   */
  scanDurable(options: DurableScanOptions = {}): DurableScan {
    this.#checkOpen();
    const { durableRuns, manifest } = this.#compactor.runs;
    const closed = (scan: DurableScan) => this.#readers.delete(scan);
    const scan = new DurableScan(durableRuns, manifest, this.#retention, options, closed);
    this.#readers.add(scan);
    return scan;
  }

  /**
   * Begins an install: replaces this store's whole content with that of another store. Pass the other store's rows to the
   * returned `Install`. Until the install has finished, this store works as before. Afterwards, only snapshots and iterators
   * that were already open can read the old content. Only one install may run at a time. If the worker thread has failed,
   * throws its error.
   */
  beginInstall(hooks: InstallHooks, syncs: TableSyncs = "in steps"): Install {
    this.#checkOpen();
    const ownHooks: InstallHooks = {
      consumed: (bytes) => hooks.consumed(bytes),
      refused: (error) => hooks.refused(error),
      installed: () => {
        this.#followInstall();
        hooks.installed();
      },
    };
    return this.#compactor.beginInstall(ownHooks, syncs, ({ sequence, applied }) => {
      const known =
        this.#compactor.sealed.find((each) => each.applied !== undefined)?.applied ?? this.applied;
      assert(applied.index > known.index, "an installed state is newer than the store");
      assert(sequence >= this.#sequence, "sequence numbers never go back");
    });
  }

  /** Sets how much garbage the worker leaves in the files. It is "usual" at first. */
  tolerateGarbage(tolerance: GarbageTolerance): void {
    this.#checkOpen();
    if (this.failure === undefined) this.#compactor.tolerateGarbage(tolerance);
  }

  /** Changes the option `memtableBytesMax`. The size of new files stays. */
  resizeMemtables(bytesMax: number): void {
    if (bytesMax === this.#memtableBytesMax) return;
    this.#memtableBytesMax = bytesMax;
    this.#pool.resize((1 + sealedMax) * bytesMax);
  }

  /** Frees most of the memory that the store has kept from flushed memtables for reuse. Call it while writes are rare. */
  releaseMemory(): void {
    this.#pool.shrink();
  }

  /**
   * Discards the history before `sequence`: earlier states can no longer be read. This limit, the history floor, never
   * goes down and is capped at the last sequence number.
   *
   * The new floor becomes durable with the next `seal` or `flush`. Only then does the worker begin to free the space of
   * the old versions. If a crash comes first, the old floor is valid again, and no version is missing.
   */
  raiseHistoryFloor(sequence: number): void {
    this.#checkOpen();
    this.#gaps.changes++;
    this.#raisedFloor = Math.max(this.#raisedFloor, Math.min(sequence, this.#sequence));
  }

  /**
   * Returns the text of a property, or undefined if there is no property with this name. The names are those of
   * LevelDB's `GetProperty` (`leveldb.stats` and so on) and others that begin with `kvraft.`; properties.ts has the
   * list.
   */
  getProperty(name: string): string | undefined {
    this.#checkOpen();
    return propertyOf(name, this.state);
  }

  /** The store's current statistics, which `getProperty` formats as text. */
  get state(): StoreState {
    const { runs, sealed, work, spaceRatio, mergeDebtBytes } = this.#compactor;
    return {
      runs,
      memtableBytes: this.#memtable.bytes,
      sealedBytes: this.#sealedBytes,
      sealedCount: sealed.length,
      cacheBytes: this.#cache.bytes,
      pressure: this.pressure,
      stalls: this.#stalls,
      work,
      spaceRatio,
      mergeDebtBytes,
    };
  }

  /** Estimates what a deletion of `ranges` writes. Throws as `get` does. */
  tombstoneBytesOf(ranges: readonly StoreRange[]): number {
    return tombstoneBytesOf(this.#layersOf(undefined), ranges);
  }

  /** Estimates the bytes on disk for each range of keys. Unflushed writes are not included. */
  approximateSizes(ranges: readonly StoreRange[]): number[] {
    this.#checkOpen();
    return ranges.map((range) => approximateSize(this.#compactor.runs.runs, range));
  }

  /**
   * Closes the store, its iterators and its scans, and releases its snapshots. A second call does nothing.
   * With `autoFlush`, the store flushes first, and closes even if the flush throws.
   * Without `autoFlush`, writes that are not durable are lost.
   * Unlocks the directory. But if the disk hangs and the worker does not stop, the lock stays until this process ends.
   */
  close(): void {
    if (this.#isClosed) return;
    try {
      if (this.#autoFlush && this.failure === undefined && !this.#compactor.isReplacing)
        this.flush(this.applied);
    } finally {
      this.#isClosed = true;
      for (const reader of [...this.#readers]) reader.close();
      for (const view of this.#views) view.release();
      this.#views.clear();
      // Unlock only if the worker has stopped. Otherwise it may still write, so keep the lock until process exit.
      if (this.#compactor.close()) this.#lock.release();
    }
  }

  get #sealedBytes(): number {
    return this.#compactor.sealed.reduce((sum, { memtable }) => sum + memtable.bytes, 0);
  }

  /**
   * Updates this object after an install has replaced the store's content: starts an empty memtable, and takes the sequence
   * number from the installed data. The old memtable stays in memory while iterators or snapshots use it.
   */
  #followInstall(): void {
    this.#gaps.clear();
    this.#keyCounter.clear();
    this.#hasSpilled = false;
    this.#memtable.done();
    this.#memtable = this.#newMemtable();
    this.#sequence = this.#compactor.runs.manifest.sequence;
    this.#pausedAtBytes = 0;
  }

  #newMemtable(): Memtable {
    return new Memtable(this.#pool, this.#retention.versioned);
  }

  get #memtables(): Memtable[] {
    return [this.#memtable, ...this.#compactor.sealed.map(({ memtable }) => memtable)];
  }

  #takeView(): View {
    return View.take(this.#memtables, this.#compactor.runs.runs, this.#sequence);
  }

  #layersOf(options: StoreReadOptions | undefined): Layers {
    const view = viewOf(options);
    if (view !== undefined) return view;
    const { sealed, runs } = this.#compactor;
    if (
      this.#layers.runs !== runs.runs ||
      this.#layers.sealed !== sealed ||
      this.#layers.memory[0]?.memtable !== this.#memtable
    )
      this.#layers = { memory: [{ memtable: this.#memtable }, ...sealed], sealed, runs: runs.runs };
    return this.#layers;
  }

  #iterator(options: IteratorOptions | undefined, gaps: Gaps | undefined): MergingIterator {
    const sequence = this.#sequenceOf(options);
    const view = viewOf(options)?.share() ?? this.#takeView();
    const range = sequence < view.sequence ? this.#retention.versioned : options?.range;
    const {
      showsDeletions = false,
      reusesMemory = false,
      fillCache = false,
      readsHeads = false,
      isLazy = false,
    } = options ?? {};
    const { changes } = options?.snapshot ?? this.#gaps;
    const what = {
      sequence,
      range,
      showsDeletions,
      reusesMemory,
      fillCache,
      readsHeads,
      isLazy,
      gaps,
      changes,
    };
    const iterator = new MergingIterator(view, what, (closed) => {
      this.#readers.delete(closed);
      // Count tombstones towards a merge, except for a search for gaps or a read of the past, which a merge would not speed
      // up.
      this.#afterScan(view, gaps === undefined || sequence < view.sequence ? 0 : closed.tombstones);
    });
    this.#readers.add(iterator);
    return iterator;
  }

  #afterScan({ runs }: View, tombstones: number): void {
    const { layout, runs: directory } = this.#compactor;
    if (
      layout.splits !== true ||
      this.#isClosed ||
      runs !== directory.runs ||
      directory.manifest.merges.length > 0
    )
      return;
    if (this.#hiddenRows?.runs !== runs) this.#hiddenRows = new HiddenRows(runs, this.#memtableBytesMin);
    this.#hiddenRows.afterScan(tombstones, this.#memtable.bytes + this.#sealedBytes);
  }

  /** A write must not fail or wait for the sake of a count, so trouble gives undefined. */
  #hasAtOnce(key: Bytes): boolean | undefined {
    try {
      const head = this.withoutBlocking((wanted) => this.getHead(wanted), key);
      return head instanceof ColdRead ? undefined : head !== undefined;
    } catch (error) {
      if (error instanceof KvraftError) return undefined;
      throw error;
    }
  }

  #put(key: Bytes, value: Bytes, sequence: number, lifetime?: Lifetime): void {
    this.#gaps.willPut(key);
    this.#keyCounter.willWrite(key, true, sequence);
    this.#memtable.put(key, value, sequence, lifetime);
  }

  #delete(key: Bytes, sequence: number): void {
    this.#keyCounter.willWrite(key, false, sequence);
    this.#memtable.delete(key, sequence);
  }

  /**
   * Returns the sequence number to read at: `options.sequence`, or Infinity (the newest state) if that is unset. Throws if
   * `key` cannot be read at that sequence number. Omit `key` when creating an iterator.
   */
  #sequenceOf(options: StoreReadOptions | undefined, key?: Bytes): number {
    const sequence = options?.sequence;
    if (sequence === undefined) return Infinity;
    const present = options?.snapshot?.sequence ?? this.#sequence;
    const floor =
      key === undefined || isVersioned(this.#retention, key)
        ? (options?.snapshot ?? this).historyFloor
        : present;
    checkReadable(sequence, floor, present);
    return sequence;
  }

  #beginWrite(sequence: number): void {
    this.#checkOpen();
    this.#checkWritable();
    assert(Number.isSafeInteger(sequence), "a sequence number is a safe integer");
    assert(sequence >= this.#sequence, "sequence numbers never go back");
    this.#sequence = sequence;
    this.#gaps.changes++;
    this.#memtable.beginWrite();
  }

  /**
   * Runs after each write if `autoFlush` is set. Starts a flush if the memtable is full. Blocks the caller for a while if
   * the background worker is behind.
   */
  #endWrite(): void {
    if (this.isFull) {
      if (!this.canSeal) this.#stalls++;
      while (!this.canSeal) this.#compactor.pause(pauseMsMax);
      this.seal(this.applied);
    }
    if (this.#memtable.bytes - this.#pausedAtBytes < pauseEveryBytes) return;
    this.#pausedAtBytes = this.#memtable.bytes;
    const { pressure } = this;
    if (pressure > 0) this.#compactor.pause(pressure * pauseMsMax);
  }

  #checkWritable(): void {
    assert(!this.#compactor.isReplacing, "nothing is written between the finish and the end of an install");
  }

  #checkOpen(): void {
    if (this.#isClosed)
      throw new KvraftError("CLOSED", "Cannot use the database: it was closed; open it again");
  }
}
