import type { Clock } from "../../../env/clock.ts";
import type { Socket } from "../../../env/net/net.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import { ByteQueue } from "../../http1/byte-queue.ts";
import { type ConnectionUse, useRanks } from "../../http1/connection-table.ts";
import type { Exchange } from "../../http1/exchange.ts";
import { bodyTooLarge } from "../../http1/http-error.ts";
import {
  bufferedBytesMax,
  lingerMsMax,
  outageMsMax,
  progressBytesMin,
  receiveMsMax,
  sendMsMax,
} from "../../http1/http-limits.ts";
import type { Responder } from "../../http1/http-listener.ts";
import { type HttpRequestHead, http2HeadOf } from "../../http1/request-head.ts";
import { ClientGone } from "../../http1/socket-stream.ts";
import { errorCode } from "../../http2/frames.ts";
import type { RequestHeaders } from "../../http2/header-fields.ts";
import { encodeHeaders } from "../../http2/hpack.ts";
import type { Http2Stream, StreamHandler } from "../../http2/stream.ts";
import { responseBlockOf } from "./response-block.ts";

export interface ExchangeOwner {
  readonly client: Socket;
  readonly clock: Clock;
  readonly streamMemory: Reservation;
  /** Changes what one exchange needs the connection for. Returns an error text if the port has no capacity for that. */
  changeUse(before: ConnectionUse, use: ConnectionUse): string | undefined;
  /** Runs `write`, which writes a whole response. If no other stream could share the system call, sends that at once. */
  sendWhole(write: () => void): void;
  bug(error: unknown): void;
}

/** About how many bytes of memory an exchange takes besides its headers and its body. */
const exchangeBytes = 4096;
const continueBlock = encodeHeaders({ ":status": 100 });

/**
 * A request on HTTP/2 that is not gRPC. It has the limits of HTTP/1.1 on size and time, and exceeding them ends only its
 * stream. Its memory counts for the connection, which the ledger closes as a whole.
 */
export class Http2Exchange implements Exchange, StreamHandler {
  readonly socket: Socket;
  readonly memory: Reservation;
  status: number | undefined = undefined;
  requestBytes = 0;
  responseBytes = 0;
  readonly #owner: ExchangeOwner;
  readonly #stream: Http2Stream;
  readonly #headers: RequestHeaders;
  readonly #fixedBytes: number;
  /** `#fixedBytes` and the unsent bytes. */
  readonly #streamMemory: Reservation;
  /** Undefined once nobody wants more of the body. */
  #body: ByteQueue | undefined = new ByteQueue();
  #cleanups: DisposableStack | undefined = undefined;
  #abort: AbortController | undefined = undefined;
  #use: ConnectionUse = "idle";
  #isAnswered = false;
  #wake: (() => void) | undefined = undefined;
  /** While the exchange waits for the client: within how many ms it must move `progressBytesMin` bytes. */
  #patienceMs = Number.POSITIVE_INFINITY;
  #movedBytes = 0;
  #movedAtMs: number | undefined = undefined;
  #lingersSinceMs: number | undefined = undefined;

  constructor(owner: ExchangeOwner, stream: Http2Stream, headers: RequestHeaders, headerBytes: number) {
    this.socket = owner.client;
    this.#owner = owner;
    this.#stream = stream;
    this.#headers = headers;
    this.#fixedBytes = exchangeBytes + headerBytes;
    this.#streamMemory = owner.streamMemory.reserve(this.#fixedBytes);
    this.memory = this.#streamMemory.reserve();
    stream.pause();
  }

