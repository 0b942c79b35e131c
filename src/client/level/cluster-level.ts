/**
 * A kvraft cluster as a database of the Level ecosystem, importable as `kvraft/cluster-level` on Bun and on Node.js.
 *
 * @example
 * const db = new KvraftClusterLevel("kvraft://db1:5001,db2:5001,db3:5001", { valueEncoding: "json" });
 * await db.sublevel("users").put("ada", "Ada Lovelace");
 * await db.close();
 *
 * @module
 */
import { type AbstractDatabaseHooks, type AbstractDatabaseOptions, AbstractLevel } from "abstract-level";
import { realClientEnv } from "../../env/client-env.ts";
import type { Clock } from "../../env/clock.ts";
import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import { checkServers, shown } from "../arguments/given-options.ts";
import { keyOf } from "../arguments/given-range.ts";
import { checkPrefix, type PrefixOptions } from "../arguments/open-prefix.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { keysPerSliceMax } from "../client-limits.ts";
import { hasLoginOrTls, parseClientUrl } from "../client-url.ts";
import {
  type BatchChange,
  type GivenBytes,
  KVClient,
  type KVClientOptions,
  makeKVClient,
  type ReadOptions,
} from "../kv-client.ts";
import { incomplete } from "../writes/range-deletion.ts";
import { CallOrder } from "./call-order.ts";
import { ClusterCursor } from "./cluster-cursor.ts";
import { ClusterIterator, type OpenCursor } from "./cluster-iterator.ts";
import { ClusterSnapshot } from "./cluster-snapshot.ts";
import { throwForLevel } from "./error-codes.ts";
import { HeldRevision, presentRevision } from "./held-revision.ts";
import { asBuffer, type Bounds, LevelKeys } from "./level-keys.ts";

export type { ClusterSnapshot };

/**
 * The options of `KvraftClusterLevel`. Client options such as `timeoutMs` and `clusterId` apply only when the constructor
 * gets a URL, not a client.
 */
export interface ClusterLevelOptions<Key = string, Value = string>
  extends AbstractDatabaseOptions<Key, Value>,
    KVClientOptions,
    PrefixOptions {
  /**
   * A prefix added to every key in the cluster. This database sees only the keys under the prefix. Default: none, and then
   * `clear()` needs a range. With `""`, it deletes all keys of the cluster.
   */
  readonly prefix?: GivenBytes;
}

interface LevelRead {
  readonly snapshot?: unknown;
}

interface LevelRange extends LevelRead, Bounds {
  readonly reverse: boolean;
  /** The maximum number of entries, or -1 for no limit. */
  readonly limit: number;
  readonly values?: boolean;
  readonly signal?: AbortSignal;
}

type LevelOperation =
  | { readonly type: "put"; readonly key: Bytes; readonly value: Bytes }
  | { readonly type: "del"; readonly key: Bytes };

const manifest = {
  encodings: { buffer: true },
  permanence: true,
  seek: true,
  has: true,
  streams: true,
  implicitSnapshots: true,
  explicitSnapshots: true,
  signals: { iterators: true },
};

/**
 * A Level database whose data is in a kvraft cluster. Any number of programs may use the same data at the same time.
 *
 * - A write resolves when a majority of the servers has synced it. It is applied once, even if the leader changes.
 * - A batch is one transaction, with at most 10,000 operations and 16 MiB.
 * - A read sees every write that was acknowledged before it, and no write issued later on this instance.
 * - A snapshot or iterator stays readable for 10 minutes. After that, reading it may fail with `ErrCompacted`.
 * - Other failures are a KVError with the code `LEVEL_CONNECTION_LOST` or `LEVEL_REMOTE_ERROR`, and with an `outcome`.
 */
export class KvraftClusterLevel<Key = string, Value = string> extends AbstractLevel<
  Bytes | string,
  Key,
  Value
