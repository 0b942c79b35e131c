import type { Clock } from "../../env/clock.ts";
import type { Socket } from "../../env/net/net.ts";
import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import type { Reservation } from "../../rpc/memory/reservation.ts";
import { ByteQueue } from "./byte-queue.ts";
import type { ConnectionUse } from "./connection-table.ts";
import type { Exchange } from "./exchange.ts";
import { badRequest, bodyTooLarge, HttpError } from "./http-error.ts";
import { bufferedBytesMax, headBytesMax, headersMax, progressBytesMin, receiveMsMax } from "./http-limits.ts";
import type { IterationBudget } from "./iteration-budget.ts";
import { type Http1RequestHead, parseChunkSize, parseHeaders, parseRequestHead } from "./request-head.ts";
import { type HttpResponse, responseHead } from "./response.ts";
import type { SocketStream } from "./socket-stream.ts";

/** The maximum length of a chunk-size line in a chunked request body, in bytes. Clients send only a few digits. */
const chunkLineBytesMax = 256;
const lineEnd = toUtf8("\r\n");

/** An exchange of HTTP/1.1, which has its connection to itself. */
export class Http1Exchange implements Exchange {
  readonly memory: Reservation;
  status: number | undefined;
  requestBytes = 0;
  responseBytes = 0;
  readonly #stream: SocketStream;
  readonly #clock: Clock;
  readonly #turns: IterationBudget;
  readonly #cleanups = new DisposableStack();
  #head: Http1RequestHead | undefined;
  #deadlineMs: number;
  /** Whether the whole request was read. If not, the connection cannot be reused: the next request's start is unknown. */
  #isRead = false;
  readonly #isOnly: boolean;

  /** With `isOnly`, the connection ends after this exchange. */
  constructor(stream: SocketStream, clock: Clock, turns: IterationBudget, isOnly = false) {
    this.#isOnly = isOnly;
    this.memory = stream.memory.reserve();
    this.#stream = stream;
    this.#clock = clock;
    this.#turns = turns;
    this.#deadlineMs = clock.monotonicMs() + receiveMsMax;
  }

  get socket(): Socket {
    return this.#stream.socket;
  }

  /** Aborted when the connection closes, or when the client half-closes it. */
  get signal(): AbortSignal {
    return this.#stream.signal;
  }

  /** Whether the connection must end after the response. */
  get isLast(): boolean {
    return this.#isOnly || !this.#isRead || this.#head!.isLast;
  }

  use(use: ConnectionUse): string | undefined {
    return this.#stream.use(use);
  }

  defer(cleanup: () => void): void {
    this.#cleanups.defer(cleanup);
  }

  hold(bytes: number): void {
    this.#stream.resize(this.memory, bytes);
  }

  [Symbol.dispose](): void {
    this.memory.release();
    this.#stream.rest();
    this.#cleanups.dispose();
  }

