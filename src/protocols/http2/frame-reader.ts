import { type Bytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import {
  ConnectionError,
  errorCode,
  frameFlag,
  framePayloadBytesMax,
  frameType,
  http2HeaderBytes,
  int31Max,
  protocolError,
  readBigEndian,
} from "./frames.ts";

const preface = toUtf8("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");

/** Finds the frames in a client's bytes, and checks their form. It copies only a frame that arrives in pieces. */
export class FrameReader {
  type = 0;
  flags = 0;
  streamId = 0;
  /** The size of the payload with its padding. */
  length = 0;
  /** Holds the payload, without padding, from `start` to `end`. It is never overwritten. */
  bytes: Bytes = emptyBytes;
  start = 0;
  end = 0;
  /** How much of the input has been read. */
  offset = 0;
  #prefaceBytes = 0;
  /** The header of an incomplete frame, or all of it once its length is known. */
  #partial: Bytes | undefined;
  #partialBytes = 0;

  /** Moves to the frame at `offset`. Returns false if the input ends first. Throws a ConnectionError. */
  next(input: Bytes): boolean {
    while (this.#prefaceBytes < preface.length && this.offset < input.length)
      if (input[this.offset++] !== preface[this.#prefaceBytes++]) throw protocolError("the preface is wrong");
    const at = this.offset;
    if (at === input.length) return false;
    const isWhole =
      this.#partial === undefined &&
      input.length - at >= http2HeaderBytes &&
      input.length - at >= sizeAt(input, at);
    if (!isWhole) return this.#collect(input);
    this.#show(input, at);
    this.offset += http2HeaderBytes + this.length;
    return true;
  }

  has(flag: number): boolean {
    return (this.flags & flag) !== 0;
  }

  /** The first 31 bits of the payload, after the reserved one. */
  get number(): number {
    return readBigEndian(this.bytes, this.start) & int31Max;
  }

  #collect(input: Bytes): boolean {
    for (;;) {
      this.#partial ??= new Uint8Array(http2HeaderBytes);
      const partial = this.#partial;
      const piece = input.subarray(this.offset, this.offset + partial.length - this.#partialBytes);
      partial.set(piece, this.#partialBytes);
      this.offset += piece.length;
      this.#partialBytes += piece.length;
      if (this.#partialBytes < partial.length) return false;
      if (sizeAt(partial, 0) === partial.length) break;
      this.#partial = new Uint8Array(sizeAt(partial, 0));
      this.#partial.set(partial);
    }
    this.#show(this.#partial, 0);
    this.#partial = undefined;
    this.#partialBytes = 0;
    return true;
  }

  #show(bytes: Bytes, at: number): void {
    this.length = readBigEndian(bytes, at) >>> 8;
    this.type = bytes[at + 3]!;
    this.flags = bytes[at + 4]!;
    this.streamId = readBigEndian(bytes, at + 5) & int31Max;
    this.bytes = bytes;
    this.start = at + http2HeaderBytes;
    this.end = this.start + this.length;
    if (!this.#hasRightStream)
      throw protocolError(`a frame of type ${this.type} names stream ${this.streamId}`);
    if (!this.#hasRightLength)
      throw new ConnectionError(errorCode.frameSize, `a frame of type ${this.type} has ${this.length} bytes`);
    if (this.type > frameType.headers || !this.has(frameFlag.padded)) return;
    if (this.length === 0 || bytes[this.start]! >= this.length)
      throw protocolError("a frame has too much padding");
    this.end -= bytes[this.start++]!;
  }

  get #hasRightStream(): boolean {
    const { type } = this;
    if (type === frameType.windowUpdate || type > frameType.continuation) return true;
    return (
      (this.streamId === 0) ===
      (type === frameType.settings || type === frameType.ping || type === frameType.goAway)
    );
  }

  get #hasRightLength(): boolean {
    switch (this.type) {
      case frameType.reset:
      case frameType.windowUpdate:
        return this.length === 4;
      case frameType.settings:
        return this.has(frameFlag.ack) ? this.length === 0 : this.length % 6 === 0;
      case frameType.ping:
        return this.length === 8;
      case frameType.goAway:
        return this.length >= 8;
      default:
        return true;
    }
  }
}

function sizeAt(bytes: Bytes, at: number): number {
  const length = readBigEndian(bytes, at) >>> 8;
  if (length <= framePayloadBytesMax) return http2HeaderBytes + length;
  throw new ConnectionError(
    errorCode.frameSize,
    `a frame has ${length} bytes, at most ${framePayloadBytesMax} are allowed`,
  );
}
