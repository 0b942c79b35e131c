import type { Bytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { LinkedList } from "../../lib/linked-list.ts";
import {
  ConnectionError,
  defaultWindowBytes,
  errorCode,
  frameFlag,
  framePayloadBytesMax,
  frameType,
  int31Max,
  writeFrameHeader,
  writeShortFrame,
} from "./frames.ts";
import { emptyTableUpdate } from "./hpack.ts";
import type { Http2Stream } from "./stream.ts";

/** The server remembers this many of the streams that it has reset, in order to ignore their frames still in flight. */
const resetStreamsMax = 256;

/** The sending side of a connection: its open streams take turns, as far as flow control allows. */
export class Multiplexer {
  readonly streams = new Map<number, Http2Stream>();
  sendWindow = defaultWindowBytes;
  initialWindow = defaultWindowBytes;
  /** Whether the next header block must begin with an HPACK table size update, because the client has set that size. */
  owesTableSize = false;
  readonly #hasOutput: () => void;
  #control = new ByteWriter();
  readonly #ready = new LinkedList<Http2Stream>();
  /** Streams that wait only for the window of the connection, in their order. */
  readonly #starved = new Set<Http2Stream>();
  readonly #wasReset = new Set<number>();

  constructor(hasOutput: () => void) {
    this.#hasOutput = hasOutput;
  }

  /** Returns the buffer for control frames, which are sent before the frames of any stream. */
  control(): ByteWriter {
    this.#hasOutput();
    return this.#control;
  }

  get controlBytes(): number {
    return this.#control.length;
  }

  get hasOutput(): boolean {
    return this.#control.length > 0 || this.#next !== undefined;
  }

  schedule(stream: Http2Stream): void {
    if (!stream.isListed && this.#enqueue(stream)) this.#hasOutput();
  }

  giveCredit(id: number, bytes: number): void {
    writeShortFrame(this.control(), frameType.windowUpdate, id, bytes);
  }

  takeCredit(bytes: number): void {
    this.sendWindow += bytes;
    if (this.sendWindow > int31Max) throw windowTooLarge();
    if (this.#starved.size > 0) this.#hasOutput();
  }

  /** The change also moves the windows of open streams (RFC 9113, section 6.9.2). */
  setInitialWindow(bytes: number): void {
    if (bytes > int31Max) throw windowTooLarge();
    for (const stream of this.streams.values()) {
      stream.sendWindow += bytes - this.initialWindow;
      if (stream.sendWindow > int31Max) throw windowTooLarge();
      this.schedule(stream);
    }
    this.initialWindow = bytes;
  }

  reset(id: number, code: number): void {
    writeShortFrame(this.control(), frameType.reset, id, code);
    if (this.#wasReset.add(id).size > resetStreamsMax)
      this.#wasReset.delete(this.#wasReset.values().next().value!);
    this.close(id);
  }

  wasReset(id: number): boolean {
    return this.#wasReset.has(id);
  }

  close(id: number): void {
    const stream = this.streams.get(id);
    if (stream === undefined) return;
    this.streams.delete(id);
    this.#dequeue(stream);
    stream.close();
  }

  /** Appends frames until `output` has about `bytesMax` bytes. Returns how many turns the streams had. */
  produce(output: ByteWriter, bytesMax: number): number {
    let turns = 0;
    this.#takeControl(output);
    for (let stream = this.#next; stream !== undefined && output.length < bytesMax; stream = this.#next) {
      turns++;
      this.#dequeue(stream);
      if (!stream.produce(output)) this.#enqueue(stream);
      else if (stream.hasWholeRequest) this.close(stream.id);
      // A client that still sends would keep the stream open (RFC 9113, section 8.1).
      else if (!stream.lingers) this.reset(stream.id, errorCode.none);
    }
    this.#takeControl(output);
    return turns;
  }

  writeHeaders(output: ByteWriter, id: number, given: Bytes, flags: number): void {
    const block = this.owesTableSize ? Uint8Array.of(emptyTableUpdate, ...given) : given;
    this.owesTableSize = false;
    for (let at = 0; at === 0 || at < block.length; at += framePayloadBytesMax) {
      const piece =
        block.length <= framePayloadBytesMax ? block : block.subarray(at, at + framePayloadBytesMax);
      const end = at + piece.length === block.length ? frameFlag.endHeaders : 0;
      if (at === 0) writeFrameHeader(output, frameType.headers, flags | end, id, piece.length);
      else writeFrameHeader(output, frameType.continuation, end, id, piece.length);
      output.raw(piece);
    }
  }

  get #next(): Http2Stream | undefined {
    return this.#starved.size > 0 && this.sendWindow > 0
      ? this.#starved.values().next().value
      : this.#ready.first;
  }

  /** Returns whether the stream can send now. */
  #enqueue(stream: Http2Stream): boolean {
    if (stream.isListed || stream.isClosed) return false;
    const hasData = stream.unsentBytes > 0 && stream.sendWindow > 0;
    const canSend = stream.hasFreeFrame || (hasData && this.sendWindow > 0);
    if (canSend) this.#ready.add(stream);
    else if (hasData) this.#starved.add(stream);
    return canSend;
  }

  #dequeue(stream: Http2Stream): void {
    this.#ready.remove(stream);
    if (this.#starved.size > 0) this.#starved.delete(stream);
  }

  #takeControl(output: ByteWriter): void {
    if (this.#control.length === 0) return;
    output.raw(this.#control.view());
    if (this.#control.capacity > framePayloadBytesMax) this.#control = new ByteWriter();
    this.#control.clear();
  }
}

function windowTooLarge(): ConnectionError {
  return new ConnectionError(errorCode.flowControl, "a window is larger than 2^31 - 1");
}
