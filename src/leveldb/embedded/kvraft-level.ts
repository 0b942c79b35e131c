/** `kvraft/level`: an abstract-level database in a directory. It needs Bun and the package `abstract-level`. */
import type * as Level from "abstract-level";
import { AbstractLevel } from "abstract-level";
import { BunClock } from "../../env/bun-clock.ts";
import {
  type Data,
  LevelDB,
  type Options,
  type ReadOptions,
  type RepairReport,
  WriteBatch,
  type WriteOptions,
} from "./embedded-level-db.ts";
import { LevelError, throwLevelError } from "./level-error.ts";
import { LevelIterator, type LevelIteratorOptions } from "./level-iterator.ts";
import { LevelSnapshot } from "./level-snapshot.ts";
import { copyOfRange, type LevelRange, RangeCursor } from "./range-cursor.ts";
import { ReusedBatch } from "./reused-batch.ts";
import { Turns } from "./turns.ts";

/** The options of abstract-level and those of `LevelDB.open`. Here `createIfMissing` is true by default. */
export type KvraftLevelOptions<Key, Value> = Level.AbstractDatabaseOptions<Key, Value> & Options;

type KeyOptions<Key> = Pick<Level.AbstractDelOptions<Key>, "keyEncoding">;
type CacheOptions = Pick<ReadOptions, "fillCache">;
type ScanOptions = CacheOptions & Pick<LevelIteratorOptions, "highWaterMarkBytes">;

/** The options that abstract-level passes to the read methods. `valueEncoding` is "utf8", "buffer" or "view". */
interface EncodedRead extends Level.AbstractReadOptions, CacheOptions {
  readonly valueEncoding?: unknown;
}

type EncodedOperation =
  | { readonly type: "put"; readonly key: Data; readonly value: Data }
  | { readonly type: "del"; readonly key: Data };

type EncodedClear = LevelRange & EncodedRead & WriteOptions & { readonly limit: number };

const manifest = {
  encodings: { buffer: true, utf8: true, view: true },
  createIfMissing: true,
  errorIfExists: true,
  explicitSnapshots: true,
  getSync: true,
  has: true,
  streams: true,
  signals: { iterators: true },
  additionalMethods: { approximateSize: true, compactRange: true },
};

/** `clear` deletes in batches of this many bytes, so that it needs little memory and does not block the event loop. */
const clearBatchBytes = 32 * 1024;

/** Adds the options `sync`, `fillCache` and `highWaterMarkBytes` to the types of the inherited methods. */
export interface KvraftLevel<Key = string, Value = string> {
  open(options?: Level.AbstractOpenOptions & Options): Promise<void>;
  get(key: Key): Promise<Value | undefined>;
  get<K = Key, V = Value>(
    key: K,
    options: Level.AbstractGetOptions<K, V> & CacheOptions,
  ): Promise<V | undefined>;
  put(key: Key, value: Value): Promise<void>;
  put<K = Key, V = Value>(
    key: K,
    value: V,
    options: Level.AbstractPutOptions<K, V> & WriteOptions,
  ): Promise<void>;
  del(key: Key): Promise<void>;
  del<K = Key>(key: K, options: Level.AbstractDelOptions<K> & WriteOptions): Promise<void>;
  batch(operations: Level.AbstractBatchOperation<this, Key, Value>[]): Promise<void>;
  batch<K = Key, V = Value>(
    operations: Level.AbstractBatchOperation<this, K, V>[],
    options: Level.AbstractBatchOptions<K, V> & WriteOptions,
  ): Promise<void>;
  batch(): Level.AbstractChainedBatch<this, Key, Value>;
  iterator(): Level.AbstractIterator<this, Key, Value>;
  iterator<K = Key, V = Value>(
    options: Level.AbstractIteratorOptions<K, V> & ScanOptions,
  ): Level.AbstractIterator<this, K, V>;
}

/**
 * A replacement for classic-level that needs no native addon. It wraps the class `LevelDB`, and has the same guarantees.
 * The methods that begin with an underscore are called by abstract-level, with keys and values already encoded.
 */
// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: the interface names only inherited methods
export class KvraftLevel<Key = string, Value = string> extends AbstractLevel<Data | Buffer, Key, Value> {
  // biome-ignore lint/suspicious/noExplicitAny: with the inherited type, this class is not assignable to AbstractLevel
  declare hooks: Level.AbstractDatabaseHooks<any>;
  readonly location: string;
  readonly #batch = new ReusedBatch();
  readonly #turns = new Turns(new BunClock());
  /** The `clear` and `compactRange` calls in progress. `close` waits for them. */
  readonly #longCalls = new Set<Promise<void>>();
  /**
   * While a `clear` runs or waits, later writes queue up behind it, because it consists of many batches. This resolves when
   * the next one may begin. Undefined if nothing is queued.
   */
  #queueEnd: Promise<unknown> | undefined;
  #opened: LevelDB | undefined;

  /** Removes the files of a database that is not open. */
  static async destroy(location: string): Promise<void> {
    try {
      LevelDB.destroy(location);
    } catch (error) {
      throwLevelError(error);
    }
  }

  /** Repairs a database that is not open. See `LevelDB.repair`. It blocks the event loop until it is done. */
  static async repair(location: string, options?: Options): Promise<RepairReport> {
    try {
      return LevelDB.repair(location, options);
    } catch (error) {
      throwLevelError(error);
    }
  }

  constructor(location: string, options?: KvraftLevelOptions<Key, Value>) {
    if (typeof location !== "string" || location === "")
      throw new TypeError(
        "Cannot make a KvraftLevel: no directory was named; pass its path as the first argument",
      );
    super(manifest, options);
    this.location = location;
  }

  /** Estimates the disk space, in bytes, of the keys from `start` (inclusive) to `end` (exclusive). */
  async approximateSize<K = Key>(start: K, end: K, options?: KeyOptions<K>): Promise<number> {
    if (this.status === "opening") await this.open({ passive: true });
    const range = { start: this.#encode(start, options), limit: this.#encode(end, options) };
    return this.#database.approximateSizes([range])[0]!;
  }

  /** Frees the space of deleted and overwritten values from `start` to `end`, both included. */
  async compactRange<K = Key>(start: K, end: K, options?: KeyOptions<K>): Promise<void> {
    if (this.status === "opening") await this.open({ passive: true });
    await this.#track(
      this.#database.compactRangeAsync(this.#encode(start, options), this.#encode(end, options)),
    );
  }

  /** Returns the text of a property, such as `leveldb.stats`, or "" if there is no such property. */
  getProperty(name: string): string {
    return this.#database.getProperty(name) ?? "";
  }

  protected async _open(options: Options): Promise<void> {
    try {
      this.#opened = LevelDB.open(this.location, options);
    } catch (error) {
      throwLevelError(error);
    }
  }

