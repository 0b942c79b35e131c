import type { Clock } from "../../env/clock.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteReader, ByteWriter } from "../../lib/codec.ts";
import { type Linked, LinkedList } from "../../lib/linked-list.ts";
import { type Method, method } from "../../rpc/method.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { type KeptBytes, pooledBytesOf } from "../arguments/given-bytes.ts";
import { failedCall } from "../call-options.ts";
import { attemptTimeoutMs, readsInFlightMax } from "../client-limits.ts";
import { DeadlineTimer } from "../deadline-timer.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { LeaderRequest, ResultReceiver } from "../leader/leader-call.ts";
import type { LeaderCalls } from "../leader/leader-calls.ts";

/** The fields common to a request for one key and a request for a page of keys. */
interface AskedRead<T> {
  /** The name of the call in error messages, for example "get". */
  readonly name: string;
  /** Decodes the payload of the answer. Not called if a read of a single key finds nothing. */
  readonly decode: (payload: ByteReader, head: AnswerHead) => T;
  readonly timeoutMs: number;
  readonly resolve: (value: T | undefined | Promise<never>) => void;
  /** Without it, `resolve` gets a promise that rejects. That saves a closure for each read that waits. */
  readonly reject?: (error: unknown) => void;
}

/** A read of one key. */
export interface KeyReadRequest<T> extends AskedRead<T> {
  readonly key: KeptBytes;
  readonly flags: number;
}

/** A read of a page of keys. */
export interface PageReadRequest<T> extends AskedRead<T> {
  /** An encoded `RangeRead` (wire/range-read.ts), which tells the server which keys to return. */
  readonly page: Bytes;
}

/** A handle for cancelling a read with `ReadWindow.abort`. */
type AbortableRead = { readonly call: { abort(): void } | undefined; readonly isListed: boolean };

/** A queued or running read. To save memory, one object serves as both the request and the receiver of its result. */
abstract class Read<T> implements LeaderRequest<T>, ResultReceiver<T>, Linked<Read<unknown>> {
  abstract readonly method: Method;
  abstract readonly key: KeptBytes | undefined;
  readonly name: string;
  readonly deadlineMs: number;
  previous: Read<unknown> | undefined = undefined;
  next: Read<unknown> | undefined = undefined;
  isListed = false;
  /** The `LeaderCall` that sends this read. Undefined while the read is queued because too many others are in flight. */
  call: { abort(): void } | undefined = undefined;
  readonly #decode: (payload: ByteReader, head: AnswerHead) => T;
  readonly #resolve: AskedRead<T>["resolve"];
  readonly #reject: AskedRead<T>["reject"];
  readonly #window: ReadWindow;

  constructor({ name, decode, resolve, reject, timeoutMs }: AskedRead<T>, nowMs: number, window: ReadWindow) {
    this.name = name;
    this.#decode = decode;
    this.#resolve = resolve;
    this.#reject = reject;
    this.deadlineMs = nowMs + timeoutMs;
    this.#window = window;
  }

  abstract write(body: ByteWriter): void;

  get attemptMs(): number {
    return attemptTimeoutMs;
  }

  read(payload: ByteReader, head: AnswerHead): T {
    return this.#decode(payload, head);
  }

  found(payload: T): void {
    this.#resolve(payload);
    this.#window.ended();
  }

  missing(): void {
    this.#resolve(undefined);
    this.#window.ended();
  }

  failed(error: unknown): void {
    this.#fail(error);
    this.#window.ended();
  }

  /** Fails this read with the outcome `not-done`. It is for a read request that was never sent. */
  giveUp(code: string, why: string): void {
    this.#fail(new KVError("not-done", code, `Cannot ${this.name}: ${why}`));
  }

  #fail(error: unknown): void {
    withKey(error, this.key);
    if (this.#reject === undefined) this.#resolve(failedCall(error));
    else this.#reject(error);
  }
}

class KeyRead<T> extends Read<T> {
  readonly key: KeptBytes;
  readonly #flags: number;

  constructor(request: KeyReadRequest<T>, nowMs: number, window: ReadWindow) {
    super(request, nowMs, window);
    this.key = request.key;
    this.#flags = request.flags;
  }

