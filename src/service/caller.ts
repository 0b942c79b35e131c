import type { KeyRecord } from "../kv/key-record.ts";
import type { RangeRead } from "../kv/range-read.ts";
import type { Result } from "../kv/result.ts";
import type { Status } from "../kv/result-status.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import type { Age } from "../replica/freshness.ts";

/**
 * The connection that a request came from. The service answers a few reads of one source, then a few of the next one, so
 * that a client with many reads does not delay the others.
 */
export interface Source {
  readonly isOpen: boolean;
  /** Whether the client has so many unread answers that it should get no more for now. */
  isBacklogged(): boolean;
  /**
   * Counts the memory that the waiting requests of this source use. `bytes` is positive when a request begins to wait, and
   * negative when it is done.
   */
  hold(bytes: number): void;
}

/**
 * One request, and the methods that answer it. A protocol adapter makes one object for each request. The service calls
 * exactly one answering method, and calls it once. Only reads of a closed connection get no call. There are four outcomes:
 *
 * - *done*: the command was applied. The status is its result, which may be a failure.
 * - *refused*: nothing was appended to the log. The same request would be refused again.
 * - *not done*: nothing was appended to the log. The client may send the request again. The service calls `refused` with a
 *   retryable status.
 * - *unknown*: the command was proposed, and this node does not know its result.
 */
export interface Caller {
  readonly source: Source;
  /** How long the caller waits for an answer, in ms from the arrival of the request. */
  readonly remainingMs: number;
  /** Whether a node that does not lead may forward the request to the leader. */
  readonly mayForward: boolean;
  done(result: Result): void;
  refused(status: Status, text: string, facts?: RefusalFacts): void;
  unknown(text: string): void;
}

/** Waits for the outcome of a command: one caller, or several callers that share the command. */
export type Proposer = Pick<Caller, "done" | "refused" | "unknown">;

/** Facts in a refusal from which the caller can see how to go on. */
export interface RefusalFacts {
  /**
   * The lease time of the leader, only when the leader has refused a forwarded request. Lease time is a clock of the cluster
   * that runs only while a leader works (replica/cluster-time.ts).
   */
  readonly leaseMs?: number | undefined;
  /** Only with the status ErrCompacted: the oldest revision that can still be read. */
  readonly oldestRevision?: number | undefined;
}

/** A request that reads the state. The service answers it with one of its own methods, or with `refused`. */
export type Read = KeyRead | PageRead | IndexRead;

interface AnyRead extends Caller {
  /** Whether this is a stale read: this node may answer from its own state, even if that state is old. */
  readonly isStale: boolean;
  /** About how many bytes of memory this request takes while it waits. */
  readonly waitingBytes: number;
}

/** Reads one key. */
export interface KeyRead extends AnyRead {
  readonly type: "key";
  readonly key: Bytes;
  /**
   * Whether the client wants the whole KeyRecord, or only the value. A KeyRecord also has the numbers of the writes that
   * created the key and wrote the value.
   */
  readonly wantsRecord: boolean;
  /**
   * Answers with the value, or with undefined when the key does not exist. `ageMs` says how old the state of this node is.
   * It is given only for a stale read.
   */
  value(value: Bytes | undefined, ageMs: Age | undefined): void;
  record(record: KeyRecord | undefined, ageMs: Age | undefined): void;
}

/** Reads one page of many keys. */
export interface PageRead extends AnyRead {
  readonly type: "page";
  readonly range: RangeRead;
  /**
   * The time at which the caller stops waiting, in ms of the monotonic clock. The service sets it when the request
   * arrives.
   */
  deadlineMs: number;
  /** Answers with the page that `write` appends to the answer. When `write` throws, nothing is answered. */
  page(ageMs: Age | undefined, write: (answer: ByteWriter) => void): void;
}

/**
 * Asks for the index of the last log entry that this node has applied. The node that asks may answer its own reads when it
 * has applied the log up to this index.
 */
export interface IndexRead extends AnyRead {
  readonly type: "index";
  index(index: number): void;
}
