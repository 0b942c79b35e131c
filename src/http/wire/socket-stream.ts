import type { Clock } from "../../env/clock.ts";
import type { Socket, SocketHandler } from "../../env/net.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { HeldBytes, Holder } from "../../rpc/held-bytes.ts";
import { bufferedBytesMax, lingerMsMax, progressBytesMin, sendMsMax } from "../http-limits.ts";
import { ByteQueue } from "./byte-queue.ts";

/** The connection has ended, so the request needs no response. */
export class ClientGone extends Error {}

export interface StreamOwner {
  readonly clock: Clock;
  readonly held: HeldBytes;
  /** Called once, when the connection is closed. `problem` says why this server has closed it. */
  gone(stream: SocketStream, problem: string | undefined): void;
}

/** A socket for one task that reads and writes with `await`. Each wait has a deadline, and all memory is counted. */
export class SocketStream implements SocketHandler, Holder {
  readonly socket: Socket;
  readonly input = new ByteQueue();
  heldBytes = 0;
  /** While the task waits for the client: when the owner has to terminate the connection. Otherwise infinite. */
  deadlineMs = Number.POSITIVE_INFINITY;
  /** While the task waits for the client: when the wait began. Otherwise infinite. */
  waitsSinceMs = Number.POSITIVE_INFINITY;
  readonly #owner: StreamOwner;
  readonly #output = new ByteQueue();
  readonly #inputEnd = new AbortController();
  #refusal: Error | undefined;
  #requestBytes = 0;
  #isClosed = false;
  #isPaused = false;
  /** Whether `drain` will be called: at the end of the turn, or by the socket. */
  #isDrainDue = false;
  #wake: (() => void) | undefined;

  constructor(socket: Socket, owner: StreamOwner) {
    this.socket = socket;
    this.#owner = owner;
    owner.held.add(this);
  }

  /** Aborted when the client has ended its side of the connection, or the connection is closed. */
  get signal(): AbortSignal {
    return this.#inputEnd.signal;
  }

  /** Waits until `input` has grown. Rejects with ClientGone. */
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

  /** Makes `more` reject with `error`. The task can still write. */
  refuse(error: Error): void {
    this.#refusal = error;
    this.#wake?.();
  }

  /** Queues bytes, which leave at the end of the turn. Throws ClientGone. */
  write(bytes: Bytes): void {
    if (this.#isClosed) throw new ClientGone();
    this.#output.push(bytes);
    if (!this.#isDrainDue) this.#owner.clock.soon(() => this.drain());
    this.#isDrainDue = true;
    this.#count();
  }

  /** Waits until at most `bytesMax` bytes are unsent. Rejects with ClientGone. */
  async sent(bytesMax: number): Promise<void> {
    if (this.#output.length > bytesMax) this.drain();
    while (this.#output.length > bytesMax) {
      const goal = Math.max(bytesMax, this.#output.length - progressBytesMin);
      const deadlineMs = this.#owner.clock.monotonicMs() + sendMsMax;
      while (this.#output.length > goal) await this.#wait(deadlineMs);
    }
  }

  /** Sets how many bytes the present request holds outside of this stream. Throws ClientGone. */
  hold(bytes: number): void {
    this.#requestBytes = bytes;
    this.#count();
    if (this.#isClosed) throw new ClientGone();
  }

  /** Ends this side, and discards input until the connection is closed. Then rejects with ClientGone. */
  async finish(): Promise<never> {
    await this.sent(0);
    this.socket.shutdown();
    this.socket.resume?.();
    const deadlineMs = this.#owner.clock.monotonicMs() + lingerMsMax;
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

  data(bytes: Bytes): void {
    this.input.push(bytes);
    if (this.input.length >= bufferedBytesMax) {
      this.#isPaused = true;
      this.socket.pause?.();
    }
    this.#count();
    this.#wake?.();
  }

  drain(): void {
    if (this.#output.length > 0) {
      const count = this.socket.write(this.#output.view);
      if (count < 0) return this.terminate();
      this.#output.take(count);
      this.#count();
      this.#wake?.();
    }
    this.#isDrainDue = this.#output.length > 0;
  }

  ended(): void {
    this.#inputEnd.abort();
    this.#wake?.();
  }

  closed(): void {
    if (!this.#isClosed) this.#close(undefined);
  }

  #close(problem: string | undefined): void {
    this.#isClosed = true;
    this.input.take();
    this.#output.take();
    this.#owner.held.delete(this);
    this.#count();
    this.ended();
    this.#owner.gone(this, problem);
  }

  async #wait(deadlineMs: number): Promise<void> {
    this.#count();
    [this.deadlineMs, this.waitsSinceMs] = [deadlineMs, this.#owner.clock.monotonicMs()];
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#wake = resolve;
    if (!this.#isClosed) await promise;
    this.deadlineMs = this.waitsSinceMs = Number.POSITIVE_INFINITY;
    if (this.#isClosed) throw new ClientGone();
  }

  #count(): void {
    const before = this.heldBytes;
    this.heldBytes = this.#isClosed ? 0 : this.input.heldBytes + this.#output.heldBytes + this.#requestBytes;
    if (this.heldBytes !== before) this.#owner.held.changed(this.heldBytes - before);
  }
}
