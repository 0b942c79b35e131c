import type { Clock, Timer } from "../env/clock.ts";
import type { Socket, SocketHandler } from "../env/net/net.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import type { Account } from "./memory/ledger.ts";
import { Reservation } from "./memory/reservation.ts";
import type { ReadBudget } from "./read-budget.ts";
import type { Traffic } from "./traffic.ts";
import {
  backlogBytesMax,
  closeGraceMs,
  halfOpenMs,
  outputBytesMax,
  outputKeptBytesMax,
  unreadBytesMax,
  unreadChunksMax,
} from "./wire-limits.ts";

/**
 * Why a connection is closed.
 * - `closed`   this side has called `close` or `terminate`
 * - `ended`    the peer ended it between two messages
 * - `lost`     the connection broke, or made no progress while it was closing
 * - `protocol` the peer sent bytes that are no valid message
 * - `full`     the connection holds too much memory, for example because the peer does not read its answers
 * - `refused`  this side refused the hello
 */
export interface Closing {
  readonly cause: "closed" | "ended" | "lost" | "protocol" | "full" | "refused";
  /** A human-readable reason. It begins with a lowercase letter and has no full stop. */
  readonly text: string;
}

/** The reason that is given when the peer has ended the connection between two messages. */
export const endedByPeer: Closing = { cause: "ended", text: "the other side has ended" };

/**
 * The callbacks through which a `ByteLink` reports to its owner, the protocol on top of it. They never run during a call
 * from the owner to the link: for example, `closed` runs only after `terminate` has returned.
 */
export interface LinkOwner {
  /**
   * Called with received bytes. The implementation may keep them without copying. One message may arrive over several calls.
   *
   * The implementation must process all bytes, unless `ByteLink.mayReadOn` returns false. It returns the unprocessed bytes,
   * and the link passes them to `read` again in a later iteration of the event loop.
   */
  read(bytes: Bytes): Bytes;
  /** The bytes of memory that the owner uses for a message that has only partly arrived. */
  readonly heldBytes: number;
  /**
   * Called when the output backlog has drained, so that the owner may produce replies again. See `ByteLink.isBacklogged`.
   */
  hasRoomAgain?(): void;
  /** Called when the socket's send buffer was full and has room again. */
  drained?(): void;
  /**
   * Called when the peer has finished sending (EOF). If the EOF came in the middle of a message, the owner must call
   * `terminate`. After an EOF between two messages, the link closes by itself (see `ByteLink.ended`).
   */
  ended?(): void;
  /** The connection is closed. This is the last call, and it comes exactly once. */
  closed(closing: Closing): void;
}

export interface LinkOptions {
  /**
   * Which side opened the connection. This changes the link's behaviour:
   * - `accepted`: the peer opened the connection. If the output buffer is full, the link drops the connection. After the
   *   peer's EOF, the link still sends its replies.
   * - `dialled`: this side opened the connection. If the output buffer is full, `begin` returns undefined. After the peer's
   *   EOF, the link closes.
   */
  readonly side: "accepted" | "dialled";
  readonly outputBytesMax?: number;
  /** While much output keeps coming, its buffer is reused up to this size. */
  readonly outputKeptBytesMax?: number;
  readonly closeGraceMs?: number;
  readonly halfOpenMs?: number;
}

/**
 * Wraps a socket with output buffering, backpressure and graceful close, for any request-reply protocol.
 *
 * Output: call `begin`, write a message to the returned writer, and call `end`. Call `flush` once per event loop iteration
 * to send the messages. The link keeps what the socket cannot take yet, and sends it later.
 *
 * Input: the link passes received bytes to its `LinkOwner`, which calls `requestArrived` for each request. To throttle
 * input, call `countIn` with a `ReadBudget` (a read budget per event loop iteration). The link then stays within that
 * budget, and stops reading while too many requests are unanswered.
 */
export class ByteLink implements SocketHandler {
  /** Optional counters for metrics. The link adds the bytes that it sends and receives to them. */
  traffic: Traffic | undefined = undefined;
  /** `host:port` of the other end of the connection. */
  readonly remote: string;
  /** The link's buffers, and whatever its requests reserve. It is released when the connection is gone. */
  readonly memory = new Reservation();
  readonly #clock: Clock;
  readonly #socket: Socket;
  readonly #owner: LinkOwner;
  readonly #options: Required<LinkOptions>;

