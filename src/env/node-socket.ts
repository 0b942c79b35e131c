import type { Socket as RawSocket } from "node:net";
import { formatAddress } from "../lib/address.ts";
import type { Bytes } from "../lib/bytes.ts";
import { whyClosed } from "./error-code.ts";
import { keepAliveMs, type Socket, type SocketHandler } from "./net.ts";

/**
 * The largest number of bytes that wait inside Node.js for the operating system. Node.js would take any amount, and the
 * owner of the socket could not see that the other side has stopped reading.
 */
const waitingBytesMax = 256 * 1024;

/** One TCP connection on Node.js, which follows the rules of `Socket` in net.ts. */
export class NodeSocket implements Socket {
  readonly remote: string;
  readonly #raw: RawSocket;
  #handler: SocketHandler | undefined;
  /** Whether `write` has refused bytes, so that the handler waits for `drain`. */
  #owesDrain = false;

  constructor(raw: RawSocket) {
    this.#raw = raw;
    raw.setNoDelay(true);
    raw.setKeepAlive(true, keepAliveMs);
    const { remoteAddress: host, remotePort: port = 0 } = raw;
    this.remote = host === undefined ? "a peer that is gone" : formatAddress({ host, port });
  }

  opened(accept: (socket: Socket) => SocketHandler): void {
    const raw = this.#raw;
    const handler = accept(this);
    this.#handler = handler;
    let failure: Error | undefined;
    raw.on("data", (chunk: Buffer) => {
      // The handler gets a plain Uint8Array, as on Bun. `slice` of a Buffer would not copy.
      if (!raw.destroyed) handler.data(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    });
    raw.on("end", () => {
      if (raw.writable) handler.ended();
    });
    raw.on("error", (error) => {
      failure ??= error;
    });
    raw.on("close", () => handler.closed(whyClosed(failure)));
  }

  write(bytes: Bytes, from = 0, to = bytes.length): number {
    if (!this.#raw.writable) return -1;
    const count = Math.min(to - from, waitingBytesMax - this.#raw.writableLength);
    if (count < to - from) this.#owesDrain = true;
    // Node.js keeps a reference until it has sent the bytes, and the caller uses its memory again. So Node.js gets a copy.
    if (count > 0) this.#raw.write(Buffer.from(bytes.subarray(from, from + count)), this.#written);
    return count;
  }

  shutdown(): void {
    this.#raw.end();
  }

  terminate(): void {
    // A reset drops the bytes that the system has not sent yet. Node.js cannot reset a connection after `shutdown`.
    if (this.#raw.writable) this.#raw.resetAndDestroy();
    else this.#raw.destroy();
  }

  pause(): void {
    this.#raw.pause();
  }

  resume(): void {
    this.#raw.resume();
  }

  readonly #written = (): void => {
    if (!this.#owesDrain || !this.#raw.writable) return;
    this.#owesDrain = false;
    this.#handler?.drain();
  };
}
