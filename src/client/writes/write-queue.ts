import type { Failure, Reply } from "../../api/call-reply.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { assert } from "../../lib/assert.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { LinkedList } from "../../lib/linked-list.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import { printableQuote } from "../../rpc/printable.ts";
import { encodeRequestHead, mayForward } from "../../rpc/request.ts";
import { isCounterStatus } from "../../wire/transaction/counter-failure.ts";
import { failedCall } from "../call-options.ts";
import {
  attemptTimeoutMs,
  inFlightBytesMax,
  inFlightMax,
  lastMomentMs,
  noneAsked,
  sessionIdleMsMax,
} from "../client-limits.ts";
import { CopyDetector } from "../copy-detector.ts";
import { DeadlineTimer } from "../deadline-timer.ts";
import { failureOf, KVError, refusalError, resultGone, unchanged, withKey } from "../kv-error.ts";
import type { LeaderSearch } from "../leader/leader-search.ts";
import { changeOf, encodeChange, fallbackOf, onlyReads, sizeOf, soleKeyOf } from "./change.ts";
import { transactionCounterError } from "./counter-error.ts";
import { type QueuedWrite, type Sender, type Session, WriteAttempt } from "./write-attempt.ts";

/**
 * One reading of the cluster's lease clock: it showed `timeMs` when the client's monotonic clock showed `atMs`. The client
 * estimates the cluster's current time from this.
 */
interface LeaseTimeReading {
  readonly timeMs: number;
  readonly atMs: number;
}

export interface WriteRequest extends Pick<QueuedWrite, "name" | "change" | "read" | "resolve"> {
  readonly timeoutMs: number;
  /** The result of `reserve`, if the write has a position in the queue already. */
  readonly reserved?: QueuedWrite | undefined;
}

export interface WriteQueueOptions {
  readonly clock: Clock;
  readonly search: LeaderSearch;
  /** Returns a unique name for a new session. */
  readonly newName: () => string;
}

/**
 * The pseudo-session of read-only transactions, which the servers answer without the Raft log. Like a real session, it waits
 * for the previous session and blocks the next, so these transactions stay in order with the writes.
 */
const unnumbered: Session = { name: "", bornMs: 0, nextSequence: 0, usedAtMs: 0 };

/** Takes the number of a refused write whose outcome is unknown. Each user may send it. */
const filler = changeOf({ continuesAfterFailure: false, comparisons: [], ifTrue: [], ifFalse: [] });

/**
 * A server is told the time of the whole call, because the next attempt continues the same write. A busy server may hold
 * the write for a third of that time. This limit bounds how many attempts of one write wait there.
 */
const toldMsMax = 4 * attemptTimeoutMs;

/**
 * The writes of one client. Each write is applied at most once, however often it is sent, and the writes are applied in
 * the order of the calls.
 *
 * The queue sends its writes one after the other to the server that seems to lead, without waiting for the answers. When
 * an attempt fails and may be repeated, a new round begins: the queue sends all writes again, in the same order and with
 * unchanged sequence numbers.
 *
 * Each write belongs to a session: a series of writes with the numbers 1, 2, 3 and so on. The servers apply the writes of
 * a session only in this order. A write that fails without reaching the Raft log leaves a gap in the numbers, which would
 * block all later writes. The queue therefore moves the later writes to a new session.
 *
 * The invariants, which this file asserts:
 *
 * 1. The numbers of a session rise in the order of the queue.
 * 2. An attempt is closed at most once, so `openAttempts` is never negative.
 * 3. A call settles once: when its write is abandoned, or else when it leaves the queue.
 */
