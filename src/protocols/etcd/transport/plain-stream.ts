import { withTimeout } from "../../../env/tasks/waits.ts";
import { type Bytes, toUtf8 } from "../../../lib/bytes.ts";
import type { Reservation } from "../../../rpc/memory/reservation.ts";
import { ByteQueue } from "../../http1/byte-queue.ts";
import type { ConnectionUse } from "../../http1/connection-table.ts";
import { bodyTooLarge } from "../../http1/http-error.ts";
import { bufferedBytesMax } from "../../http1/http-limits.ts";
import { ClientGone } from "../../http1/socket-stream.ts";
import { errorCode } from "../../http2/frames.ts";
import type { RequestHeaders } from "../../http2/header-fields.ts";
import { encodeHeaders } from "../../http2/hpack.ts";
import type { Http2Stream, StreamHandler } from "../../http2/stream.ts";
import type { ClientIdentity } from "../logins.ts";
import type { GrpcConnection } from "./grpc-stream.ts";
import type { PlainRequest } from "./plain-request.ts";
import { answerPlain } from "./plain-routes.ts";

/** A request on HTTP/2 that is not gRPC. Over TLS, curl and Go choose HTTP/2 also for the gateway and the health checks. */
export class PlainStream implements StreamHandler, PlainRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly client: ClientIdentity;
  readonly #connection: GrpcConnection;
  readonly #stream: Http2Stream;
  readonly #headers: RequestHeaders;
  readonly #memory: Reservation;
  readonly #body = new ByteQueue();
  readonly #read = Promise.withResolvers<boolean>();
  readonly #abort = new AbortController();
  #bodyBytesMax = Number.POSITIVE_INFINITY;
  #queuedBytes = 0;
  #wake: (() => void) | undefined;

  constructor(connection: GrpcConnection, stream: Http2Stream, headers: RequestHeaders) {
    const [, path = "", query = ""] = /^([^?]*)\??(.*)$/s.exec(headers.get(":path")!)!;
    this.method = headers.get(":method")!;
    this.path = path;
    this.query = query;
    this.client = connection.client;
    this.#connection = connection;
    this.#stream = stream;
    this.#headers = headers;
    this.#memory = connection.streamMemory.reserve(streamBytes);
    stream.pause();
    this.#answer().catch((error: unknown) => {
      if (!(error instanceof ClientGone)) connection.calls.bug(error);
      stream.reset(errorCode.internal);
    });
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  header(name: string): string | undefined {
    return this.#headers.get(name);
  }

  async readBody(bytesMax: number): Promise<Bytes> {
    this.#bodyBytesMax = bytesMax;
    this.#stream.resume();
    if (this.#body.length <= bytesMax && (await this.#read.promise)) return this.#body.view;
    if (this.signal.aborted) throw new ClientGone();
    throw bodyTooLarge(bytesMax);
  }

  use(use: ConnectionUse): string | undefined {
    return this.#connection.use(use);
  }

  reserveForCall(): Reservation {
    return this.#memory.reserve();
  }

  data(bytes: Bytes): void {
    if (this.#body.length + bytes.length > this.#bodyBytesMax) return this.#read.resolve(false);
    this.#body.push(bytes);
    this.#count();
  }

  ended(): void {
    this.#read.resolve(true);
  }

  sent(bytes: number): void {
    this.#queuedBytes -= bytes;
    this.#count();
    this.#wake?.();
  }

  closed(): void {
    this.#memory.release();
    this.#abort.abort();
    this.#read.resolve(false);
    this.#wake?.();
  }

  #count(): void {
    this.#memory.resize(streamBytes + this.#body.length + this.#queuedBytes);
  }

  async #answer(): Promise<void> {
    const { status, headers, body } = await answerPlain(this.#connection.calls, this);
    const { clock } = this.#connection.calls.host.env;
    if (!this.#stream.hasWholeRequest) await withTimeout(clock, restMsMax, this.#read.promise);
    const block = encodeHeaders({ ":status": status, ...headers });
    if (this.method === "HEAD") return this.#stream.end(block);
    this.#stream.respond(block);
    if (typeof body === "function") await body((bytes) => this.#write(bytes));
    else await this.#write(typeof body === "string" ? toUtf8(body) : body);
    this.#stream.end();
  }

  async #write(bytes: Bytes): Promise<void> {
    this.#queuedBytes += bytes.length;
    this.#count();
    this.#stream.beginFrame();
    this.#stream.write(bytes);
    // Waiting for each response to leave would limit a watch to one revision in each event loop iteration.
    while (this.#queuedBytes > bufferedBytesMax && !this.signal.aborted)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.signal.aborted) throw new ClientGone();
  }
}

/** About how many bytes of memory a stream takes besides its body. */
const streamBytes = 4096;

/**
 * How long an early answer waits for the rest of the request, in ms. Answering resets the stream, and leaves that rest
 * unchecked.
 */
const restMsMax = 1_000;
