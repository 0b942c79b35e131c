import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { GrowingBytes } from "../lib/growing-bytes.ts";
import type { Input } from "./context.ts";

/**
 * The maximum size, in bytes, of one value, transaction or line that a command reads from a file or stdin. This is enough
 * for the largest value that a server accepts, even in hexadecimal.
 */
export const inputBytesMax = 130 * 1024 * 1024;

const lineFeed = 0x0a;

/** Reads the input to its end. Throws a KvraftError when it is longer than `bytesMax`. */
export async function readAll(input: Input, what = "value", bytesMax = inputBytesMax): Promise<Bytes> {
  const content = new GrowingBytes(bytesMax);
  for await (const chunk of input.chunks())
    if (!content.add(chunk)) throw tooLong(`the ${what} on stdin`, bytesMax);
  return content.bytes;
}

/** Removes the byte order mark with which some editors begin a file. */
export function withoutMark(text: Bytes): Bytes {
  const hasMark = text[0] === 0xef && text[1] === 0xbb && text[2] === 0xbf;
  return hasMark ? text.subarray(3) : text;
}

/**
 * Yields the lines of the input without their line feeds, and strips a leading byte order mark. The last line needs no
 * line feed. Throws a KvraftError when a line is longer than `inputBytesMax`.
 */
export async function* readLines(input: Pick<Input, "chunks">): AsyncGenerator<Bytes> {
  let begun = new GrowingBytes(inputBytesMax);
  let number = 1;
  const add = (piece: Bytes) => {
    if (!begun.add(piece)) throw tooLong(`line ${number}`, inputBytesMax);
  };
  const finish = (last: Bytes) => {
    let line = last;
    if (begun.length > 0) {
      add(last);
      line = begun.bytes;
      begun = new GrowingBytes(inputBytesMax);
    }
    return number++ === 1 ? withoutMark(line) : line;
  };
  for await (const chunk of input.chunks()) {
    let start = 0;
    for (let end = chunk.indexOf(lineFeed); end !== -1; end = chunk.indexOf(lineFeed, start)) {
      yield finish(chunk.subarray(start, end));
      start = end + 1;
    }
    add(chunk.subarray(start));
  }
  const last = finish(emptyBytes);
  if (last.length > 0) yield last;
}

function tooLong(what: string, bytesMax: number): KvraftError {
  return new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot read ${what}: it is longer than ${bytesMax} bytes, the most that kvraft reads`,
  );
}
