import type { Bytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { Linked } from "../../lib/linked-list.ts";
import { Queue } from "../../lib/queue.ts";
import { errorCode, frameFlag, framePayloadBytesMax, frameType, writeFrameHeader } from "./frames.ts";

export const streamWindowBytes = 1024 * 1024;

export interface StreamHandler {
  /** The handler may keep the bytes. */
  data(bytes: Bytes): void;
  /** The request is complete. */
  ended(): void;
  /** So many written bytes have been copied into frames. */
  sent(bytes: number): void;
  /** Called last, however the stream has ended. */
  closed(): void;
}

/** What a stream uses of its `Multiplexer`. */
interface Sender {
  sendWindow: number;
  readonly initialWindow: number;
  schedule(stream: Http2Stream): void;
  giveCredit(id: number, bytes: number): void;
  reset(id: number, code: number): void;
  close(id: number): void;
  writeHeaders(output: ByteWriter, id: number, block: Bytes, flags: number): void;
}

/** One request and its response. Header blocks come from `encodeHeaders`. A closed stream ignores all calls. */
export class Http2Stream implements Linked<Http2Stream> {
  readonly id: number;
  handler: StreamHandler | undefined = undefined;
  /** The stream's flow control window, in bytes. It can be negative after the client has lowered its initial window size. */
  sendWindow: number;
  unsentBytes = 0;
  hasWholeRequest = false;
  hasWholeResponse = false;
  /** Whether the stream stays open after its response until the request ends. Its handler then limits that time. */
  lingers = false;
  isClosed = false;
  previous: Http2Stream | undefined = undefined;
  next: Http2Stream | undefined = undefined;
  isListed = false;
  readonly #multiplexer: Sender;
  /** What is left of `content-length`, if the request has it. */
  #expectedBytes: number | undefined;
  #receiveWindow: number;
  #creditBelowBytes: number;
  #isPaused = false;
  #headers: Bytes | undefined = undefined;
  readonly #chunks = new Queue<Bytes>();
  /** How much of the first chunk was sent. */
  #offset = 0;
  #sentBytes = 0;
  /** The values of `#sentBytes` at which a DATA frame must end. A stream with a single message needs none. */
  #frameEnds: Queue<number> | undefined = undefined;
  #trailers: Bytes | undefined = undefined;
  #isEnded = false;

  constructor(multiplexer: Sender, id: number, contentLength: number | undefined, windowBytes: number) {
    this.#receiveWindow = windowBytes;
    this.#creditBelowBytes = windowBytes / 2;
    this.#multiplexer = multiplexer;
    this.id = id;
    this.sendWindow = multiplexer.initialWindow;
    this.#expectedBytes = contentLength;
  }

  // ---- What the handler calls ----

  respond(headers: Bytes): void {
    this.#headers = headers;
    this.#multiplexer.schedule(this);
  }

  /** The bytes must not change until the handler is told that they are sent, or that the stream is closed. */
  write(bytes: Bytes): void {
    if (this.isClosed || bytes.length === 0) return;
    this.#chunks.push(bytes);
    this.unsentBytes += bytes.length;
    this.#multiplexer.schedule(this);
  }

  /** The bytes that are written next begin a new DATA frame. */
  beginFrame(): void {
    if (this.unsentBytes === 0) return;
    const end = this.#sentBytes + this.unsentBytes;
    this.#frameEnds ??= new Queue();
    if (this.#frameEnds.last !== end) this.#frameEnds.push(end);
  }

  /** Without `respond`, the block is the whole response. */
  end(lastBlock?: Bytes): void {
    this.#trailers = lastBlock;
    this.#isEnded = true;
    this.#multiplexer.schedule(this);
  }

  /** Drops what is unsent, and closes the stream. */
  reset(code: number): void {
    if (!this.isClosed) this.#multiplexer.reset(this.id, code);
  }

  /** The client gets no new credit. What its window still allows does arrive. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#giveCredit();
  }

  // ---- What the connection calls ----

  /** `length` includes the padding. Returns the code of a stream error, if there is one. */
  receive(bytes: Bytes, length: number, isLast: boolean): number | undefined {
    if (this.hasWholeRequest) return errorCode.streamClosed;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) return errorCode.flowControl;
    if (this.#expectedBytes !== undefined) {
      this.#expectedBytes -= bytes.length;
      if (this.#expectedBytes < 0 || (isLast && this.#expectedBytes > 0)) return errorCode.protocol;
    }
    this.hasWholeRequest = isLast;
    if (bytes.length > 0) this.handler?.data(bytes);
    if (isLast) this.handler?.ended();
    else this.#giveCredit();
    if (isLast && this.hasWholeResponse) this.#multiplexer.close(this.id);
    return undefined;
  }

  /** Whether the stream has a frame to send that flow control does not limit: its headers, or its end. */
  get hasFreeFrame(): boolean {
    return this.#headers !== undefined || (this.#isEnded && this.unsentBytes === 0 && !this.hasWholeResponse);
  }

  /** Writes the headers, one turn of data and the end, as far as they are due. Returns whether the response is complete. */
  produce(output: ByteWriter): boolean {
    const multiplexer = this.#multiplexer;
    if (this.#headers !== undefined) multiplexer.writeHeaders(output, this.id, this.#headers, 0);
    this.#headers = undefined;
    // Small frames share a turn, so that a stream of small messages gets as many bytes as one of large messages.
    let bytes = 0;
    while (bytes < framePayloadBytesMax) {
      const length = this.#nextFrameBytes;
      if (length <= 0) break;
      this.#writeData(output, length);
      bytes += length;
    }
    if (bytes > 0) this.handler?.sent(bytes);
    if (!this.#isEnded || this.unsentBytes > 0 || this.isClosed) return false;
    if (this.#trailers === undefined)
      writeFrameHeader(output, frameType.data, frameFlag.endStream, this.id, 0);
    else multiplexer.writeHeaders(output, this.id, this.#trailers, frameFlag.endStream);
    this.hasWholeResponse = true;
    return true;
  }

  close(): void {
    const { handler } = this;
    this.isClosed = true;
    this.handler = this.previous = this.next = undefined;
    this.#chunks.clear();
    this.unsentBytes = 0;
    this.#frameEnds = undefined;
    handler?.closed();
  }

  get #nextFrameBytes(): number {
    const end = this.#frameEnds?.first;
    const bytes = end === undefined ? this.unsentBytes : end - this.#sentBytes;
    return Math.min(bytes, this.sendWindow, this.#multiplexer.sendWindow, framePayloadBytesMax);
  }

  #writeData(output: ByteWriter, length: number): void {
    writeFrameHeader(output, frameType.data, 0, this.id, length);
    for (let left = length; left > 0;) {
      const chunk = this.#chunks.first!;
      const count = Math.min(left, chunk.length - this.#offset);
      output.raw(count === chunk.length ? chunk : chunk.subarray(this.#offset, this.#offset + count));
      left -= count;
      this.#offset += count;
      if (this.#offset < chunk.length) break;
      this.#offset = 0;
      this.#chunks.shift();
    }
    this.unsentBytes -= length;
    this.sendWindow -= length;
    this.#multiplexer.sendWindow -= length;
    this.#sentBytes += length;
    if (this.#frameEnds?.first === this.#sentBytes) this.#frameEnds.shift();
  }

  #giveCredit(): void {
    if (
      this.#receiveWindow > this.#creditBelowBytes ||
      this.#isPaused ||
      this.hasWholeRequest ||
      this.isClosed
    )
      return;
    this.#multiplexer.giveCredit(this.id, streamWindowBytes - this.#receiveWindow);
    this.#receiveWindow = streamWindowBytes;
    this.#creditBelowBytes = streamWindowBytes / 2;
  }
}