> {
  /**
   * The inherited field `hooks`, redeclared with a looser type. With the inherited type, this class would not be assignable
   * to `AbstractLevel`.
   */
  // biome-ignore lint/suspicious/noExplicitAny: no other type fits both this class and its base class.
  declare hooks: AbstractDatabaseHooks<any>;
  readonly #cluster: string | KVClient;
  readonly #options: KVClientOptions;
  readonly #clock: Clock;
  readonly #space: LevelKeys;
  readonly #hasPrefix: boolean;
  readonly #order = new CallOrder();
  /** The cluster client. `_open` sets it before the base class (abstract-level) calls any other method. */
  #client!: KVClient;

  /**
   * `cluster` is a URL such as `kvraft://db1:5001,db2:5001`, or a `KVClient`. If you pass a client, you may still use it for
   * other work, and you must close it yourself. Throws TypeError when `cluster` or `options.prefix` is not valid.
   */
  constructor(cluster: string | KVClient, options: ClusterLevelOptions<Key, Value> = {}) {
    // Validate before calling `super()`. That call schedules `_open`, which would run even if this constructor threw
    // afterwards.
    if (typeof cluster === "string") (hasLoginOrTls(cluster) ? parseClientUrl : checkServers)(cluster);
    else if (!(cluster instanceof KVClient))
      throw new TypeError(
        `Cannot use ${shown(cluster)} as a cluster: wanted a URL such as kvraft://db1:5001, or a client`,
      );
    // Level passes any option on to hooks. With a URL, an unknown one may be a misspelt option of the client.
    if (typeof cluster === "string") checkOptions("make the database", options, optionsOf.clusterLevel);
    const { prefix = "", openPrefix, ...others } = options;
    checkPrefix(prefix, { openPrefix });
    const space = new LevelKeys(keyOf(prefix));
    super(manifest, others);
    this.#cluster = cluster;
    // The constructor of Level also accepts `passive`, which its types leave out.
    const given: typeof others & { readonly passive?: boolean } = others;
    const { keyEncoding: _key, valueEncoding: _value, passive: _passive, ...ofClient } = given;
    this.#options = ofClient;
    this.#clock = (options.env ?? realClientEnv()).clock;
    this.#space = space;
    this.#hasPrefix = options.prefix !== undefined;
  }

  override snapshot(options?: object): ClusterSnapshot {
    return super.snapshot(options) as ClusterSnapshot;
  }

  /** Sets up the client and makes one test read, so that `open` fails when the cluster does not answer. */
  protected async _open(): Promise<void> {
    this.#client =
      typeof this.#cluster === "string" ? makeKVClient(this.#cluster, this.#options) : this.#cluster;
    try {
      await presentRevision(this.#client);
    } catch (error) {
      await this._close();
      throwForLevel(error);
    }
  }

  protected async _close(): Promise<void> {
    await this.#order.ended;
    if (this.#client !== this.#cluster) await this.#client.close();
  }

  protected async _get(levelKey: Bytes, options: LevelRead): Promise<Bytes | undefined> {
    const key = this.#space.clusterKey(levelKey);
    const value = await this.#read(options, (at) => this.#client.getBytes(key, at));
    return value && asBuffer(value);
  }

  protected async _getMany(levelKeys: Bytes[], options: LevelRead): Promise<(Bytes | undefined)[]> {
    const keys = levelKeys.map((key) => this.#space.clusterKey(key));
    const records = await this.#read(options, (at) => this.#client.getMany(keys, at));
    // Copy each value. If `keys` has a duplicate, both results would otherwise share one buffer.
    return records.map((record) => record && Buffer.from(record.value));
  }

  protected async _has(key: Bytes, options: LevelRead): Promise<boolean> {
    const range = this.#space.range({ gte: key, lte: key });
    return (await this.#read(options, (at) => this.#client.count({ ...range, ...at }))) > 0;
  }

  protected async _hasMany(keys: Bytes[], options: LevelRead): Promise<boolean[]> {
    return (await this._getMany(keys, options)).map((value) => value !== undefined);
  }

  protected _put(levelKey: Bytes, given: Bytes): Promise<void> {
    const [key, value] = [this.#space.clusterKey(levelKey), copyBytes(given)];
    return this.#write(() => this.#client.put(key, value));
  }

  protected _del(levelKey: Bytes): Promise<void> {
    const key = this.#space.clusterKey(levelKey);
    return this.#write(() => this.#client.delete(key));
  }

  protected _batch(operations: readonly LevelOperation[]): Promise<void> {
    const changes = operations.map((operation): BatchChange => {
      const key = this.#space.clusterKey(operation.key);
      return operation.type === "del"
        ? { type: "delete", key }
        : { type: "put", key, value: copyBytes(operation.value) };
    });
    return this.#write(() => this.#client.batch(changes));
  }

  protected _clear(options: LevelRange): Promise<void> {
    const range = this.#space.range(options);
    // The empty key is the only one that `gt: ""` spares.
    const isAll =
      options.limit < 0 && range.end === undefined && (options.gte ?? options.gt ?? range.start).length === 0;
    if (isAll && !this.#hasPrefix)
      throw new TypeError(
        "Cannot clear the database: it has no prefix, so this would delete all keys of the cluster; clear a range or a " +
          'sublevel, or open the database with a prefix. With {prefix: ""}, clear() deletes all keys',
      );
    if (options.limit < 0 && !options.snapshot) return this.#write(() => this.#client.deleteRange(range));
    return this.#order.other(this.#deleteEach(this.#openCursor({ ...options, values: false })));
  }

  protected _iterator(options: LevelRange): object {
    return new ClusterIterator(this, options, this.#space, this.#openCursor(options));
  }

  protected _snapshot(options: object): ClusterSnapshot {
    return new ClusterSnapshot(options, this.#hold());
  }

  #read<T>({ snapshot }: LevelRead, read: (at: ReadOptions) => Promise<T>): Promise<T> {
    const result = snapshot
      ? this.#order.other(revisionOf(snapshot).then((revision) => read({ revision })))
      : this.#order.read(read({}));
    return result.catch(throwForLevel);
  }

  /**
   * Waits until all earlier reads have ended, and then calls `send`, which does the write. Copy keys and values before you
   * call this method, because the program may change its buffers during the wait.
   */
  async #write(send: () => Promise<unknown>): Promise<void> {
    await this.#order.write(send).catch(throwForLevel);
  }

  #hold(signal?: AbortSignal): HeldRevision {
    const held = new HeldRevision(this.#client, this.#clock, signal);
    void this.#order.read(held.revision);
    return held;
  }

  #openCursor(options: LevelRange): OpenCursor {
    const { snapshot, reverse, limit, values, signal } = options;
    const range = this.#space.range(options);
    const held = snapshot ? undefined : this.#hold(signal);
    const cursor = new ClusterCursor(this.#client, {
      range,
      revision: held?.revision ?? revisionOf(snapshot),
      limit: limit < 0 ? Number.POSITIVE_INFINITY : limit,
      reverse,
      keysOnly: values === false,
      ...(signal && { signal }),
    });
    return { cursor, held };
  }

  /** Deletes all keys that `cursor` yields, in batches of up to `keysPerSliceMax`, and releases the cursor. */
  async #deleteEach({ cursor, held }: OpenCursor): Promise<void> {
    let count = 0;
    try {
      for (;;) {
        const rows = await cursor.take(keysPerSliceMax);
        if (rows.length === 0) return;
        await this.#order.write(() => this.#client.batch(rows.map(({ key }) => ({ type: "delete", key }))));
        count += rows.length;
      }
    } catch (error) {
      throwForLevel(count === 0 ? error : incomplete(error, count));
    } finally {
      cursor.endScan();
      held?.release();
    }
  }
}

function revisionOf(snapshot: unknown): Promise<number> {
  if (snapshot instanceof ClusterSnapshot) return snapshot.revision;
  throw new TypeError(`Cannot read from ${shown(snapshot)}: wanted a snapshot of a KvraftClusterLevel`);
}
