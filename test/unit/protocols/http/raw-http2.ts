import { HpackDecoder } from "../../../../src/protocols/http2/hpack.ts";
import {
  CONTINUATION,
  credit,
  DATA,
  frame,
  GOAWAY,
  greeting,
  HEADERS,
  PING,
  parseFrames,
  RESET,
  SETTINGS,
  setting,
  WINDOW,
} from "../../../support/http2-frames.ts";

const frameBytesMax = 16_384;
const windowMax = 2 ** 31 - 1;

function text(value: string): Buffer {
  const length = [Math.min(value.length, 127)];
  for (let rest = value.length - 127; rest >= 0; rest = rest >> 7 || -1)
    length.push((rest & 127) | (rest > 127 ? 128 : 0));
  return Buffer.concat([Buffer.from(length), Buffer.from(value, "latin1")]);
}

/** The frames that open a stream with a request such as "GET /version". */
export function requestFrames(id: number, line: string, headers: object = {}, isLast = true): Buffer {
  const [method, path] = line.split(" ");
  const { Host = "localhost", Connection: _, ...others } = headers;
  const all = { ":method": method, ":scheme": "http", ":authority": Host, ":path": path, ...others };
  const block = Buffer.concat(
    Object.entries(all).flatMap(([name, value]) => [
      Buffer.of(0),
      text(name.toLowerCase()),
      text(`${value}`),
    ]),
  );
  const frames = [];
  for (let at = 0; at < block.length; at += frameBytesMax) {
    const flags = (at + frameBytesMax >= block.length ? 4 : 0) | (at === 0 && isLast ? 1 : 0);
    frames.push(frame(at === 0 ? HEADERS : CONTINUATION, flags, id, block.subarray(at, at + frameBytesMax)));
  }
  return Buffer.concat(frames);
}

/** The client's side of one request over HTTP/2. It gives the response as the text that HTTP/1.1 would have. */
export class Http2Translation {
  isEnded = false;
  readonly #hpack = new HpackDecoder();
  readonly #send: (bytes: Buffer) => void;
  readonly #isHead: boolean;
  #input = Buffer.of();
  #body: Buffer;
  /** The windows of the connection and of the stream. */
  readonly #windows = [65_535, 65_535];
  #isChunked = false;

  constructor(line: string, headers: object, body: string, send: (bytes: Buffer) => void) {
    this.#send = send;
    this.#isHead = line.startsWith("HEAD");
    this.#body = Buffer.from(body, "latin1");
    const windows = [setting(4, windowMax), credit(0, windowMax - 65_535)];
    send(
      Buffer.concat([
        greeting,
        ...windows,
        requestFrames(1, line, headers, Number(headers["Content-Length"]) === 0),
      ]),
    );
    this.#upload();
  }

  receive(bytes: Uint8Array): string {
    this.#input = Buffer.concat([this.#input, bytes]);
    let received = "";
    for (const { type, flags, stream, payload } of parseFrames(this.#input)) {
      this.#input = this.#input.subarray(9 + payload.length);
      if (type === HEADERS) received += this.#headOf(payload);
      if (type === DATA && payload.length > 0) received += this.#chunkOf(payload.toString("latin1"));
      if (type === DATA && flags & 1 && this.#isChunked) received += this.#chunkOf("");
      if (type === WINDOW) this.#windows[stream] += payload.readUInt32BE(0);
      if (type === SETTINGS && flags === 0) this.#windows[1] += payload.readUInt32BE(8) - 65_535;
      if (type === PING && flags === 0) this.#send(frame(PING, 1, 0, payload));
      const isRefused = type === GOAWAY && payload.readUInt32BE(0) === 0;
      this.isEnded ||= type === RESET || isRefused || (type <= HEADERS && (flags & 1) === 1);
    }
    this.#upload();
    return received;
  }

  #chunkOf(data: string): string {
    return this.#isChunked ? `${data.length.toString(16)}\r\n${data}\r\n` : data;
  }

  #headOf(block: Buffer): string {
    const [status, ...fields] = this.#hpack.decode(block, 0, block.length);
    this.#isChunked = !this.#isHead && !fields.some(({ name }) => name === "content-length");
    const lines = fields.map(({ name, value }) => `${name}: ${value}\r\n`).join("");
    return `HTTP/2.0 ${status.value}\r\n${lines}${this.#isChunked ? "transfer-encoding: chunked\r\n" : ""}\r\n`;
  }

  #upload(): void {
    for (;;) {
      const piece = this.#body.subarray(0, Math.min(frameBytesMax, ...this.#windows));
      if (piece.length === 0 || this.isEnded) return;
      this.#body = this.#body.subarray(piece.length);
      for (const at of [0, 1]) this.#windows[at] -= piece.length;
      this.#send(frame(DATA, this.#body.length === 0 ? 1 : 0, 1, piece));
    }
  }
}
