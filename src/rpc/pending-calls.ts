import type { Clock, Timer } from "../env/clock.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import { deadlineGrainMs } from "./wire-limits.ts";

/**
 * Why a call has no reply.
 * - `unreachable` there is no connection, and the dial failed
 * - `refused`     the server refused the hello
 * - `lost`        the connection broke while the call waited
 * - `deadline`    no reply arrived in time
 * - `dialling`    the call has waited too long for a connection attempt that is still running
 * - `withdrawn`   the caller gave up the call while it waited for a connection
 * - `full`        too many calls or bytes wait already
 * - `two clusters` the addresses of the client lead to two clusters
 * - `closed`      this ClientEnd was closed
 */
export type FailureReason =
  | "unreachable"
  | "refused"
  | "two clusters"
  | "lost"
  | "deadline"
  | "dialling"
  | "withdrawn"
  | "full"
  | "closed";

export interface CallFailure {
  readonly ok: false;
  readonly reason: FailureReason;
  /** Whether any of the request may have reached the server. If false, retrying on another server is always safe. */
  readonly wasSent: boolean;
  readonly text: string;
}

/** The outcome of a call. `body` is a view of a receive buffer, so holding it keeps that whole buffer in memory. */
export type CallResult = { readonly ok: true; readonly body: Bytes } | CallFailure;

/** An outgoing request with its timeouts and callbacks. The object may be reused once its result has been delivered. */
export interface PendingCall {
  readonly method: number;
  /** Appends the body of the request. It is called when the request is sent, now or after a dial. */
  write(body: ByteWriter): void;
  /** The time limit for the reply, in ms. */
  readonly timeoutMs: number;
  /** How long the call may wait for a connection to be established, in ms; at most `timeoutMs`. */
  readonly connectMs: number;
  /** For a call with a long `timeoutMs`: it waits at most this many ms more once its connection has fallen silent. */
  readonly silentMs?: number | undefined;
  /** Whether the caller would rather ask the next leader than wait for the reply of one that has been replaced. */
  readonly endsWithLeader?: boolean | undefined;
  /**
   * If set, `timeoutMs` counts from the connection's last progress while a transfer holds up the reply. The call then fails
   * at this time at the latest, in ms of the monotonic clock.
   */
  readonly transferDeadlineAt?: number | undefined;
  /**
   * Called once with the result: the reply, or the reason why there is none. `ClientEnd.request` may call this before it
   * returns.
   */
  resolve(result: CallResult): void;
  /** Called instead of `resolve` if the request cannot be encoded: `write` throws, or the body is too large. */
  reject(error: unknown): void;
  /** When the request was made, in ms of the monotonic clock. `ClientEnd.request` sets this and the next two fields. */
  startedAt: number;
  /**
   * The time at which the call fails, in ms of the monotonic clock. While the request waits for a connection, this is the
   * latest time to send it. After that, it is the latest time for the reply.
   */
  deadlineAt: number;
  /**
   * The byte position at which the request begins in the connection's output. If the socket has not taken that byte yet, the
   * request was certainly not sent. -1 while the request waits for a connection.
   */
  offset: number;
  /** Set by the caller to cancel a request that still waits for a connection. Has no effect once the request is sent. */
  readonly isWithdrawn?: boolean;
}

/** The calls that wait for a connection or a reply, by request id. One timer serves all of their deadlines. */
export class PendingCalls {
  readonly #clock: Clock;
  readonly #expired: (call: PendingCall) => void;
  readonly #extend: (call: PendingCall) => void;
  readonly #callById = new Map<number, PendingCall>();
  #lastId = 0;
  #timer: Timer | undefined = undefined;
  #timerAt = Number.POSITIVE_INFINITY;

  /** When a call's deadline passes, `extend` may move it. Otherwise the call is removed and passed to `expired`. */
  constructor(clock: Clock, expired: (call: PendingCall) => void, extend: (call: PendingCall) => void) {
    this.#clock = clock;
    this.#extend = extend;
    this.#expired = expired;
  }

  get size(): number {
    return this.#callById.size;
  }

  /** Adds a call and returns its request id, which no other waiting call has. The id is never 0. */
  add(call: PendingCall): number {
    do this.#lastId = this.#lastId === 0xffff_ffff ? 1 : this.#lastId + 1;
    while (this.#callById.has(this.#lastId));
    this.#callById.set(this.#lastId, call);
    if (call.deadlineAt < this.#timerAt) this.#arm(call.deadlineAt);
    return this.#lastId;
  }

  /** Removes and returns the call with this request `id`. Returns undefined if that call is no longer pending. */
  take(id: number): PendingCall | undefined {
    const call = this.#callById.get(id);
    if (call !== undefined) this.#callById.delete(id);
    return call;
  }

  /** Removes all calls and returns them in the order in which they were made. Stops the timer. */
  takeAll(): PendingCall[] {
    const calls = [...this.#callById.values()];
    this.#callById.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#timerAt = Number.POSITIVE_INFINITY;
    return calls;
  }

  /** Removes and returns the sent calls if `wasSent` is true, or the unsent calls if it is false. The oldest comes first. */
  takeWhere(wasSent: boolean): PendingCall[] {
    const calls = [...this.#callById].filter(([, call]) => call.offset >= 0 === wasSent);
    for (const [id] of calls) this.#callById.delete(id);
    return calls.map(([, call]) => call);
  }

  /** Applies `PendingCall.silentMs` to the calls that were sent. */
  fellSilent(): void {
    const now = this.#clock.monotonicMs();
    for (const call of this.#callById.values()) {
      if (call.silentMs === undefined || call.offset < 0) continue;
      call.deadlineAt = Math.min(call.deadlineAt, now + call.silentMs);
      if (call.deadlineAt < this.#timerAt) this.#arm(call.deadlineAt);
    }
  }

  /** All calls with their ids, in the order in which they were made. */
  entries(): IterableIterator<[number, PendingCall]> {
    return this.#callById.entries();
  }

  #arm(at: number): void {
    this.#timer?.cancel();
    this.#timerAt = at;
    const ms = Math.max(deadlineGrainMs, Math.ceil(at - this.#clock.monotonicMs()));
    this.#timer = this.#clock.after(ms, () => this.#expire());
  }

  /**
   * Fails the calls whose deadline has passed, and sets the timer for the next deadline. A reply does not cancel the timer,
   * so this method may find no call to fail.
   */
  #expire(): void {
    this.#timer = undefined;
    this.#timerAt = Number.POSITIVE_INFINITY;
    const now = this.#clock.monotonicMs();
    let next = Number.POSITIVE_INFINITY;
    const due: PendingCall[] = [];
    for (const [id, call] of this.#callById) {
      if (call.deadlineAt <= now) this.#extend(call);
      if (call.deadlineAt <= now) {
        this.#callById.delete(id);
        due.push(call);
      } else next = Math.min(next, call.deadlineAt);
    }
    if (next !== Number.POSITIVE_INFINITY) this.#arm(next);
    for (const call of due) this.#expired(call);
  }
}
