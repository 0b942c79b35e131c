import { type Bytes, concatBytes, copyBetween, emptyBytes, equalBytes, toUtf8 } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import { FloodBudget } from "./flood-budget.ts";
import { FrameReader } from "./frame-reader.ts";
import {
  ConnectionError,
  defaultWindowBytes,
  errorCode,
  frameFlag,
  framePayloadBytesMax,
  frameType,
  int31Max,
  protocolError,
  readBigEndian,
  settingId,
  writeBigEndian,
  writeFrameHeader,
} from "./frames.ts";
import {
  areValidTrailers,
  type HeaderField,
  isGrpc,
  type RequestHeaders,
  requestHeadersOf,
} from "./header-fields.ts";
import { encodeHeaders, HpackDecoder, headerListBytesMax } from "./hpack.ts";
import { Multiplexer } from "./multiplexer.ts";
import { Http2Stream, type StreamHandler, streamWindowBytes } from "./stream.ts";

export interface SessionHandler {
  /** Returns undefined after it has reset the stream. */
  opened(stream: Http2Stream, headers: RequestHeaders, headerBytes: number): StreamHandler | undefined;
  /** `produce` has something. Call it later, so that the frames of one iteration leave in one write. */
  hasOutput(): void;
}

/** The most streams of one connection. Kubernetes has one for each watch, and thousands of them on one connection. */
export const streamsMax = 16_384;
const connectionWindowBytes = 4 * streamWindowBytes;
/** One call of `receive` reads so many frames, so that a flood of tiny ones cannot block the event loop. */
const stepFramesMax = 128;
const blockFramesMax = 64;
/** A header block may exceed the limit of its list by this much, and still gets status 431. */
const blockSlackBytes = 3 * headerListBytesMax;
const goAwayPing = toUtf8("stopping");
const tooManyHeaders = encodeHeaders({ ":status": 431 });

/** A header block that waits for CONTINUATION frames. */
interface OpenBlock {
  readonly id: number;
  readonly isLast: boolean;
  readonly pieces: Bytes[];
  bytes: number;
}

/** The server's side of one HTTP/2 connection (RFC 9113): bytes go in by `receive`, and come out by `produce`. */
export class Http2Session {
  /** Whether the client has sent its preface and its settings. */
  isGreeted = false;
  /** How the client has broken the protocol. */
  problem: string | undefined;
  readonly #handler: SessionHandler;
  readonly #windowBytes: number;
  readonly #multiplexer: Multiplexer;
  readonly #frame = new FrameReader();
  readonly #hpack: HpackDecoder;
  // Limits the rate of stream resets. It is generous, because a client may cancel all its streams at once.
  readonly #resets = new FloodBudget("resets and malformed requests", 2 * streamsMax, 5000);
  readonly #pings = new FloodBudget("pings", 1000, 100);
  readonly #settings = new FloodBudget("settings", 100, 10);
  readonly #empties = new FloodBudget("frames without content", 1000, 100);
  #block: OpenBlock | undefined;
  #lastId = 0;
  /** The last stream that will be served. Undefined until the final GOAWAY. */
  #finalId: number | undefined;
  #isGoingAway = false;
  #isClosed = false;
  #uncreditedBytes = 0;
  #nowMs = 0;

  /**
   * A stream begins with `windowBytes`, at least the default of HTTP/2. Its first credit gives it the full window.
   * `headerBytesMax` limits the headers of requests that are not gRPC.
   */
  constructor(handler: SessionHandler, windowBytes = streamWindowBytes, headerBytesMax = headerListBytesMax) {
    this.#hpack = new HpackDecoder(headerBytesMax);
    this.#windowBytes = windowBytes;
    this.#handler = handler;
    this.#multiplexer = new Multiplexer(() => handler.hasOutput());
    const output = this.#multiplexer.control();
    writeFrameHeader(output, frameType.settings, 0, 0, 18);
    for (const [id, value] of [
      [settingId.maxConcurrentStreams, streamsMax],
      [settingId.initialWindowSize, windowBytes],
      [settingId.maxHeaderListSize, headerBytesMax],
    ] as const) {
      output.u8(0);
      output.u8(id);
      writeBigEndian(output, value);
    }
    this.#multiplexer.giveCredit(0, connectionWindowBytes - defaultWindowBytes);
  }

  get hasOutput(): boolean {
    return this.#multiplexer.hasOutput;
  }

  /** The unsent bytes that flow control does not limit. The caller stops reading while they are many. */
  get controlBytes(): number {
    return this.#multiplexer.controlBytes;
  }

  /** The size of a header block that has arrived in part. */
  get blockBytes(): number {
    return this.#block?.bytes ?? 0;
  }

  get streams(): Iterable<Http2Stream> {
    return this.#multiplexer.streams.values();
  }

  get streamCount(): number {
    return this.#multiplexer.streams.size;
  }

  /** Whether the connection should be closed, after the output that is left. */
  get isOver(): boolean {
    return this.#finalId !== undefined && this.streamCount === 0;
  }