  async readHead(): Promise<Http1RequestHead> {
    if (this.#stream.input.length === 0) await this.#stream.more(this.#deadlineMs);
    // Fail early if the first bytes are not HTTP (but TLS, for example), instead of waiting for headers that never come.
    if (!/^(\r\n?)?([A-Z][A-Z_-]*)?( |$)/.test(this.#stream.input.view.toString("latin1", 0, 16)))
      throw badRequest(
        "this port speaks HTTP; check the port, and whether the URL must begin with http or https",
      );
    const text = await this.#readUntil("\r\n\r\n", headBytesMax);
    if (text === undefined) {
      const hasFirstLine = this.#stream.input.view.subarray(2, headBytesMax).includes(lineEnd[0]!);
      throw hasFirstLine ? tooLong(431, "head") : tooLong(414, "URL");
    }
    this.use("request");
    this.#head = this.#turns.mayRun(text.length)
      ? parseRequestHead(text)
      : await this.#turns.run(() => parseRequestHead(text), text.length);
    this.#isRead = this.#head.bodyBytes === 0;
    return this.#head;
  }

  async readBody(bytesMax: number): Promise<Bytes> {
    const { bodyBytes, headers, isOld } = this.#head!;
    const body = new ByteQueue();
    const checkRoom = (bytes: number) => {
      if (body.length + bytes > bytesMax) throw bodyTooLarge(bytesMax);
    };
    if (bodyBytes !== "chunked") checkRoom(bodyBytes);
    if (!isOld && headers.get("expect")?.toLowerCase() === "100-continue")
      this.#stream.write(toUtf8("HTTP/1.1 100 Continue\r\n\r\n"));
    this.#deadlineMs = this.#clock.monotonicMs() + receiveMsMax;
    if (bodyBytes === "chunked") await this.#readChunks(body, checkRoom);
    else if (bodyBytes > 0) await this.#readInto(body, bodyBytes);
    this.#isRead = true;
    this.requestBytes = body.length;
    return body.length === 0 ? emptyBytes : body.view;
  }

  async respond(response: HttpResponse): Promise<void> {
    const stream = this.#stream;
    const body = typeof response.body === "string" ? toUtf8(response.body) : response.body;
    const isChunked =
      typeof body === "function" && !this.#head!.isOld && !("Content-Length" in response.headers);
    const framing =
      (typeof body === "function" || response.status === 304 ? "" : `Content-Length: ${body.length}\r\n`) +
      (isChunked ? "Transfer-Encoding: chunked\r\n" : "") +
      (this.isLast ? "Connection: close\r\n" : "");
    this.hold(0);
    this.status = response.status;
    const head = responseHead(response, framing, this.#clock.wallMs());
    const wantsBody = this.#head?.method !== "HEAD";
    if (wantsBody && typeof body !== "function") this.responseBytes = body.length;
    if (!wantsBody || (typeof body !== "function" && body.length <= bufferedBytesMax)) {
      stream.writeNow(joined(head, wantsBody ? (body as Bytes) : emptyBytes));
      if (stream.unsentBytes > 0) await stream.sent(0);
      return;
    }
    stream.write(toUtf8(head));
    if (typeof body === "function") await body((bytes) => this.#writePart(bytes, isChunked));
    else await this.#writeLarge(body);
    this.hold(0);
    if (isChunked) stream.write(toUtf8("0\r\n\r\n"));
    return stream.sent(0);
  }

  /**
   * Writes a large body without copying it. A copy would keep the body in memory twice, but the memory limit would count it
   * only once. The stream avoids the copy only if its buffer is empty, so this method first waits until the headers are
   * sent.
   */
  async #writeLarge(body: Bytes): Promise<void> {
    this.hold(body.length);
    await this.#stream.sent(0);
    this.hold(0);
    this.#stream.write(body);
  }

  #writePart(bytes: Bytes, isChunked: boolean): Promise<void> {
    this.responseBytes += bytes.length;
    // Do not send empty data as a chunk: in chunked encoding, a chunk of size 0 ends the body.
    const isFramed = isChunked && bytes.length > 0;
    if (isFramed) this.#stream.write(toUtf8(`${bytes.length.toString(16)}\r\n`));
    this.#stream.write(bytes);
    if (isFramed) this.#stream.write(lineEnd);
    return this.#stream.sent(bufferedBytesMax);
  }

  async #readChunks(body: ByteQueue, checkRoom: (bytes: number) => void): Promise<void> {
    for (;;) {
      const line = await this.#readUntil("\r\n", chunkLineBytesMax);
      const size = await this.#turns.run(() => parseChunkSize(line ?? "a line without an end"));
      if (size === 0) return this.#skipTrailers(body);
      checkRoom(size);
      await this.#readInto(body, size);
      if ((await this.#readUntil("\r\n", 0)) === undefined)
        throw badRequest("a chunk is longer than its size");
    }
  }

  /** Checks the form of the trailers, and drops them. They must not count as headers (RFC 9110, section 6.5.1). */
  async #skipTrailers(body: ByteQueue): Promise<void> {
    const lines: string[] = [];
    let bytes = 0;
    while (lines.length <= headersMax) {
      const line = await this.#readUntil("\r\n", headBytesMax - bytes);
      if (line === undefined) throw tooLong(431, "list of trailers");
      if (line === "") break;
      lines.push(line);
      bytes += line.length;
      this.hold(body.heldBytes + bytes);
    }
    if (lines.length > 0) await this.#turns.run(() => parseHeaders(lines), bytes);
  }

  async #readInto(body: ByteQueue, bytes: number): Promise<void> {
    const { input } = this.#stream;
    for (const goal = body.length + bytes; body.length < goal;) {
      if (input.length === 0) await this.#stream.more(this.#deadlineMs);
      const steps = Math.floor(body.length / progressBytesMin);
      body.push(input.take(goal - body.length));
      this.hold(body.heldBytes);
      if (body.length >= (steps + 1) * progressBytesMin)
        this.#deadlineMs = this.#clock.monotonicMs() + receiveMsMax;
    }
  }

  /** Reads past the delimiter `end`, and returns the text before it. Returns undefined if the text exceeds `bytesMax`. */
  async #readUntil(end: string, bytesMax: number): Promise<string | undefined> {
    const { input } = this.#stream;
    for (let from = 0; ; await this.#stream.more(this.#deadlineMs)) {
      const at = input.view.indexOf(end, from, "latin1");
      if (at >= 0 && at <= bytesMax) return input.take(at + end.length).toString("latin1", 0, at);
      if (input.length >= bytesMax + end.length) return undefined;
      if (input.view.includes("\n\n", from, "latin1"))
        throw badRequest("a line ends with LF, must end with CR LF");
      from = Math.max(0, input.length - end.length);
    }
  }
}

/** Returns a whole response in one buffer, so that it needs one system call. */
function joined(head: string, body: Bytes): Bytes {
  const headBytes = Buffer.byteLength(head);
  const bytes = Buffer.allocUnsafe(headBytes + body.length);
  bytes.write(head);
  bytes.set(body, headBytes);
  return bytes;
}

function tooLong(status: 414 | 431, part: string): HttpError {
  return new HttpError(
    status,
    "ErrTooLarge",
    `Cannot read the request: its ${part} has more than ${headBytesMax} bytes`,
  );
}
