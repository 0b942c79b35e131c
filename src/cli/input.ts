import { BoundedBuffer } from "../lib/bounded-buffer.ts";
import { type Bytes, concatBytes, emptyBytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { checkTextStart, decoderOf, markedEncodingOf } from "../lib/saved-text.ts";
import type { Input } from "./context.ts";

/**
 * The maximum size, in bytes, of one value, transaction or line that a command reads from a file or stdin. This is enough
 * for the largest value that a server accepts, even in hexadecimal.
 */
export const inputBytesMax = 130 * 1024 * 1024;

const [lineFeed, carriageReturn] = [0x0a, 0x0d];
const utf8MarkBytes = 3;
/** The start of a text is checked after this many bytes, even if no line has ended. */
const startBytes = 64 * 1024;

/** Reads the input to its end. Throws a KvraftError when it is longer than `bytesMax`. */
export async function readAll(
  input: Pick<Input, "chunks">,
  what = "value",
  bytesMax = inputBytesMax,
): Promise<Bytes> {
  const content = new BoundedBuffer(bytesMax);
  for await (const chunk of input.chunks())
    if (!content.add(chunk)) throw tooLong(`the ${what} on stdin`, bytesMax);
  return content.bytes;
}

/** Reads the start of a stream, and then gives the whole stream. */
export class Peeked {
  readonly #source: AsyncIterator<Bytes>;
  /** All that was read so far. `all` begins with it. */
  head: Bytes = emptyBytes;
  isWhole = false;

  constructor(chunks: AsyncIterable<Bytes>) {
    this.#source = chunks[Symbol.asyncIterator]();
  }

  /** Reads until the head is enough, or the stream ends. */
  async until(isEnough: (head: Bytes) => boolean): Promise<Bytes> {
    while (!this.isWhole && !isEnough(this.head)) {
      const next = await this.#source.next();
      if (next.done) this.isWhole = true;
      else this.head = this.head.length === 0 ? next.value : concatBytes([this.head, next.value]);
    }
    return this.head;
  }

  async *all(): AsyncGenerator<Bytes> {
    try {
      if (this.head.length > 0) yield this.head;
      while (!this.isWhole) {
        const next = await this.#source.next();
        if (next.done) return;
        yield next.value;
      }
    } finally {
      await this.#source.return?.();
    }
  }
}

/**
 * Yields a text as UTF-8, without its byte order mark. `encoding` is that of a text without a mark. Throws a KvraftError
 * before the first piece if `checkTextStart` refuses the text.
 */
export async function* decoded(chunks: AsyncIterable<Bytes>, encoding?: string): AsyncGenerator<Bytes> {
  const text = new Peeked(asUtf8(chunks, encoding));
  // A program that feeds the REPL may wait for the answer to its first line, so nothing beyond that line is awaited.
  const head = await text.until((head) => head.length >= startBytes || hasLine(head));
  checkTextStart(fromUtf8(head.subarray(0, startBytes)), unreadable);
  yield* text.all();
}

function hasLine(head: Bytes): boolean {
  return head.includes(lineFeed) && fromUtf8(head).trimStart().includes("\n");
}

/** UTF-8 passes unchecked, because keys and values may be any bytes. */
async function* asUtf8(chunks: AsyncIterable<Bytes>, unmarked: string | undefined): AsyncGenerator<Bytes> {
  const input = new Peeked(chunks);
  const marked = markedEncodingOf(await input.until(({ length }) => length >= utf8MarkBytes));
  const encoding = marked ?? unmarked;
  if (marked === "utf-8") input.head = input.head.subarray(utf8MarkBytes);
  if (marked === "utf-8" || encoding === undefined) return yield* input.all();
  const decode = decoderOf(encoding, unreadable);
  for await (const chunk of input.all()) yield toUtf8(decode(chunk, false));
  yield toUtf8(decode(emptyBytes, true));
}

function unreadable(problem: string): KvraftError {
  return new KvraftError("INVALID_ARGUMENT", `Cannot read the input: ${problem}`);
}

/** Returns a whole file as `decoded` gives it. */
export async function decodedContent(content: Bytes): Promise<Bytes> {
  const pieces = await Array.fromAsync(decoded(chunksOf(content)));
  return pieces.length === 1 ? pieces[0]! : concatBytes(pieces);
}

export async function* chunksOf(content: Bytes): AsyncGenerator<Bytes> {
  yield content;
}

/**
 * Yields the lines of a text without their ends, which are LF or CRLF. The last line needs no end.
 * Throws a KvraftError when a line is longer than `inputBytesMax`. `first` is the number of the first line.
 */
export async function* readLines(chunks: AsyncIterable<Bytes>, first = 1): AsyncGenerator<Bytes> {
  let begun = new BoundedBuffer(inputBytesMax);
  let number = first;
  const add = (piece: Bytes) => {
    if (!begun.add(piece)) throw tooLong(`line ${number}`, inputBytesMax);
  };
  const finish = (last: Bytes) => {
    let line = last;
    if (begun.length > 0) {
      add(last);
      line = begun.bytes;
      begun = new BoundedBuffer(inputBytesMax);
    }
    number++;
    // Windows turns CRLF into CRCRLF when a program writes it as text.
    while (line.at(-1) === carriageReturn) line = line.subarray(0, -1);
    return line;
  };
  for await (const chunk of chunks) {
    let start = 0;
    for (let end = chunk.indexOf(lineFeed); end !== -1; end = chunk.indexOf(lineFeed, start)) {
      yield finish(chunk.subarray(start, end));
      start = end + 1;
    }
    add(chunk.subarray(start));
  }
  if (begun.length > 0) yield finish(emptyBytes);
}

function tooLong(what: string, bytesMax: number): KvraftError {
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot read ${what}: it is longer than ${bytesMax} bytes, the most that kvraft reads`,
  );
}
