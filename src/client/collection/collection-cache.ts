import type { Clock } from "../../env/clock.ts";
import { warn } from "../../env/warn.ts";
import { type CollectionKey, encodeKey, type InCollection } from "../arguments/array-key.ts";
import type { CallOptions } from "../call-options.ts";
import { KVError } from "../kv-error.ts";
import { checkListener, notify } from "../notify.ts";
import { inspect, type ScannedRecord } from "../reads/scanned-record.ts";
import type { CacheOptions, KeyCache } from "../watch/key-cache.ts";
import type { WatchUpdate } from "../watch/watch-event.ts";
import type { CollectionEntry } from "./collection-entry.ts";

export interface CollectionCacheOptions extends InCollection<CacheOptions> {
  /** Called with the error, `NotValid` or `NotJson`, for each invalid value. Default: a warning of the process. */
  readonly onInvalid?: (error: KVError) => void;
}

/** A change of a key in a collection. */
export type CollectionEvent<Value> =
  | { readonly type: "put"; readonly key: string; readonly value: Value }
  | { readonly type: "delete" | "expired"; readonly key: string; readonly value?: undefined };

export interface CollectionUpdate<Value> {
  readonly revision: number;
  readonly events: readonly CollectionEvent<Value>[];
}

/**
 * A read-only map of a collection, which follows the cluster as a `KeyCache` does. A key whose value is invalid keeps its
 * last valid value, or is missing. All readers get the same objects, so the application must not change them.
 */
export class CollectionCache<Value> implements ReadonlyMap<string, Value> {
  readonly #stored: KeyCache;
  readonly #clock: Clock;
  readonly #entryOf: (record: ScannedRecord) => CollectionEntry<Value>;
  readonly #onInvalid: (error: KVError) => void;
  readonly #entries = new Map<string, CollectionEntry<Value>>();
  readonly #listeners = new Set<(update: CollectionUpdate<Value>) => void>();
  /** The entries in the order of their keys, kept until the next change, because services loop over them per request. */
  #sorted: readonly CollectionEntry<Value>[] | undefined;

  /** @internal */
  constructor(
    stored: KeyCache,
    clock: Clock,
    entryOf: (record: ScannedRecord) => CollectionEntry<Value>,
    onInvalid = warnOfInvalid,
  ) {
    this.#stored = stored;
    this.#clock = clock;
    this.#entryOf = entryOf;
    this.#onInvalid = onInvalid;
    for (const record of stored.records()) {
      const result = this.#put(record);
      if (result instanceof KVError) notify(clock, onInvalid, result);
    }
    stored.onChange((update) => this.#apply(update));
  }

  /** The revision of the database that the cache shows. */
  get revision(): number {
    return this.#stored.revision;
  }

  /** False while the cache is cut off, and after its end. */
  get isCurrent(): boolean {
    return this.#stored.isCurrent;
  }

  /** Resolves when the cache follows no more. Using it keeps the keys readable after a failure: see `KeyCache.ended`. */
  get ended(): Promise<Error | undefined> {
    return this.#stored.ended;
  }

  get size(): number {
    this.#stored.checkReadable();
    return this.#entries.size;
  }

  has(key: CollectionKey): boolean {
    return this.getEntry(key) !== undefined;
  }

  get(key: CollectionKey): Value | undefined {
    return this.getEntry(key)?.value;
  }

  getEntry(key: CollectionKey): CollectionEntry<Value> | undefined {
    this.#stored.checkReadable();
    return this.#entries.get(Array.isArray(key) ? encodeKey(key) : (key as string));
  }

  *entries(): Generator<[string, Value], undefined> {
    this.#stored.checkReadable();
    this.#sorted ??= this.#stored.records().flatMap(({ keyText }) => this.#entries.get(keyText) ?? []);
    for (const { key, value } of this.#sorted) yield [key, value];
  }

  *keys(): Generator<string, undefined> {
    for (const [key] of this) yield key;
  }

  *values(): Generator<Value, undefined> {
    for (const [, value] of this) yield value;
  }

  forEach(visit: (value: Value, key: string, cache: this) => void, thisArg?: unknown): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this);
  }

  [Symbol.iterator](): Generator<[string, Value], undefined> {
    return this.entries();
  }

  /** Calls `listener` after each revision that changes the cache. Returns a function that removes the listener. */
  onChange(listener: (update: CollectionUpdate<Value>) => void): () => void {
    checkListener("the listener of onChange", listener);
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Resolves when the cache shows `revision` or a later one. See `KeyCache.waitFor`. */
  waitFor(revision: number, options: CallOptions = {}): Promise<void> {
    return this.#stored.waitFor(revision, options);
  }

  /** Stops following the cluster. The keys stay readable. */
  close(): void {
    this.#stored.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  toJSON(): Record<string, Value> {
    return Object.fromEntries(this);
  }

  [inspect](): object {
    return this.#stored.inspected(() => new Map(this));
  }

  #put(record: ScannedRecord): CollectionEntry<Value> | KVError {
    try {
      const entry = this.#entryOf(record);
      this.#entries.set(entry.key, entry);
      return entry;
    } catch (error) {
      if (error instanceof KVError) return error;
      throw error;
    }
  }

  /** Calls the program only at the end, so that it never sees half a revision. */
  #apply({ revision, events: changes }: WatchUpdate): void {
    const events: CollectionEvent<Value>[] = [];
    const errors: KVError[] = [];
    for (const { type, keyText: key, record } of changes) {
      if (type === "put") {
        const result = this.#put(record!);
        if (result instanceof KVError) errors.push(result);
        else events.push({ type, key, value: result.value });
      } else if (this.#entries.delete(key)) events.push({ type, key });
    }
    this.#sorted = undefined;
    for (const error of errors) notify(this.#clock, this.#onInvalid, error);
    if (events.length > 0)
      for (const listener of [...this.#listeners]) notify(this.#clock, listener, { revision, events });
  }
}

function warnOfInvalid({ message }: KVError): void {
  warn("KVRAFT_INVALID_VALUE", `${message}; the cache keeps the key's last valid value, if it has one`);
}
