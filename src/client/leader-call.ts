import type { Clock, Timer } from "../env/clock.ts";
import type { Address } from "../lib/address.ts";
import type { ByteReader, ByteWriter } from "../lib/codec.ts";
import { messageOf } from "../lib/error.ts";
import type { ClientEnd } from "../rpc/client-end.ts";
import type { Method } from "../rpc/method.ts";
import type { CallResult, PendingCall } from "../rpc/pending-calls.ts";
import type { AnswerHead } from "../rpc/reply.ts";
import { encodeRequestHead, mayForward } from "../rpc/request.ts";
import { type Failure, type Reply, replyOf } from "./call-reply.ts";
import { connectPatienceMs, lastMomentMs, noneAsked } from "./client-limits.ts";
import { KVError } from "./kv-error.ts";
import type { LeaderSearch, SearchFailure } from "./leader-search.ts";

/**
 * A request that the leader has to answer. It may be sent many times, because it only reads or because a repetition
 * does no harm.
 */
export interface LeaderRequest<T> {
  /** The action, for errors: for example "get". */
  readonly name: string;
  readonly method: Method;
  /** Appends the arguments, which follow the head of the request. */
  write(body: ByteWriter): void;
  read(payload: ByteReader, head: AnswerHead): T;
  /** The time limit of one attempt, in ms. */
  readonly attemptMs: number;
  /**
   * True when the request changes something. When a reply is lost and the call fails, its outcome is then `unknown`.
   */
  readonly isChange?: true;
  /**
   * Checks whether the answer of the server `end` is good enough. Returns undefined if it is. Otherwise the client asks
   * another server: `leader`, if its address is known. Example: a follower's list of members is not good enough,
   * because it lacks what only the leader knows.
   */
  redirect?(answer: T, end: ClientEnd): { readonly leader: Address | undefined } | undefined;
}

/** Receives the result of a request. Exactly one of these methods is called, exactly once. */
export interface ResultReceiver<T> {
  found(payload: T, end: ClientEnd): void;
  /** The servers answered that the key does not exist. */
  missing(): void;
  failed(error: unknown): void;
}

export interface LeaderCallContext {
  readonly clock: Clock;
  readonly search: LeaderSearch;
  /** The calls that wait before their next attempt. */
  readonly waiting: Set<{ wake(): void }>;
  readonly isClosed: () => boolean;
}

/**
 * One request for the leader. It is sent to the server that seems to lead, again and again, until the leader answers or
 * the time is up. The connection passes the reply directly to `resolve` of this object. This saves a promise and a
 * closure for each read.
 */
export class LeaderCall<T> implements PendingCall {
  timeoutMs = 0;
  connectMs = 0;
  startedAt = 0;
  deadlineAt = 0;
  offset = -1;
  readonly #context: LeaderCallContext;
  readonly #request: LeaderRequest<T>;
  readonly #receiver: ResultReceiver<T>;
  readonly #deadlineMs: number;
  #end: ClientEnd | undefined;
  #pause: Timer | undefined;
  #openAttempts = 0;
  /** Whether an attempt waits for a connection or for its reply. */
  #isInFlight = false;
  #isAborted = false;
  #lastFailure = noneAsked;

  constructor(
    context: LeaderCallContext,
    request: LeaderRequest<T>,
    limitMs: number,
    receiver: ResultReceiver<T>,
  ) {
    this.#context = context;
    this.#request = request;
    this.#receiver = receiver;
    this.#deadlineMs = context.clock.monotonicMs() + limitMs;
  }

  get method(): Method {
    return this.#request.method;
  }

