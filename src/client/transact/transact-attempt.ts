import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import type { ClientCore } from "../client-core.ts";
import { hasCode } from "../kv-error.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { bufferedRecord, MergingCursor, type MergingCursorOptions } from "./merging-cursor.ts";
import { ReadSet } from "./read-set.ts";
import { RevisionReader } from "./revision-reader.ts";
import { WriteBuffer } from "./write-buffer.ts";

/** One run of the function of `transact`: what it has read, and what it wants to write. */
export class TransactAttempt {
  readonly core: ClientCore;
  readonly readSet = new ReadSet();
  readonly buffer = new WriteBuffer();
  /** Set if the servers no longer keep the attempt's revision. Then the function runs again. */
  isCompacted = false;
  /** The error of the first use after the function had ended. */
  lateUse: TypeError | undefined;
  readonly #reader: RevisionReader;
  readonly #reads = new Set<Promise<unknown>>();
  #isOpen = true;

  constructor(core: ClientCore, deadlineMs: number) {
    this.core = core;
    this.#reader = new RevisionReader(core, deadlineMs);
  }

  /** The revision of all reads. 0 if no stored key was read. */
  get revision(): number {
    return this.#reader.revision;
  }

  /** The reads that are under way. */
  get reads(): Promise<unknown>[] {
    return [...this.#reads];
  }

  /** `action` follows "Cannot". */
  checkOpen(action: string): void {
    if (this.#isOpen) return;
    this.lateUse ??= new TypeError(
      "Cannot commit the transaction, and nothing was changed: its function has returned while it still used tx; " +
        "await each read, and use for...of instead of forEach",
    );
    throw new TypeError(
      `Cannot ${action}: this attempt of the transaction has ended; use tx only inside its function, and await each read`,
    );
  }

  /** Runs a read. Its failure is no unhandled rejection, because the attempt may end before the read is awaited. */
  read<Result>(action: string, run: () => Promise<Result>): Promise<Result> {
    try {
      this.checkOpen(action);
    } catch (error) {
      return Promise.reject(error);
    }
    const read = run();
    this.#reads.add(read);
    read.then(
      () => this.#reads.delete(read),
      (error: unknown) => {
        this.#reads.delete(read);
        this.isCompacted ||= hasCode(error, "ErrCompacted");
      },
    );
    return read;
  }

  /** Sees the writes that were buffered before this call. */
  async records(keys: readonly Bytes[]): Promise<(ScannedRecord | undefined)[]> {
    const writes = keys.map((key) => this.buffer.find(key));
    const unwritten = keys.filter((_, at) => writes[at] === undefined);
    const found = unwritten.length === 0 ? undefined : await this.#reader.keys(unwritten);
    return keys.map((key, at) => {
      const write = writes[at];
      if (write !== undefined) return bufferedRecord(write);
      const record = found!.get(keyAsMapKey(key));
      this.readSet.addKey(key, record);
      return record;
    });
  }

  /** Sees the writes that were buffered before this call. */
  cursor(options: MergingCursorOptions): MergingCursor {
    return new MergingCursor(options, this.#reader, this.readSet, this.buffer.within(options.range));
  }

  /** Refuses any further use. Reads that are under way continue. */
  end(): void {
    this.#isOpen = false;
  }

  /** Also rejects the reads that are under way. */
  close(): void {
    this.end();
    this.#reader.close();
  }
}
