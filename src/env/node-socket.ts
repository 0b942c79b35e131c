import type { Socket as RawSocket } from "node:net";
import { formatAddress } from "../lib/address.ts";
import type { Bytes } from "../lib/bytes.ts";
import { whyClosed } from "./error-code.ts";
import { keepAliveMs, type Socket, type SocketHandler } from "./net.ts";

/**
 * The maximum bytes in a socket's Node.js write buffer; `write` accepts no more. Node.js itself buffers without limit, so
 * the caller would get no backpressure from a slow reader.
 */
const waitingBytesMax = 256 * 1024;

/** One TCP connection on Node.js, which follows the rules of `Socket` in net.ts. */
export class NodeSocket implements Socket {
  readonly remote: string;
  readonly #raw: RawSocket;
  #handler: SocketHandler | undefined;
  /** True after a partial `write`, until the handler's `drain` callback is called. */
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
      // Pass a plain Uint8Array, as on Bun. Handlers may expect `slice` to copy, but a Buffer's `slice` returns a view.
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
    // Copy the bytes: Node.js holds on to them until they are sent, but the caller may reuse its buffer at once.
    if (count > 0) this.#raw.write(Buffer.from(bytes.subarray(from, from + count)), this.#written);
    return count;
  }

  shutdown(): void {
    this.#raw.end();
  }

  terminate(): void {
    // Prefer a TCP reset, which discards unsent bytes. After `shutdown`, Node.js cannot reset, so just destroy the socket.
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