  /**
   * The states, in their order. `terminate` skips to the last one.
   * - `open`: messages are sent and received
   * - `closing`: the queued output is still sent
   * - `finished`: all output was sent, and the socket is shut down for writing
   * - `gone`: the connection is closed
   */
  #state: "open" | "closing" | "finished" | "gone" = "open";
  #closing: Closing | undefined = undefined;
  #timer: Timer | undefined = undefined;
  #isPeerEnded = false;
  /** How many requests have arrived and have no answer yet. */
  #openRequests = 0;
  /** Whether the peer has shown a sign of life since the last call of `takeHeard`. */
  #hasHeard = false;

  /** New messages are appended here. */
  #output = new ByteWriter(initialBytes);
  /**
   * The output buffer that is being written to the socket, while `#output` collects new messages. When it is fully sent, the
   * two buffers swap roles. This avoids copying.
   */
  #sending = new ByteWriter(initialBytes);
  /** How many bytes of `#sending` have been written to the socket. */
  #sent = 0;
  /** Whether the socket's send buffer is full. The socket calls `drain` when it has room again. */
  #isBlocked = false;
  /** Where the current message begins in `#output`; -1 between messages. */
  #messageStart = -1;
  /** The total number of bytes written to the socket. */
  #takenBytes = 0;

  /** Undefined until `countIn` is called. */
  #account: Account | undefined = undefined;

  /** Limits how much input the connection reads per iteration of the event loop. If undefined, there is no limit. */
  #turns: ReadBudget | undefined = undefined;
  /**
   * The unprocessed part of a received chunk, if `LinkOwner.read` has stopped in the middle of the chunk. These bytes were
   * already counted against the read limit (`#turns`).
   */
  #rest: Bytes = emptyBytes;
  /** Received chunks that wait to be processed. A partly processed chunk (`#rest`) is finished before these. */
  #unread: Bytes[] = [];
  #unreadBytes = 0;
  /** Whether this connection waits in the queue of `#turns`, to read more input in a later iteration of the event loop. */
  #isQueued = false;
  /** Whether reading is suspended, because too many requests are unanswered or the other side does not read its replies. */
  #isHeldBack = false;
  #isPaused = false;

  constructor(clock: Clock, socket: Socket, owner: LinkOwner, options: LinkOptions) {
    this.#clock = clock;
    this.#socket = socket;
    this.#owner = owner;
    this.remote = socket.remote;
    this.#options = { outputBytesMax, outputKeptBytesMax, closeGraceMs, halfOpenMs, ...options };
  }

  get side(): "accepted" | "dialled" {
    return this.#options.side;
  }

  /** False once the connection has begun to close. From then on, `begin` returns undefined and input is discarded. */
  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** Whether the peer has half-closed the connection: it sends nothing more, but may still read. */
  get isPeerEnded(): boolean {
    return this.#isPeerEnded;
  }

  // ---- Buffering and sending output ----

  /** The number of output bytes that have not been written to the socket yet. */
  get queuedBytes(): number {
    return this.#sending.length - this.#sent + this.#output.length;
  }

  /** Whether `begin` would succeed: the connection is open, and fewer than `outputBytesMax` bytes are queued. */
  get hasRoom(): boolean {
    return this.#state === "open" && this.queuedBytes < this.#options.outputBytesMax;
  }

  /** Whether the socket accepts no bytes at the moment. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  /**
   * The output buffer. A short message, such as a ping, may be appended directly, which bypasses the size limit of
   * `begin`. Do not keep a reference: a flush replaces the buffer.
   */
  get writer(): ByteWriter {
    return this.#output;
  }

  /** Where the current message begins in `writer`; -1 between messages. */
  get messageStart(): number {
    return this.#messageStart;
  }

