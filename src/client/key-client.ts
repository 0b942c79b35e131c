import { adminCalls } from "../api/admin-calls.ts";
import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import type { ByteReader } from "../lib/codec.ts";
import type { AnswerHead } from "../rpc/reply.ts";
import { withLife } from "../rpc/request.ts";
import { type GivenKey, givenKeyOf } from "./arguments/array-key.ts";
import { type GivenBytes, type KeptBytes, keepBytes } from "./arguments/given-bytes.ts";
import { givesLifetime } from "./arguments/given-lifetime.ts";
import { additionOf, checkRevision, checkWhole } from "./arguments/given-numbers.ts";
import { type GivenRange, isRange, keyOf, rangeToDelete } from "./arguments/given-range.ts";
import { checkOptions, optionsOf, refusalOf } from "./arguments/unknown-options.ts";
import {
  abortable,
  type CallOptions,
  type IncrementOptions,
  type ModifyOptions,
  type PutOptions,
  type RenameOptions,
  timeoutOf,
  type WriteOptions,
} from "./call-options.ts";
import type { ClientCore } from "./client-core.ts";
import type { CollectionEntry } from "./collection/collection-entry.ts";
import { traced } from "./diagnostics.ts";
import { jsonOf, parseJsonOf } from "./json-values.ts";
import { withKey } from "./kv-error.ts";
import { type ChangesOptions, changesOf, type RevisionChanges } from "./reads/changes.ts";
import { readKept, readRecord, readText } from "./reads/kept-value.ts";
import {
  type CountOptions,
  RangeReads,
  type ReadOptions,
  type ScanOptions,
  type VersionsOptions,
} from "./reads/range-reads.ts";
import type { Scan } from "./reads/scan.ts";
import {
  type FoundRecord,
  type KeyVersion,
  RecordOfKey,
  type ScannedRecord,
} from "./reads/scanned-record.ts";
import type { Stale, StaleOptions } from "./reads/stale-read.ts";
import type { SendChange } from "./writes/change.ts";
import { type BatchChange, CompoundWrites, readRevision, transactionOf } from "./writes/compound-writes.ts";
import { runWithLifetime } from "./writes/default-lifetime.ts";
import { type DeleteRangeOptions, deleteRange } from "./writes/range-deletion.ts";
import {
  type BytesModifier,
  exactText,
  type Modified,
  type Modifier,
  type NextValue,
  onText,
  ReadThenWrite,
} from "./writes/read-then-write.ts";
import { NewTransaction } from "./writes/transaction-builder.ts";

/** The base class of `KVClient`, with the methods that read and write keys. See `KVClient` for their guarantees. */
export class KeyClient {
  readonly #core: ClientCore;
  readonly #ranges: RangeReads;
  readonly #compound: CompoundWrites;
  readonly #readThenWrite: ReadThenWrite;

  /** @internal */
  constructor(core: ClientCore) {
    const { scope, send, newName, timeoutMs } = core;
    this.#core = core;
    this.#ranges = new RangeReads(core);
    this.#compound = new CompoundWrites(send);
    const getRecord = (key: Bytes, options: CallOptions) => this.#read(key, withLife, readRecord, options);
    this.#readThenWrite = new ReadThenWrite({ scope, send, getRecord, newName, timeoutMs });
  }

  /**
   * Returns the value of a key as text, or undefined when the key does not exist. Bytes that are not UTF-8 become
   * U+FFFD. Rejects with a KVError, whose outcome is `not-done` or `refused`.
   */
  get(key: GivenBytes, options: ReadOptions = {}): Promise<string | undefined> {
    const refusal = refusalOf("get", options, optionsOf.get);
    if (refusal !== undefined) return refusal;
    if (options.revision !== undefined) return this.#getAt(key, options).then((record) => record?.valueText);
    return this.#read(key, 0, readText, options);
  }

  /** Returns the value of a key as bytes, or undefined when the key does not exist. Rejects as `get` does. */
  getBytes(key: GivenBytes, options: ReadOptions = {}): Promise<Bytes | undefined> {
    const refusal = refusalOf("get", options, optionsOf.get);
    if (refusal !== undefined) return refusal;
    if (options.revision !== undefined) return this.#getAt(key, options).then((record) => record?.value);
    return this.#read(key, 0, readKept, options);
  }

