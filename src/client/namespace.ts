import { type Bytes, concatBytes, fromUtf8 } from "../lib/bytes.ts";
import { type CollectionKey, type GivenKey, givenKeyOf } from "./arguments/array-key.ts";
import type { GivenBytes } from "./arguments/given-bytes.ts";
import { type GivenRange, keyOf, rangeOf, rangeToDelete } from "./arguments/given-range.ts";
import { checkedPrefix, type PrefixOptions } from "./arguments/open-prefix.ts";
import type {
  CallContext,
  CallOptions,
  IncrementOptions,
  ModifyOptions,
  PutOptions,
  RenameOptions,
  WriteOptions,
} from "./call-options.ts";
import { Collection, type CollectionOptions } from "./collection/collection.ts";
import type { CollectionEntry } from "./collection/collection-entry.ts";
import type { StandardSchema } from "./collection/schema.ts";
import type { KeyClient } from "./key-client.ts";
import type { Lease } from "./lease/lease.ts";
import type { LeaseOptions } from "./lease/leases.ts";
import type { LockOptions } from "./lock/acquisition.ts";
import type { Leadership, Lock } from "./lock/lock.ts";
import { checkListener } from "./notify.ts";
import { type ChangesOptions, changedKey, type RevisionChanges } from "./reads/changes.ts";
import type { CountOptions, ReadOptions, ScanOptions, VersionsOptions } from "./reads/range-reads.ts";
import { Scan } from "./reads/scan.ts";
import {
  type FoundRecord,
  KeyVersion,
  RecordOfKey,
  type ScannedRecord,
  withOrigin,
  withoutPrefix,
} from "./reads/scanned-record.ts";
import type { Stale, StaleOptions } from "./reads/stale-read.ts";
import type { RegisterOptions, Registration } from "./registration/registration.ts";
import type { TransactFunction, TransactOptions } from "./transact/transact-call.ts";
import type { FollowUpdate } from "./watch/follow.ts";
import { type CacheOptions, KeyCache } from "./watch/key-cache.ts";
import { mapped, mappedWatch } from "./watch/mapped.ts";
import type { Watch } from "./watch/open-watch.ts";
import { WatchEvent, type WatchUpdate } from "./watch/watch-event.ts";
import { type FollowOptions, selectionOf, type WatchOptions } from "./watch/watch-options.ts";
import type { BatchChange } from "./writes/compound-writes.ts";
import type { DeleteRangeOptions } from "./writes/range-deletion.ts";
import type { BytesModifier, Modified, Modifier, NextValue } from "./writes/read-then-write.ts";
import { NewTransaction } from "./writes/transaction-builder.ts";

type WholeClient = KeyClient &
  Pick<
    Namespace,
    | "watch"
    | "follow"
    | "lease"
    | "lock"
    | "withLock"
    | "elect"
    | "leaderOf"
    | "observe"
    | "register"
    | "transact"
  >;

/** The calls that `KVClient` and `Namespace` share. A function that takes this type works with both. */
export interface KeySpace extends Pick<Namespace, keyof Namespace> {}

/**
 * The keys with one prefix. Each method is that of `KVClient`, but adds the prefix to the keys, ranges and lock names that
 * it takes, and removes it from the keys that it returns. Only `lock.key` is the whole key, so `whileHeld` works everywhere.
 */
export class Namespace implements Omit<KeyClient, "compact" | "revisionBefore"> {
  readonly #client: WholeClient;
  readonly #prefix: Bytes;
  readonly #context: CallContext;

  /** @internal */
  constructor(client: WholeClient, prefix: GivenBytes, context: CallContext) {
    this.#context = context;
    this.#client = client;
    this.#prefix = keyOf(prefix);
  }

  /** Returns a namespace within this one. */
  namespace(prefix: GivenKey, options: PrefixOptions = {}): Namespace {
    return new Namespace(this.#client, this.#key(checkedPrefix(prefix, options)), this.#context);
  }

