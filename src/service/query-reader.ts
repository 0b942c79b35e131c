import { ServiceError, TooManyToSort } from "../api/service-error.ts";
import { userKey } from "../kv/keys.ts";
import type { Pin } from "../kv/pinned/pin.ts";
import { QuerySink, type RowSink } from "../kv/query-sink.ts";
import type { Result } from "../kv/result.ts";
import type { ScanProgress, SliceLimits } from "../kv/scan.ts";
import type { StateReader } from "../kv/state-reader.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, concatBytes } from "../lib/bytes.ts";
import { ByteReader } from "../lib/codec.ts";
import type { Reservation } from "../rpc/memory/reservation.ts";
import { transactionCommand } from "../wire/command.ts";
import type { Query } from "../wire/query.ts";
import type { RangeRead } from "../wire/range-read.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import {
  decodeTransactionResult,
  type OperationResult,
  type Row,
} from "../wire/transaction/transaction-result.ts";
import { type AsyncCaller, ReadAttempt, readBytes } from "./attempts.ts";
import { type ClientConnection, ownSource, type QueryRead } from "./caller.ts";

/** Sorting is one step of the event loop, and this many keys take about 100 ms. */
const sortedRowsMax = 200_000;
/** The most bytes that a query may sort in memory. Values count only if the rows are sorted by value. */
const sortedBytesMax = 64 * 1024 * 1024;

/** The rows of one query. It keeps memory and files of the store from its first read until `close`. */
export class QueryReader {
  readonly query: Query;
  /** The revision of the state that has answered. */
  revision = 0;
  /** Whether this member must answer the query itself, because the result was too large for the leader to send. */
  isLocal = false;
  readonly #machine: StateReader;
  readonly #source: ClientConnection;
  /** The memory reservation for the rows that are held for sorting. */
  readonly #memory: Reservation;
  readonly #schedule: (reader: QueryReader) => Promise<unknown>;
  #cursor: QuerySink | ListCursor | undefined;
  #pin: Pin | undefined;
  #sink: RowSink | undefined;
  #progress: ScanProgress = "paused";
  #isClosed = false;

  /** `schedule` has the service call `advance`, and resolves after that. */
  constructor(
    machine: StateReader,
    query: Query,
    source: ClientConnection,
    schedule: (reader: QueryReader) => Promise<unknown>,
  ) {
    this.#machine = machine;
    this.query = query;
    this.#source = source;
    this.#memory = source.memory.reserve();
    this.#schedule = schedule;
  }

  /** The number of keys in the range. Like `hasMore`, it is known after the last row. */
  get count(): number {
    return this.#cursor!.count;
  }

  get hasMore(): boolean {
    return this.#cursor!.hasMore;
  }

  /**
   * The connection whose backpressure pauses the next slice of the read. If the sink is full, that slice adds no row and
   * only frees memory, so it uses `ownSource`, which is never paused.
   */
  get source(): ClientConnection {
    return this.#sink?.isFull === true ? ownSource : this.#source;
  }

  get isPinned(): boolean {
    return this.#cursor !== undefined;
  }

