import type { HeaderBlock, Http2Stream, StreamHandler } from "../../env/net/http2.ts";
import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import { ByteQueue } from "../../port/byte-queue.ts";
import { HttpError } from "../../port/http-error.ts";
import { ClientGone } from "../../port/socket-stream.ts";
import type { Client } from "../logins.ts";
import { answerPlain, type PlainRequest } from "../plain-routes.ts";
import type { GrpcConnection } from "./grpc-stream.ts";

/** A request on HTTP/2 that is not gRPC. Over TLS, curl and Go choose HTTP/2 also for the gateway and the health checks. */
export class PlainStream implements StreamHandler, PlainRequest {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly client: Client;
  readonly #connection: GrpcConnection;
  readonly #stream: Http2Stream;
  readonly #headers: HeaderBlock;
  readonly #body = new ByteQueue();
  readonly #read = Promise.withResolvers<boolean>();
  readonly #abort = new AbortController();
  #bodyBytesMax = 0;
  #heldBytes = 0;
  #queuedBytes = 0;
  #wake: (() => void) | undefined;

  constructor(connection: GrpcConnection, stream: Http2Stream, headers: HeaderBlock) {
    const [, path = "", query = ""] = /^([^?]*)\??(.*)$/s.exec(String(headers[":path"]))!;
    this.method = String(headers[":method"]);
    this.path = path;
    this.query = query;
    this.client = connection.client;
    this.#connection = connection;
    this.#stream = stream;
    this.#headers = headers;
    this.hold(streamBytes);
    this.#answer().catch((error: unknown) => error instanceof ClientGone || connection.calls.bug(error));
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  header(name: string): string | undefined {
    return this.#headers[name]?.toString();
  }

  async readBody(bytesMax: number): Promise<Bytes> {
    this.#bodyBytesMax = bytesMax;
    if (await this.#read.promise) return this.#body.view;
    if (this.signal.aborted) throw new ClientGone();
    throw new HttpError(
      413,
      "ErrTooLarge",
      `Cannot read the request: its body has more than ${bytesMax} bytes`,
    );
  }

  hold(bytes: number): void {
    if (this.signal.aborted) return;
    this.#heldBytes += bytes;
    this.#connection.hold(bytes);
  }

  data(bytes: Bytes): void {
    if (this.#body.length + bytes.length > this.#bodyBytesMax) return this.#read.resolve(false);
    this.#body.push(bytes);
    this.hold(bytes.length);
  }

  ended(): void {
    this.#read.resolve(true);
  }

  sent(bytes: number): void {
    this.#queuedBytes -= bytes;
    this.hold(-bytes);
    this.#wake?.();
  }

  closed(): void {
    this.hold(-this.#heldBytes);
    this.#abort.abort();
    this.#read.resolve(false);
    this.#wake?.();
  }

  async #answer(): Promise<void> {
    const { status, headers, body } = await answerPlain(this.#connection.calls, this);
    this.#stream.respond({ ":status": status, ...headers }, this.method === "HEAD");
    if (this.method === "HEAD") return;
    if (typeof body === "function") await body((bytes) => this.#write(bytes));
    else await this.#write(typeof body === "string" ? toUtf8(body) : body);
    this.#stream.end(undefined, {});
  }

  async #write(bytes: Bytes): Promise<void> {
    this.#queuedBytes += bytes.length;
    this.hold(bytes.length);
    this.#stream.write(bytes);
    while (this.#queuedBytes > 0 && !this.signal.aborted)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.signal.aborted) throw new ClientGone();
  }
}

/** About how many bytes of memory a stream takes besides its body. */
const streamBytes = 4096;