  collection<Value = unknown, Input = Value>(
    prefix: CollectionKey,
    schema?: StandardSchema<Input, Value> | CollectionOptions,
    options?: CollectionOptions,
  ): Collection<Value, Input> {
    return new Collection(this, this.#context, prefix, schema, options, this.#prefix);
  }

  async get(key: GivenBytes, options: ReadOptions = {}): Promise<string | undefined> {
    return this.#client.get(this.#key(key), options);
  }

  async getBytes(key: GivenBytes, options: ReadOptions = {}): Promise<Bytes | undefined> {
    return this.#client.getBytes(this.#key(key), options);
  }

  async getJson<Value = unknown>(key: GivenBytes, options: ReadOptions = {}): Promise<Value | undefined> {
    return this.#client.getJson<Value>(this.#key(key), options);
  }

  async count(options: CountOptions = {}): Promise<number> {
    return this.#client.count(this.#range(options));
  }

  async put(key: GivenBytes, value: GivenBytes, options: PutOptions = {}): Promise<number> {
    return this.#client.put(this.#key(key), value, options);
  }

  async putJson(key: GivenBytes, value: unknown, options: PutOptions = {}): Promise<number> {
    return this.#client.putJson(this.#key(key), value, options);
  }

  async delete(key: GivenBytes, options: WriteOptions = {}): Promise<boolean> {
    return this.#client.delete(this.#key(key), options);
  }

  async expire(key: GivenBytes, ttlMs: number, options: WriteOptions = {}): Promise<boolean> {
    return this.#client.expire(this.#key(key), ttlMs, options);
  }

  async persist(key: GivenBytes, options: WriteOptions = {}): Promise<boolean> {
    return this.#client.persist(this.#key(key), options);
  }

  async putIfAbsent(key: GivenBytes, value: GivenBytes, options: PutOptions = {}): Promise<boolean> {
    return this.#client.putIfAbsent(this.#key(key), value, options);
  }

  async compareAndSet(
    key: GivenBytes,
    expected: GivenBytes | undefined,
    value: GivenBytes,
    options: PutOptions = {},
  ): Promise<boolean> {
    return this.#client.compareAndSet(this.#key(key), expected, value, options);
  }

  async putIfRevision(
    key: GivenBytes,
    value: GivenBytes,
    revision: number,
    options: PutOptions = {},
  ): Promise<boolean> {
    return this.#client.putIfRevision(this.#key(key), value, revision, options);
  }

  async increment(key: GivenKey, by: bigint | number = 1, options: IncrementOptions = {}): Promise<bigint> {
    return this.#client.increment(this.#key(givenKeyOf(key)), by, options);
  }

  async rename(from: GivenBytes, to: GivenBytes, options: RenameOptions = {}): Promise<boolean> {
    return this.#client.rename(this.#key(from), this.#key(to), options);
  }

  async modify(
    key: GivenBytes,
    next: Modifier<string>,
    options: ModifyOptions = {},
  ): Promise<CollectionEntry<string> | undefined> {
    const own = keyOf(key);
    const entry = await this.#client.modify(this.#key(own), next, options);
    return entry && { ...entry, key: fromUtf8(own) };
  }

  /** @internal */
  async modifyBytes(
    key: GivenBytes,
    next: BytesModifier,
    options: ModifyOptions,
  ): Promise<Modified | undefined> {
    return this.#client.modifyBytes(this.#key(key), next, options);
  }

  async update(key: GivenBytes, next: NextValue, options: ModifyOptions = {}): Promise<number> {
    return this.#client.update(this.#key(key), next, options);
  }

  async updateBytes(key: GivenBytes, next: NextValue<Bytes>, options: ModifyOptions = {}): Promise<number> {
    return this.#client.updateBytes(this.#key(key), next, options);
  }

  lease(options: LeaseOptions): Promise<Lease> {
    return this.#client.lease(options);
  }

  async register(key: GivenBytes, value: GivenBytes, options: RegisterOptions = {}): Promise<Registration> {
    return this.#client.register(this.#key(key), value, options);
  }

  async lock(name: GivenBytes, options: LockOptions = {}): Promise<Lock> {
    return this.#client.lock(this.#name(name), options);
  }

  async withLock<Result>(
    name: GivenBytes,
    work: (lock: Lock) => Result | PromiseLike<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    return this.#client.withLock(this.#name(name), work, options);
  }

  async elect(name: GivenBytes, value: GivenBytes, options: LockOptions = {}): Promise<Leadership> {
    return this.#client.elect(this.#name(name), value, options);
  }

  async getRecord(key: GivenBytes, options: ReadOptions = {}): Promise<FoundRecord | undefined> {
    return this.#found(await this.#client.getRecord(this.#key(key), options));
  }

  async getStale(key: GivenBytes, options: StaleOptions = {}): Promise<Stale<FoundRecord>> {
    const { value, ageMs } = await this.#client.getStale(this.#key(key), options);
    return { value: this.#found(value), ageMs };
  }

  async getMany(
    keys: Iterable<GivenBytes>,
    options: ReadOptions = {},
  ): Promise<(ScannedRecord | undefined)[]> {
    // If the caller has passed one key instead of a list, pass it on unchanged, so that the client throws its TypeError.
    const isOne = typeof keys === "string" || ArrayBuffer.isView(keys);
    const records = await this.#client.getMany(
      isOne ? keys : Array.from(keys, (key) => this.#key(key)),
      options,
    );
    return records.map((record) => this.#record(record));
  }

  scan(options: ScanOptions = {}): Scan<ScannedRecord> {
    const range = this.#range(options);
    const whole = range.after === undefined ? range : { ...range, after: this.#key(range.after) };
    return Scan.map(this.#client.scan(whole), (record) => this.#record(record)!);
  }

  versions(key: GivenBytes, options: VersionsOptions = {}): Scan<KeyVersion> {
    return Scan.map(this.#client.versions(this.#key(key), options), (version) => {
      const { revision, isDeleted, value, created, count } = version;
      const own = new KeyVersion(
        version.key.slice(this.#prefix.length),
        revision,
        isDeleted,
        value,
        created,
        count,
        version,
      );
      return withOrigin(own, version);
    });
  }

  changes(options: ChangesOptions = {}): AsyncIterable<RevisionChanges> {
    return mapped(this.#client.changes(this.#range(options)), (changes) => ({
      ...changes,
      keys: changes.keys.map(({ type, key }) => changedKey(type, key.slice(this.#prefix.length))),
    }));
  }

  async batch(changes: Iterable<BatchChange>, options: PutOptions = {}): Promise<number> {
    return this.#client.batch(
      Array.from(changes, (change) => ({ ...change, key: this.#key(change?.key) })),
      options,
    );
  }

  async deleteRange(range: GivenRange, options: DeleteRangeOptions = {}): Promise<number> {
    // Validate the range before adding the prefix, so that `{}` throws instead of deleting the whole namespace.
    rangeToDelete(range);
    return this.#client.deleteRange(this.#range(range), options);
  }

  async transact<Result>(work: TransactFunction<Result>, options: TransactOptions = {}): Promise<Result> {
    checkListener("the function of transact", work);
    return this.#client.transact((tx) => work(tx.namespace(this.#prefix, { openPrefix: true })), options);
  }

  transaction(options: PutOptions = {}): NewTransaction {
    return NewTransaction.within(this.#client.transaction(options), this.#prefix);
  }

  watch(options: WatchOptions = {}): Watch {
    return mappedWatch(this.#client.watch(this.#watched(options)), (update) => this.#update(update));
  }

  follow(options: FollowOptions = {}): AsyncIterable<FollowUpdate> {
    return mapped(this.#client.follow(this.#watched(options)), (update) => this.#update(update));
  }

  cache(options: CacheOptions = {}): Promise<KeyCache> {
    return KeyCache.open(this, this.#context, options);
  }

  async leaderOf(name: GivenBytes, options: CallOptions = {}): Promise<ScannedRecord | undefined> {
    return this.#record(await this.#client.leaderOf(this.#name(name), options));
  }

  observe(name: GivenBytes, options: CallOptions = {}): AsyncIterable<ScannedRecord | undefined> {
    return mapped(this.#client.observe(this.#name(name), options), (record) => this.#record(record));
  }

  #key(key: GivenBytes): Bytes {
    return concatBytes([this.#prefix, keyOf(key)]);
  }

  /** An empty name stays empty, so that the client refuses it. */
  #name(name: GivenBytes): GivenBytes {
    return keyOf(name).length === 0 ? name : this.#key(name);
  }

  #range<Options extends GivenRange>(options: Options): Options {
    const { start, end } = rangeOf(options);
    return { ...options, prefix: this.#prefix, start: this.#key(start), ...(end && { end: this.#key(end) }) };
  }

  #watched<Options extends FollowOptions>(options: Options): Options {
    // Validate the options before adding the prefix, which would hide mistakes such as `{key: undefined}`.
    selectionOf(options);
    return options.key === undefined ? this.#range(options) : { ...options, key: this.#key(options.key) };
  }

  #found(record: FoundRecord | undefined): FoundRecord | undefined {
    if (record === undefined) return undefined;
    // The record of an old revision has its key as a field.
    const { key, ...fields } = record;
    return new RecordOfKey(key.slice(this.#prefix.length), fields);
  }

  #record(record: ScannedRecord | undefined): ScannedRecord | undefined {
    return record && withoutPrefix(record, this.#prefix.length);
  }

  #update<Update extends WatchUpdate>(update: Update): Update {
    const events = update.events.map(
      ({ type, revision, key, record, previous, ...origin }) =>
        new WatchEvent(
          type,
          revision,
          key.slice(this.#prefix.length),
          this.#record(record),
          this.#record(previous),
          origin,
        ),
    );
    return { ...update, events };
  }
}