  /**
   * Starts an outgoing message: append it to the returned buffer, then call `end`. Returns undefined if the connection is
   * closing or the output buffer is full. On the server side, a full buffer also terminates the connection.
   */
  begin(): ByteWriter | undefined {
    assert(this.#messageStart < 0, "a message begins after the last one ended");
    if (this.#state !== "open") return undefined;
    if (this.queuedBytes >= this.#options.outputBytesMax) {
      if (this.#options.side === "accepted")
        this.terminate({ cause: "full", text: `${this.queuedBytes} bytes wait to be read` });
      return undefined;
    }
    this.#messageStart = this.#output.length;
    return this.#output;
  }

  /**
   * Completes the message that `begin` started. The next `flush` sends it. Pass true for `isAnswer` if the message answers a
   * request. The count of unanswered requests (`openRequests`) then falls by 1.
   */
  end(isAnswer: boolean): void {
    assert(this.#messageStart >= 0, "a message ends after it began");
    this.#messageStart = -1;
    // Count the new message against the memory budget that several connections share. Normally `flush` does this, but
    // `flush` does nothing while the socket's send buffer is full.
    if (this.#isBlocked) this.#count();
    if (isAnswer && this.#openRequests > 0) {
      this.#openRequests--;
      if (this.#isHeldBack && this.#openRequests <= this.#turns!.openRequestsMax / 2) this.#continueReading();
    }
    // If the peer has half-closed the connection, close it once all its requests are read and answered.
    if (this.#isPeerEnded && this.#openRequests === 0 && !this.isInputWaiting) this.close(endedByPeer);
  }

  /** Discards the incomplete message started by `begin`. */
  cancel(): void {
    assert(this.#messageStart >= 0, "a message is cancelled after it began");
    const before = this.#output.view().slice(0, this.#messageStart);
    this.#output.clear();
    this.#output.raw(before);
    this.#messageStart = -1;
  }

  /** Writes all messages to the socket, in one call. */
  flush(): void {
    if (!this.#isBlocked && (this.#state === "open" || this.#state === "closing")) this.#pump();
  }

  /**
   * Whether at least `backlogBytesMax` bytes of output remain queued even after a flush. If so, the owner should produce
   * no more replies until its `hasRoomAgain` is called.
   */
  isBacklogged(): boolean {
    if (this.queuedBytes < backlogBytesMax) return false;
    this.flush();
    return this.#isBlocked && this.queuedBytes >= backlogBytesMax;
  }

  /** The position in the outgoing stream at which the next message will begin. */
  get outgoingOffset(): number {
    return this.#takenBytes + this.queuedBytes;
  }

  /**
   * Whether the byte at this offset of the outgoing stream was written to the socket. If so, a message that begins there
   * may have reached the peer.
   */
  hasTaken(offset: number): boolean {
    return this.#takenBytes > offset;
  }

  // ---- Tracking unanswered requests, memory use, and whether the peer is alive ----

  /** How many requests have arrived and have no answer yet. */
  get openRequests(): number {
    return this.#openRequests;
  }

  /** Call this for each received request. The request counts as unanswered until `end(true)` finishes its reply. */
  requestArrived(): void {
    this.#openRequests++;
  }

  /**
   * Makes this connection share two limits with other connections. `account` limits their total memory. `turns` limits
   * how much input they process in one iteration of the event loop.
   */
  countIn(account: Account, turns?: ReadBudget): void {
    this.#account = account;
    this.#turns = turns;
    account.add(this);
    this.#count();
  }

  /**
   * Returns whether the peer has shown one of these signs of life since the last call:
   *
   * - A reply has arrived (see `heard`).
   * - The socket's full send buffer has room again, so the peer is receiving.
   * - Any bytes have arrived. This counts only on an incoming connection.
   */
  takeHeard(): boolean {
    const hasHeard = this.#hasHeard;
    this.#hasHeard = false;
    return hasHeard;
  }

  /** Call when a reply arrives. Records that the connection works in both directions: the next `takeHeard` returns true. */
  heard(): void {
    this.#hasHeard = true;
  }

  // ---- Reading input, with backpressure ----

  /**
   * Whether this connection may process more input in this iteration of the event loop. The parser (`LinkOwner.read`) should
   * ask every few messages. If the result is false, the parser should stop and return the remaining bytes.
   */
  mayReadOn(): boolean {
    const turns = this.#turns;
    return turns === undefined || (!this.#isOccupied && !turns.hasWaiting && turns.hasTimeLeft());
  }

  /** Whether the link has postponed reading its input, either to let other work run or because of backpressure. */
  get isInputWaiting(): boolean {
    return this.#isQueued || this.#isHeldBack;
  }

  /**
   * Whether this connection must stop reading for now: too many requests have no answer yet, or the peer does not read
   * its answers.
   */
  get #isOccupied(): boolean {
    return this.#turns!.mustWait(this);
  }

  /** The socket calls this with received bytes. Processes them now, or queues them if this connection has to wait. */
  data(bytes: Bytes): void {
    this.traffic?.received(bytes.length);
    if (this.#options.side === "accepted") this.#hasHeard = true;
    // While closing, keep reading input, but discard it. If input stayed unread in the socket, the close would cause a TCP
    // reset, and the queued output would be lost.
    if (this.#state !== "open") return;
    if (this.#turns === undefined) return this.#read(bytes);
    const mayRead = !this.isInputWaiting && !this.#isOccupied && !this.#turns.hasWaiting;
    if (mayRead && this.#turns.take(bytes.length)) return this.#read(bytes);
    this.#unread.push(bytes);
    this.#unreadBytes += bytes.length;
    this.#count();
    this.#wait();
  }

  /** Processes the input that was buffered while the event loop or this connection was too busy. `ReadBudget` calls this. */
  readMore(): void {
    this.#isQueued = false;
    if (this.#rest.length > 0 && this.isOpen) this.#read(this.#rest);
    while (this.isOpen && !this.isInputWaiting && this.#unread.length > 0) {
      if (this.#isOccupied || !this.#turns!.take(this.#unread[0]!.length)) return this.#wait();
      const bytes = this.#unread.shift()!;
      this.#unreadBytes -= bytes.length;
      this.#read(bytes);
    }
    if (this.#state === "gone" || this.isInputWaiting) return;
    // Resume reading from the socket, even if the connection is closing. Otherwise the socket could close with unread input.
    // TCP would then reset the connection, and the queued output would be lost.
    if (this.#isPaused) this.#socket.resume?.();
    this.#isPaused = false;
    if (this.#isPeerEnded) this.ended();
  }

  #read(bytes: Bytes): void {
    this.#rest = emptyBytes;
    const rest = this.#owner.read(bytes);
    if (this.#state !== "open") return;
    this.#rest = rest;
    this.#count();
    if (rest.length > 0) this.#wait();
  }

  /**
   * Stops processing input for now. Processing resumes in a later iteration of the event loop, or when earlier requests are
   * answered. If the input buffer is full, also pauses the socket.
   */
  #wait(): void {
    const unreadBytes = this.#rest.length + this.#unreadBytes;
    // Pause the socket only when the input buffer is full. Pausing and resuming take two system calls, which cost more than
    // handling a small request.
    const isMuch = unreadBytes >= unreadBytesMax || this.#unread.length >= unreadChunksMax;
    if (isMuch && !this.#isPaused) {
      this.#isPaused = true;
      this.#socket.pause?.();
    }
    if (this.#isQueued) return;
    // If the connection has too many unanswered requests or unsent replies, stop reading until some replies are sent. Do not
    // stop on a connection that is closing: it sends no new replies, so reading might never resume.
    this.#isHeldBack = this.isOpen && this.#isOccupied;
    if (this.#isHeldBack) return;
    this.#isQueued = true;
    this.#turns!.enqueue(this);
  }

  /** Schedules reading again if backpressure had suspended it. Called when requests were answered or output has drained. */
  #continueReading(): void {
    if (this.#isHeldBack) this.#wait();
  }

  // ---- Closing the connection, and callbacks from the socket ----

  /**
   * Closes gracefully: sends the queued output, shuts down writing, and waits for the peer to close. Aborts after
   * `closeGraceMs` without progress. Only the first call has an effect.
   */
  close(closing: Closing): void {
    if (this.#state !== "open") return;
    assert(this.#messageStart < 0, "a link closes between messages");
    this.#state = "closing";
    this.#closing = closing;
    this.#watchProgress();
    // Read and discard the remaining input. Closing with unread input causes a TCP reset, which can lose our last output.
    this.#continueReading();
    this.flush();
  }

  /** Closes the connection at once, and discards unsent output. Calls `LinkOwner.closed` in a later event loop iteration. */
  terminate(closing: Closing): void {
    if (this.#state === "gone") return;
    this.#release();
    this.#socket.terminate();
    this.#clock.soon(() => this.#owner.closed(closing));
  }

  /** Continues to send output. The socket calls this when it has room again. */
  drain(): void {
    this.#hasHeard = true;
    this.#isBlocked = false;
    if (this.#state === "closing") this.#watchProgress();
    const wasBacklogged = this.queuedBytes >= backlogBytesMax;
    this.flush();
    if (wasBacklogged && this.queuedBytes < backlogBytesMax) {
      this.#continueReading();
      if (this.isOpen) this.#owner.hasRoomAgain?.();
    }
    this.#owner.drained?.();
  }

  /**
   * The socket calls this when the peer has finished sending (EOF). If this side dialled, the connection closes at once.
   * Otherwise the peer may still expect replies, so this side gets up to `halfOpenMs` to answer the open requests.
   */
  ended(): void {
    this.#isPeerEnded = true;
    // Postpone the EOF while input is still buffered. `readMore` calls `ended` again when it has processed that input.
    if (!this.isOpen || this.isInputWaiting) return;
    this.#owner.ended?.();
    if (!this.isOpen) return;
    if (this.#options.side === "dialled") this.terminate(endedByPeer);
    else if (this.#openRequests === 0) this.close(endedByPeer);
    else this.#startTimer(this.#options.halfOpenMs, () => this.close(endedByPeer));
  }

  /** Tells the owner that the connection is gone. The socket calls this. */
  closed(reason: string): void {
    if (this.#state === "gone") return;
    const isComplete = this.#state === "finished" && this.#closing !== undefined;
    const closing: Closing = isComplete ? this.#closing! : { cause: "lost", text: reason };
    this.#release();
    this.#owner.closed(closing);
  }

  /** Writes until the socket accepts no more, or everything is sent. */
  #pump(): void {
    assert(this.#messageStart < 0, "a link is flushed between messages");
    while (this.queuedBytes > 0) {
      if (this.#sent === this.#sending.length) this.#swap();
      const count = this.#socket.write(this.#sending.memory, this.#sent, this.#sending.length);
      if (count < 0) {
        this.#isBlocked = true; // The connection is lost: the socket calls `closed` next.
        return;
      }
      this.#sent += count;
      this.#takenBytes += count;
      this.traffic?.sent(count);
      if (this.#sent < this.#sending.length) {
        this.#isBlocked = true;
        this.#count();
        return;
      }
    }
    // Swap back, so that the second buffer grows only while the socket is full.
    if (this.#sent > 0) this.#swap();
    this.#count();
    if (this.#state === "closing") this.#finish();
  }

  #swap(): void {
    const empty = this.#sending;
    empty.recycle(outputKeptBytesMax, this.#options.outputKeptBytesMax);
    this.#sending = this.#output;
    this.#output = empty;
    this.#sent = 0;
  }

  /**
   * Closes the sending side of the socket, after all output was written. The socket calls `closed` once the peer has closed
   * its side, too.
   */
  #finish(): void {
    this.#state = "finished";
    this.#watchProgress();
    this.#socket.shutdown();
  }

  #watchProgress(): void {
    const text = `it stalled for ${this.#options.closeGraceMs} ms while closing`;
    this.#startTimer(this.#options.closeGraceMs, () => this.terminate({ cause: "lost", text }));
  }

  #startTimer(ms: number, run: () => void): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.after(ms, run);
  }

  /** Marks the connection as gone, and frees its memory. */
  #release(): void {
    this.#state = "gone";
    this.#timer?.cancel();
    this.#messageStart = -1;
    this.#output = new ByteWriter(0);
    this.#sending = new ByteWriter(0);
    this.#sent = 0;
    this.#rest = emptyBytes;
    this.#unread = [];
    this.#unreadBytes = 0;
    this.memory.release();
    this.#account?.delete(this);
  }

  #count(): void {
    if (this.#account === undefined) return;
    const inputBytes = this.#owner.heldBytes + this.#rest.length + this.#unreadBytes;
    this.memory.resize(inputBytes + this.#output.capacity + this.#sending.capacity);
  }
}

const initialBytes = 1024;