  /** Resolves with true after the last row, or with false if the sink is full before that. Rejects with a ServiceError. */
  async read(sink: RowSink): Promise<boolean> {
    this.#sink = sink;
    this.#progress = "paused";
    while (this.#progress === "paused") {
      await this.#schedule(this);
      if (this.#isClosed) throw new ServiceError("ErrBusy", "The query was closed");
      const { rowCount = 0, bytes = 0 } = this.#cursor!.selector ?? {};
      if (rowCount > sortedRowsMax || bytes > sortedBytesMax) throw new TooManyToSort(sortedRowsMax);
      this.#memory.resize(bytes);
    }
    return this.#progress === "done";
  }

  /** Makes `rewind` return to the row for which the sink was full, and not to the first row. */
  mark(): void {
    this.#cursor!.mark();
  }

  /** The next `read` gives the same rows again. `count` is then no longer valid. */
  rewind(): void {
    this.#cursor!.rewind();
  }

  close(): void {
    this.#isClosed = true;
    this.#cursor?.close();
    this.#pin?.release();
    this.#pin = undefined;
    this.#memory.release();
  }

  /**
   * Makes the query read the pinned state `pin`. The caller must have checked the permissions, the requested revision and
   * expired keys at the revision `present`.
   */
  readFrom(pin: Pin, present = pin.revision): void {
    assert(this.#cursor === undefined, "a query reads one state");
    if (this.#isClosed) return;
    this.revision = present;
    this.#pin = pin.share();
    this.#cursor = new QuerySink(pin, this.query, this.query.revision || present);
  }

  /** The first call pins the state of the revision `present`. */
  advance(present: number, limits: SliceLimits): void {
    if (this.#isClosed || this.#progress !== "paused") return;
    if (this.#cursor === undefined) {
      const pin = this.#machine.pin(0);
      this.readFrom(pin, present);
      pin.release();
    }
    this.#progress = this.#cursor!.advance(this.#sink!, limits);
  }

  /** Takes the whole answer from the leader. */
  answered(revision: number, result: OperationResult): void {
    this.revision = revision;
    this.#cursor ??= new ListCursor(result);
  }
}

/** Gives the rows of a result as a `QuerySink` does. */
class ListCursor {
  readonly count: number;
  readonly hasMore: boolean;
  readonly selector = undefined;
  readonly #rows: readonly Row[];
  #at = 0;
  #markedAt = 0;

  constructor({ rows = [], count = 0, hasMore = false }: OperationResult) {
    [this.#rows, this.count, this.hasMore] = [rows, count, hasMore];
  }

  advance(sink: RowSink): ScanProgress {
    for (; this.#at < this.#rows.length; this.#at++) {
      if (sink.isFull) return "full";
      const { key, record } = this.#rows[this.#at]!;
      const bytes = concatBytes([userKey(key), record!.value]);
      const keyEnd = 1 + key.length;
      sink.add({
        ...record!,
        bytes,
        keyStart: 0,
        keyEnd,
        valueStart: keyEnd,
        valueEnd: bytes.length,
        valueBytes: record!.value.length,
      });
    }
    return "done";
  }

  mark(): void {
    this.#markedAt = this.#at;
  }

  rewind(): void {
    this.#at = this.#markedAt;
  }

  close(): void {}
}

export class QueryAttempt extends ReadAttempt<{ readonly revision: number }> implements QueryRead {
  readonly type = "query";
  readonly waitingBytes = readBytes;
  override readonly source: ClientConnection;
  readonly range: RangeRead;
  readonly isLocal: boolean;
  deadlineMs = Number.POSITIVE_INFINITY;
  readonly #reader: QueryReader;

  constructor(caller: AsyncCaller, remainingMs: number, isStale: boolean, reader: QueryReader) {
    super(caller, remainingMs, isStale);
    const { range: keys, reads, revision } = reader.query;
    this.range = {
      keys,
      reads,
      revision: reader.isPinned ? 0 : revision,
      limit: 0,
      isReverse: false,
      bytesMax: 0,
    };
    this.source = reader.source;
    this.isLocal = reader.isLocal;
    this.#reader = reader;
  }

  get isPinned(): boolean {
    return this.#reader.isPinned;
  }

  get bytes(): Bytes {
    return transactionCommand(this.#transaction);
  }

  advance(revision: number, limits: SliceLimits): void {
    this.#reader.advance(revision, limits);
    this.resolve(this.#reader);
  }

  override done({ status, revision, payload }: Result): void {
    if (status !== "OK") {
      this.#reader.isLocal = true;
      return this.refused("ErrWrongLeader", "This node is behind");
    }
    if (!this.isPinned)
      this.#reader.answered(
        revision,
        decodeTransactionResult(new ByteReader(payload), this.#transaction).results[0]!,
      );
    this.resolve(this.#reader);
  }

  override unknown(text: string): void {
    this.refused("ErrWrongLeader", text);
  }

  get #transaction(): Transaction {
    return {
      continuesAfterFailure: false,
      comparisons: [],
      ifTrue: [{ type: "query", query: this.#reader.query }],
      ifFalse: [],
    };
  }
}