export class WriteQueue {
  readonly #options: WriteQueueOptions;
  /**
   * The pending writes, in call order. Writes that were never sent come last. The queue may hold the writes of several
   * sessions, one session after the other. Only the writes of the first session are sent, because the servers guarantee the
   * order only within a session.
   */
  readonly #queue = new LinkedList<QueuedWrite>();
  /**
   * The cursor in `#queue`: the next write to send. All writes before it have been sent. A retryable failure resets it to
   * the head of the queue, so that all writes are resent in order.
   */
  #unsent: QueuedWrite | undefined;
  /** The session that new writes join. Undefined if the next write must open a new one. */
  #session: Session | undefined;
  /** The newest queued write that is not a read-only transaction. Undefined once it has been sent. */
  #lastChange: QueuedWrite | undefined;
  readonly #copies: CopyDetector;
  /** Identifies the connection on which the present session and `#ownership` were first used. */
  #usedOn: object | undefined;
  #ownership = {};
  #round = 1;
  /**
   * The cluster's time, as the leader reported it in an `ErrSessionEnded` reply. After that reply the client needs a new
   * session, and computes the session's start time from this value.
   */
  #leaderTime: LeaseTimeReading | undefined;
  /**
   * The latest lease time that a server has reported. Lease time is the cluster's own clock. A new session needs its
   * creation time on that clock. The client estimates it as the reported time plus the time that has passed since the
   * report.
   */
  #newestTime: LeaseTimeReading | undefined;
  /** The number of sent writes that wait for a reply. It restarts at 0 when the queue begins to resend all writes. */
  #inFlight = 0;
  #inFlightBytes = 0;
  /**
   * How many writes may be in flight now. The limit drops to 1 when the servers refuse a write with an error that cannot be
   * retried. Each answered write raises it by 1 again.
   *
   * A refused write leaves a gap in the session's sequence numbers, so the queue must resend all later writes. The low limit
   * keeps that resending cheap if another write is refused.
   */
  #window = inFlightMax;
  #pause: Timer | undefined;
  readonly #deadline: DeadlineTimer;
  #lastFailure = noneAsked;
  #isClosed = false;
  readonly #sender: Sender;

