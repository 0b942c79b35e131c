import type { Socket as RawSocket } from "node:net";
import { formatAddress, isIp, withoutFinalDot } from "../../address/address.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { chainFaultOf } from "../crypto/deno-chain.ts";
import { hostErrorOf, presentedFrom } from "../crypto/presented-chain.ts";
import type { HandshakeFailure, TlsContext } from "../crypto/tls.ts";
import { handshakeFailureOf } from "../crypto/tls-problems.ts";
import { whyClosed } from "../error-code.ts";
import { nodeTls } from "../node-modules.ts";
import { keepAliveMs, type Socket, type SocketHandler } from "./net.ts";

/**
 * The maximum bytes in a socket's Node.js write buffer; `write` accepts no more. Node.js itself buffers without limit, so
 * the caller would get no backpressure from a slow reader.
 */
const waitingBytesMax = 256 * 1024;

/** One TCP connection on Node.js, which follows the rules of `Socket` in net.ts. */
export class NodeSocket implements Socket {
  readonly remote: string;
  readonly #tcp: RawSocket;
  /** The socket to read and write: `#tcp` at first, and after `startTls` the TLS socket that wraps it. */
  #raw: RawSocket;
  #handler: SocketHandler | undefined;
  /** True after a partial `write`, until the handler's `drain` callback is called. */
  #owesDrain = false;

  constructor(raw: RawSocket) {
    this.#tcp = raw;
    this.#raw = raw;
    raw.setNoDelay(true);
    raw.setKeepAlive(true, keepAliveMs);
    const { remoteAddress: host, remotePort: port = 0 } = raw;
    this.remote = host === undefined ? "a peer that is gone" : formatAddress({ host, port });
  }

  opened(accept: (socket: Socket) => SocketHandler): void {
    const handler = accept(this);
    const raw = this.#raw; // `accept` may have started TLS.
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

  /**
   * Upgrades the connection to TLS. Call it only inside the `accept` callback of `opened`, because `opened` attaches its
   * event listeners right after that callback returns. If you upgrade later, the listeners stay on the plain TCP socket.
   */
  startTls(context: TlsContext, host: string, done: (failure?: HandshakeFailure) => void): void {
    const { secureContext, insecureSkipVerify } = context;
    const names = { host, ...(!isIp(host) && { servername: withoutFinalDot(host) }) };
    const raw = nodeTls().connect({
      socket: this.#tcp,
      ...names,
      secureContext,
      checkServerIdentity: (_, peer) => hostErrorOf(peer, host),
      rejectUnauthorized: !insecureSkipVerify,
    });
    const failed = (error: Error) => done(handshakeFailureOf(error, host));
    raw.once("error", failed);
    const succeeded = (): void => {
      raw.off("error", failed);
      done();
    };
    const verifyChain = async (): Promise<void> => {
      // No byte of the server may reach the handler before the verdict.
      raw.pause();
      const code = await chainFaultOf(presentedFrom(raw.getPeerCertificate(true)), context);
      if (code !== undefined) throw Object.assign(new Error(code), { code });
      raw.resume();
    };
    raw.once("secureConnect", () => {
      if (insecureSkipVerify || !("Deno" in globalThis)) return succeeded();
      verifyChain().then(
        () => raw.destroyed || succeeded(),
        (error: Error) => raw.destroy(error),
      );
    });
    this.#raw = raw;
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
    // Prefer a TCP reset, which discards unsent bytes. Node.js cannot reset after `shutdown`, or with TLS.
    if (this.#raw === this.#tcp && this.#raw.writable) this.#raw.resetAndDestroy();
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
