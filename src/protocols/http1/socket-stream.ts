import type { Clock } from "../../env/clock.ts";
import type { Socket, SocketHandler } from "../../env/net/net.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Account, Holder } from "../../rpc/memory/ledger.ts";
import { Reservation } from "../../rpc/memory/reservation.ts";
import { ByteQueue } from "./byte-queue.ts";
import type { ConnectionUse } from "./connection-table.ts";
import { bufferedBytesMax, lingerMsMax, outageMsMax, progressBytesMin, sendMsMax } from "./http-limits.ts";

/** Once this many bytes are buffered, they are sent before the event loop iteration ends, to avoid growing the buffer. */
const earlyBytes = 64 * 1024;

/** Thrown when the client's connection has ended. The current request then needs no response. */
export class ClientGone extends Error {}

export interface StreamOwner {
  readonly clock: Clock;
  readonly account: Account;
  use(stream: SocketStream, use: ConnectionUse): string | undefined;
  rest(stream: SocketStream): void;
  /** Called once, when the connection is closed. `problem` says why this server has closed it. */
  gone(stream: SocketStream, problem: string | undefined): void;
}

/** Wraps a socket for reading and writing with `await`, by one caller at a time. Reports its memory use to its owner. */
export class SocketStream implements SocketHandler, Holder {
  readonly socket: Socket;
  readonly input = new ByteQueue();
  /** The stream's buffers, and whatever its requests reserve. It is released when the connection is closed. */
  readonly memory = new Reservation();
  /**
   * The time at which the pending read or write times out (monotonic ms), or Infinity if none is pending. `HttpListener`
   * enforces this deadline.
   */
  deadlineMs = Number.POSITIVE_INFINITY;
  /** The client's error, if the server is closing the connection gracefully because of it. */
  problem: string | undefined;
  /** Called when the socket has taken bytes. */
  onSent: (() => void) | undefined;
  /** Called every second, to enforce the deadlines of HTTP/2's streams. */
  onSweep: ((nowMs: number) => void) | undefined;
  /** Gets bytes before `input` does, while `more` waits without a deadline. Returns how many it has taken. */
  onData: ((bytes: Bytes, nowMs: number) => number) | undefined;
  readonly #owner: StreamOwner;
  readonly #output = new ByteQueue();
  readonly #inputEnd = new AbortController();
  #refusal: Error | undefined;
  #isClosed = false;
  #isPaused = false;
  #waitsForEver = false;
  /** Whether the latest call is a long-lived one, whose client has no timeout; see `outageMsMax`. */
  #isLongLived = false;
  /**
   * Whether a call of `drain` is pending: either `write` has scheduled it, or the socket will call it once it is writable.
   */
  #isDrainDue = false;
  #wake: (() => void) | undefined;
  #successor: SocketHandler | undefined;

  constructor(socket: Socket, owner: StreamOwner) {
    this.socket = socket;
    this.#owner = owner;
    owner.account.add(this);
    socket.outlastOutages?.();
  }

  /** Aborted when the client has ended its side of the connection, or the connection is closed. */
  get signal(): AbortSignal {
    return this.#inputEnd.signal;
  }

  /** Declares what the connection is used for, until `rest`. Returns an error text if the port has no capacity for that. */
  use(use: ConnectionUse): string | undefined {
    const problem = this.#owner.use(this, use);
    this.#isLongLived = use === "stream" && problem === undefined;
    return problem;
  }

  rest(): void {
    this.#owner.rest(this);
  }

