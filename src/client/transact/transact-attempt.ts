import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { PutLifetime } from "../arguments/given-lifetime.ts";
import type { ClientCore } from "../client-core.ts";
import { KVError } from "../kv-error.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { bufferedRecord, MergingCursor, type MergingCursorOptions } from "./merging-cursor.ts";
import { ReadSet } from "./read-set.ts";
import { RevisionReader } from "./revision-reader.ts";
import { SeenKeys } from "./seen-keys.ts";
import { lifetimeAfterAll, needsStored, WriteBuffer } from "./write-buffer.ts";

/** A read that fails with one of these codes ends its attempt, as all other reads would fail too. */
const endingCodes = ["ErrCompacted", "Deadline", "Closed"];

/** One run of the function of `transact`: what it has read, and what it wants to write. */
export class TransactAttempt {
  readonly core: ClientCore;
  readonly readSet = new ReadSet();
  readonly buffer = new WriteBuffer();
  readonly seen = new SeenKeys();
  /** The last call of `modify` or `rename` that is under way for each key, by `keyAsMapKey`. */
  readonly #modifications = new Map<string, Promise<unknown>>();
  readonly #reader: RevisionReader;
  readonly #reads = new Set<Promise<unknown>>();
  readonly #failure = Promise.withResolvers<never>();
  /**
   * - `open`: the function runs.
   * - `returned`: the function has returned. A use of `tx` prevents the commit.
   * - `sealed`: the commit has begun. A use of `tx` throws, because nothing else can report it.
   * - `discarded`: the attempt has failed. Reads still settle, so that the code that waits for them releases what
   *   it holds. Writes have no effect.
   */
  #state: "open" | "returned" | "sealed" | "discarded" = "open";
  #isUsedLate = false;

  constructor(core: ClientCore, deadlineMs: number) {
    this.core = core;
    this.#reader = new RevisionReader(core, deadlineMs, (error) => this.#fail(error));
  }

  /** The revision of all reads. 0 if no stored key was read. */
  get revision(): number {
    return this.#reader.revision;
  }

  /** The reads that are under way. */
  get reads(): Promise<unknown>[] {
    return [...this.#reads];
  }

  /** Rejects with the error of a read that has ended the attempt. The function cannot undo that by catching it. */
  get failure(): Promise<never> {
    return this.#failure.promise;
  }

  /** Notes a use of `tx`. `action` follows "Cannot". */
  checkOpen(action: string): void {
    if (this.#state === "returned") this.#isUsedLate = true;
    if (this.#state !== "sealed") return;
    throw new TypeError(
      `Cannot ${action}: this attempt of the transaction has ended; use tx only inside its function, and await each read`,
    );
  }

  /** Runs a read. Its failure is no unhandled rejection, because the attempt may end before the read is awaited. */
  read<Result>(action: string, run: () => Promise<Result>): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    try {
      this.checkOpen(action);
    } catch (error) {
      reject(error);
    }
    if (this.#state === "sealed") return promise;
    const read = run();
    this.#reads.add(read);
    read.then(
      (result) => {
        this.#reads.delete(read);
        resolve(result);
      },
      (error: unknown) => {
        this.#reads.delete(read);
        promise.catch(() => {});
        if (error instanceof KVError && endingCodes.includes(error.code)) this.#fail(error);
        reject(error);
      },
    );
    return promise;
  }

  /** Sees the writes that were buffered before this call. */
  async records(keys: readonly Bytes[]): Promise<(ScannedRecord | undefined)[]> {
    const writes = keys.map((key) => this.buffer.find(key));
    const stored = await this.storedRecords(keys.filter((_, at) => needsStored(writes[at])));
    return keys.map((key, at) => {
      const [write, record] = [writes[at], stored.get(keyAsMapKey(key))];
      if (write === undefined) return record;
      if (record !== undefined) this.seen.addLifetime(record);
      return bufferedRecord(write, record);
    });
  }

  /** Reads keys without the buffered writes. The result has the names of `keyAsMapKey`. */
  async storedRecords(keys: readonly Bytes[]): Promise<ReadonlyMap<string, ScannedRecord | undefined>> {
    const found = keys.length === 0 ? undefined : await this.#reader.keys(keys);
    const records = new Map<string, ScannedRecord | undefined>();
    for (const key of keys) {
      const name = keyAsMapKey(key);
      const record = found!.get(name);
      this.readSet.addKey(key, record);
      records.set(name, record);
    }
    return records;
  }

  /** Sees the writes that were buffered before this call. */
  cursor(options: MergingCursorOptions): MergingCursor {
    return new MergingCursor(
      options,
      this.#reader,
      this.readSet,
      this.seen,
      this.buffer.within(options.range),
    );
  }

  /** Returns the lifetime of a key that the function has read, after its writes so far. Undefined if the key is missing. */
  lifetimeOf(key: Bytes): PutLifetime | undefined {
    const [write, stored] = [this.buffer.find(key), this.seen.find(key)?.storedLifetime];
    return write === undefined ? stored : lifetimeAfterAll(write, stored);
  }

  /** Runs the modifications of one key one after the other, so that each sees the result of the previous one. */
  async modify<Result>(keys: readonly Bytes[], run: () => Promise<Result>): Promise<Result> {
    const names = keys.map((key) => keyAsMapKey(key));
    const earlier = names.flatMap((name) => this.#modifications.get(name) ?? []);
    const result = earlier.length === 0 ? run() : Promise.allSettled(earlier).then(run);
    for (const name of names) this.#modifications.set(name, result);
    try {
      return await result;
    } finally {
      for (const name of names)
        if (this.#modifications.get(name) === result) this.#modifications.delete(name);
    }
  }

  /** Notes that the function has returned. Reads that are under way continue. */
  end(): void {
    if (this.#modifications.size > 0) this.#isUsedLate = true;
    if (this.#state === "open") this.#state = "returned";
  }

  /** Throws if `tx` was used after the function had returned. */
  seal(): void {
    if (this.#isUsedLate)
      throw new TypeError(
        "Cannot commit the transaction, and nothing was changed: its function has returned while it still used tx; " +
          "await each read and each modify or rename, and use for...of instead of forEach",
      );
    this.#state = "sealed";
  }

  discard(): void {
    this.#state = "discarded";
  }

  #fail(error: unknown): void {
    this.discard();
    this.#failure.reject(error);
  }
}