  /**
   * Returns the parsed JSON value of a key, or undefined when the key does not exist. Nothing checks that it is a `Value`.
   * Rejects as `get` does, or with the code `NotJson`.
   */
  async getJson<Value = unknown>(key: GivenBytes, options: ReadOptions = {}): Promise<Value | undefined> {
    const bytes = await this.getBytes(key, options);
    return bytes && (parseJsonOf(key, bytes) as Value);
  }

  /**
   * Returns a key's value with its metadata, such as the revisions at which the key was created and last changed. Returns
   * undefined when the key does not exist. Rejects as `get` does.
   */
  getRecord(key: GivenBytes, options: ReadOptions = {}): Promise<FoundRecord | undefined> {
    const refusal = refusalOf("get", options, optionsOf.get);
    if (refusal !== undefined) return refusal;
    if (options.revision !== undefined) return this.#getAt(key, options);
    return this.#read(key, withLife, readFound, options);
  }

  /**
   * Reads several keys at one revision. Returns their records in the order of `keys`, with undefined for each missing
   * key. Rejects as `get` does.
   */
  getMany(keys: Iterable<GivenBytes>, options: ReadOptions = {}): Promise<(ScannedRecord | undefined)[]> {
    return refusalOf("get", options, optionsOf.get) ?? this.#ranges.getMany(keys, options);
  }

  /**
   * Reads the keys of a range with their values, in the order of the keys. Without `prefix`, `start` and `end` these are
   * all keys. Throws TypeError when an option is not valid.
   *
   * All records come from one revision, which `Scan.revision` reports. At most two pages of records are in memory, and
   * leaving the loop early cancels the scan. The timeout applies to each page separately. A loop that goes on for a long
   * time may reject with the code `ErrCompacted`, because the servers keep old revisions only for some time.
   *
   * With `stale`, the records come from the state of any server, also without a majority, and `Scan.ageMs` says how old
   * they may be. The loop rejects with `ErrStale` if no server can guarantee `maxAgeMs`.
   *
   * @example
   * for await (const { keyText, valueText } of client.scan({ prefix: "user/" })) console.log(keyText, valueText);
   */
  scan(options: ScanOptions = {}): Scan<ScannedRecord> {
    if (isRange(options)) checkOptions("scan", options, optionsOf.scan);
    return this.#ranges.scan(options);
  }

  /** Counts the keys of a range. A large range takes several requests, each with the full timeout. Rejects as `get` does. */
  count(options: CountOptions = {}): Promise<number> {
    return (
      (isRange(options) ? refusalOf("count", options, optionsOf.count) : undefined) ??
      this.#ranges.count(options)
    );
  }

  /**
   * Reads a key's history, newest version first, as far back as the servers keep it. The option `revision` leaves out
   * newer versions. Iterate over the result with `for await`.
   */
  versions(key: GivenBytes, options: VersionsOptions = {}): Scan<KeyVersion> {
    checkOptions("read the versions", options, optionsOf.versions);
    return this.#ranges.versions(key, options);
  }

  /**
   * Lists the revisions that have changed keys of a range, the newest first, back to the last compaction. Each has its
   * keys, its time and its user, and no values. It needs the right to read the whole range. Rejects as `get` does.
   *
   * @example
   * for await (const { revision, user, keys } of client.changes({ prefix: "app/", limit: 10 }))
   *   console.log(revision, user, keys.length);
   */
  changes(options: ChangesOptions = {}): AsyncIterable<RevisionChanges> {
    checkOptions("read the changes", options, optionsOf.changes);
    return changesOf(this.#ranges, options);
  }

  /**
   * Reads a key from the state of a single server. That state may lack the newest writes; `ageMs` says how old it may
   * be. This works without a leader and without a majority: the client asks one server after the other until one
   * answers.
   *
   * Rejects with a KVError. The code `ErrStale` (outcome `refused`) means that servers answered, but none could guarantee
   * `maxAgeMs`. All other failures have the outcome `not-done`.
   */
  async getStale(key: GivenBytes, options: StaleOptions = {}): Promise<Stale<FoundRecord>> {
    checkOptions("get", options, optionsOf.getStale);
    const kept = keepBytes("key", key);
    try {
      return await this.#core.staleReads.key(
        kept,
        (payload, head) => readFound(payload, head, kept),
        options,
      );
    } catch (error) {
      throw withKey(error, kept);
    }
  }

