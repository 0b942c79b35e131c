/** The server side of HTTP/2, by node:http2, on a connection that the caller has accepted and reads itself. */
import { constants, performServerHandshake, type ServerHttp2Stream } from "node:http2";
import { Duplex } from "node:stream";
import type { Bytes } from "../../lib/bytes.ts";

export type HeaderBlock = Readonly<Record<string, string | string[] | number | undefined>>;

/** One request and its response. All methods do nothing once the stream is closed. */
export interface Http2Stream {
  /** With `isAll`, the response has no body and no trailers. */
  respond(headers: HeaderBlock, isAll: boolean): void;
  /** The stream keeps `bytes` until it calls `StreamHandler.sent`. */
  write(bytes: Bytes): void;
  /** Ends the response, after the last bytes if there are any. */
  end(bytes: Bytes | undefined, trailers: HeaderBlock): void;
  /** While a stream is paused, its client can send only as much as its window allows. */
  pause(): void;
  resume(): void;
}

export interface StreamHandler {
  data(bytes: Bytes): void;
  /** The request is complete. */
  ended(): void;
  /** So many written bytes have passed the flow control. */
  sent(bytes: number): void;
  /** Called last, however the stream has ended. */
  closed(): void;
}

export interface Http2Owner {
  /** Takes bytes for the connection. */
  write(bytes: Bytes): void;
  /** The client has sent its preface and settings. */
  greeted(): void;
  opened(stream: Http2Stream, headers: HeaderBlock): StreamHandler;
  /** The client has broken the protocol, or has ended the session. The owner closes the connection. */
  ended(problem: string | undefined): void;
}

export interface Http2Session {
  receive(bytes: Bytes): void;
  /** Tells the client to open no more streams. */
  goAway(): void;
  destroy(): void;
}

/** With a larger window for the connection than for a stream, Bun can stall a large upload for ever. */
const windowBytes = 1024 * 1024;
/** Clients cancel calls at will, and each has its own deadline. The owner limits the work by the bytes that it feeds. */
const unlimited = 1_000_000_000;
/**
 * gRPC for Go ends a connection with a GOAWAY that has this text. The frame names one of the client's own streams, which
 * node:http2 reports as a protocol error.
 */
const goodbyeOfGo = Buffer.from("client transport shutdown");

export function serveHttp2(owner: Http2Owner, streamsMax: number): Http2Session {
  const link = new Duplex({
    read() {},
    write(bytes: Bytes, _, done) {
      owner.write(bytes);
      done();
    },
  });
  const options = {
    settings: { initialWindowSize: windowBytes, maxConcurrentStreams: streamsMax, maxHeaderListSize: 16_384 },
    // In MB. The owner counts memory itself, and at its default the session fails with a few large messages.
    maxSessionMemory: 4096,
    streamResetBurst: unlimited,
    streamResetRate: unlimited,
  };
  const session = performServerHandshake(link, options);
  let problem: string | undefined;
  let saidGoodbye = false;
  session.setLocalWindowSize(windowBytes);
  session.once("remoteSettings", () => owner.greeted());
  session.on("stream", (raw, headers) => {
    const stream = new NodeStream(raw);
    stream.connect(owner.opened(stream, headers));
  });
  session.on("error", (error) => {
    problem = error.message;
  });
  session.on("close", () => owner.ended(saidGoodbye ? undefined : problem));
  link.on("error", ignore);
  return {
    receive: (bytes) => {
      saidGoodbye = goodbyeOfGo.equals(bytes.subarray(-goodbyeOfGo.length));
      link.push(bytes);
    },
    goAway: () => void (session.destroyed || session.goaway(constants.NGHTTP2_NO_ERROR)),
    destroy: () => {
      session.destroy();
      link.destroy();
    },
  };
}

function ignore(): void {}

class NodeStream implements Http2Stream {
  readonly #raw: ServerHttp2Stream;
  #handler: StreamHandler | undefined;

  constructor(raw: ServerHttp2Stream) {
    this.#raw = raw;
    raw.on("error", ignore);
  }

  connect(handler: StreamHandler): void {
    this.#handler = handler;
    this.#raw.on("data", (bytes: Bytes) => handler.data(bytes));
    this.#raw.on("end", () => this.#isOpen && handler.ended());
    this.#raw.on("close", () => handler.closed());
  }

  /** Bun throws when a closed stream is used. */
  get #isOpen(): boolean {
    return !this.#raw.destroyed && !this.#raw.closed;
  }

  respond(headers: HeaderBlock, isAll: boolean): void {
    if (!this.#isOpen) return;
    this.#raw.respond(headers, { endStream: isAll, waitForTrailers: !isAll, sendDate: false } as object);
    if (isAll) this.#stopRequest();
  }

  write(bytes: Bytes): void {
    if (this.#isOpen) this.#raw.write(bytes, () => this.#handler?.sent(bytes.length));
  }

  end(bytes: Bytes | undefined, trailers: HeaderBlock): void {
    if (!this.#isOpen) return;
    this.#raw.once("wantTrailers", () => {
      if (!this.#isOpen) return;
      this.#raw.sendTrailers(trailers);
      this.#stopRequest();
    });
    this.#raw.end(bytes);
  }

  pause(): void {
    this.#raw.pause();
  }

  resume(): void {
    this.#raw.resume();
  }

  /** After a complete response, a client that still sends would keep the stream open (RFC 9113, section 8.1). */
  #stopRequest(): void {
    if (this.#raw.readableEnded) return;
    this.#raw.resume();
    setImmediate(
      () => this.#isOpen && !this.#raw.readableEnded && this.#raw.close(constants.NGHTTP2_NO_ERROR),
    );
  }
}
