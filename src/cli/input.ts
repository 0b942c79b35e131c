import { type Bytes, concatBytes, emptyBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { Input } from "./context.ts";

/**
 * The maximum size, in bytes, of one value, transaction or line that a command reads from a file or stdin. This is enough
 * for the largest value that a server accepts, even in hexadecimal.
 */
export const inputBytesMax = 130 * 1024 * 1024;

const lineFeed = 0x0a;

/** Reads the input to its end. Throws a KvraftError when the input is longer than `inputBytesMax`. */
export async function readAll(input: Input): Promise<Bytes> {
  const chunks: Bytes[] = [];
  let length = 0;
  for await (const chunk of input.chunks()) {
    length += chunk.length;
    checkLength(length, "value on stdin");
    chunks.push(chunk);
  }
  return concatBytes(chunks);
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
  let parts: Bytes[] = [];
  let length = 0;
  let isFirst = true;
  const finish = (last: Bytes) => {
    const line = parts.length === 0 ? last : concatBytes([...parts, last]);
    parts = [];
    length = 0;
    if (!isFirst) return line;
    isFirst = false;
    return withoutMark(line);
  };
  for await (const chunk of input.chunks()) {
    let start = 0;
    for (let end = chunk.indexOf(lineFeed); end !== -1; end = chunk.indexOf(lineFeed, start)) {
      yield finish(chunk.subarray(start, end));
      start = end + 1;
    }
    if (start < chunk.length) parts.push(start === 0 ? chunk : chunk.subarray(start));
    length += chunk.length - start;
    checkLength(length, "line on stdin");
  }
  const last = finish(emptyBytes);
  if (last.length > 0) yield last;
}

function checkLength(length: number, what: string): void {
  if (length > inputBytesMax)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot read the ${what}: it is longer than ${inputBytesMax} bytes, the most that kvraft reads`,
    );
}
