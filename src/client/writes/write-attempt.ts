import { type Failure, type Reply, replyOf } from "../../api/call-reply.ts";
import type { Clock } from "../../env/clock.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import type { Linked } from "../../lib/linked-list.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import type { Method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { connectPatienceMs } from "../client-limits.ts";
import { type Change, methodOf, sizeOf } from "./change.ts";

/** A pending write in `WriteQueue`. The same object is used for all attempts to send it. */
export interface QueuedWrite extends Linked<QueuedWrite> {
  /** The name of the call in error messages, for example "put". */
  readonly name: string;
  change: Change;
  readonly isRead: boolean;
  readonly deadlineMs: number;
  /** How long its next attempt may take. */
  attemptMs: number;
  /** Decodes the result of the write from the answer of the servers. */
  read: (payload: ByteReader, head: AnswerHead) => unknown;
  /** Resolves the caller's promise with the decoded result. A delete that finds no key resolves with `false`. */
  readonly resolve: (result: unknown) => void;
  /** The write's session, and its sequence number in that session. Both are assigned when the write is first sent. */
  session: Session | undefined;
  sequence: number;
  /**
   * Counts the attempts to send this write that may have reached the leader's log, or may still reach it. If the count is
   * 0, the write has certainly not been applied.
   */
  openAttempts: number;
  /**
   * True once the write's promise was rejected with the outcome `unknown`. The write stays queued and is still retried,
   * because the servers apply the later writes of its session only after it.
   */
  isAbandoned: boolean;
  /** True once the caller has got a result or an error. */
  isSettled: boolean;
  /** True while it only keeps the position of a write to come. */
  isReserved: boolean;
}

/** A series of writes from one client. Each write has a sequence number, so that the servers can recognize a retry. */
export interface Session {
  readonly name: string;
  /**
   * When the session began, in ms on the cluster's lease clock. The client sets it when it encodes the session's first
   * write. If no server has reported the clock's time by then, the client sets it to 0. The leader then refuses the session,
   * and includes the current time in its reply.
   */
  bornMs: number | undefined;
  nextSequence: number;
  usedAtMs: number;
  /** True once the servers have refused a change with a fallback for its feature level. */
  usesFallbacks?: boolean;
}

/** The callbacks that encode an `WriteAttempt`'s request and handle its reply. `WriteQueue` provides them. */
export interface Sender {
  readonly clock: Clock;
  encode(body: ByteWriter, attempt: WriteAttempt): void;
  settled(attempt: WriteAttempt, reply: Reply<unknown>): void;
}

/** One attempt to send a write. The connection keeps this object while it waits for the reply. */
export class WriteAttempt implements PendingCall {
  readonly asked: QueuedWrite;
  readonly session: Session;
  readonly end: ClientEnd;
  readonly round: number;
  readonly timeoutMs: number;
  readonly connectMs: number;
  /** The size of the change at the start of this attempt. */
  readonly bytes: number;
  startedAt = 0;
  deadlineAt = 0;
  offset = -1;
  /** True once this attempt was encoded. It may then reach a server, so it is counted in `Write.openAttempts`. */
  wasEncoded = false;
  readonly #sender: Sender;

  constructor(
    sender: Sender,
    write: QueuedWrite,
    to: {
      readonly session: Session;
      readonly end: ClientEnd;
      readonly round: number;
      readonly timeoutMs: number;
    },
  ) {
    this.#sender = sender;
    this.asked = write;
    this.bytes = sizeOf(write.change);
    this.session = to.session;
    this.end = to.end;
    this.round = to.round;
    this.timeoutMs = to.timeoutMs;
    this.connectMs = Math.min(to.timeoutMs, connectPatienceMs);
  }

  get method(): Method {
    return methodOf(this.asked.change);
  }

  get endsWithLeader(): boolean {
    return true;
  }

  /** An abandoned write has no deadline, and must arrive for the sake of the later writes. */
  get transferDeadlineAt(): number {
    return this.asked.isAbandoned ? Number.POSITIVE_INFINITY : this.asked.deadlineMs;
  }

  /**
   * True if the connection must not send this attempt any more. There are two cases:
   * - The write has left the queue. Sending it could apply a write that was cancelled.
   * - The write has moved to a new session. Sending it in the old session too could apply it twice.
   */
  get isWithdrawn(): boolean {
    return !this.asked.isListed || this.asked.session !== this.session;
  }

  write(body: ByteWriter): void {
    // After a new login, the connection may resend this attempt and call this method again. Count the attempt only once.
    if (!this.wasEncoded) this.asked.openAttempts++;
    this.wasEncoded = true;
    this.#sender.encode(body, this);
  }

  resolve(result: CallResult): void {
    const reply = replyOf(result, this.asked);
    if (result.ok) return this.#sender.settled(this, reply);
    // Report the failure in a later iteration of the event loop. `ClientEnd.request` can fail synchronously, so an immediate
    // retry could recurse without end.
    this.#sender.clock.soon(() => this.#sender.settled(this, reply));
  }

  reject(error: unknown): void {
    this.#sender.clock.soon(() => this.#sender.settled(this, refusedHere(error)));
  }
}

/**
 * Returns the failure of a request that cannot be encoded, for example because it is too large for one message. The
 * request was not sent.
 */
function refusedHere(error: unknown): Failure {
  const text = error instanceof Error ? error.message : String(error);
  const failure = { retryable: false, mayBeProposed: false, leader: undefined, isLate: false };
  return { kind: "failure", code: "ErrTooLarge", text, ...failure };
}