  /** Reads some frames, and returns how many bytes it has taken. Handlers get views of `input`. */
  receive(input: Bytes, nowMs: number): number {
    const frame = this.#frame;
    frame.offset = 0;
    this.#nowMs = nowMs;
    try {
      for (let count = 0; count < stepFramesMax && !this.#isClosed && frame.next(input); count++)
        this.#dispatch(frame);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.problem = error.message;
      this.close(error.code);
    }
    frame.bytes = emptyBytes;
    return this.#isClosed ? input.length : frame.offset;
  }

  /** Appends frames until `output` has about `bytesMax` bytes. */
  produce(output: ByteWriter, bytesMax: number): void {
    const turns = this.#multiplexer.produce(output, bytesMax);
    // gRPC measures the bandwidth with a ping after data, and some clients send a PRIORITY frame with each request.
    this.#pings.earn(2 * turns);
    this.#empties.earn(2 * turns);
  }

  /** Asks the client to open no more streams. Those that it sends before it learns this are served (section 6.8). */
  goAway(): void {
    if (this.#isGoingAway || this.#isClosed) return;
    this.#isGoingAway = true;
    this.#writeGoAway(int31Max, errorCode.none);
    this.#writePing(0, goAwayPing);
  }

  /** Closes all streams, and reads nothing more. */
  close(code: number = errorCode.none): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#finalId === undefined || code !== errorCode.none) this.#writeFinalGoAway(code);
    for (const id of this.#multiplexer.streams.keys()) this.#multiplexer.close(id);
  }

  #dispatch(frame: FrameReader): void {
    if (!this.isGreeted && frame.type !== frameType.settings)
      throw protocolError("the first frame is not SETTINGS");
    if (this.#block !== undefined || frame.type === frameType.continuation) return this.#continuation(frame);
    switch (frame.type) {
      case frameType.data:
        return this.#data(frame);
      case frameType.headers:
        return this.#headers(frame);
      case frameType.reset:
        if (this.#streamOf(frame) !== undefined) this.#resets.spend(this.#nowMs);
        return this.#multiplexer.close(frame.streamId);
      case frameType.settings:
        return this.#applySettings(frame);
      case frameType.pushPromise:
        throw protocolError("a client cannot push");
      case frameType.ping:
        return this.#ping(frame);
      case frameType.windowUpdate:
        return this.#windowUpdate(frame);
      case frameType.priority:
        if (frame.length === 5) checkPriority(frame);
        // An error of the stream alone (section 6.3). An idle stream must not be reset (section 6.4).
        else if (frame.streamId <= this.#lastId && frame.streamId % 2 === 1)
          this.#refuse(frame.streamId, errorCode.frameSize);
        return this.#empties.spend(this.#nowMs);
      default:
        // A client's GOAWAY concerns only pushed streams, and unknown frames must be ignored.
        return this.#empties.spend(this.#nowMs);
    }
  }

  /** Returns undefined for a closed stream. */
  #streamOf({ streamId, type }: FrameReader): Http2Stream | undefined {
    if (streamId > this.#lastId || streamId % 2 === 0)
      throw protocolError(`a frame of type ${type} names stream ${streamId}, which was never opened`);
    return this.#multiplexer.streams.get(streamId);
  }

  #data(frame: FrameReader): void {
    const stream = this.#streamOf(frame);
    const isLast = frame.has(frameFlag.endStream);
    if (frame.start === frame.end && !isLast) this.#empties.spend(this.#nowMs);
    // The connection's credit does not wait for a paused stream, which would stop the others.
    this.#uncreditedBytes += frame.length;
    if (this.#uncreditedBytes >= connectionWindowBytes / 4) {
      this.#multiplexer.giveCredit(0, this.#uncreditedBytes);
      this.#uncreditedBytes = 0;
    }
    if (stream !== undefined)
      this.#refuse(
        stream.id,
        stream.receive(frame.bytes.subarray(frame.start, frame.end), frame.length, isLast),
      );
    else if (!this.#multiplexer.wasReset(frame.streamId))
      this.#refuse(frame.streamId, errorCode.streamClosed);
  }

  #headers(frame: FrameReader): void {
    if (frame.has(frameFlag.priority)) {
      checkPriority(frame);
      frame.start += 5;
    }
    const { streamId: id, bytes, start, end } = frame;
    const isLast = frame.has(frameFlag.endStream);
    if (frame.has(frameFlag.endHeaders)) this.#fields(id, this.#hpack.decode(bytes, start, end), isLast);
    else this.#block = { id, isLast, pieces: [copyBetween(bytes, start, end)], bytes: end - start };
  }

  #continuation(frame: FrameReader): void {
    const block = this.#block;
    if (frame.type !== frameType.continuation || frame.streamId !== block?.id)
      throw protocolError("the frames of a header block do not follow each other");
    block.bytes += frame.length;
    if (
      block.pieces.push(copyBetween(frame.bytes, frame.start, frame.end)) > blockFramesMax ||
      block.bytes > this.#hpack.listBytesMax + blockSlackBytes
    )
      throw new ConnectionError(errorCode.enhanceYourCalm, "a header block has too many frames or bytes");
    if (!frame.has(frameFlag.endHeaders)) return;
    this.#block = undefined;
    this.#fields(block.id, this.#hpack.decode(concatBytes(block.pieces), 0, block.bytes), block.isLast);
  }

  #fields(id: number, fields: readonly HeaderField[] | undefined, isLast: boolean): void {
    if (id > this.#lastId && id % 2 === 1) return this.#open(id, fields, isLast);
    if (this.#multiplexer.wasReset(id)) return;
    const stream = this.#multiplexer.streams.get(id);
    if (stream === undefined) throw protocolError(`a request has the even or used stream id ${id}`);
    if (stream.hasWholeRequest) return this.#refuse(id, errorCode.streamClosed);
    const areTrailers = isLast && fields !== undefined && areValidTrailers(fields);
    this.#refuse(id, areTrailers ? stream.receive(emptyBytes, 0, true) : errorCode.protocol);
  }

  #open(id: number, fields: readonly HeaderField[] | undefined, isLast: boolean): void {
    this.#lastId = id;
    if (this.#finalId !== undefined || this.streamCount >= streamsMax)
      return this.#refuse(id, errorCode.refusedStream);
    const headers = fields && requestHeadersOf(fields);
    if (fields !== undefined && headers === undefined) return this.#refuse(id, errorCode.protocol);
    const length = headers?.get("content-length");
    const stream = new Http2Stream(
      this.#multiplexer,
      id,
      length === undefined ? undefined : Number(length),
      this.#windowBytes,
    );
    this.#multiplexer.streams.set(id, stream);
    const { listBytes } = this.#hpack;
    if (headers === undefined || (listBytes > headerListBytesMax && isGrpc(headers)))
      stream.end(tooManyHeaders);
    else stream.handler = this.#handler.opened(stream, headers, listBytes);
    if (stream.isClosed) stream.close();
    else if (isLast) this.#refuse(id, stream.receive(emptyBytes, 0, true));
  }

  /** Resets the stream with `code`, if there is one. That counts against the same flood limit as the client's own resets. */
  #refuse(id: number, code: number | undefined): void {
    if (code === undefined) return;
    this.#resets.spend(this.#nowMs);
    this.#multiplexer.reset(id, code);
  }

  #applySettings(frame: FrameReader): void {
    this.#settings.spend(this.#nowMs);
    if (frame.has(frameFlag.ack)) return;
    const multiplexer = this.#multiplexer;
    let window = multiplexer.initialWindow;
    for (let at = frame.start; at < frame.end; at += 6) {
      const [id, value] = [readBigEndian(frame.bytes, at) >>> 16, readBigEndian(frame.bytes, at + 2)];
      const isWrongSize = id === settingId.maxFrameSize && (value < framePayloadBytesMax || value >= 2 ** 24);
      if (isWrongSize || (id === settingId.enablePush && value > 1))
        throw protocolError(`the setting ${id} is ${value}`);
      if (id === settingId.headerTableSize) multiplexer.owesTableSize = true;
      if (id === settingId.initialWindowSize) window = value;
    }
    multiplexer.setInitialWindow(window);
    this.isGreeted = true;
    writeFrameHeader(multiplexer.control(), frameType.settings, frameFlag.ack, 0, 0);
  }

