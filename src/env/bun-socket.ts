import type { SocketHandler as RawHandler, Socket as RawSocket } from "bun";
import type { Bytes } from "../lib/bytes.ts";
import { whyClosed } from "./error-code.ts";
import { keepAliveMs, type Socket, type SocketHandler } from "./net.ts";

/** The callbacks for Bun's native sockets. Each passes its event to the BunSocket of the connection. */
export const events: RawHandler<BunSocket> = {
  binaryType: "uint8array",
  data: (raw, bytes) => raw.data?.onData(bytes),
  drain: (raw) => raw.data?.onDrain(),
  end: (raw) => raw.data?.onEnd(),
  close: (raw, error) => raw.data?.onClose(error),
};

/** One TCP connection, which follows the rules of `Socket` in net.ts. */
export class BunSocket implements Socket {
  readonly remote: string;
  readonly #raw: RawSocket<BunSocket>;
  #handler: SocketHandler | undefined;
  /** Whether `terminate` was called. After that the handler gets only `closed`. */
  #isTerminated = false;
  /**
   * True during a call into the native socket (`#raw`). If the connection closes during that call, the `closed` callback is
   * deferred to a later turn of the event loop, to avoid reentrancy.
   */
  #isInside = false;
  /** Whether a write has failed because the connection is broken. */
  #isLost = false;

  constructor(raw: RawSocket<BunSocket>) {
    this.#raw = raw;
    raw.data = this;
    raw.setKeepAlive(true, keepAliveMs);
    // `remoteAddress` is undefined when the other side has already reset the connection. Bun's types do not say so.
    const host: string | undefined = raw.remoteAddress;
    if (host === undefined) this.remote = "a peer that is gone";
    else this.remote = host.includes(":") ? `[${host}]:${raw.remotePort}` : `${host}:${raw.remotePort}`;
  }

  opened(accept: (socket: Socket) => SocketHandler): void {
    this.#handler = accept(this);
  }

  write(bytes: Bytes, from = 0, to = bytes.length): number {
    if (this.#isTerminated) return -1;
    this.#isInside = true;
    const count = this.#raw.write(bytes, from, to - from);
    this.#isInside = false;
    // A failed write means that the connection is broken. Resume the socket, because Bun fires no close event while a socket
    // is paused.
    if (count < 0 && !this.#isLost) {
      this.#isLost = true;
      this.#raw.resume();
    }
    return count;
  }

  shutdown(): void {
    if (this.#isTerminated) return;
    this.#isInside = true;
    this.#raw.shutdown();
    this.#isInside = false;
  }

  terminate(): void {
    if (this.#isTerminated) return;
    this.#isTerminated = true;
    this.#isInside = true;
    this.#raw.terminate();
    this.#isInside = false;
  }

  pause(): void {
    if (!this.#isTerminated && !this.#isLost) this.#raw.pause();
  }

  resume(): void {
    if (!this.#isTerminated) this.#raw.resume();
  }

  onData(bytes: Bytes): void {
    if (!this.#isTerminated) this.#handler?.data(bytes);
  }

  onDrain(): void {
    if (!this.#isTerminated) this.#handler?.drain();
  }

  onEnd(): void {
    if (!this.#isTerminated) this.#handler?.ended();
  }

  onClose(error: Error | undefined): void {
    // Defer the `closed` callback if Bun fires this event from inside a call to `#raw`, or before the handler is set.
    if (this.#isInside || this.#handler === undefined) setImmediate(() => this.#closed(error));
    else this.#closed(error);
  }

  #closed(error: Error | undefined): void {
    const handler = this.#handler;
    this.#handler = undefined;
    handler?.closed(whyClosed(error));
  }
}
