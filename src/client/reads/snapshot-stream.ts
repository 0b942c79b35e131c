import { type Address, formatAddress } from "../../address/address.ts";
import { adminCalls } from "../../api/admin-calls.ts";
import { type AdminCall, askOnce, type CallTarget } from "../../api/call.ts";
import { pieceScaleMax, type SnapshotHead, type SnapshotPiece } from "../../api/calls/snapshots.ts";
import type { Clock } from "../../env/clock.ts";
import { Scope } from "../../env/tasks/scope.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { noId } from "../../rpc/hello.ts";
import { snapshotTriesMin } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";

/** The pause before a failed snapshot request is retried on the same server, in ms. */
const pauseMs = 100;
/** The stream asks for larger chunks only while they arrive within this many ms, so that none times out on a slow link. */
const quickPieceMs = 500;

export interface SnapshotStreamOptions {
  readonly clock: Clock;
  /** If it closes, a pause between two attempts ends. */
  readonly scope?: Scope;
  /**
   * A connection for this stream alone; the stream closes it. On a shared connection, the snapshot's large chunks would
   * delay all other requests.
   */
  readonly end: ClientEnd;
  /** The time limit for opening the snapshot, and for fetching each chunk, in ms. */
  readonly timeoutMs: number;
  /** Whether to ask for larger pieces, so that a long round trip does not limit the rate. */
  readonly isFar?: boolean;
  /** The stream calls this once, when it has closed its connection. */
  readonly closed?: (stream: SnapshotStream) => void;
}

/**
 * The replicated state of one node at one moment. An application reads it with `for await`, once, in chunks. A chunk holds
 * rows of the store in the order of their keys (leveldb/install/row-chunk.ts describes the bytes).
 *
 * The client requests the next chunk while the application uses the present one. So at most two chunks are in memory. When
 * a chunk is lost on the way, the client requests it again from the same node. The loop ends normally only when all
 * chunks have arrived and their checksum is right.
 */
export class SnapshotStream implements AsyncIterable<Bytes> {
  /** The id of the cluster that this snapshot comes from. */
  readonly clusterId: string;
  readonly #options: SnapshotStreamOptions;
  readonly #head: SnapshotHead;
  #rowCount: number | undefined;
  #scale = 1;
  #isClosed = false;

  /**
   * Opens a snapshot over the connection `options.end`. With `isFresh`, the snapshot includes every entry that the node has
   * applied so far. On failure, closes the connection and rejects with a KVError.
   *
   * @internal
   */
  static async open(options: SnapshotStreamOptions, isFresh: boolean): Promise<SnapshotStream> {
    try {
      const head = await ask(options, adminCalls.openSnapshot, isFresh, options.timeoutMs);
      return new SnapshotStream(options, head, options.end.helloReply?.clusterId ?? noId);
    } catch (error) {
      void options.end.close();
      throw error;
    }
  }

  private constructor(options: SnapshotStreamOptions, head: SnapshotHead, clusterId: string) {
    this.#options = options;
    this.#head = head;
    this.clusterId = clusterId;
  }

  /** The address of the node that sends the snapshot. */
  get address(): Address {
    return this.#options.end.address;
  }

  /** The index of the last log entry whose effect the snapshot contains. */
  get index(): number {
    return this.#head.index;
  }

  /** The term of the last log entry whose effect the snapshot contains. */
  get term(): number {
    return this.#head.term;
  }

  /** The revision of the database in this snapshot. */
  get revision(): number {
    return this.#head.revision;
  }

  /** The approximate size of the whole snapshot, in bytes. */
  get bytes(): number {
    return this.#head.bytes;
  }

  /**
   * The number of rows in the whole snapshot; undefined until the last chunk has arrived. An application that decodes the
   * chunks should compare this number with the rows that it found.
   */
  get rowCount(): number | undefined {
    return this.#rowCount;
  }

  /**
   * Yields the chunks in order. Throws a KVError when the rest of the snapshot cannot be read. After such an error, the
   * caller must discard the chunks that it has received.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Bytes> {
    try {
      let crc = 0;
      let next = this.#read(0);
      for (let number = 1; ; number++) {
        const { rows, end } = await next;
        if (end === undefined) next = this.#read(number);
        // Avoid an unhandled rejection if the prefetch fails while nobody awaits it. `await next` still throws the error.
        next.catch(() => {});
        crc = crc32(rows, crc);
        if (end !== undefined && end.crc !== crc) throw this.#damaged(crc, end.crc);
        this.#rowCount = end?.rowCount;
        yield rows;
        if (end !== undefined) return;
      }
    } finally {
      this.close();
    }
  }

  /**
   * Closes the connection, so that the node can release the snapshot. Called automatically when iteration finishes or
   * fails. A second call has no effect.
   */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    void this.#options.end.close();
    this.#options.closed?.(this);
  }

  async #read(number: number): Promise<SnapshotPiece> {
    const { token } = this.#head;
    const { timeoutMs, clock, isFar } = this.#options;
    const request = { token, number, scale: isFar ? this.#scale : undefined };
    // Give each attempt only a part of the timeout, so that there is time to retry after a lost reply.
    const tryMs = timeoutMs / snapshotTriesMin;
    const askedMs = clock.monotonicMs();
    const piece = await ask(this.#options, adminCalls.readSnapshot, request, tryMs);
    const isQuick = clock.monotonicMs() - askedMs < quickPieceMs;
    this.#scale = isQuick ? Math.min(2 * this.#scale, pieceScaleMax) : Math.ceil(this.#scale / 2);
    return piece;
  }

  #damaged(found: number, wanted: number): KVError {
    const name = formatAddress(this.address);
    return new KVError(
      "not-done",
      "Damaged",
      `Cannot read the snapshot of ${name}: found the checksum ${hex(found)}, wanted ${hex(wanted)}; open a new snapshot`,
    );
  }
}

/** Repeats a request to one node until the node answers or the time is up. */
async function ask<Request, T>(
  { clock, scope = new Scope(clock), end, timeoutMs }: SnapshotStreamOptions,
  call: AdminCall<Request, T>,
  request: Request,
  tryMs: number,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const fail = (outcome: "not-done" | "refused", code: string, text: string) =>
    new KVError(outcome, code, `Cannot read the snapshot of ${formatAddress(end.address)}: ${text}`);
  const server: CallTarget = { call: (method, write, ms) => end.call(method, write, ms, ms, deadlineMs) };
  for (;;) {
    const attemptMs = Math.min(tryMs, deadlineMs - clock.monotonicMs());
    const reply = await askOnce(server, call, request, attemptMs);
    if (reply.kind === "answer") return reply.payload;
    if (reply.lost === "closed") throw fail("not-done", "Closed", "the client is closed");
    if (reply.code === "ErrSnapshot")
      throw fail("not-done", reply.code, `${reply.text}; open a new snapshot`);
    if (!reply.retryable) throw fail("refused", reply.code, reply.text);
    if (clock.monotonicMs() + pauseMs >= deadlineMs) throw fail("not-done", "Deadline", reply.text);
    await scope.sleep(pauseMs);
  }
}

function hex(crc: number): string {
  return crc.toString(16).padStart(8, "0");
}