  get method(): Method {
    return method.get;
  }

  write(body: ByteWriter): void {
    body.u8(this.#flags);
    body.bytes(pooledBytesOf(this.key));
  }
}

class PageRead<T> extends Read<T> {
  readonly key = undefined;
  readonly #page: Bytes;

  constructor(request: PageReadRequest<T>, nowMs: number, window: ReadWindow) {
    super(request, nowMs, window);
    this.#page = request.page;
  }

  get method(): Method {
    return method.range;
  }

  write(body: ByteWriter): void {
    body.raw(this.#page);
  }
}

/**
 * Limits one client to `readsInFlightMax` reads in flight, and queues the rest in call order. The queue has no limit,
 * because a queued read takes only a few hundred bytes.
 */
export class ReadWindow {
  readonly #clock: Clock;
  readonly #calls: LeaderCalls;
  readonly #waiting = new LinkedList<Read<unknown>>();
  #underWay = 0;
  #isStarting = false;
  readonly #deadline: DeadlineTimer;

  constructor(clock: Clock, calls: LeaderCalls) {
    this.#clock = clock;
    this.#calls = calls;
    this.#deadline = new DeadlineTimer(clock, () => this.#expire());
  }

  /**
   * Reads a key. Calls `resolve` with what `decode` returns, or with undefined when the key does not exist. Calls
   * `reject` with a KVError when the read fails. Returns a handle to pass to `abort`.
   */
  read<T>(request: KeyReadRequest<T>): AbortableRead {
    return this.#add(new KeyRead(request, this.#clock.monotonicMs(), this), request.timeoutMs);
  }

  /** Like `read`, but fetches one page of results, for example for a scan. */
  readPage<T>(request: PageReadRequest<T>): AbortableRead {
    return this.#add(new PageRead(request, this.#clock.monotonicMs(), this), request.timeoutMs);
  }

  /** Rejects a read that the caller has aborted. */
  abort(read: AbortableRead): void {
    if (read.call !== undefined) read.call.abort();
    else if (read.isListed) this.#giveUp(read as Read<unknown>, "Aborted", "the call was aborted");
  }

  /** Rejects the queued reads. Reads in flight fail when their connections are closed. */
  close(): void {
    this.#deadline.stop();
    for (const read of this.#waiting) this.#giveUp(read, "Closed", "the client was closed");
  }

  /** Called when a read in flight has finished. Starts queued reads until `readsInFlightMax` are in flight. */
  ended(): void {
    this.#underWay--;
    // Avoid recursion: a read that the loop below starts can fail synchronously, and then calls this method again.
    if (this.#isStarting) return;
    this.#isStarting = true;
    while (this.#waiting.first !== undefined && this.#underWay < readsInFlightMax)
      this.#startFirst(this.#waiting.first);
    this.#isStarting = false;
  }

  #add<T>(read: Read<T>, timeoutMs: number): AbortableRead {
    const any = read as Read<unknown>;
    if (this.#underWay < readsInFlightMax || this.#calls.isClosed) this.#start(any, timeoutMs);
    else {
      this.#waiting.add(any);
      this.#deadline.watch(read.deadlineMs);
    }
    return read;
  }

  #startFirst(read: Read<unknown>): void {
    const leftMs = read.deadlineMs - this.#clock.monotonicMs();
    if (leftMs <= 0) return this.#rejectLate(read);
    this.#waiting.remove(read);
    this.#start(read, leftMs);
  }

  #start(read: Read<unknown>, limitMs: number): void {
    this.#underWay++;
    read.call = this.#calls.start(read, limitMs, read);
  }

  #giveUp(read: Read<unknown>, code: string, why: string): void {
    this.#waiting.remove(read);
    read.giveUp(code, why);
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs();
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const read of this.#waiting)
      if (read.deadlineMs <= nowMs) this.#rejectLate(read);
      else earliestMs = Math.min(earliestMs, read.deadlineMs);
    this.#deadline.watch(earliestMs);
  }

  #rejectLate(read: Read<unknown>): void {
    const why = `the read was never sent, because ${readsInFlightMax} other reads were in flight until its deadline`;
    this.#giveUp(read, "Deadline", why);
  }
}
