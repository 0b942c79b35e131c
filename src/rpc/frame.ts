/**
 * The wire format of frames. All traffic on a connection consists of frames with this layout (numbers are little endian):
 *
 *     frame     = length:u32 crc:u32 kind:u8 method:u8 group:u16 requestId:u32 body
 *     length    = the size of the body in bytes, at most frameBodyBytesMax (helloBytesMax before the hello is accepted)
 *     crc       = CRC-32 of all bytes after it. The seed is `length` xor "KVRF", so the checksum covers the length, too,
 *                 and a frame of zeros is invalid
 *     kind      = request 1 | reply 2 | message 3 | hello 4 | helloReply 5 | goodbye 6 | ping 7 | pong 8
 *                 goodbye is the last frame: its sender wants no more replies. A ping asks for a pong. The receiver of a
 *                 large frame also sends pongs without a ping, to show that it is alive. goodbye and pong have no
 *                 body. The body of a ping is padding, with which a member probes for a wrong MTU
 *     method    = the method of a request, reply or message (method.ts), or a step of key-proof.ts; otherwise 0
 *     group     = the Raft group, always 0 in this version
 *     requestId = in a request: a number that no other open request of the connection has
 *                 in a reply: the number of its request
 *                 in a ping: the number of the ping, counted from 1
 *                 in a pong: the number of the ping that it answers, or 0 if it answers none
 *                 in other frames: 0
 *
 * Example: request 7, KVServer.Get, with the body "hi":
 *
 *     02 00 00 00  8E BF 43 CC  01 01 00 00  07 00 00 00  68 69
 *     length 2     crc          kind, method request id   body
 *                               1, 1, group 0
 *
 * Example: the third ping of a connection:
 *
 *     00 00 00 00  BD 7F 55 DF  07 00 00 00  03 00 00 00
 */
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { crc32Between } from "../lib/checksum.ts";
import { ByteReader, type ByteWriter, readU32 } from "../lib/codec.ts";
import { frameHeaderBytes } from "./wire-limits.ts";

export const frameKind = {
  request: 1,
  reply: 2,
  message: 3,
  hello: 4,
  helloReply: 5,
  goodbye: 6,
  ping: 7,
  pong: 8,
} as const;
export type FrameKind = (typeof frameKind)[keyof typeof frameKind];

/**
 * A received frame. The parser overwrites this object with the next frame, but the bytes from `body()` stay valid. They
 * point into the receive buffer, and keep all of it in memory. To keep them for long, copy them with `copyBytes`.
 */
export class Frame {
  kind: FrameKind = frameKind.message;
  method = 0;
  requestId = 0;
  /** The body is the part of `source` from `offset` to before `limit`. */
  source: Bytes = new Uint8Array(0);
  offset = 0;
  limit = 0;

  /** Returns the body without copying it. */
  body(): Bytes {
    return this.source.subarray(this.offset, this.limit);
  }

  /**
   * Returns a reader for the body. A frame handler need not catch the reader's DecodeError: the connection catches the
   * error, and then closes itself.
   */
  reader(): ByteReader {
    return new ByteReader(this.source, this.offset, this.limit);
  }
}

/** Appends the header of a frame, with room for length and checksum. Returns where the frame begins, for `endFrame`. */
export function beginFrame(output: ByteWriter, kind: FrameKind, method: number, requestId: number): number {
  const start = output.length;
  output.u32(0); // `endFrame` writes the length here, and the checksum after it.
  output.u32(0);
  output.u32(kind | (method << 8));
  output.u32(requestId);
  return start;
}

/** Completes the frame that began at `start`: everything that was appended since then is its body. */
export function endFrame(output: ByteWriter, start: number): void {
  const length = output.length - start - frameHeaderBytes;
  assert(length >= 0, "a frame ends after it began");
  output.setU32(start, length);
  output.setU32(start + 4, crc32Between(output.memory, start + 8, output.length, crcSeed(length)));
}

/**
 * The bytes "HTTP" as a little-endian u32. If the length field of a frame has this value, the other side has sent an HTTP
 * response instead of a frame.
 */