  /** Answers the request. Never rejects. */
  async run(responseOf: Responder): Promise<void> {
    const stream = this.#stream;
    try {
      const response = await responseOf(this);
      this.#body = undefined;
      this.hold(0);
      // Discard the rest of the request, because curl 7 drops a response that a reset follows at once.
      stream.lingers = true;
      stream.resume();
      const body = typeof response.body === "string" ? toUtf8(response.body) : response.body;
      const length = typeof body === "function" ? undefined : body.length;
      const block = responseBlockOf(response, length, this.#owner.clock.wallMs());
      this.status = response.status;
      if (this.#headers.get(":method") === "HEAD") return stream.end(block);
      if (typeof body !== "function")
        return this.#owner.sendWhole(() => {
          stream.respond(block);
          this.#queue(body);
          stream.end();
          this.#isAnswered = true;
        });
      stream.respond(block);
      await body((bytes) => this.#write(bytes));
      this.hold(0);
      stream.end();
    } catch (error) {
      if (!(error instanceof ClientGone)) this.#owner.bug(error);
      stream.reset(errorCode.internal);
    } finally {
      this.#expect(this.#sendMsMax);
      this.#isAnswered = true;
      if (stream.isClosed) this.#cleanUp();
    }
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#stream.isClosed) this.#abort.abort();
    return this.#abort.signal;
  }

  async readHead(): Promise<HttpRequestHead> {
    return http2HeadOf(this.#headers);
  }

  async readBody(bytesMax: number): Promise<Bytes> {
    const [stream, body] = [this.#stream, this.#body!];
    if (Number(this.#headers.get("content-length")) > bytesMax) throw bodyTooLarge(bytesMax);
    if (!stream.hasWholeRequest) {
      if (this.#expectsContinue) stream.respond(continueBlock);
      stream.resume();
      this.#expect(receiveMsMax);
      while (!stream.hasWholeRequest && !stream.isClosed && body.length <= bytesMax) await this.#change();
      this.#expect(Number.POSITIVE_INFINITY);
      stream.pause();
    }
    if (stream.isClosed) throw new ClientGone();
    if (body.length > bytesMax) throw bodyTooLarge(bytesMax);
    this.#body = undefined;
    this.requestBytes = body.length;
    return body.length === 0 ? emptyBytes : body.view;
  }

  use(use: ConnectionUse): string | undefined {
    if (useRanks[use] <= useRanks[this.#use] || this.#stream.isClosed) return undefined;
    const problem = this.#owner.changeUse(this.#use, use);
    if (problem === undefined) this.#use = use;
    return problem;
  }

  defer(cleanup: () => void): void {
    this.#cleanups ??= new DisposableStack();
    this.#cleanups.defer(cleanup);
  }

  hold(bytes: number): void {
    this.memory.resize(bytes);
    if (this.#stream.isClosed) throw new ClientGone();
  }

  /** Resets the stream if its client has sent or read too slowly. Call this every second. */
  checkProgress(nowMs: number): void {
    if (this.#stream.hasWholeResponse) {
      this.#lingersSinceMs ??= nowMs;
      if (nowMs - this.#lingersSinceMs >= lingerMsMax) this.#stream.reset(errorCode.none);
    } else if (this.#movedAtMs === undefined || this.#movedBytes >= progressBytesMin) {
      this.#movedAtMs = nowMs;
      this.#movedBytes = 0;
    } else if (nowMs - this.#movedAtMs >= this.#patienceMs) this.#stream.reset(errorCode.cancel);
  }

  data(bytes: Bytes): void {
    if (this.#body === undefined) return;
    this.#body.push(bytes);
    this.#movedBytes += bytes.length;
    this.memory.resize(this.#body.heldBytes);
    this.#wake?.();
  }

  ended(): void {
    this.#wake?.();
  }

  sent(bytes: number): void {
    this.#movedBytes += bytes;
    this.#streamMemory.resize(this.#fixedBytes + this.#stream.unsentBytes);
    this.#wake?.();
  }

  closed(): void {
    this.#streamMemory.release();
    this.#owner.changeUse(this.#use, "idle");
    if (this.#isAnswered) return this.#cleanUp();
    this.#abort?.abort();
    this.#wake?.();
  }

  get #expectsContinue(): boolean {
    return this.#headers.get("expect")?.toLowerCase() === "100-continue";
  }

  get #sendMsMax(): number {
    return this.#use === "stream" ? outageMsMax : sendMsMax;
  }

  #expect(patienceMs: number): void {
    this.#patienceMs = patienceMs;
    this.#movedAtMs = undefined;
  }

  /** Resolves when the stream has received or sent something, or is closed. */
  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #queue(bytes: Bytes): void {
    this.responseBytes += bytes.length;
    this.#stream.beginFrame();
    this.#stream.write(bytes);
    this.#streamMemory.resize(this.#fixedBytes + this.#stream.unsentBytes);
  }

  async #write(bytes: Bytes): Promise<void> {
    this.#queue(bytes);
    this.#expect(this.#sendMsMax);
    // Waiting for each response to leave would limit a watch to one revision in each event loop iteration.
    while (this.#stream.unsentBytes > bufferedBytesMax) await this.#change();
    this.#expect(Number.POSITIVE_INFINITY);
    if (this.#stream.isClosed) throw new ClientGone();
  }

  /** Runs once the answer has returned and the stream is closed, in whichever order. */
  #cleanUp(): void {
    try {
      this.#cleanups?.dispose();
    } catch (error) {
      this.#owner.bug(error);
    }
  }
}