  /** Makes the next attempt, or ends the call when its time is up. */
  begin(): void {
    const { clock, search, isClosed } = this.#context;
    const leftMs = this.#deadlineMs - clock.monotonicMs();
    if (isClosed()) this.#lastFailure = "the client is closed";
    if (isClosed() || leftMs <= 0)
      return this.#receiver.failed(this.#errorOf(isClosed() ? "Closed" : "Deadline"));
    this.#end = search.current;
    this.#isInFlight = true;
    this.timeoutMs = Math.min(leftMs, this.#request.attemptMs);
    this.connectMs = Math.min(this.timeoutMs, connectPatienceMs);
    this.#end.request(this);
  }

  /** Tells the connection not to send the request any more, if it still waits to be sent. */
  get isWithdrawn(): boolean {
    return this.#isAborted;
  }

  /** Ends the call. A reply that arrives later is ignored. */
  abort(): void {
    if (this.#isAborted) return;
    this.#isAborted = true;
    this.#pause?.cancel();
    this.#context.waiting.delete(this);
    // The offset is -1 while the request waits for a connection. Such a request will not be sent any more, so it
    // changes nothing.
    if (this.#isInFlight && this.offset >= 0 && this.#request.isChange) this.#openAttempts++;
    this.#lastFailure = "the call was aborted";
    this.#receiver.failed(this.#errorOf("Aborted"));
  }

  /** Ends the pause before the next attempt. */
  wake(): void {
    this.#pause?.cancel();
    this.#context.waiting.delete(this);
    this.begin();
  }

  write(body: ByteWriter): void {
    encodeRequestHead(body, this.timeoutMs, this.#context.search.isDetour ? mayForward : 0);
    this.#request.write(body);
  }

  resolve(result: CallResult): void {
    this.#isInFlight = false;
    if (this.#isAborted) return;
    const end = this.#end!;
    const { clock, search } = this.#context;
    let reply: Reply<T>;
    try {
      reply = replyOf(result, this.#request);
    } catch (error) {
      return this.#receiver.failed(error);
    }
    if (this.#request.isChange && reply.kind === "failure" && reply.mayBeProposed) this.#openAttempts++;
    // The connection can report a failure before its method `request` returns. If the next attempt began right here, it
    // could fail in the same way, and the calls would nest without end. So the next attempt begins later, from the
    // event loop.
    if (reply.kind === "failure") return clock.soon(() => this.#failed(reply as Failure));
    if (reply.status === "OK") {
      const redirect = this.#request.redirect?.(reply.payload, end);
      if (redirect !== undefined) return clock.soon(() => this.#askLeader(redirect));
    }
    search.found(end);
    if (reply.status === "OK") this.#receiver.found(reply.payload, end);
    else this.#receiver.missing();
  }

  /** Rejects the call, because its request cannot be encoded. The request was not sent. */
  reject(error: unknown): void {
    if (this.#isAborted) return;
    this.#receiver.failed(new KVError("refused", "ErrTooLarge", messageOf(error)));
  }

  #askLeader(redirect: { readonly leader: Address | undefined }): void {
    if (this.#isAborted) return;
    this.#lastFailure = "no node leads";
    this.#retry({ ...redirect, isLate: false, code: "ErrWrongLeader" });
  }

  #failed(reply: Failure): void {
    if (this.#isAborted) return;
    // When the attempt had almost no time, even a healthy server could not reply. So the error of the call names an
    // earlier failure, if there was one.
    const isTooShort = reply.isLate && this.timeoutMs <= lastMomentMs;
    if (!isTooShort || this.#lastFailure === noneAsked) this.#lastFailure = reply.text;
    if (reply.retryable) return this.#retry(reply);
    // The server has refused this attempt. But an earlier attempt may have made the change.
    const isRefused = this.#openAttempts === 0;
    this.#receiver.failed(
      isRefused
        ? new KVError("refused", reply.code, reply.text, reply.oldestRevision)
        : this.#errorOf(reply.code),
    );
  }

  #retry(failure: SearchFailure): void {
    const { clock, search, waiting, isClosed } = this.#context;
    if (isClosed()) return this.begin();
    const nowMs = clock.monotonicMs();
    const waitMs = Math.min(
      search.failed(this.#end!, failure, this.timeoutMs, nowMs),
      this.#deadlineMs - nowMs,
    );
    if (waitMs <= 0) return this.begin();
    waiting.add(this);
    this.#pause = clock.after(waitMs, () => this.wake());
  }

  #errorOf(code: string): KVError {
    const { name } = this.#request;
    const why = this.#lastFailure;
    if (this.#openAttempts === 0) return new KVError("not-done", code, `Cannot ${name}: ${why}`);
    return new KVError("unknown", code, `The outcome of the attempt to ${name} is unknown: ${why}`);
  }
}