  /** Waits until more bytes arrive in `input`. Rejects with ClientGone if the client disconnects or the deadline passes. */
  async more(deadlineMs: number): Promise<void> {
    const { length } = this.input;
    if (this.#isPaused) this.socket.resume?.();
    this.#isPaused = false;
    while (this.input.length === length) {
      if (this.#refusal !== undefined) throw this.#refusal;
      if (this.signal.aborted) throw new ClientGone();
      await this.#wait(deadlineMs);
    }
  }

  /** Makes pending and future reads (`more`) reject with `error`. Writing still works, so an error response can be sent. */
  refuse(error: Error): void {
    this.#refusal = error;
    this.#wake?.();
  }

  /** Buffers `bytes` to be sent at the end of this event loop iteration. Throws ClientGone if the connection is closed. */
  write(bytes: Bytes): void {
    if (this.#isClosed) throw new ClientGone();
    const hadRoom = this.#output.length < earlyBytes;
    this.#output.push(bytes);
    // Send a large buffer now. A failure is left to `drain`, which runs in any case.
    if (hadRoom && this.#output.length >= earlyBytes)
      this.#output.take(Math.max(0, this.socket.write(this.#output.view)));
    if (!this.#isDrainDue) this.#owner.clock.soon(() => this.drain());
    this.#isDrainDue = true;
    this.#count();
  }

  /** Sends at once, and copies what the socket does not take. So the caller may reuse the bytes. */
  writeNow(bytes: Bytes): void {
    if (this.#isClosed) return;
    const count = this.#output.length > 0 ? 0 : this.socket.write(bytes);
    if (count < 0) return this.terminate();
    if (count === bytes.length) return;
    this.#output.push(bytes.slice(count));
    this.#isDrainDue = true;
    this.#count();
  }

  /** Waits until at most `bytesMax` bytes are unsent. Rejects with ClientGone if the connection closes or times out. */
  async sent(bytesMax: number): Promise<void> {
    if (this.#output.length > bytesMax) this.drain();
    while (this.#output.length > bytesMax) {
      const goal = Math.max(bytesMax, this.#output.length - progressBytesMin);
      const deadlineMs = this.#owner.clock.monotonicMs() + (this.#isLongLived ? outageMsMax : sendMsMax);
      while (this.#output.length > goal) await this.#wait(deadlineMs);
    }
  }

  /** Sets the size of a request's reservation. Throws ClientGone if the stream is closed, perhaps because of that. */
  resize(request: Reservation, bytes: number): void {
    // Bytes that the request has taken from the input must not count twice.
    this.#count();
    request.resize(bytes);
    if (this.#isClosed) throw new ClientGone();
  }

  get unsentBytes(): number {
    return this.#output.length;
  }

  /** Sends the remaining output and EOF. Then discards input until the socket closes. Always rejects with ClientGone. */
  async finish(): Promise<never> {
    if (this.#isClosed) throw new ClientGone();
    await this.sent(0);
    this.socket.shutdown();
    this.socket.resume?.();
    const isAwaited = this.#isLongLived && !this.signal.aborted;
    const deadlineMs = this.#owner.clock.monotonicMs() + (isAwaited ? outageMsMax : lingerMsMax);
    for (;;) {
      this.input.take();
      await this.#wait(deadlineMs);
      this.socket.resume?.();
    }
  }

  terminate(closing?: { readonly text: string }): void {
    if (this.#isClosed) return;
    this.socket.terminate();
    this.#close(closing?.text);
  }

  /**
   * Gives the open socket, with the bytes that have arrived, to the handler of another protocol. The stream is gone then.
   */
  handOver(accept: (socket: Socket) => SocketHandler): void {
    if (this.#isClosed) return;
    const [early, hasEnded] = [new Uint8Array(this.input.view), this.signal.aborted];
    this.#close(undefined);
    this.#successor = accept(this.socket);
    if (this.#isPaused) this.socket.resume?.();
    this.#successor.data(early);
    if (hasEnded) this.#successor.ended();
  }

  data(bytes: Bytes): void {
    if (this.#successor !== undefined) return this.#successor.data(bytes);
    if (this.#isClosed) return;
    let taken = 0;
    if (this.onData !== undefined && this.input.length === 0 && this.#waitsForEver) {
      taken = this.onData(bytes, this.#owner.clock.monotonicMs());
      if (taken === bytes.length) return;
    }
    this.input.push(taken === 0 ? bytes : bytes.subarray(taken));
    if (this.input.length >= bufferedBytesMax) {
      this.#isPaused = true;
      this.socket.pause?.();
    }
    this.#count();
    this.#wake?.();
  }

  drain(): void {
    if (this.#successor !== undefined) return this.#successor.drain();
    if (this.#output.length > 0) {
      const count = this.socket.write(this.#output.view);
      if (count < 0) return this.terminate();
      this.#output.take(count);
      this.#count();
      this.#wake?.();
    }
    this.#isDrainDue = this.#output.length > 0;
    this.onSent?.();
  }

  ended(): void {
    this.#successor?.ended();
    this.#inputEnd.abort();
    this.#wake?.();
  }

  closed(reason: string): void {
    this.#successor?.closed(reason);
    if (!this.#isClosed) this.#close(undefined);
  }

  #close(problem: string | undefined): void {
    this.#isClosed = true;
    this.input.take();
    this.#output.take();
    this.memory.release();
    this.#owner.account.delete(this);
    this.ended();
    this.#owner.gone(this, problem ?? this.problem);
  }

  async #wait(deadlineMs: number): Promise<void> {
    this.#count();
    this.deadlineMs = deadlineMs;
    this.#waitsForEver = deadlineMs === Number.POSITIVE_INFINITY;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#wake = resolve;
    if (!this.#isClosed) await promise;
    this.deadlineMs = Number.POSITIVE_INFINITY;
    this.#waitsForEver = false;
    if (this.#isClosed) throw new ClientGone();
  }

  #count(): void {
    this.memory.resize(this.input.heldBytes + this.#output.heldBytes);
  }
}
