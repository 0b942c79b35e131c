/** Looks at the bytes of a JSON text before the parser does. */
import { isUtf8 } from "../../env/is-utf8.ts";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";

/**
 * A JSON text with the same lines, but without runs of blanks and with long or much escaped strings cut. The parser joins
 * blanks and escapes one by one, and holds 32 bytes for each.
 */
export interface Outline {
  readonly bytes: Bytes;
  /** The strings that were cut, by their place among all names and strings of the text. */
  readonly longStrings: ReadonlyMap<number, string>;
}

const [lineFeed, space, quote, backslash] = [0x0a, 0x20, 0x22, 0x5c];
const shortStringBytesMax = 64;
const cutString = Uint8Array.of(quote, 0xe2, 0x80, 0xa6, quote);

export function outlineOf(content: Bytes): Outline {
  // The pages that stay unwritten take no memory.
  const bytes = new Uint8Array(content.length);
  const longStrings = new Map<number, string>();
  let [length, stringCount] = [0, 0];
  for (let at = 0; at < content.length;) {
    const byte = content[at]!;
    if (byte !== quote) {
      const isBlank = byte === space || byte === 0x09 || byte === 0x0d;
      if (!isBlank || bytes[length - 1] !== space) bytes[length++] = isBlank ? space : byte;
      at++;
      continue;
    }
    const end = endOfString(content, at);
    if (isCheap(content, at, end)) while (at < end) bytes[length++] = content[at++]!;
    else {
      const text = decodeString(content.subarray(at, end));
      if (text === undefined) {
        // The string is invalid. End the outline with its first bytes, so that the parser reports the error.
        const start = content.subarray(at, Math.min(end, at + shortStringBytesMax));
        bytes.set(start, length);
        return { bytes: bytes.subarray(0, length + start.length), longStrings };
      }
      longStrings.set(stringCount, text);
      bytes.set(cutString, length);
      length += cutString.length;
      at = end;
    }
    stringCount++;
  }
  return { bytes: bytes.subarray(0, length), longStrings };
}

/** Whether a string is short, and has at most one escape. */
function isCheap(content: Bytes, start: number, end: number): boolean {
  if (end - start > shortStringBytesMax) return false;
  let backslashes = 0;
  for (let at = start; at < end; at++) if (content[at] === backslash) backslashes++;
  return backslashes < 2 || end - start < cutString.length;
}

function endOfString(content: Bytes, start: number): number {
  for (let at = start + 1; at < content.length; at++) {
    if (content[at] === quote) return at + 1;
    if (content[at] === backslash) at++;
  }
  return content.length;
}

function decodeString(token: Bytes): string | undefined {
  try {
    return JSON.parse(fromUtf8(token));
  } catch {
    return undefined;
  }
}

/** Returns the number of the first line that is not valid UTF-8, counting from 1. */
export function lineOfWrongBytes(content: Bytes): number {
  // There may be millions of lines, so halve their range. All before `start` are valid, and one before `end` is not.
  let [start, end] = [0, content.length];
  for (;;) {
    const lines = content.subarray(start, end - 1);
    const middle = lines.length >> 1;
    const after = lines.indexOf(lineFeed, middle);
    const cut = start + 1 + (after === -1 ? lines.lastIndexOf(lineFeed, middle) : after);
    if (cut === start) break;
    if (isUtf8(content.subarray(start, cut))) start = cut;
    else end = cut;
  }
  let line = 1;
  for (let at = 0; at < start; at++) if (content[at] === lineFeed) line++;
  return line;
}