  protected async _close(): Promise<void> {
    await Promise.allSettled(this.#longCalls);
    try {
      this.#opened?.close();
    } catch (error) {
      throwLevelError(error);
    } finally {
      this.#opened = undefined;
    }
  }

  protected _getSync(key: Data, options: EncodedRead): Data | undefined {
    try {
      const read = readOptionsOf(options);
      return options.valueEncoding === "utf8"
        ? this.#database.getText(key, read)
        : this.#database.get(key, read);
    } catch (error) {
      throwLevelError(error);
    }
  }

  protected async _get(key: Data, options: EncodedRead): Promise<Data | undefined> {
    return this.#turns.after(1, this._getSync(key, options));
  }

  protected async _getMany(keys: Data[], options: EncodedRead): Promise<(Data | undefined)[]> {
    const values = keys.map((key) => this._getSync(key, options));
    return this.#turns.after(keys.length, values);
  }

  protected async _has(key: Data, options: EncodedRead): Promise<boolean> {
    return (await this._hasMany([key], options))[0]!;
  }

  protected async _hasMany(keys: Data[], options: EncodedRead): Promise<boolean[]> {
    try {
      const answers = keys.map((key) => this.#database.has(key, readOptionsOf(options)));
      return this.#turns.after(keys.length, answers);
    } catch (error) {
      throwLevelError(error);
    }
  }

  protected _put(key: Data, value: Data, options: WriteOptions): Promise<void> {
    return this.#write(this.#batch.empty().put(key, value), options);
  }

  protected _del(key: Data, options: WriteOptions): Promise<void> {
    return this.#write(this.#batch.empty().delete(key), options);
  }

  protected _batch(operations: readonly EncodedOperation[], options: WriteOptions): Promise<void> {
    const batch = this.#batch.empty();
    for (const operation of operations) {
      if (operation.type === "put") batch.put(operation.key, operation.value);
      else batch.delete(operation.key);
    }
    return this.#write(batch, options);
  }

  protected _clear(options: EncodedClear): Promise<void> {
    const copy = { ...options, ...copyOfRange(options) };
    const clear = () => this.#deleteRange(copy);
    const before = this.#queueEnd?.then(() => this.#database.pendingWrites) ?? this.#database.pendingWrites;
    const cleared = before === undefined ? clear() : before.then(clear);
    this.#queueUntil(cleared);
    return this.#track(cleared);
  }

  protected _iterator(options: LevelIteratorOptions): LevelIterator<this> {
    const isReleased = options.snapshot instanceof LevelSnapshot && options.snapshot.isReleased;
    return new LevelIterator(this, options, isReleased ? undefined : this.#cursor(options), this.#turns);
  }

  protected _snapshot(options: object): LevelSnapshot {
    return new LevelSnapshot(options, this.#database.getSnapshot());
  }

  get #database(): LevelDB {
    if (this.#opened !== undefined) return this.#opened;
    throw new LevelError("LEVEL_DATABASE_NOT_OPEN", "Cannot use the database: it is not open; await open()");
  }

  #write(batch: WriteBatch, options: WriteOptions): Promise<void> {
    if (this.#queueEnd === undefined) return this.#database.writeAsync(batch, options).catch(throwLevelError);
    const copy = new WriteBatch();
    copy.append(batch);
    // The next write waits only until this one has begun, so that they can share a sync.
    const begun = this.#queueEnd.then(() => ({ written: this.#database.writeAsync(copy, options) }));
    this.#queueUntil(begun);
    return this.#track(begun.then(({ written }) => written));
  }

  #queueUntil(step: Promise<unknown>): void {
    const end: Promise<unknown> = Promise.allSettled([step]).then(() => {
      if (this.#queueEnd === end) this.#queueEnd = undefined;
    });
    this.#queueEnd = end;
  }

  #cursor(options: LevelRange & EncodedRead): RangeCursor {
    return new RangeCursor(options, () => this.#database.newIterator(readOptionsOf(options)));
  }

  async #deleteRange(options: EncodedClear): Promise<void> {
    const cursor = this.#cursor(options);
    let remaining = options.limit < 0 ? Infinity : options.limit;
    try {
      for (;;) {
        const batch = this.#batch.empty();
        while (batch.count < remaining && batch.approximateSize < clearBatchBytes && cursor.advance())
          batch.delete(cursor.iterator.key());
        if (batch.count === 0) return;
        remaining -= batch.count;
        await this.#database.writeAsync(batch, options);
      }
    } finally {
      cursor.iterator.close();
    }
  }

  #track(call: Promise<void>): Promise<void> {
    this.#longCalls.add(call);
    return call.catch(throwLevelError).finally(() => this.#longCalls.delete(call));
  }

  #encode<K>(key: K, options: KeyOptions<K> | undefined): Data {
    // The cast is safe: `keyEncoding` also accepts any encoding name, or undefined for the default, despite its type.
    return this.keyEncoding(options?.keyEncoding as Level.Transcoder.MixedEncoding<K, Data, K>).encode(key);
  }
}

function readOptionsOf({ snapshot, fillCache }: EncodedRead): ReadOptions {
  if (!snapshot) return { fillCache };
  if (snapshot instanceof LevelSnapshot) return { snapshot: snapshot.inner, fillCache };
  throw new TypeError(
    "Cannot read the snapshot: it belongs to another kind of database; take one with snapshot()",
  );
}