  /**
   * Sets the value of a key. When the promise resolves, the write is on the disks of a majority of the voters and is
   * applied. Resolves with the revision of the write. Rejects with a KVError, whose `outcome` is `unknown` if the write
   * was sent and no answer came in time.
   *
   * With `ttlMs` or `lease`, the servers delete the key later. A put without these options clears any TTL or
   * lease that the key had.
   */
  put(key: GivenBytes, value: GivenBytes, options: PutOptions = {}): Promise<number> {
    const refusal = refusalOf("put", options, optionsOf.put);
    if (refusal !== undefined) return refusal;
    if (options.whileHeld !== undefined || givesLifetime(options))
      return this.#compound.put(key, value, options);
    const change = () =>
      ({ type: "put", key: keepBytes("key", key), value: keepBytes("value", value) }) as const;
    return this.#core.write("put", change, readRevision, options);
  }

  /** Does the same as `put` with the JSON text of `value`. Rejects with TypeError if JSON cannot hold the value. */
  async putJson(key: GivenBytes, value: unknown, options: PutOptions = {}): Promise<number> {
    return this.put(key, jsonOf(value), options);
  }

  /** Removes a key. Resolves with true when the key existed, and with false when it did not. Rejects as `put` does. */
  delete(key: GivenBytes, options: WriteOptions = {}): Promise<boolean> {
    const refusal = refusalOf("delete", options, optionsOf.write);
    if (refusal !== undefined) return refusal;
    if (options.whileHeld !== undefined) return this.#compound.delete(key, options);
    return this.#core.write(
      "delete",
      () => ({ type: "delete", key: keepBytes("key", key) }),
      readTrue,
      options,
    );
  }

  /**
   * Sets a key's TTL, from 10 ms to 10 years, without changing its value or lease. Resolves with false when the
   * key does not exist. Rejects as `put` does.
   */
  expire(key: GivenBytes, ttlMs: number, options: WriteOptions = {}): Promise<boolean> {
    return refusalOf("set the TTL", options, optionsOf.write) ?? this.#compound.expire(key, ttlMs, options);
  }

  /** Removes the TTL of a key. Its value and its lease stay. Resolves and rejects as `expire` does. */
  persist(key: GivenBytes, options: WriteOptions = {}): Promise<boolean> {
    return refusalOf("remove the TTL", options, optionsOf.write) ?? this.#compound.persist(key, options);
  }

  /** Creates a key only if it does not exist yet, and resolves with whether it did so. Rejects as `put` does. */
  putIfAbsent(key: GivenBytes, value: GivenBytes, options: PutOptions = {}): Promise<boolean> {
    return refusalOf("put", options, optionsOf.put) ?? this.#compound.putIfAbsent(key, value, options);
  }

  /**
   * Sets the value of a key if its present value is `expected`. If `expected` is undefined, the key must not exist.
   * Resolves with false when the key has another value. Rejects as `put` does.
   */
  compareAndSet(
    key: GivenBytes,
    expected: GivenBytes | undefined,
    value: GivenBytes,
    options: PutOptions = {},
  ): Promise<boolean> {
    return (
      refusalOf("put", options, optionsOf.put) ?? this.#compound.compareAndSet(key, expected, value, options)
    );
  }

  /**
   * Sets the value of a key only if its `modified` revision equals `revision`. Pass 0 to require that the key does not
   * exist. Resolves with whether the value was set. Rejects as `put` does.
   */
  putIfRevision(
    key: GivenBytes,
    value: GivenBytes,
    revision: number,
    options: PutOptions = {},
  ): Promise<boolean> {
    return (
      refusalOf("put", options, optionsOf.put) ?? this.#compound.putIfRevision(key, value, revision, options)
    );
  }

  /**
   * Adds `by` to a key's value, and resolves with the sum. The value is a signed 64-bit integer, stored as decimal text. A
   * missing key counts as 0. The key keeps its TTL and its lease; if it has neither, it gets those of `options`.
   *
   * Rejects as `put` does. Also rejects if the sum would be below `min` or above `max` (`ErrOutOfBounds`), if the value is
   * not such an integer (`ErrNotNumber`), or if the sum does not fit (`ErrOverflow`). In these cases the key is unchanged,
   * but the error's `outcome` is `done`, because the servers ran the call.
   *
   * @example
   * const seat = await client.increment("seats/taken", 1, { max: 20 });
   */
  increment(key: GivenKey, by: bigint | number = 1, options: IncrementOptions = {}): Promise<bigint> {
    const refusal = refusalOf("increment", options, optionsOf.increment);
    if (refusal !== undefined) return refusal;
    if (givesLifetime(options)) return this.#incrementWithLifetime(key, by, options);
    return this.#compound.increment(key, by, options);
  }

  /**
   * Puts and deletes several keys atomically: other clients see all changes or none. Resolves with the revision of the
   * changes. If a key appears more than once, its last change wins. At most 10,000 changes are possible. A put without
   * a lifetime gets that of `options`. Rejects as `put` does.
   */
  batch(changes: Iterable<BatchChange>, options: PutOptions = {}): Promise<number> {
    return refusalOf("write the batch", options, optionsOf.put) ?? this.#compound.batch(changes, options);
  }

  /**
   * Deletes the keys of a range, and resolves with how many were deleted. Up to 10,000 keys are deleted atomically.
   * **A larger range takes several transactions**, each with its own timeout, so readers may see it partly deleted.
   *
   * Rejects as `put` does. If the call fails after it has deleted some keys, the error has the outcome `unknown`. Repeat the
   * call to delete the rest.
   */
  async deleteRange(range: GivenRange, options: DeleteRangeOptions = {}): Promise<number> {
    checkOptions("delete the range", options, optionsOf.deleteRange);
    return deleteRange(this.#core.send, this.#ranges, rangeToDelete(range), options);
  }

  /**
   * Moves the value of the key `from` to the key `to`, atomically. Resolves with false, and changes nothing, when `from`
   * does not exist, or when `to` exists and `overwrite` is not true. The TTL and the lease move with the value,
   * unless `options` change them as in `modify`. Rejects as `put` does.
   */
  rename(from: GivenBytes, to: GivenBytes, options: RenameOptions = {}): Promise<boolean> {
    return refusalOf("rename", options, optionsOf.rename) ?? this.#readThenWrite.rename(from, to, options);
  }

  /**
   * Atomically replaces a key's value with `next(value)`, and never deletes the key: if `next` returns undefined, nothing
   * is written. Resolves with the entry as it is afterwards, or with undefined if the key does not exist.
   *
   * `next` gets the value as text, or undefined for a missing key. When another client changes the key meanwhile, `next`
   * runs again, until the time limit has passed. If `next` throws, nothing is changed, and the call rejects with that error.
   * The key keeps its TTL and its lease. `ttlMsIfNew` gives a TTL to a new key, and `renewTtlMs` to any key. Rejects as
   * `put` does, or with `NotText`.
   *
   * @example
   * await client.modify("stock", (count) => (Number(count) > 0 ? `${Number(count) - 1}` : undefined));
   */
  async modify(
    key: GivenBytes,
    next: Modifier<string>,
    options: ModifyOptions = {},
  ): Promise<CollectionEntry<string> | undefined> {
    const kept = keyOf(key);
    const entry = await this.modifyBytes(kept, onText(next), options);
    return entry && { key: fromUtf8(kept), value: fromUtf8(entry.value), revision: entry.revision };
  }

  /** @internal */
  modifyBytes(key: GivenBytes, next: BytesModifier, options: ModifyOptions): Promise<Modified | undefined> {
    return refusalOf("modify", options, optionsOf.modify) ?? this.#readThenWrite.modify(key, next, options);
  }

  /**
   * Like `modify`, but always writes: `next` returns the new value, or `deleteKey` to delete the key. Resolves with the
   * revision of the write. Rejects with TypeError if `next` returns undefined. For a value that is not UTF-8 text, use
   * `updateBytes`.
   *
   * @example
   * await client.update("visits", (value) => `${Number(value ?? 0) + 1}`);
   */
  update(key: GivenBytes, next: NextValue, options: ModifyOptions = {}): Promise<number> {
    return (
      refusalOf("update", options, optionsOf.modify) ??
      this.#readThenWrite.update(key, exactText, next, options)
    );
  }

  /** Does the same as `update`, but `next` gets the value as bytes. */
  updateBytes(key: GivenBytes, next: NextValue<Bytes>, options: ModifyOptions = {}): Promise<number> {
    return (
      refusalOf("update", options, optionsOf.modify) ??
      this.#readThenWrite.update(key, (value) => value, next, options)
    );
  }

  /**
   * Returns a transaction builder. Create conditions with `compare`, and reads and writes with `operations`. Await the
   * builder to run the transaction. All changes have one revision, and other clients see all of them or none. The builder
   * takes one round trip. To compute the writes from what you read, pass a function to `transact`.
   *
   * A false condition is not an error: the result's `isTrue` says which branch ran. Rejects as `put` does. If the option
   * `whileHeld` names a lock that is no longer held, neither `then` nor `else` runs. A lifetime in `options` is for
   * each written key that has none of its own.
   *
   * @example
   * const { isTrue, results } = await client
   *   .transaction()
   *   .if(compare.valueOf("door").is("open"))
   *   .then(operations.put("door", "closed"), operations.add("visits", 1))
   *   .else(operations.get("door"));
   */
  transaction(options: PutOptions = {}): NewTransaction {
    if (typeof options === "function")
      throw new TypeError(
        "Cannot make the transaction: to run a function as a transaction, use client.transact",
      );
    checkOptions("make the transaction", options, optionsOf.put);
    const send: SendChange = (...given) => traced("transaction", undefined, () => this.#core.send(...given));
    return new NewTransaction(send, options);
  }

  /**
   * Discards the history before `revision` (default: the current revision) to free space. Resolves with the oldest
   * revision that is still readable. The servers also compact automatically: see their setting `history`. Rejects as
   * `put` does, or with `ErrRevision` if `revision` is already discarded or does not exist yet.
   */
  async compact(revision?: number, options: CallOptions = {}): Promise<number> {
    checkOptions("compact the history", options, optionsOf.call);
    const change = { type: "compact", revision: checkRevision(revision) } as const;
    return this.#core.send("compact the history", change, (payload) => payload.varint(), options);
  }

  /**
   * Returns the revision that was current `ageMs` ago by the cluster's clock, or one of the second after that. One server
   * answers from its own history, so one that lags gives an older revision. Rejects as `get` does, and with the code
   * `ErrCompacted` if the history is not that long.
   *
   * @example
   * await client.get("a", { revision: await client.revisionBefore(600_000) });
   */
  async revisionBefore(ageMs: number, options: CallOptions = {}): Promise<number> {
    const name = "find the revision of that time";
    checkOptions(name, options, optionsOf.call);
    checkWhole("ageMs", ageMs, 0);
    return this.#core.calls.ask(name, adminCalls.revisionBefore, ageMs, options);
  }

  #read<T>(
    key: GivenBytes,
    flags: number,
    decode: (payload: ByteReader, head: AnswerHead, key: KeptBytes) => T,
    options: CallOptions,
  ): Promise<T | undefined> {
    return abortable(options.signal, "get", (resolve) => {
      const kept = keepBytes("key", key);
      const read = this.#core.reads.read<T>({
        name: "get",
        key: kept,
        flags,
        decode: (payload, head) => decode(payload, head, kept),
        timeoutMs: timeoutOf(options, this.#core.timeoutMs),
        resolve,
      });
      return () => this.#core.reads.abort(read);
    });
  }

  async #incrementWithLifetime(
    key: GivenKey,
    by: bigint | number,
    options: IncrementOptions,
  ): Promise<bigint> {
    const asked = transactionOf([], [additionOf(givenKeyOf(key), by, options)]);
    return (await runWithLifetime(this.#core.send, "increment", asked, options)).results[0]!.sum!;
  }

  async #getAt(key: GivenBytes, options: ReadOptions): Promise<ScannedRecord | undefined> {
    try {
      return (await this.#ranges.getMany([key], options))[0];
    } catch (error) {
      throw withKey(error, keyOf(key));
    }
  }
}

/**
 * Decodes the OK answer to a delete, which always means that the key existed. For a missing key, the server answers
 * `ErrNoKey` instead.
 */
function readTrue(): boolean {
  return true;
}

function readFound(payload: ByteReader, head: AnswerHead, key: KeptBytes): FoundRecord {
  return new RecordOfKey(key, readRecord(payload, head));
}