const httpAnswerStart = 0x50545448;

/**
 * Cuts a stream of bytes into frames. Pass a chunk to `feed`, then call `next` until it returns undefined.
 *
 * A frame that lies completely in one chunk is not copied. A frame that spans several chunks is copied into a buffer. The
 * buffer grows while bytes arrive, and is never more than four times as large as what has arrived.
 */
export class FrameParser {
  readonly #frame = new Frame();
  #chunk: Bytes = noBytes;
  #offset = 0;
  /** The buffer for a frame that spans several chunks. `#partialLength` bytes of the frame have arrived. */
  #partial: Bytes = noBytes;
  #partialLength = 0;
  /** The largest body that is accepted. It may be changed between two frames. */
  bodyBytesMax: number;
  /** The reason why the stream is invalid. Once it is set, `next` always returns undefined. */
  error: string | undefined = undefined;

  constructor(bodyBytesMax: number) {
    this.bodyBytesMax = bodyBytesMax;
  }

  /** The number of received bytes that `next` has not yet returned as part of a frame. */
  get partialBytes(): number {
    return this.#partialLength + this.#chunk.length - this.#offset;
  }

  /** The allocated size, in bytes, of the buffer that collects an incomplete frame. */
  get heldBytes(): number {
    return this.#partial.length;
  }

  /** Supplies the next received chunk. Do not modify it afterwards: the returned frames are views of it. */
  feed(chunk: Bytes): void {
    assert(this.#offset === this.#chunk.length, "a chunk is fed after the last one was parsed");
    this.#chunk = chunk;
    this.#offset = 0;
  }

  next(): Frame | undefined {
    if (this.error !== undefined) return undefined;
    if (this.#partialLength > 0) return this.#nextAcrossChunks();
    const available = this.#chunk.length - this.#offset;
    if (available >= frameHeaderBytes) {
      const total = this.#totalBytes(this.#chunk, this.#offset);
      if (total === undefined) return undefined;
      if (available >= total) {
        const start = this.#offset;
        this.#offset += total;
        return this.#accept(this.#chunk, start, total);
      }
      this.#keep(available, capacityFor(available, total));
    } else if (available > 0) this.#keep(available, frameHeaderBytes);
    this.#release();
    return undefined;
  }

  #nextAcrossChunks(): Frame | undefined {
    if (this.#partialLength < frameHeaderBytes) this.#collect(frameHeaderBytes);
    if (this.#partialLength >= frameHeaderBytes) {
      const total = this.#totalBytes(this.#partial, 0);
      if (total === undefined) return undefined;
      this.#collect(total);
      if (this.#partialLength === total) {
        const whole = this.#partial;
        this.#partial = noBytes;
        this.#partialLength = 0;
        return this.#accept(whole, 0, total);
      }
    }
    this.#release();
    return undefined;
  }

  /**
   * Returns the length of the frame whose header is at `start`. Sets `error` and returns undefined when it is too long.
   */
  #totalBytes(bytes: Bytes, start: number): number | undefined {
    const length = readU32(bytes, start);
    if (length <= this.bodyBytesMax) return frameHeaderBytes + length;
    this.error =
      length === httpAnswerStart
        ? "this port speaks HTTP; use the server's native port, such as 5001, " +
          "and let a proxy or service mesh pass it on as TCP"
        : `a frame claims ${length} bytes, at most ${this.bodyBytesMax} are allowed`;
    return undefined;
  }

  #accept(bytes: Bytes, start: number, total: number): Frame | undefined {
    const length = total - frameHeaderBytes;
    const end = start + total;
    if (crc32Between(bytes, start + 8, end, crcSeed(length)) !== readU32(bytes, start + 4)) {
      this.error = `a frame of ${length} bytes fails its checksum`;
      return undefined;
    }
    const kind = kindOf(bytes[start + 8]!);
    const group = bytes[start + 10]! | (bytes[start + 11]! << 8);
    if (kind === undefined) this.error = `a frame has the unknown kind ${bytes[start + 8]}`;
    else if (group !== 0) this.error = `a frame is for the unknown Raft group ${group}`;
    else {
      const frame = this.#frame;
      frame.kind = kind;
      frame.method = bytes[start + 9]!;
      frame.requestId = readU32(bytes, start + 12);
      frame.source = bytes;
      frame.offset = start + frameHeaderBytes;
      frame.limit = end;
      return frame;
    }
    return undefined;
  }

