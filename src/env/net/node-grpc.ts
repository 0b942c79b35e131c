import type { ClientHttp2Session, ClientHttp2Stream, IncomingHttpHeaders } from "node:http2";
import type { Socket as NodeSocket } from "node:net";
import { type Address, formatAddress, isIp, withoutFinalDot } from "../../address/address.ts";
import { type Bytes, concatBytes, emptyBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import type { Clock } from "../clock.ts";
import type { TlsContext } from "../crypto/tls.ts";
import { handshakeFailureOf } from "../crypto/tls-problems.ts";
import { nodeHttp2, nodeTls } from "../node-modules.ts";
import type { GrpcChannel, GrpcDialer, GrpcEnd, GrpcExchange, GrpcHandler, GrpcMetadata } from "./grpc.ts";
import { HostNames } from "./host-names.ts";
import { keepAliveMs } from "./net.ts";
import { nodeAttempts, TcpDial } from "./tcp-dial.ts";

/** The HTTP/2 flow control window: enough for 100 MB a second between sites that are 40 ms apart. */
const windowBytes = 4 * 1024 * 1024;
/** Each message has a flag for compression and a length before it. */
const prefixBytes = 5;
/** The largest message that Go's gRPC server sends. A greater length means that the peer does not speak gRPC. */
const messageBytesMax = 2 ** 31;
const refusedStream = 7;
/** A client has 2^30 stream ids. The rest is for the calls that begin while their owner changes to a new connection. */
const callsPerConnection = 2 ** 30 - 2 ** 20;

/** gRPC through node:http2. */
export class NodeGrpc implements GrpcDialer {
  readonly #clock: Clock;
  readonly #names: HostNames;
  readonly #callsMax: number;

  constructor(clock: Clock, callsMax = callsPerConnection) {
    this.#callsMax = callsMax;
    this.#clock = clock;
    this.#names = new HostNames(clock);
  }

  connect(address: Address, tls: TlsContext | undefined, lost: () => void): GrpcChannel {
    const channel = new Channel(this.#clock, address, tls, lost, this.#callsMax);
    const attempt = nodeAttempts((socket) => channel.connected(socket));
    const runtime = { clock: this.#clock, names: this.#names, attempt };
    const unused = (): never => {
      throw new Error("the channel takes the socket");
    };
    channel.dial = new TcpDial(runtime, address.host, address.port, unused, (why) =>
      channel.fail(why),
    ).start();
    return channel;
  }
}

class Channel implements GrpcChannel {
  dial: { cancel(): void } | undefined;
  readonly #clock: Clock;
  readonly #address: Address;
  readonly #tls: TlsContext | undefined;
  readonly #calls = new Set<Exchange>();
  #lost: (() => void) | undefined;
  #socket: NodeSocket | undefined;
  #session: ClientHttp2Session | undefined;
  /** Why no more calls begin. */
  #problem: string | undefined;
  #hasSettings = false;
  #callsLeft: number;

  constructor(
    clock: Clock,
    address: Address,
    tls: TlsContext | undefined,
    lost: () => void,
    callsMax: number,
  ) {
    this.#callsLeft = callsMax;
    this.#clock = clock;
    this.#address = address;
    this.#tls = tls;
    this.#lost = lost;
  }

  call(path: string, metadata: GrpcMetadata, request: Bytes, handler: GrpcHandler): GrpcExchange {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const exchange = new Exchange({ ...headers, ...metadata }, request, handler, this.#calls);
    const text = this.#problem;
    if (text !== undefined) this.#clock.soon(() => exchange.end({ kind: "unsent", text }));
    else if (this.#hasSettings) this.#send(exchange);
    if (--this.#callsLeft === 0) this.#clock.soon(() => this.#tellLost());
    return exchange;
  }

  close(): void {
    this.#lost = undefined;
    this.#problem ??= "the connection was closed";
    this.dial?.cancel();
    this.#clock.soon(() => this.fail(this.#problem!));
  }

  connected(socket: NodeSocket): void {
    this.#socket = socket;
    socket.setNoDelay(true).setKeepAlive(true, keepAliveMs);
    socket.on("error", (error) => this.fail(messageOf(error)));
    if (this.#tls === undefined) return this.#speak(socket);
    const { host } = this.#address;
    const secured = nodeTls().connect({
      ...this.#tls.options,
      socket,
      host,
      ...(!isIp(host) && { servername: withoutFinalDot(host) }),
      rejectUnauthorized: !this.#tls.insecureSkipVerify,
      ALPNProtocols: ["h2"],
    });
    this.#socket = secured;
    secured.on("error", (error) => {
      if (this.#session !== undefined) return this.#broke(error);
      const { text, isRefusal } = handshakeFailureOf(error, host);
      this.fail(text, isRefusal);
    });
    secured.once("secureConnect", () => this.#speak(secured));
  }

  fail(text: string, isTlsRefusal = false): void {
    this.#retire(text);
    for (const call of this.#calls) call.end({ kind: call.isSent ? "broken" : "unsent", text, isTlsRefusal });
    this.#session?.destroy();
    this.#socket?.destroy();
  }

  #speak(socket: NodeSocket): void {
    const url = `${this.#tls === undefined ? "http" : "https"}://${formatAddress(this.#address)}`;
    const settings = { initialWindowSize: windowBytes };
    const session = nodeHttp2().connect(url, { createConnection: () => socket, settings });
    this.#session = session;
    session.on("error", (error) => this.#broke(error));
    session.on("close", () => this.fail(this.#why(undefined)));
    // The socket may stay half open. Answers that have arrived come first.
    socket.on("end", () => this.#clock.soon(() => this.fail(this.#why(undefined))));
    session.on("goaway", () => this.#retire("it is stopping"));
    // With TLS 1.3, only the first answer shows that the server has accepted our certificate.
    session.once("remoteSettings", () => {
      if (this.#problem !== undefined) return;
      this.#hasSettings = true;
      session.setLocalWindowSize(windowBytes);
      for (const call of this.#calls) this.#send(call);
    });
  }

  #send(exchange: Exchange): void {
    try {
      exchange.send(this.#session!);
    } catch (error) {
      this.#clock.soon(() => this.fail(messageOf(error)));
    }
  }

  /** With TLS 1.3, the alert about our certificate comes after the handshake. */
  #broke(error: unknown): void {
    this.fail(this.#why(error), !this.#hasSettings && /(TLS|SSL)V\d+_ALERT_/i.test(messageOf(error)));
  }

  #why(error: unknown): string {
    const what = error === undefined ? "it closed the connection" : messageOf(error).trim();
    if (this.#hasSettings) return what;
    const check =
      this.#tls === undefined
        ? "that this is a port for clients without TLS"
        : "that this is a port for clients, and that it accepts the certificate";
    return `${what}; check ${check}`;
  }

  #retire(text: string): void {
    this.#problem ??= text;
    this.#tellLost();
  }

  #tellLost(): void {
    const lost = this.#lost;
    this.#lost = undefined;
    lost?.();
  }
}

class Exchange implements GrpcExchange {
  receivedBytes = 0;
  readonly #headers: GrpcMetadata;
  readonly #open: Set<Exchange>;
  #request: Bytes;
  #handler: GrpcHandler | undefined;
  #stream: ClientHttp2Stream | undefined;
  #status: GrpcEnd | undefined;
  /** The beginning of a prefix. */
  #rest = emptyBytes;
  /** A message that arrives in pieces, and how much of it is there. */
  #message: Bytes | undefined;
  #filled = 0;

  constructor(headers: GrpcMetadata, request: Bytes, handler: GrpcHandler, open: Set<Exchange>) {
    this.#headers = headers;
    this.#request = request;
    this.#handler = handler;
    this.#open = open;
    open.add(this);
  }

  get isSent(): boolean {
    return this.#stream !== undefined;
  }

  send(session: ClientHttp2Session): void {
    const stream = session.request(this.#headers);
    this.#stream = stream;
    let text = "it ended the call without a status";
    const onHeaders = (headers: IncomingHttpHeaders): void => {
      this.#status ??= statusOf(headers);
      if (this.#status !== undefined || String(headers["content-type"]).startsWith("application/grpc"))
        return;
      this.end({
        kind: "broken",
        text: `it answers with the HTTP status ${headers[":status"]}, not with gRPC`,
      });
    };
    stream.on("response", onHeaders).on("trailers", onHeaders);
    stream.on("data", (bytes: Bytes) => this.#take(bytes));
    stream.on("error", (error) => {
      text = messageOf(error);
    });
    stream.on("end", () => this.#status && this.end(this.#status));
    stream.on("close", () =>
      this.end(this.#status ?? { kind: stream.rstCode === refusedStream ? "unsent" : "broken", text }),
    );
    const framed = Buffer.allocUnsafe(prefixBytes + this.#request.length);
    framed.writeUInt32BE(this.#request.length, framed.writeUInt8(0));
    framed.set(this.#request, prefixBytes);
    this.#request = emptyBytes;
    stream.end(framed);
  }

  pause(): void {
    this.#stream?.pause();
  }

  resume(): void {
    this.#stream?.resume();
  }

  cancel(): void {
    if (!this.#open.delete(this)) return;
    this.#handler = undefined;
    this.#stream?.close(nodeHttp2().constants.NGHTTP2_CANCEL);
    this.resume();
  }

  end(end: GrpcEnd): void {
    const handler = this.#handler;
    if (end.kind !== "status") this.cancel();
    this.#open.delete(this);
    this.#handler = undefined;
    handler?.ended(end);
  }

  #take(chunk: Bytes): void {
    this.receivedBytes += chunk.length;
    let bytes = this.#rest.length === 0 ? chunk : concatBytes([this.#rest, chunk]);
    while (this.#handler !== undefined && (this.#message !== undefined || bytes.length >= prefixBytes)) {
      if (this.#message === undefined) {
        const length = bytes[1]! * 2 ** 24 + ((bytes[2]! << 16) | (bytes[3]! << 8) | bytes[4]!);
        if (bytes[0] !== 0 || length >= messageBytesMax)
          return this.end({ kind: "broken", text: "it sends a message that is compressed, or too large" });
        if (length > (this.#handler.messageBytesMax ?? length))
          return this.end({ kind: "oversized", text: `it sends a message of ${length} bytes` });
        this.#message = new Uint8Array(length);
        this.#filled = 0;
        bytes = bytes.subarray(prefixBytes);
      }
      const message = this.#message;
      const part = bytes.subarray(0, message.length - this.#filled);
      message.set(part, this.#filled);
      this.#filled += part.length;
      bytes = bytes.subarray(part.length);
      if (this.#filled < message.length) break;
      this.#message = undefined;
      this.#handler.message(message);
    }
    this.#rest = this.#handler === undefined ? emptyBytes : bytes;
  }
}

function statusOf(headers: IncomingHttpHeaders): GrpcEnd | undefined {
  const [code, text = ""] = [headers["grpc-status"], headers["grpc-message"]?.toString()];
  if (code === undefined) return undefined;
  try {
    return { kind: "status", code: Number(code), text: decodeURIComponent(text) };
  } catch {
    return { kind: "status", code: Number(code), text };
  }
}
