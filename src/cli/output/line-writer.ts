import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import type { Output } from "../context.ts";
import { isShownAsText, quotedBytesMax, writeQuoted } from "./quoting.ts";

/** Output is buffered up to about this many bytes. A larger buffer would save writes, but delay the first line. */
const pieceBytes = 64 * 1024;

const lineFeed = 0x0a;
const tab = 0x09;
const doubleQuote = 0x22;

/** With `zero`, a zero byte takes the place of each tab and line feed. */
type Ending = "line" | "zero";

/**
 * A buffered writer for lines of tab-separated fields. It waits when the output is slow, so memory use stays bounded.
 *
 * Call `flush` after the last line. When `endLine` or `flush` resolves with false, the output is closed or has failed, and
 * the command should stop.
 */
export class LineWriter {
  readonly #output: Pick<Output, "send">;
  readonly #fieldEnd: number;
  readonly #lineEnd: number;
  /** Double buffering: new lines go into `#piece` while `#otherPiece` is being written to the output. */
  #piece: Bytes = new Uint8Array(pieceBytes);
  #otherPiece: Bytes = new Uint8Array(pieceBytes);
  /** A DataView of the buffer `#piece`, for `writeQuoted`. */
  #view = new DataView(this.#piece.buffer);
  #length = 0;
  #isNewLine = true;
  #sent = Promise.resolve(true);

  constructor(output: Pick<Output, "send">, ending: Ending = "line") {
    this.#output = output;
    [this.#fieldEnd, this.#lineEnd] = ending === "zero" ? [0, 0] : [tab, lineFeed];
  }

  /** Adds a key or a value to the current line. Quotes and escapes it where necessary, like `showBytes`. */
  field(bytes: Bytes): void {
    this.#beginField();
    const start = this.#reserve(bytes.length);
    const piece = this.#piece;
    let at = 0;
    // Fast path for printable ASCII, which needs no escapes: check and copy the bytes in one pass.
    for (; at < bytes.length; at++) {
      const byte = bytes[at]!;
      if (byte < 0x20 || byte > 0x7e) break;
      piece[start + at] = byte;
    }
    if (at === bytes.length && bytes[0] !== doubleQuote) this.#length = start + at;
    else if (isShownAsText(bytes)) this.#append(bytes);
    else {
      this.#reserve(quotedBytesMax(bytes));
      this.#length = writeQuoted(bytes, this.#view, start);
    }
  }

  /** Adds `text` to the current line as one field, without escaping. It must not contain tabs or line feeds. */
  text(text: string): void {
    this.raw(toUtf8(text));
  }

  /** Like `text`, for bytes. */
  raw(bytes: Bytes): void {
    this.#beginField();
    this.#append(bytes);
  }

  /**
   * Ends the current line. Returns undefined while the buffer has room. Once the buffer is full, writes it and returns a
   * promise that the caller must await. The promise resolves with false if the output has failed.
   */
  endLine(): Promise<boolean> | undefined {
    this.#byte(this.#lineEnd);
    this.#isNewLine = true;
    return this.#length < pieceBytes ? undefined : this.#send();
  }

  /** Writes all buffered lines and waits for completion. Resolves with false when the output has failed. */
  async flush(): Promise<boolean> {
    return (this.#length === 0 || (await this.#send())) && this.#sent;
  }

  /** Waits for the previous write, and returns false if it failed. Otherwise sends `#piece` and swaps the two buffers. */
  async #send(): Promise<boolean> {
    if (!(await this.#sent)) return false;
    this.#sent = this.#output.send(this.#piece.subarray(0, this.#length));
    [this.#piece, this.#otherPiece] = [this.#otherPiece, this.#piece];
    this.#view = new DataView(this.#piece.buffer);
    this.#length = 0;
    return true;
  }

  #beginField(): void {
    if (!this.#isNewLine) this.#byte(this.#fieldEnd);
    this.#isNewLine = false;
  }

  #byte(byte: number): void {
    const at = this.#reserve(1);
    this.#piece[at] = byte;
    this.#length++;
  }

  #append(bytes: Bytes): void {
    const at = this.#reserve(bytes.length);
    this.#piece.set(bytes, at);
    this.#length += bytes.length;
  }

  /** Grows the buffer `#piece`, if necessary, to fit `bytes` more bytes. Returns the offset at which to write them. */
  #reserve(bytes: number): number {
    const wanted = this.#length + bytes;
    if (wanted > this.#piece.length) {
      const larger = new Uint8Array(Math.max(wanted, 2 * this.#piece.length));
      larger.set(this.#piece.subarray(0, this.#length));
      this.#piece = larger;
      this.#view = new DataView(larger.buffer);
    }
    return this.#length;
  }
}

/**
 * Writes one line for each row, and returns the number of rows consumed. Stops early when the output is closed. If
 * iterating `rows` throws, the lines so far are still flushed.
 */
export async function writeLines<Row>(
  output: Pick<Output, "send">,
  rows: AsyncIterable<Row>,
  writeRow: (lines: LineWriter, row: Row) => void,
  ending?: Ending,
): Promise<number> {
  const lines = new LineWriter(output, ending);
  let count = 0;
  try {
    for await (const row of rows) {
      writeRow(lines, row);
      count++;
      const sent = lines.endLine();
      if (sent !== undefined && !(await sent)) break;
    }
  } finally {
    await lines.flush();
  }
  return count;
}