  /** Copies the rest of the current chunk, which is an incomplete frame, into a new buffer of `capacity` bytes. */
  #keep(available: number, capacity: number): void {
    this.#partial = new Uint8Array(capacity);
    this.#partial.set(this.#offset === 0 ? this.#chunk : this.#chunk.subarray(this.#offset));
    this.#partialLength = available;
  }

  /** Appends received bytes to the incomplete frame in `#partial`, until it has `total` bytes or the input runs out. */
  #collect(total: number): void {
    const count = Math.min(total - this.#partialLength, this.#chunk.length - this.#offset);
    const wanted = this.#partialLength + count;
    if (wanted > this.#partial.length) {
      const grown = new Uint8Array(capacityFor(wanted, total));
      grown.set(this.#partial.subarray(0, this.#partialLength));
      this.#partial = grown;
    }
    this.#partial.set(this.#chunk.subarray(this.#offset, this.#offset + count), this.#partialLength);
    this.#partialLength = wanted;
    this.#offset += count;
  }

  /** Removes and returns the unparsed rest of the current chunk. To continue parsing later, pass it to `feed`. */
  takeUnread(): Bytes {
    if (this.#chunk.length === 0) return noBytes;
    const unread = this.#chunk.subarray(this.#offset);
    this.#release();
    return unread;
  }

  /**
   * Returns the header fields of the partly received frame, and how many bytes are missing. Returns undefined until
   * `bytesMin` bytes have arrived. The fields are not yet verified by the checksum.
   */
  incomplete(bytesMin: number): { method: number; requestId: number; missingBytes: number } | undefined {
    if (this.#partialLength < bytesMin) return undefined;
    const missingBytes = frameHeaderBytes + readU32(this.#partial, 0) - this.#partialLength;
    return { method: this.#partial[9]!, requestId: readU32(this.#partial, 12), missingBytes };
  }

  /** Discards all buffered input, including a partly received frame. The next chunk must start at a frame boundary. */
  drop(): void {
    this.#release();
    this.#partial = noBytes;
    this.#partialLength = 0;
  }

  /** Drops the references to the current chunk of input, so that an idle connection does not keep it in memory. */
  #release(): void {
    this.#chunk = noBytes;
    this.#offset = 0;
    this.#frame.source = noBytes;
  }
}

const noBytes: Bytes = new Uint8Array(0);

/**
 * The buffer for an incomplete frame grows by this factor, so even a 24 MiB frame is copied only a few times. Allocating
 * the full length at once would let a peer waste memory by announcing a large frame and never sending it.
 */
const growth = 4;

/**
 * Returns the buffer size for a frame of `total` bytes, of which `arrived` bytes have been received. As more bytes arrive,
 * the size grows by a factor of 4 and ends exactly at `total`: ..., `total / 16`, `total / 4`, `total`. Each growth copies
 * the old buffer, and these copies add up to at most a third of `total`.
 */
export function capacityFor(arrived: number, total: number): number {
  let capacity = total;
  while (capacity > Math.max(frameHeaderBytes, arrived * growth)) capacity = Math.ceil(capacity / growth);
  return capacity;
}

/**
 * Returns the seed for a frame's CRC. It is derived from the length, so that the CRC also detects a corrupt length field.
 */
function crcSeed(length: number): number {
  return (length ^ 0x4652_564b) >>> 0;
}

function kindOf(number: number): FrameKind | undefined {
  switch (number) {
    case frameKind.request:
    case frameKind.reply:
    case frameKind.message:
    case frameKind.hello:
    case frameKind.helloReply:
    case frameKind.goodbye:
    case frameKind.ping:
    case frameKind.pong:
      return number;
    default:
      return undefined;
  }
}