  constructor(options: WriteQueueOptions) {
    this.#options = options;
    this.#copies = new CopyDetector(options.clock);
    this.#deadline = new DeadlineTimer(options.clock, () => this.#expired());
    this.#sender = {
      clock: options.clock,
      encode: (body, attempt) => this.#encode(body, attempt),
      settled: (attempt, reply) => this.#settled(attempt, reply),
    };
  }

  /**
   * Adds a write to the queue. Calls `resolve` with its result, or with a promise that rejects with a KVError.
   * `asked.change` must not be modified while the write is pending. Returns a handle to pass to `abort`.
   */
  write(asked: WriteRequest): QueuedWrite | undefined {
    const { name, timeoutMs } = asked;
    if (this.#isClosed) {
      fail(newWrite(asked, 0), new KVError("not-done", "Closed", `Cannot ${name}: the client is closed`));
      return undefined;
    }
    const deadlineMs = this.#options.clock.monotonicMs() + timeoutMs;
    const { reserved, change, read, resolve } = asked;
    const write = reserved?.isListed
      ? Object.assign(reserved, { name, change, read, resolve, deadlineMs, isReserved: false })
      : this.#add(newWrite(asked, deadlineMs));
    this.#deadline.watch(deadlineMs);
    this.#pump();
    return write;
  }

  /** Keeps the position of a write whose change is not known yet. Later writes wait until `write` or `release` gets it. */
  reserve(): QueuedWrite {
    const asked = {
      name: "write",
      change: filler,
      read: ignore,
      resolve: ignore,
      timeoutMs: Number.POSITIVE_INFINITY,
    };
    return this.#add(Object.assign(newWrite(asked, asked.timeoutMs), { isRead: false, isReserved: true }));
  }

  /** Gives up a position, unless a write has taken it. */
  release(reserved: QueuedWrite): void {
    if (reserved.isReserved) this.abort(reserved);
  }

  #add(write: QueuedWrite): QueuedWrite {
    this.#queue.add(write);
    if (!write.isRead) this.#lastChange = write;
    this.#unsent ??= write;
    return write;
  }

  /**
   * Rejects a write that the program no longer waits for. If the write was sent, the servers may still apply it. If it
   * still waits for a connection, it is never sent.
   */
  abort(write: QueuedWrite | undefined): void {
    if (write === undefined || write.isAbandoned || !write.isListed) return;
    this.#end(write, "Aborted", "the call was aborted");
    this.#dropAbandoned();
    this.#pump();
  }

  /** Rejects all writes in the queue. */
  close(): void {
    this.#isClosed = true;
    this.#pause?.cancel();
    this.#deadline.stop();
    for (const write of this.#queue) {
      giveUp(write, "Closed", "the client was closed");
      this.#remove(write);
    }
  }

  /**
   * Sends the queued writes in order, starting at `#unsent`. Stops when too many writes or bytes wait for an answer. A write
   * of a new session also waits until all writes of the previous session have left the queue.
   */
  #pump(): void {
    if (this.#pause !== undefined || this.#isClosed) return;
    while (this.#unsent !== undefined && this.#inFlight < this.#window) {
      const write = this.#unsent;
      if (write.isReserved) return;
      if (this.#inFlight > 0 && this.#inFlightBytes + sizeOf(write.change) > inFlightBytesMax) return;
      if (write.session === undefined) this.#leaveCopiedSession();
      if (write.isRead && write.session === undefined) {
        if (write.previous === undefined || write.previous.session === unnumbered) write.session = unnumbered;
        // A read-only transaction waits for earlier writes, unless another write is queued behind it. Then it joins the
        // session, because otherwise a client with many callers would send one call at a time.
        else if (this.#lastChange?.isListed !== true) return;
      }
      const { first } = this.#queue;
      if (write !== first && (write.session ?? this.#session) !== first?.session) return;
      this.#unsent = write.next;
      this.#send(write);
    }
  }

  #send(write: QueuedWrite): void {
    const { clock, search } = this.#options;
    const session = this.#join(write);
    const { previous } = write;
    assert(
      session === unnumbered || previous?.session !== session || previous.sequence < write.sequence,
      "the numbers of a session rise",
    );
    if (write === this.#lastChange) this.#lastChange = undefined;
    const end = search.current;
    this.#inFlight++;
    this.#inFlightBytes += sizeOf(write.change);
    const leftMs = write.isAbandoned ? attemptTimeoutMs : write.deadlineMs - clock.monotonicMs();
    const timeoutMs = Math.max(1, Math.min(write.attemptMs, leftMs));
    end.request(new WriteAttempt(this.#sender, write, { session, end, round: this.#round, timeoutMs }));
  }

  #encode(body: ByteWriter, attempt: WriteAttempt): void {
    const { session, end, timeoutMs } = attempt;
    session.bornMs ??= this.#bornMs(end);
    this.#usedOn ??= end.helloReply;
    const leftMs = session === unnumbered ? 0 : attempt.asked.deadlineMs - this.#options.clock.monotonicMs();
    const toldMs = Math.max(timeoutMs, Math.min(leftMs, toldMsMax));
    encodeRequestHead(body, toldMs, this.#options.search.isDetour ? mayForward : 0);
    const acknowledged = this.#acknowledged(session);
    const { name, bornMs } = session;
    const { sequence } = attempt.asked;
    const change = (session.usesFallbacks && fallbackOf(attempt.asked.change)) || attempt.asked.change;
    encodeChange(body, change, session === unnumbered ? undefined : { name, sequence, acknowledged, bornMs });
  }

  /**
   * Returns the start time for a new session, which is an estimate of the current time on the cluster's lease clock. The
   * servers compare the start time with that clock. The estimate is a time that a server has reported, plus the ms that have
   * passed since the report.
   *
   * The sources of the reported time, in order of preference: the leader's `ErrSessionEnded` reply, the handshake of the
   * connection `end`, and the report that this method used last.
   */
  #bornMs(end: ClientEnd): number {
    const leaderTime = this.#leaderTime;
    this.#leaderTime = undefined;
    const [nowMs, helloMs] = [this.#options.clock.monotonicMs(), end.serverTimeMs];
    if (leaderTime !== undefined) this.#newestTime = leaderTime;
    else if (helloMs > 0) this.#newestTime = { timeMs: helloMs, atMs: nowMs };
    // No server has reported the cluster's time yet. Use 0 as the session's creation time. The leader then refuses the
    // session as too old, and its reply contains the right time.
    if (this.#newestTime === undefined) return 0;
    return this.#newestTime.timeMs + Math.floor(nowMs - this.#newestTime.atMs);
  }

  /** Changes whenever this process may have become one of several copies. */
  get ownership(): object {
    this.#leaveCopiedSession();
    return this.#ownership;
  }

  /**
   * Two copies of a process would send different writes under one number, and the second would get the first one's answer.
   * A copy has lost its connections, or finds that its clock has jumped. Writes that are in the session stay there, as
   * they are the same in each copy.
   */
  #leaveCopiedSession(): void {
    const { search } = this.#options;
    if (this.#copies.hasResumed()) {
      // These sockets may be dead without an error, and a write that is lost on one could not move to a new session.
      for (const end of search.ends) end.disconnect("the process was suspended");
      this.#newestTime = undefined;
    } else if (
      this.#usedOn === undefined ||
      (search.current.isReady && search.current.helloReply === this.#usedOn)
    )
      return;
    this.#session = undefined;
    this.#usedOn = undefined;
    this.#ownership = {};
  }

  /** Returns the write's session. If it has none yet, assigns the current session and the next sequence number. */
  #join(write: QueuedWrite): Session {
    if (write.session !== undefined) return write.session;
    const { clock, newName } = this.#options;
    const nowMs = clock.monotonicMs();
    if (
      write === this.#queue.first &&
      this.#session !== undefined &&
      nowMs - this.#session.usedAtMs > sessionIdleMsMax
    )
      this.#session = undefined;
    this.#session ??= { name: newName(), bornMs: undefined, nextSequence: 1, usedAtMs: nowMs };
    this.#session.usedAtMs = nowMs;
    write.session = this.#session;
    write.sequence = this.#session.nextSequence++;
    return this.#session;
  }

  /**
   * Returns the highest sequence number N such that the client will never retry writes 1 to N of `session`. Returns 0 if no
   * such write is known. The servers may discard the saved results of these writes.
   */
  #acknowledged(session: Session): number {
    const oldest = this.#queue.first;
    return oldest?.session === session ? oldest.sequence - 1 : 0;
  }

  #settled(attempt: WriteAttempt, reply: Reply<unknown>): void {
    const { asked: write, session, end, round } = attempt;
    if (round === this.#round) {
      this.#inFlight--;
      this.#inFlightBytes -= attempt.bytes;
    }
    if (!write.isListed || write.session !== session) return this.#pump();
    if (reply.kind === "answer") {
      if (this.#window < inFlightMax) this.#window++;
      this.#options.search.found(end);
      if (!write.isAbandoned) answer(write, reply);
      this.#remove(write);
      this.#dropAbandoned();
      return this.#pump();
    }
    if (attempt.wasEncoded && !reply.mayBeProposed) write.openAttempts--;
    assert(write.openAttempts >= 0, "an attempt is closed at most once");
    // The socket was closed before the write left. This process may be a copy that has only now seen that, and another
    // copy may have used the same number.
    if (reply.lost === "lost" && write.openAttempts === 0) this.#renew(session, write.sequence);
    // No server keeps the result of an unnumbered read, so a long one needs a longer attempt.
    if (session === unnumbered && (reply.isLate || reply.code === "ErrBusy")) write.attemptMs *= 2;
    // Each retry resends all queued writes and increments `#round`. If this attempt was sent before the latest retry, that
    // retry already covers its write, so do not retry again.
    if (round !== this.#round) return;
    // Remember this failure for error messages. Exception: if the attempt timed out and its timeout was very short, keep the
    // earlier failure, if there is one. Such an attempt can time out even on a healthy server.
    const isTooShort = reply.isLate && attempt.timeoutMs <= lastMomentMs;
    if (!isTooShort || this.#lastFailure === noneAsked) this.#lastFailure = reply.text;
    if (reply.retryable) return this.#nextRound(attempt, reply);
    if (reply.code === "ErrSessionEnded") this.#sessionEnded(write, attempt, reply);
    else this.#refused(write, reply);
    this.#pump();
  }

  /**
   * After a retryable failure, picks the next server, backs off, and resends all queued writes. A late answer to an
   * earlier attempt still completes its write.
   */
  #nextRound({ end, timeoutMs }: WriteAttempt, failure: Failure): void {
    const { clock, search } = this.#options;
    this.#rewind();
    const waitMs = search.failed(end, failure, timeoutMs, clock.monotonicMs());
    const closedPorts = search.takeClosedPorts();
    if (closedPorts !== undefined)
      for (const write of this.#queue) this.#end(write, "Unreachable", closedPorts);
    this.#pause?.cancel();
    this.#pause = clock.after(waitMs, () => {
      this.#pause = undefined;
      this.#pump();
    });
  }

  #rewind(): void {
    this.#round++;
    this.#inFlight = 0;
    this.#inFlightBytes = 0;
    this.#unsent = this.#queue.first;
  }

  /**
   * Handles the reply `ErrSessionEnded`. Without the session, the servers cannot recognize a retry, and could apply the
   * write twice. So if the write may have been applied, rejects it with the outcome `unknown`. Otherwise retries it in a new
   * session.
   */
  #sessionEnded(write: QueuedWrite, attempt: WriteAttempt, failure: Failure): void {
    const { timeMs } = failure;
    if (timeMs !== undefined) this.#leaderTime = { timeMs, atMs: this.#options.clock.monotonicMs() };
    if (mayBeApplied(write)) {
      giveUp(write, failure.code, "the session ended before the outcome was known");
      if (this.#session === write.session) this.#session = undefined;
      this.#remove(write);
      return this.#dropAbandoned();
    }
    const couldNotOpen = write.sequence === 1;
    this.#renew(write.session!, write.sequence);
    if (!couldNotOpen) return;
    // The leader has refused to open the new session, because the session's creation time was wrong. That time was the
    // client's estimate of the cluster's lease clock, so forget the estimate. If the refusal does not include the leader's
    // time, reconnect to get the time from the handshake.
    this.#newestTime = undefined;
    if (timeMs === undefined) attempt.end.disconnect("the client needs the present lease time");
    this.#nextRound(attempt, failure);
  }

  /** Rejects a write after a refusal that cannot be retried, for example `ErrTooLarge`. */
  #refused(write: QueuedWrite, failure: Failure): void {
    this.#window = 1;
    const session = write.session!;
    if (failure.code === "ErrLevel" && !session.usesFallbacks && fallbackOf(write.change) !== undefined) {
      session.usesFallbacks = true;
      return this.#rewind();
    }
    if (!mayBeApplied(write)) {
      if (!write.isAbandoned) fail(write, refusalError(failure));
      this.#remove(write);
      return this.#renew(session, write.sequence);
    }
    // The server refused this attempt, but an earlier attempt may have put the write into the log, for example on a server
    // with higher limits. So the outcome is unknown.
    giveUp(write, failure.code, failure.text);
    if (write.change !== filler) {
      // The later writes may have been applied too, so they cannot move. They need this number to be used, by either change.
      write.isAbandoned = true;
      write.change = filler;
      write.read = ignore;
      this.#rewind();
      return this.#dropAbandoned();
    }
    this.#remove(write);
    for (const other of this.#queue) {
      if (other.session !== session || !mayBeApplied(other)) continue;
      giveUp(other, failure.code, "an earlier write was refused, and its outcome is unknown");
      this.#remove(other);
    }
    this.#renew(session, 0);
  }

  /**
   * Moves the writes of `session` with `sequence >= from` to a new session, in order. A write whose promise is already
   * rejected is removed instead. Call this only if the servers have not applied these writes in the old session, and never
   * will.
   */
  #renew(session: Session, from: number): void {
    if (session === unnumbered) return;
    if (this.#session === session) this.#session = undefined;
    let first: QueuedWrite | undefined;
    // The writes that this loop moves to a new session must be sent again. So after the loop, `#unsent` (the next write to
    // send) goes back to the first moved write, unless `#unsent` is already at or before that write (`isUnsentBefore`).
    let isUnsentBefore = false;
    for (const write of this.#queue) {
      isUnsentBefore ||= first === undefined && write === this.#unsent;
      if (write.session === undefined) break;
      if (write.session !== session || write.sequence < from) continue;
      if (write.isAbandoned) this.#remove(write);
      else {
        startAnew(write);
        first ??= write;
      }
    }
    if (first !== undefined && !isUnsentBefore) this.#unsent = first;
  }

  #remove(write: QueuedWrite): void {
    assert(write.isSettled, "a call has settled when its write leaves the queue");
    if (this.#unsent === write) this.#unsent = write.next;
    this.#queue.remove(write);
  }

  /**
   * Empties the queue if it holds only abandoned writes. The next write then opens a new session.
   *
   * A write is abandoned when its caller has already got the outcome `unknown`, for example after a timeout. The queue keeps
   * resending such a write only for the sake of the writes behind it: a gap in the sequence numbers would block them.
   */
  #dropAbandoned(): void {
    if (this.#queue.first?.isAbandoned !== true) return;
    for (const write of this.#queue) if (!write.isAbandoned) return;
    for (const write of this.#queue) this.#remove(write);
    this.#session = undefined;
  }

  /** Rejects the writes whose deadline has passed, and sets the timer for the next deadline. */
  #expired(): void {
    this.#expire(this.#options.clock.monotonicMs());
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const write of this.#queue)
      if (!write.isAbandoned) earliestMs = Math.min(earliestMs, write.deadlineMs);
    this.#deadline.watch(earliestMs);
    this.#pump();
  }

  #expire(nowMs: number): void {
    const why = this.#options.search.report ?? this.#lastFailure;
    for (const write of this.#queue)
      if (!write.isAbandoned && write.deadlineMs <= nowMs) this.#end(write, "Deadline", why);
    this.#dropAbandoned();
  }

  /**
   * Rejects a write's promise. If the write may have reached the Raft log, it stays in the queue and the client keeps
   * sending it. The reason: the servers apply a session's writes strictly in order, so one missing write would block all
   * later ones.
   */
  #end(write: QueuedWrite, code: string, why: string): void {
    giveUp(write, code, why);
    if (mayBeApplied(write)) write.isAbandoned = true;
    else {
      this.#remove(write);
      if (write.session !== undefined) this.#renew(write.session, write.sequence);
    }
  }
}

export function newWrite({ name, change, read, resolve }: WriteRequest, deadlineMs: number): QueuedWrite {
  return {
    name,
    change,
    isRead: onlyReads(change),
    deadlineMs,
    attemptMs: attemptTimeoutMs,
    read,
    resolve,
    session: undefined,
    sequence: 0,
    openAttempts: 0,
    isAbandoned: false,
    isSettled: false,
    isReserved: false,
    previous: undefined,
    next: undefined,
    isListed: false,
  };
}

function ignore(): void {}

function startAnew(write: QueuedWrite): void {
  write.session = undefined;
  write.sequence = 0;
  write.openAttempts = 0;
}

/**
 * Whether the servers may have applied the write, or may still do so. Always false if the session's start time, `bornMs`, is
 * 0. That value means that the client did not know the cluster's time, and the servers refuse all writes of such a session.
 */
export function mayBeApplied({ openAttempts, session }: QueuedWrite): boolean {
  return openAttempts > 0 && session?.bornMs !== 0;
}

/** Resolves or rejects the promise of a write, according to the status in the server's answer. */
export function answer(write: QueuedWrite, reply: Reply<unknown> & { kind: "answer" }): void {
  const { name, change } = write;
  if (reply.status === "OK") settle(write, reply.payload);
  else if (reply.status === "ErrNoKey" && change.type === "delete") settle(write, false);
  else if (reply.status === "ErrResultGone") answerWithoutResult(write, reply.revision, reply.rest);
  else if (isCounterStatus(reply.status) && change.type === "transaction")
    fail(write, transactionCounterError(name, reply.status, change.transaction, reply.rest));
  else
    fail(
      write,
      failureOf(
        name,
        reply.status,
        reply.status === "ErrUsers" ? printableQuote(fromUtf8(reply.rest)) : undefined,
      ),
    );
}

/** An earlier attempt has applied the write. The call succeeds if it needs no more than the revision and the branches. */
function answerWithoutResult(write: QueuedWrite, revision: number, branches: Bytes): void {
  const { name, change, read } = write;
  if (change.type !== "transaction") return fail(write, resultGone(name, revision, undefined));
  try {
    settle(write, read(new ByteReader(branches), { term: 0, revision }));
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    if (change.ignoresResults === true) return settle(write, revision);
    const branch = branches[change.isGuard === true ? 2 : 0];
    fail(write, resultGone(name, revision, branch === undefined ? undefined : branch === 1));
  }
}

/** Rejects a write. The error says whether the write was certainly not applied, or its outcome is unknown. */
export function giveUp(write: QueuedWrite, code: string, why: string): void {
  if (write.isAbandoned) return;
  const { name } = write;
  if (mayBeApplied(write))
    fail(write, new KVError("unknown", code, `The outcome of the attempt to ${name} is unknown: ${why}`));
  else fail(write, unchanged("not-done", code, name, why));
}

/** A write keeps no function to reject it, because hundreds of thousands of writes may wait. */
export function fail(write: QueuedWrite, error: KVError): void {
  settle(write, failedCall(withKey(error, soleKeyOf(write.change))));
}

function settle(write: QueuedWrite, result: unknown): void {
  assert(!write.isSettled, "a call settles once");
  write.isSettled = true;
  write.resolve(result);
}
