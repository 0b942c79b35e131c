import type { Address } from "../../address/address.ts";
import { type Failure, type Reply, replyOf } from "../../api/call-reply.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { messageOf } from "../../lib/error.ts";
import type { ClientEnd } from "../../rpc/client-end.ts";
import type { Method } from "../../rpc/method.ts";
import type { CallResult, PendingCall } from "../../rpc/pending-calls.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { encodeRequestHead, isStale, mayForward } from "../../rpc/request.ts";
import { connectPatienceMs, lastMomentMs, noneAsked } from "../client-limits.ts";
import { KVError, refusalError } from "../kv-error.ts";
import type { LeaderSearch, SearchFailure } from "./leader-search.ts";

/** A request for the leader. It must be safe to execute more than once, because the client retries it. */
export interface LeaderRequest<T> {
  /** The name of the call in error messages, for example "get". */
  readonly name: string;
  readonly method: Method;
  /** Encodes the request's arguments into `body`, which already contains the request header. */
  write(body: ByteWriter): void;
  read(payload: ByteReader, head: AnswerHead): T;
  /** The time limit of one attempt, in ms. */
  readonly attemptMs: number;
  /** See `PendingCall.silentMs`. */
  readonly silentMs?: number;
  /** True if the request changes the cluster's state. If such a call fails after a lost reply, its outcome is `unknown`. */
  readonly isChange?: true;
  /** Many administrative calls are answered by any member, so their answers do not show the leader. */
  readonly isAdministrative?: true;
  /**
   * Checks a successful answer from the server `end`. Return undefined to accept the answer. Return `{leader}` to send the
   * request again; `leader` is the leader's address, if known.
   */
  redirect?(answer: T, end: ClientEnd): { readonly leader: Address | undefined } | undefined;
}

/** Receives the result of a request. Exactly one of these methods is called, exactly once. */
export interface ResultReceiver<T> {
  found(payload: T, end: ClientEnd): void;
  /** Called when the servers answer that the key does not exist. */
  missing(): void;
  failed(error: unknown): void;
}

export interface LeaderCallContext {
  readonly clock: Clock;
  readonly search: LeaderSearch;
  /** The calls that are backing off before a retry. Closing the client wakes them, so that they fail at once. */
  readonly waiting: Set<{ wake(): void }>;
  readonly isClosed: () => boolean;
  /** See `KVClientOptions.readsStale`. */
  readonly readsStale?: ((ageMs: number | "unknown") => void) | undefined;
}

/**
 * Sends one request to the presumed leader, and retries until it is answered or times out. It implements `PendingCall`
 * itself, so that the connection needs no promise or closure to deliver the reply.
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

  get silentMs(): number | undefined {
    return this.#request.silentMs;
  }

  get endsWithLeader(): boolean {
    return this.silentMs === undefined;
  }

  /** An attempt with `silentMs` waits for an event at the server, and not for a transfer. */
  get transferDeadlineAt(): number | undefined {
    return this.silentMs === undefined ? this.#deadlineMs : undefined;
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

  /** True after `abort`. The connection checks this, and drops the request if it is not sent yet. */
  get isWithdrawn(): boolean {
    return this.#isAborted;
  }

  /** Fails the call with the code `Aborted`. A reply that arrives later is ignored. */
  abort(): void {
    if (this.#isAborted) return;
    this.#isAborted = true;
    this.#pause?.cancel();
    this.#context.waiting.delete(this);
    // If the request was already sent (`offset >= 0`), the abort cannot stop it, and a change may still be applied. Count
    // such a change in `#openAttempts`, so that the error has the outcome `unknown`. An unsent request is not counted,
    // because the connection drops it.
    if (this.#isInFlight && this.offset >= 0 && this.#request.isChange) this.#openAttempts++;
    this.#lastFailure = "the call was aborted";
    this.#receiver.failed(this.#errorOf("Aborted"));
  }

  /** Cancels the backoff timer and retries now. */
  wake(): void {
    this.#pause?.cancel();
    this.#context.waiting.delete(this);
    this.begin();
  }

  write(body: ByteWriter): void {
    const { search, readsStale } = this.#context;
    encodeRequestHead(body, this.timeoutMs, (search.isDetour ? mayForward : 0) | (readsStale ? isStale : 0));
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
    // Handle the failure in a later iteration of the event loop. `ClientEnd.request` can fail synchronously, so an immediate
    // retry could recurse without end.
    if (reply.kind === "failure") return clock.soon(() => this.#failed(reply as Failure));
    if (reply.status === "OK") {
      const redirect = this.#request.redirect?.(reply.payload, end);
      if (redirect !== undefined) return clock.soon(() => this.#askLeader(redirect));
    }
    if (reply.ageMs !== undefined) this.#context.readsStale?.(reply.ageMs);
    search.found(end, this.#request.isAdministrative !== true);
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
    // Remember this failure for the call's error message. Exception: if the attempt timed out and its timeout was very
    // short, keep the earlier failure, if there is one. Such an attempt can time out even on a healthy server.
    const isTooShort = reply.isLate && this.timeoutMs <= lastMomentMs;
    if (!isTooShort || this.#lastFailure === noneAsked) this.#lastFailure = reply.text;
    if (reply.retryable) return this.#retry(reply);
    // The outcome `refused` promises that nothing was changed. If any attempt may have taken effect, report `unknown`.
    const isRefused = this.#openAttempts === 0;
    this.#receiver.failed(isRefused ? refusalError(reply) : this.#errorOf(reply.code));
  }

  #retry(failure: SearchFailure): void {
    const { clock, search, waiting, isClosed } = this.#context;
    if (isClosed()) return this.begin();
    const nowMs = clock.monotonicMs();
    const waitMs = Math.min(
      search.failed(this.#end!, failure, this.timeoutMs, nowMs),
      this.#deadlineMs - nowMs,
    );
    const closedPorts = search.takeClosedPorts();
    if (closedPorts !== undefined) {
      this.#lastFailure = closedPorts;
      return this.#receiver.failed(this.#errorOf("Unreachable"));
    }
    if (waitMs <= 0) return this.begin();
    waiting.add(this);
    this.#pause = clock.after(waitMs, () => this.wake());
  }

  #errorOf(code: string): KVError {
    const { name } = this.#request;
    const why = (code === "Deadline" ? this.#context.search.report : undefined) ?? this.#lastFailure;
    if (this.#openAttempts === 0) return new KVError("not-done", code, `Cannot ${name}: ${why}`);
    return new KVError("unknown", code, `The outcome of the attempt to ${name} is unknown: ${why}`);
  }
}
