import { BoundedBuffer } from "../../lib/bounded-buffer.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { endOfBlanks, endOfValue } from "../../protocols/json/value-bytes.ts";
import { inputBytesMax } from "../input.ts";
import { flatExportAdvice, MalformedLine } from "./reading.ts";

const lineFeed = 0x0a;

/**
 * Cuts a stream of JSON into values, and holds only what has not been taken. An offset counts from the first byte that is
 * held, so a caller can look ahead.
 */
export class JsonWindow {
  readonly #source: AsyncIterator<Bytes>;
  /** The buffer that ends with `bytes`. It is dropped when input is consumed, so that consumed bytes are not kept. */
  #buffer: BoundedBuffer | undefined;
  bytes: Bytes = emptyBytes;
  /** The line of the first byte. */
  line = 1;

  constructor(chunks: AsyncIterable<Bytes>) {
    this.#source = chunks[Symbol.asyncIterator]();
  }

  /** Returns the offset after the blanks at `offset`. */
  async afterBlanks(offset: number): Promise<number> {
    for (;;) {
      const end = endOfBlanks(this.bytes, offset);
      // A comment or a byte order mark may be cut by the end of a chunk.
      const isCut = end + 3 > this.bytes.length && [undefined, 0x2f, 0xc2, 0xef].includes(this.bytes[end]);
      if (!isCut || !(await this.#readMore())) return endOfBlanks(this.bytes, offset);
    }
  }

  /** Returns the offset after the value at `offset`. An unfinished value ends with the input. */
  async afterValue(offset: number): Promise<number> {
    for (;;) {
      const end = endOfValue(this.bytes, offset);
      if (end !== undefined || !(await this.#readMore())) return end ?? this.bytes.length;
    }
  }

  /** Drops blanks, and returns the next character, or "" at the end. */
  async next(): Promise<string> {
    this.take(await this.afterBlanks(0));
    return this.at(0);
  }

  at(offset: number): string {
    return offset < this.bytes.length ? String.fromCharCode(this.bytes[offset]!) : "";
  }

  take(length: number): Bytes {
    const taken = this.bytes.subarray(0, length);
    for (let at = taken.indexOf(lineFeed); at !== -1; at = taken.indexOf(lineFeed, at + 1)) this.line++;
    this.bytes = this.bytes.subarray(length);
    if (length > 0) this.#buffer = undefined;
    return taken;
  }

  /** Yields all that has not been taken. */
  async *rest(): AsyncGenerator<Bytes> {
    yield this.bytes;
    yield* { [Symbol.asyncIterator]: () => this.#source };
  }

  /**
   * Reads more input. The amount grows with the buffer, because each call makes the caller scan the value from its start.
   */
  async #readMore(): Promise<boolean> {
    const before = this.bytes.length;
    if (this.#buffer === undefined) {
      this.#buffer = new BoundedBuffer(inputBytesMax);
      this.#buffer.add(this.bytes);
    }
    const wanted = before < 65_536 ? before + 1 : before + Math.min(before, inputBytesMax / 8);
    while (this.#buffer.length < wanted) {
      const next = await this.#source.next();
      if (next.done) break;
      if (!this.#buffer.add(next.value))
        throw new MalformedLine(
          this.line,
          `the JSON value is longer than ${inputBytesMax} bytes, the most that kvraft reads; ${flatExportAdvice}`,
        );
    }
    this.bytes = this.#buffer.bytes;
    return this.bytes.length > before;
  }
}
