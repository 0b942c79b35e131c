import { type Bytes, concatBytes, emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import {
  type CollectionKey,
  type CollectionRange,
  encodeKeys,
  encodePrefix,
  encodeRangeKeys,
  type InCollection,
  keyTextOf,
} from "../arguments/array-key.ts";
import { lifetimeOf } from "../arguments/given-lifetime.ts";
import { shown } from "../arguments/given-options.ts";
import { rangeOf } from "../arguments/given-range.ts";
import { checkStatesLifetime } from "../arguments/modified-lifetime.ts";
import type { PrefixOptions } from "../arguments/open-prefix.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import {
  type CallContext,
  type IncrementOptions,
  type ModifyOptions,
  type PutOptions,
  reservedOption,
  timeoutOf,
  type WriteOptions,
} from "../call-options.ts";
import { mayHaveLongNumber } from "../json-digits.ts";
import { jsonOf, storedJsonOf } from "../json-values.ts";
import type { KeyClient } from "../key-client.ts";
import { withCaller } from "../kv-error.ts";
import { checkListener } from "../notify.ts";
import type { CountOptions, ReadOptions } from "../reads/range-reads.ts";
import { Scan } from "../reads/scan.ts";
import type { RegisterOptions, Registration } from "../registration/registration.ts";
import type { CacheOptions, KeyCache } from "../watch/key-cache.ts";
import { mappedWatch } from "../watch/mapped.ts";
import type { Watch } from "../watch/open-watch.ts";
import type { WatchOptions } from "../watch/watch-options.ts";
import type { DeleteRangeOptions } from "../writes/range-deletion.ts";
import type { deleteKey, Modifier } from "../writes/read-then-write.ts";
import { CollectionCache, type CollectionCacheOptions } from "./collection-cache.ts";
import {
  CollectionCodec,
  checkReadsValues,
  missingReplace,
  type PriorRead,
  type ReplaceOption,
} from "./collection-codec.ts";
import type { CollectionEntry } from "./collection-entry.ts";
import {
  type CollectionScanOptions,
  type CollectionWatch,
  type CollectionWatchOptions,
  decodeEvents,
  entryReaderOf,
} from "./collection-reads.ts";
import { checkSchema, type StandardSchema } from "./schema.ts";

/** The client or the namespace that has made a collection. */
interface Parent extends Omit<KeyClient, "compact" | "revisionBefore"> {
  namespace(prefix: string, options?: PrefixOptions): Parent;
  watch(options: WatchOptions): Watch;
  cache(options: CacheOptions): Promise<KeyCache>;
  register(key: string, value: string, options: RegisterOptions): Promise<Registration>;
}

export interface CollectionOptions extends PrefixOptions {
  /**
   * Stores exactly the JSON that a write is given, once the schema has accepted it, including unknown fields and secrets.
   * Use it for a schema whose conversions are meant for reads, as from cents to units.
   */
  readonly storeAsGiven?: boolean | undefined;
}

/** What a transaction needs of a collection. */
interface CollectionParts<Value, Input> {
  readonly context: CallContext;
  /** With the prefix of the namespace. */
  readonly prefix: Bytes;
  readonly codec: CollectionCodec<Value, Input>;
}

/**
 * The keys with one prefix, whose values are JSON of one type. Keys are strings or arrays, without the prefix. A write
 * stores the JSON of its `Input`, without the fields that the schema strips and with the defaults that it fills in. A read
 * returns the schema's output, the `Value`. Each method is that of `KVClient`, and also rejects with `NotValid` for a value
 * that fails the schema, and with `NotJson` for a stored value that is no JSON.
 */
export class Collection<Value = unknown, Input = Value> {
  /** Calls for one key go here, because joining two strings is cheaper than the bytes of a namespace. */
  readonly #parent: Parent;
  readonly #ranges: Parent;
  readonly #prefix: string;
  readonly #parts: CollectionParts<Value, Input>;
  readonly #codec: CollectionCodec<Value, Input>;

