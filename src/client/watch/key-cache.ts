import { warn } from "../../env/warn.ts";
import { compareBytes, equalBytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import type { GivenBytes } from "../arguments/given-bytes.ts";
import { checkWhole } from "../arguments/given-numbers.ts";
import { type GivenRange, keyOf, rangeOf } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import type { CallContext, CallOptions } from "../call-options.ts";
import { hasCode, KVError, withCaller } from "../kv-error.ts";
import { notify } from "../notify.ts";
import type { ScanOptions } from "../reads/range-reads.ts";
import { inspect, type ScannedRecord } from "../reads/scanned-record.ts";
import { CacheWaits } from "./cache-waits.ts";
import { loadFromAny } from "./first-load.ts";
import type { RangeReader } from "./follow.ts";
import { keepFollowing } from "./keep-following.ts";
import type { Watch } from "./open-watch.ts";
import { isTimedOut } from "./timeout-signal.ts";
import { WatchEvent, type WatchUpdate } from "./watch-event.ts";

export interface CacheOptions extends GivenRange {
  /** The most bytes of keys and values, with 256 more for each key. A reload needs as much again. Default: 64 MiB. */
  readonly maxBytes?: number;
  /** The time limit of each request, in ms. Only at the start does a timeout end the cache. */
  readonly timeoutMs?: number;
  /** Aborting this signal closes the cache, at any time. To limit only the start, use `timeoutMs`. */
  readonly signal?: AbortSignal;
  /**
   * If no leader answers within 2 s, the first load takes any member's data, which may lack the newest writes. `isCurrent`
   * is then false until the cache has loaded again from a leader. Default: false.
   */
  readonly stale?: boolean;
  /** Called with the reason when the cache is cut off or fails, and with undefined when it is current again. */
  readonly onDelay?: (reason: string | undefined) => void;
}

const defaultMaxBytes = 64 * 1024 * 1024;
const recordOverheadBytes = 256;

/**
 * A read-only map of keys to their values as text, which follows the cluster. It always holds one whole revision, and
 * changes only while the application awaits something. A write shows a moment after it is acknowledged: see `waitFor`.
 * After a failure has ended the cache, its reads throw, unless the application uses `ended`.
 */
export class KeyCache implements ReadonlyMap<string, string> {
  readonly #context: CallContext;
  readonly #waits: CacheWaits;
  readonly #maxBytes: number;
  readonly #listeners = new Set<(update: WatchUpdate) => void>();
  readonly #closing = new AbortController();
  readonly #ended = Promise.withResolvers<Error | undefined>();
  readonly #records = new Map<string, ScannedRecord>();
  #bytes = 0;
  #revision = 0;
  #isConnected = false;
  #isOpen = false;
  #watch: Watch | undefined;
  /** Why the cache has ended, if the application did not mean to close it. */
  #endReason: string | undefined;
  #isEndHandled = false;

  private constructor(context: CallContext, maxBytes: number) {
    this.#context = context;
    this.#waits = new CacheWaits(context, () => this.#watch?.requestProgress());
    this.#maxBytes = maxBytes;
  }

  /** @internal Applications call `client.cache`. */
  static async open(client: RangeReader, context: CallContext, options: CacheOptions): Promise<KeyCache> {
    const { start, end } = rangeOf(options);
    checkOptions("cache the keys", options, optionsOf.cache);
    const { maxBytes = defaultMaxBytes, timeoutMs, signal, onDelay, stale = false } = options;
    if (typeof stale !== "boolean") throw new TypeError("Cannot cache the keys: wanted a boolean as stale");
    const cache = new KeyCache(context, checkWhole("maxBytes", maxBytes, 1));
    const close = (): void => {
      if (!cache.#closing.signal.aborted && isTimedOut(signal))
        cache.#endReason =
          "the signal of a timeout has closed it; to limit only the start, use the option timeoutMs";
      cache.close();
    };
    signal?.addEventListener("abort", close);
    cache.#closing.signal.addEventListener("abort", () => signal?.removeEventListener("abort", close));
    if (signal?.aborted) close();
    // The first load of a cache with `stale` has a warning of its own.
    const endWait = stale ? undefined : context.delayWarning.awaitFirstRead();
    try {
      await cache.#follow(
        client,
        { start, ...(end && { end }), ...(timeoutMs !== undefined && { timeoutMs }) },
        stale,
        onDelay,
      );
    } catch (error) {
      throw withCaller(error);
    } finally {
      endWait?.();
    }
    return cache;
  }

  /** The revision of the database that the cache shows. */
  get revision(): number {
    return this.#revision;
  }

  /** False while the cache is cut off, which it notices within about 3 seconds, and after its end. */
  get isCurrent(): boolean {
    return this.#isConnected && !this.#closing.signal.aborted;
  }

  /**
   * Resolves when the cache follows no more: with undefined if it or its client was closed, and otherwise with the error,
   * such as `ErrTooLarge` above `maxBytes`, or `ErrPermission`. An application that uses this property handles the end, so
   * it can still read the last keys afterwards. Otherwise reads then throw a KVError with the code `Closed`.
   */
  get ended(): Promise<Error | undefined> {
    this.#isEndHandled = true;
    return this.#ended.promise;
  }

  /** @internal */
  checkReadable(): void {
    if (this.#endReason === undefined || this.#isEndHandled) return;
    const text =
      `Cannot read the cache, which gets no more changes: ${this.#endReason}. ` +
      `Open a new cache, or handle the promise "ended" to keep reading the old values`;
    throw new KVError("not-done", "Closed", text);
  }

  get size(): number {
    this.checkReadable();
    return this.#records.size;
  }

  has(key: GivenBytes): boolean {
    return this.getRecord(key) !== undefined;
  }

  /** Returns the value as text. Bytes that are not UTF-8 become U+FFFD. */
  get(key: GivenBytes): string | undefined {
    return this.getRecord(key)?.valueText;
  }

  /** Returns the value as bytes, with its metadata. The application must not change them. */
  getRecord(key: GivenBytes): ScannedRecord | undefined {
    this.checkReadable();
    return this.#records.get(nameOf(key));
  }

  /** Returns all records in the order of their keys. Loops over the cache use this, so each sees one revision. */
  records(): ScannedRecord[] {
    this.checkReadable();
    return [...this.#records.values()].sort((a, b) => compareBytes(a.key, b.key));
  }

  *entries(): Generator<[string, string], undefined> {
    for (const { keyText, valueText } of this.records()) yield [keyText, valueText];
  }

  *keys(): Generator<string, undefined> {
    for (const { keyText } of this.records()) yield keyText;
  }

  *values(): Generator<string, undefined> {
    for (const { valueText } of this.records()) yield valueText;
  }

  forEach(visit: (value: string, key: string, cache: this) => void, thisArg?: unknown): void {
    for (const [key, value] of this) visit.call(thisArg, value, key, this);
  }

  [Symbol.iterator](): Generator<[string, string], undefined> {
    return this.entries();
  }

  /**
   * Calls `listener` after each revision that changes the cache. After a reload, one update has the whole difference.
   * Returns a function that removes the listener.
   */
  onChange(listener: (update: WatchUpdate) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Resolves when the cache shows `revision` or a later one, also if that revision has changed none of its keys. Rejects
   * with `Deadline`, with `Aborted`, or with `Closed` if the cache has ended before that revision.
   *
   * @example
   * await settings.waitFor(await client.put("settings/colour", "red"));
   */
  waitFor(revision: number, options: CallOptions = {}): Promise<void> {
    return this.#waits.waitFor(revision, options);
  }

  /** Stops following the cluster. The keys stay readable. */
  close(): void {
    this.#waits.end("the cache is closed");
    this.#closing.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /**
   * Logging a cache must not throw.
   *
   * @internal
   */
  inspected(content: () => object): object {
    return this.#endReason === undefined || this.#isEndHandled ? content() : { ended: this.#endReason };
  }

  [inspect](): object {
    return this.inspected(() => new Map(this));
  }

  /** Resolves when the keys are loaded and watched. With `stale`, it does not wait for the watch. */
  #follow(
    client: RangeReader,
    given: ScanOptions,
    stale: boolean,
    onDelay: CacheOptions["onDelay"],
  ): Promise<void> {
    const { scope, search, delayWarning } = this.#context;
    const range = { ...given, signal: this.#closing.signal };
    const opened = Promise.withResolvers<void>();
    const setDelay = (reason?: string): void => {
      this.#isConnected = reason === undefined;
      if (this.#isOpen && onDelay !== undefined) notify(scope.clock, onDelay, reason);
      this.#isOpen = true;
      opened.resolve();
    };
    const follower = {
      load: (range: ScanOptions) => this.#load(client, range),
      has: (records: AsyncIterable<ScannedRecord>) => this.#has(records),
      update: (update: WatchUpdate) => this.#apply(update),
      watches: (watch: Watch) => {
        this.#watch = watch;
      },
      servers: search,
      connected: setDelay,
      cutOff: setDelay,
      delayed: delayWarning.listener(onDelay !== undefined),
    };
    const run = async (): Promise<never> => {
      const loaded = stale ? await loadFromAny(this.#context, range, follower.load) : undefined;
      if (loaded !== undefined) setDelay(loaded.outage);
      // The program has the cache only a moment later, and its listener may use it.
      if (loaded?.outage !== undefined && (await scope.sleep(0)) && !range.signal.aborted)
        setDelay(loaded.outage);
      return keepFollowing(client, scope, range, follower, loaded);
    };
    run().catch((error: Error) => {
      follower.delayed(undefined, true);
      const isWanted = hasCode(error, "Aborted") || hasCode(error, "Closed");
      if (!isWanted) {
        this.#waits.end(`the cache has ended: ${error.message}`);
        this.#endReason ??= error.message;
      }
      this.close();
      this.#ended.resolve(isWanted ? undefined : error);
      if (!this.#isOpen) return opened.reject(error);
      if (isWanted) return;
      if (onDelay === undefined) warn("KVRAFT_CACHE_ENDED", `A cache of kvraft has ended: ${error.message}`);
      else setDelay(error.message);
    });
    return opened.promise;
  }

  /** Reads the range beside the present keys, and then applies the difference as one update. */
  async #load(client: RangeReader, range: ScanOptions): Promise<number> {
    const scan = client.scan(range);
    const gone = new Map(this.#records);
    const events: WatchEvent[] = [];
    let bytes = 0;
    for await (const record of scan) {
      bytes += sizeOf(record);
      this.#checkSize(bytes);
      gone.delete(nameOf(record.key));
      if (!this.#knows(record)) events.push(new WatchEvent("put", record.modified, record.key, record));
    }
    const revision = scan.revision!;
    for (const { key } of gone.values()) events.push(new WatchEvent("delete", revision, key));
    this.#apply({ revision, events });
    return revision;
  }

  async #has(records: AsyncIterable<ScannedRecord>): Promise<boolean> {
    let count = 0;
    for await (const record of records) {
      if (!this.#knows(record)) return false;
      count++;
    }
    return count === this.#records.size;
  }

  #knows(record: ScannedRecord): boolean {
    const known = this.#records.get(nameOf(record.key));
    const fields = ["modified", "created", "count", "lease", "expires"] as const;
    return (
      known !== undefined &&
      fields.every((field) => known[field] === record[field]) &&
      equalBytes(known.value, record.value)
    );
  }

  #apply(update: WatchUpdate): void {
    if (this.#closing.signal.aborted) return;
    const { revision, events } = update;
    let bytes = this.#bytes;
    for (const { key, record } of events) bytes += sizeOf(record) - sizeOf(this.#records.get(nameOf(key)));
    this.#checkSize(bytes);
    for (const { key, record } of events) {
      if (record === undefined) this.#records.delete(nameOf(key));
      else this.#records.set(nameOf(key), record);
    }
    this.#bytes = bytes;
    this.#revision = revision;
    this.#waits.reached(revision);
    if (events.length > 0)
      for (const listener of [...this.#listeners]) notify(this.#context.scope.clock, listener, update);
  }

  #checkSize(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    const text = `Cannot cache the keys: they take more than ${this.#maxBytes} bytes; raise maxBytes, or cache fewer keys`;
    throw new KVError("refused", "ErrTooLarge", text);
  }
}

/** A key that is no text gets a name with a lone surrogate, which the text of no other key has. */
function nameOf(key: GivenBytes): string {
  if (typeof key === "string") return key;
  const bytes = keyOf(key);
  return fromUtf8Strict(bytes) ?? `\ud800${toHex(bytes)}`;
}

function sizeOf(record: ScannedRecord | undefined): number {
  return record === undefined ? 0 : record.key.length + record.value.length + recordOverheadBytes;
}
