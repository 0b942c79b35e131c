/** The numbers of HTTP/2, and the header of a frame (RFC 9113, sections 4, 6 and 7). */
import type { Bytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const frameFlag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

export const settingId = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const errorCode = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

export const http2HeaderBytes = 9;
/** The size that every peer accepts. Larger frames would only make streams wait longer for each other. */
export const framePayloadBytesMax = 16_384;
export const defaultWindowBytes = 65_535;
/** The largest window, and the largest id of a stream. */
export const int31Max = 0x7fff_ffff;

/** A fault of the client that ends the whole connection. */
export class ConnectionError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export function protocolError(message: string): ConnectionError {
  return new ConnectionError(errorCode.protocol, message);
}

export function readBigEndian(bytes: Bytes, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

export function writeBigEndian(output: ByteWriter, value: number): void {
  output.u32((value >>> 24) | ((value >>> 8) & 0xff00) | ((value & 0xff00) << 8) | (value << 24));
}

export function writeFrameHeader(
  output: ByteWriter,
  type: number,
  flags: number,
  id: number,
  length: number,
): void {
  writeBigEndian(output, (length << 8) | type);
  output.u8(flags);
  writeBigEndian(output, id);
}

/** Writes a frame whose payload is one number. */
export function writeShortFrame(output: ByteWriter, type: number, id: number, value: number): void {
  writeFrameHeader(output, type, 0, id, 4);
  writeBigEndian(output, value);
}
