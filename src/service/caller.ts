import type { ChosenBranch } from "../kv/pinned/branch-choice.ts";
import type { Pin } from "../kv/pinned/pin.ts";
import type { Result } from "../kv/result.ts";
import type { SliceLimits } from "../kv/scan.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import type { Age } from "../replica/freshness.ts";
import { Reservation } from "../rpc/memory/reservation.ts";
import type { RefusalReason } from "../rpc/reply.ts";
import type { SessionStamp } from "../wire/command-head.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import type { RangeRead } from "../wire/range-read.ts";
import type { Status } from "../wire/result-status.ts";
import type { Transaction } from "../wire/transaction/transaction.ts";
import type { Login } from "../wire/users/login.ts";

/**
 * The connection that a request came from. The service takes turns between connections, and answers a few reads from each.
 * So a client with many reads does not delay other clients.
 */
export interface ClientConnection {
  /** `host:port` of the client, for the audit log. */
  readonly remote?: string;
  readonly isOpen: boolean;
  /** Backpressure: true while this connection has too many buffered replies. The service should then send no more. */
  isBacklogged(): boolean;
  /** The connection's memory reservation. Each request that waits on this connection reserves its memory from it. */
  readonly memory: Reservation;
}

/** A dummy connection for the requests that a node makes itself. */
export const ownSource: ClientConnection = {
  isOpen: true,
  isBacklogged: () => false,
  memory: new Reservation(),
};

/** Identifies the user and the connection that sent a request. */
export interface CallerIdentity {
  readonly source: ClientConnection;
  /** The sender's login. Undefined for an anonymous client. */
  readonly login?: Login | undefined;
}

/**
 * One request, with the methods that the service calls to answer it. The service answers each request exactly once. The
 * exception is a pending read whose connection closes: it gets no answer.
 *
 * - `done`: the command was applied. The result may still be a failure.
 * - `refused`: nothing was appended to the log. The status says whether a retry can help.
 * - `unknown`: the command was proposed, but this node does not know the result.
 */
export interface Caller extends CallerIdentity {
  /** How long the caller waits for an answer, in ms from the arrival of the request. */
  readonly remainingMs: number;
  /** Whether a node that does not lead may forward the request to the leader. */
  readonly mayForward: boolean;
  /** Whether another member has forwarded the request for one of its clients. */
  readonly isForwarded?: boolean;
  /** Whether a transaction that cannot write may be answered from the state of this member, however old. */
  readonly isStale?: boolean;
  /** Whether the caller has stopped waiting, although its connection is open. */
  readonly isGone?: boolean | undefined;
  done(result: Result): void;
  refused(status: Status, text: string, facts?: RefusalFacts): void;
  unknown(text: string): void;
}

/** Returns a text that is the same for all attempts of one write. */
export function writeIdOf({ login }: Caller, { sequence, name }: SessionStamp): string {
  return `${login?.principal ?? 0} ${sequence} ${name}`;
}

/**
 * Receives the outcome of a proposed command. A proposer is either one client request (`Caller`) or a batch of lease
 * renewals (`RenewalBatch`).
 */
export type Proposer = Pick<Caller, "done" | "refused" | "unknown">;

/** Optional details of a refusal, which the client needs for a retry. */
export interface RefusalFacts {
  /**
   * The leader's time on the lease clock (the cluster's own clock), in ms. Set only if the leader has refused a forwarded
   * request. The client needs this time to open a new session, because a session's creation time is given on that clock.
   */
  readonly leaseMs?: number | undefined;
  /** Only with the status ErrCompacted: the oldest revision that can still be read. */
  readonly oldestRevision?: number | undefined;
  readonly reason?: RefusalReason | undefined;
  /** Where the caller finds the leader, if that is not the address for clients. */
  readonly leader?: string;
}

/**
 * A read request. The service answers by calling one of the request's methods: `value`, `record`, `page`, `index`,
 * `done` or `refused`.
 */
export type Read = KeyRead | PageRead | IndexRead | TransactionRead | QueryRead;

/** Describes the state that has answered a read. For a forwarded read, that is the leader's. */
export interface ReadHead {
  readonly revision: number;
  /** Only for a stale read: how far the state may be out of date. */
  readonly ageMs?: Age | undefined;
}

interface AnyRead extends Caller {
  /** Whether this is a stale read: this node may answer from its own state, even if that state is old. */
  readonly isStale: boolean;
  /** About how many bytes of memory this request takes while it waits. */
  readonly waitingBytes: number;
  /** Holds `waitingBytes` until the read is answered or forwarded. The service sets it. */
  memory?: Reservation;
  /**
   * The leader's lease time when it gave the read index. The read must show no key or lease that has expired by that time. 0
   * if the read needs no such check. The service sets it.
   */
  leaseMs: number;
  /** Whether the read waits for this member however far it is behind, because the leader cannot answer it. */
  readonly isLocal?: boolean;
  /** Whether a standby may answer the read without first catching up with its primary. True for all reads of `ownSource`. */
  readonly skipsSource?: boolean;
}

/** Reads one key. */
export interface KeyRead extends AnyRead {
  readonly type: "key";
  readonly key: Bytes;
  /** Whether the client wants the whole `KeyRecord`, with metadata such as revisions, instead of only the value. */
  readonly wantsRecord: boolean;
  /** Answers with the value, or with undefined when the key does not exist. */
  value(value: Bytes | undefined, head: ReadHead): void;
  record(record: KeyRecord | undefined, head: ReadHead): void;
}

/** A request for one page of a range read. */
export interface PageRead extends AnyRead {
  readonly type: "page";
  readonly range: RangeRead;
  /** Whether the keys beyond the limit cannot matter. The etcd port counts them, at the revision of the first page. */
  readonly endsAtLimit?: boolean;
  /**
   * The time at which the caller stops waiting, in ms of the monotonic clock. The service sets it when the request
   * arrives.
   */
  deadlineMs: number;
  /** Replies with one page. The callback `write` encodes the page into the reply. If `write` throws, no reply is sent. */
  page(head: ReadHead, write: (answer: ByteWriter) => void): void;
}

/** One slice of a query. The first one is checked as a page of its `range` is, and pins the state. */
export interface QueryRead extends Omit<PageRead, "type" | "page"> {
  readonly type: "query";
  readonly isPinned: boolean;
  /** The query as a transaction, for the leader, if this member is too far behind. `done` then answers it. */
  readonly bytes: Bytes;
  advance(revision: number, limits: SliceLimits): void;
}

/** A transaction that cannot write. `done` answers it. */
export interface TransactionRead extends AnyRead {
  readonly type: "transaction";
  readonly transaction: Transaction;
  /** The encoded command, for the leader, if this member is too far behind. */
  readonly bytes: Bytes;
  /** If set, called in place of `done`, with the chosen branch or a failure. The receiver shares `pin` to read the rows. */
  readonly chosen?: ((branch: ChosenBranch | Result, pin: Pin) => void) | undefined;
  /** When the caller stops waiting, in monotonic ms. The service sets it. */
  deadlineMs: number;
}

/**
 * A follower's ReadIndex request. The leader replies with its last applied log index. The follower may answer its own
 * pending reads once it has applied that index, and judges them by `leaseMs`.
 */
export interface IndexRead extends AnyRead {
  readonly type: "index";
  index(index: number, revision: number): void;
}