  /** @internal */
  constructor(
    parent: Parent,
    context: CallContext,
    givenPrefix: CollectionKey,
    schemaOrOptions: StandardSchema<Input, Value> | CollectionOptions | undefined,
    givenOptions: CollectionOptions | undefined,
    parentPrefix = emptyBytes,
  ) {
    const hasOnlyOptions =
      givenOptions === undefined &&
      optionsOf.collection.listed.some((name) => Object.hasOwn(schemaOrOptions ?? {}, name));
    const schema = hasOnlyOptions ? undefined : (schemaOrOptions as StandardSchema<Input, Value> | undefined);
    const options = hasOnlyOptions ? (schemaOrOptions as CollectionOptions) : givenOptions;
    checkSchema(schema);
    checkOptions("make the collection", options, optionsOf.collection);
    const prefix = encodePrefix(givenPrefix);
    this.#prefix = prefix;
    this.#parent = parent;
    this.#ranges = parent.namespace(prefix, { openPrefix: options?.openPrefix });
    this.#codec = new CollectionCodec(
      schema,
      fromUtf8(parentPrefix) + prefix,
      options?.storeAsGiven === true,
    );
    this.#parts = { context, prefix: concatBytes([parentPrefix, toUtf8(prefix)]), codec: this.#codec };
  }

  /**
   * Returns undefined if `given` is no collection.
   *
   * @internal
   */
  static partsOf<Value, Input>(given: Collection<Value, Input>): CollectionParts<Value, Input> | undefined {
    return given instanceof Collection ? given.#parts : undefined;
  }

  /** Returns the value of a key, or undefined when the key does not exist. */
  async get(key: CollectionKey, options: ReadOptions = {}): Promise<Value | undefined> {
    try {
      const own = keyTextOf(key);
      const bytes = await this.#parent.getBytes(this.#key(own), options);
      return bytes && this.#codec.decode("get", own, bytes);
    } catch (error) {
      throw withCaller(error);
    }
  }

  /** Like `get`, with the revision of the key's last change, which `putIfRevision` takes. */
  getEntry(key: CollectionKey, options: ReadOptions = {}): Promise<CollectionEntry<Value> | undefined> {
    return awaited(async () => {
      const own = keyTextOf(key);
      const record = await this.#parent.getRecord(this.#key(own), options);
      return (
        record && { key: own, value: this.#codec.decode("get", own, record.value), revision: record.modified }
      );
    });
  }

  /** Reads several keys at one revision. Returns their values in the order of `keys`, with undefined for a missing key. */
  getMany(keys: Iterable<CollectionKey>, options: ReadOptions = {}): Promise<(Value | undefined)[]> {
    return awaited(async () => {
      const own = encodeKeys(keys);
      const records = await this.#parent.getMany(
        own.map((key) => this.#key(key)),
        options,
      );
      return records.map((record, at) => record && this.#codec.decode("get", own[at]!, record.value));
    });
  }

  /** Creates a key or replaces its whole value, and resolves with the revision of the write. */
  put(key: CollectionKey, value: Input, options: PutOptions & ReplaceOption = {}): Promise<number> {
    return awaited(() => {
      const own = keyTextOf(key);
      checkOptions("put", options, optionsOf.collectionPut);
      return this.#parent.put(
        this.#key(own),
        this.#codec.encode("put", own, jsonOf(value)),
        withoutReplace(options),
      );
    });
  }

  /** Creates a key only if it does not exist yet, and resolves with whether it did so. */
  putIfAbsent(key: CollectionKey, value: Input, options: PutOptions = {}): Promise<boolean> {
    return awaited(() => {
      const own = keyTextOf(key);
      return this.#parent.putIfAbsent(this.#key(own), this.#codec.encode("put", own, jsonOf(value)), options);
    });
  }

  /**
   * Sets the value only if the key was last changed at `revision`, and resolves with whether it did so. With a schema and
   * a revision above 0, it needs the option `replace`, and reads the key first to check its TTL and its lease. Later writes
   * of the client wait for that read.
   */
  putIfRevision(
    key: CollectionKey,
    value: Input,
    revision: number,
    options: PutOptions & ReplaceOption = {},
  ): Promise<boolean> {
    return awaited(async () => {
      const own = keyTextOf(key);
      checkOptions("put", options, optionsOf.collectionPut);
      if (revision > 0 && this.#codec.hasSchema && options?.replace !== true)
        throw missingReplace(fromUtf8(this.#parts.prefix) + own);
      const { scope, timeoutMs, writes } = this.#parts.context;
      const json = jsonOf(value);
      const write = (read: PriorRead | undefined, rest: PutOptions): Promise<boolean> =>
        this.#parent.putIfRevision(
          this.#key(own),
          this.#codec.encode("put", own, json, read),
          revision,
          rest,
        );
      if (!(revision > 0 && (this.#codec.hasSchema || mayHaveLongNumber(json))))
        return write(undefined, withoutReplace(options));
      const deadlineMs = scope.clock.monotonicMs() + timeoutOf(options, timeoutMs);
      // Writes are applied in the order of the calls, so later ones must wait for the read.
      const reserved = writes.reserve();
      try {
        const read = await this.#priorRead(own, revision, options);
        const restMs = Math.max(1, deadlineMs - scope.clock.monotonicMs());
        return write(read, { ...withoutReplace(options), timeoutMs: restMs, [reservedOption]: reserved });
      } finally {
        writes.release(reserved);
      }
    });
  }

  /**
   * Adds `by` to a counter, whose JSON is a whole number, and resolves with the sum. See `KVClient.increment`. The servers
   * do not know the schema, so give its limits as `min` and `max`. Rejects with TypeError if the schema takes no number.
   */
  increment(key: CollectionKey, by: bigint | number = 1, options: IncrementOptions = {}): Promise<bigint> {
    return awaited(() => {
      const own = keyTextOf(key);
      this.#codec.checkCounter(own, by, options);
      return this.#parent.increment(this.#key(own), by, options);
    });
  }

  /**
   * Atomically replaces a value with `next(value)`, and never deletes the key: if `next` returns undefined, nothing is
   * written. Resolves with the entry as it is afterwards, or with undefined if the key does not exist. `next` gets undefined
   * for a missing key, and runs again after a conflict.
   *
   * `next` gets the value as it is stored, once the schema has accepted it. So no transform runs twice, and
   * `{...value}` keeps the fields that only a newer schema knows.
   *
   * @example
   * await accounts.modify("ada", (account) => account && { ...account, balance: account.balance + 5 });
   */
  modify(
    key: CollectionKey,
    next: Modifier<Input>,
    options: ModifyOptions = {},
  ): Promise<CollectionEntry<Value> | undefined> {
    return awaited(async () => {
      const own = keyTextOf(key);
      const entry = await this.#parent.modifyBytes(
        this.#key(own),
        this.#codec.onJson<undefined>("modify", own, next),
        options,
      );
      return (
        entry && { key: own, value: this.#codec.decode("modify", own, entry.value), revision: entry.revision }
      );
    });
  }

  /**
   * Like `modify`, but always writes: `next` returns the new value, or `deleteKey` to delete the key. Resolves with the
   * revision of the write. Rejects with TypeError if `next` returns undefined.
   */
  update(
    key: CollectionKey,
    next: (value: Input | undefined) => Input | typeof deleteKey | Promise<Input | typeof deleteKey>,
    options: ModifyOptions = {},
  ): Promise<number> {
    return awaited(() => {
      const own = keyTextOf(key);
      return this.#parent.updateBytes(
        this.#key(own),
        this.#codec.onJson<typeof deleteKey>("update", own, next),
        options,
      );
    });
  }

  /** Removes a key, also one with an invalid value. Resolves with whether it existed. */
  delete(key: CollectionKey, options: WriteOptions = {}): Promise<boolean> {
    return awaited(() => this.#parent.delete(this.#key(keyTextOf(key)), options));
  }

  /** Deletes the keys of a range, and resolves with their number. `{prefix: ""}` is the whole collection. */
  deleteRange(range: CollectionRange, options: DeleteRangeOptions = {}): Promise<number> {
    return awaited(() => this.#ranges.deleteRange(encodeRangeKeys(range), options));
  }

  /** Counts the keys, also those with invalid values. */
  count(options: InCollection<CountOptions> = {}): Promise<number> {
    return awaited(() => this.#ranges.count(encodeRangeKeys(options)));
  }

  /** Reads the entries in the order of their keys, all at one revision. */
  scan(options: CollectionScanOptions = {}): Scan<CollectionEntry<Value>> {
    checkReadsValues(options);
    const [entryOf, others] = entryReaderOf(this.#codec, "read", options, optionsOf.collectionScan);
    const scan = this.#ranges.scan(encodeRangeKeys(others));
    return Scan.filter(scan, ({ key }) => concatBytes([this.#parts.prefix, key]), entryOf);
  }

  /** Yields the changes of a key, a range or the whole collection, with their values. See `KVClient.watch`. */
  watch(options: CollectionWatchOptions = {}): CollectionWatch<Value> {
    const [entryOf, others] = entryReaderOf(this.#codec, "watch", options, optionsOf.collectionWatch);
    return mappedWatch(this.#ranges.watch(encodeRangeKeys(others)), ({ revision, events }) => ({
      revision,
      events: decodeEvents(events, entryOf),
    }));
  }

  /** Loads the collection into a map in memory, which follows the cluster, and survives outages and invalid values. */
  cache(options: CollectionCacheOptions = {}): Promise<CollectionCache<Value>> {
    return awaited(async () => {
      const encoded = encodeRangeKeys(options);
      rangeOf(encoded);
      checkOptions("cache the keys", options, optionsOf.collectionCache);
      const { onInvalid, ...others } = encoded;
      if (onInvalid !== undefined) checkListener("onInvalid", onInvalid);
      if (others.onDelay !== undefined) checkListener("onDelay", others.onDelay);
      const stored = await this.#ranges.cache(others);
      return new CollectionCache(
        stored,
        this.#parts.context.scope.clock,
        (record) => this.#codec.entry("cache", record),
        onInvalid,
      );
    });
  }

  /** Writes a key that exists for as long as this process runs. See `KVClient.register`. */
  register(key: CollectionKey, value: Input, options: RegisterOptions = {}): Promise<Registration<Input>> {
    return awaited(async () => {
      const own = keyTextOf(key);
      const encode = (given: Input): string => this.#codec.encode("register", own, jsonOf(given));
      return (await this.#parent.register(this.#key(own), encode(value), options)).encodedBy(encode);
    });
  }

  #key(key: string): string {
    return this.#prefix + key;
  }

  /** The key may have changed since `revision`. Then nothing is checked, because the write will fail. */
  async #priorRead(key: string, revision: number, options: PutOptions): Promise<PriorRead | undefined> {
    const { timeoutMs, signal } = options;
    const record = await this.#parent.getRecord(this.#key(key), {
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...(signal && { signal }),
    });
    if (record?.modified !== revision) return undefined;
    if (this.#codec.hasSchema) checkStatesLifetime(() => shown(key), lifetimeOf(record), options);
    return { stored: storedJsonOf(record.value) };
  }
}

function withoutReplace(options: PutOptions & ReplaceOption): PutOptions {
  return options?.replace === undefined ? options : ({ ...options, replace: undefined } as PutOptions);
}

/** Turns an exception into a rejection. Bun finds the caller of a failed call only from the function that it awaits. */
async function awaited<Result>(call: () => Promise<Result>): Promise<Result> {
  try {
    return await call();
  } catch (error) {
    throw withCaller(error);
  }
}