  #ping(frame: FrameReader): void {
    this.#pings.spend(this.#nowMs);
    const payload = frame.bytes.subarray(frame.start, frame.end);
    if (!frame.has(frameFlag.ack)) this.#writePing(frameFlag.ack, payload);
    else if (this.#isGoingAway && equalBytes(payload, goAwayPing)) this.#writeFinalGoAway(errorCode.none);
  }

  #windowUpdate(frame: FrameReader): void {
    const bytes = frame.number;
    if (frame.streamId === 0) {
      if (bytes === 0) throw protocolError("a window grows by 0");
      return this.#multiplexer.takeCredit(bytes);
    }
    const stream = this.#streamOf(frame);
    if (stream === undefined) return;
    stream.sendWindow += bytes;
    if (bytes === 0) this.#refuse(stream.id, errorCode.protocol);
    else if (stream.sendWindow > int31Max) this.#refuse(stream.id, errorCode.flowControl);
    else this.#multiplexer.schedule(stream);
  }

  #writePing(flags: number, payload: Bytes): void {
    const output = this.#multiplexer.control();
    writeFrameHeader(output, frameType.ping, flags, 0, payload.length);
    output.raw(payload);
  }

  #writeFinalGoAway(code: number): void {
    this.#finalId ??= this.#lastId;
    this.#writeGoAway(this.#finalId, code);
  }

  #writeGoAway(lastId: number, code: number): void {
    const [output, text] = [this.#multiplexer.control(), toUtf8(this.problem ?? "")];
    writeFrameHeader(output, frameType.goAway, 0, 0, 8 + text.length);
    writeBigEndian(output, lastId);
    writeBigEndian(output, code);
    output.raw(text);
  }
}

/** Priorities are deprecated, so only their form counts. */
function checkPriority(frame: FrameReader): void {
  if (frame.end - frame.start < 5) throw new ConnectionError(errorCode.frameSize, "a priority is incomplete");
  if (frame.number === frame.streamId) throw protocolError("a stream depends on itself");
}
