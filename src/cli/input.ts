import { BoundedBuffer } from "../lib/bounded-buffer.ts";
import { type Bytes, concatBytes, emptyBytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { fenceAtStart, utf16Of, withoutFence } from "../lib/saved-text.ts";
import type { Input } from "./context.ts";
import { splitWords } from "./prompt/quoting.ts";

/**
 * The maximum size, in bytes, of one value, transaction or line that a command reads from a file or stdin. This is enough
 * for the largest value that a server accepts, even in hexadecimal.
 */
export const inputBytesMax = 130 * 1024 * 1024;

const [lineFeed, carriageReturn] = [0x0a, 0x0d];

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
  readonly #chunks: Bytes[] = [];
  /** All that was read so far. */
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
      else
        this.head = this.#chunks.push(next.value) === 1 ? next.value : concatBytes([this.head, next.value]);
    }
    return this.head;
  }

  async *all(): AsyncGenerator<Bytes> {
    try {
      yield* this.#chunks.splice(0);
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
 * Yields a text without its byte order mark. UTF-16 and a given `encoding` become UTF-8. Other bytes stay as they are,
 * because keys and values may be any bytes.
 */
export async function* decoded(chunks: AsyncIterable<Bytes>, encoding?: string): AsyncGenerator<Bytes> {
  const input = new Peeked(chunks);
  // A program that feeds the prompt may wait for the answer to a short first line.
  const head = await input.until(
    ({ length, 1: second, 2: third }) => length >= 4 || (!!second && third === lineFeed),
  );
  const hasMark = head[0] === 0xef && head[1] === 0xbb && head[2] === 0xbf;
  const name = hasMark ? undefined : (utf16Of(head) ?? encoding);
  if (name === undefined) {
    let skipped = hasMark ? 3 : 0;
    for await (const chunk of input.all()) {
      yield chunk.subarray(skipped);
      skipped = Math.max(0, skipped - chunk.length);
    }
    return;
  }
  const decoder = new TextDecoder(name as "utf-8", { fatal: true });
  const decode = (chunk?: Bytes) => {
    try {
      return toUtf8(decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch {
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `Cannot read the input: it is not valid ${name}; save it as UTF-8`,
      );
    }
  };
  for await (const chunk of input.all()) yield decode(chunk);
  yield decode();
}

/** Returns a whole file as `decoded` gives it, without a code fence around it and with line feeds for lone returns. */
export async function plainContent(content: Bytes): Promise<Bytes> {
  const pieces = await Array.fromAsync(decoded(chunksOf(content)));
  const text = withLineFeeds(pieces.length === 1 ? pieces[0]! : concatBytes(pieces));
  if (!fenceAtStart.test(fromUtf8(text.subarray(0, 256)))) return text;
  return Buffer.from(withoutFence(Buffer.from(text).toString("latin1")), "latin1");
}

export async function* chunksOf(content: Bytes): AsyncGenerator<Bytes> {
  yield content;
}

/** In a text without line feeds, carriage returns end the lines, unless the first one is a byte of a quoted value. */
function withLineFeeds(text: Bytes): Bytes {
  const first = text.includes(lineFeed) ? -1 : text.indexOf(carriageReturn);
  if (first === -1) return text;
  const split = splitWords(text.subarray(0, first));
  if (!split.ok && split.openQuote !== undefined && text.at(-1) !== carriageReturn) return text;
  return text.map((byte) => (byte === carriageReturn ? lineFeed : byte));
}

/**
 * Yields the lines of a text without their ends, which are LF or CRLF, or CR in a text that has no other. The last line
 * needs no end. Throws a KvraftError when a line is longer than `inputBytesMax`. `first` is the number of the first line.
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
  const last = number === 1 ? withLineFeeds(begun.bytes) : begun.bytes;
  if (last.includes(lineFeed)) yield* readLines(chunksOf(last));
  else if (last.length > 0) yield finish(emptyBytes);
}

function tooLong(what: string, bytesMax: number): KvraftError {
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot read ${what}: it is longer than ${bytesMax} bytes, the most that kvraft reads`,
  );
}
