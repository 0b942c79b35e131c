/**
 * Splits the lines of the prompt into words, with the quoting rules of redis-cli. It works on bytes, because keys and
 * values may be binary. In this grammar, `blank` is white space, and `plain` is any byte except white space and quotes:
 *
 *     line   := blank* (word (blank+ word)*)? blank* comment?
 *     comment := "#" byte*              after a word, the # needs a space on both sides
 *     word   := json | part+             a closing quote must end the word
 *     json   := a JSON object or array, which stays as it is typed
 *     part   := plain | '"' (escape | byte)* '"' | "'" ("\'" | byte)* "'"
 *     escape := "\x" hex hex | "\n" | "\r" | "\t" | "\b" | "\a" | "\\" | "\" byte
 *
 * Example: `put "a b" 'c"d' "\x00\n"` is the four words `put`, `a b`, `c"d` and the bytes 00 0A.
 */
import { isUtf8 } from "../../env/is-utf8.ts";
import { type Bytes, fromUtf8, toHex, toUtf8 } from "../../lib/bytes.ts";
import { endOfValue, opens } from "../../protocols/json/value-bytes.ts";

/** The words of a line, or the reason why it cannot be split. */
export type Split =
  | { readonly ok: true; readonly words: Bytes[] }
  | { readonly ok: false; readonly problem: string; readonly openQuote?: string };

const numberSign = 0x23;
const backslash = 0x5c;
const doubleQuote = 0x22;
const singleQuote = 0x27;

const byteByEscape = new Map([
  [0x6e, 0x0a], // n
  [0x72, 0x0d], // r
  [0x74, 0x09], // t
  [0x62, 0x08], // b
  [0x61, 0x07], // a
]);

/** The maximum number of words in a line. Each word takes far more memory than its bytes. */
const wordsMax = 100_000;

/** A word without quotes is a view of `line`. Without `hasComments`, a # is an ordinary byte. */
export function splitWords(line: Bytes, hasComments = true): Split {
  const words: Bytes[] = [];
  let unquoted: Unquoted | undefined;
  let at = 0;
  // Words before this offset are not tested for JSON again after a failed test, which would take quadratic time.
  let noJsonBefore = 0;
  for (;;) {
    while (at < line.length && isBlank(line[at]!)) at++;
    const isComment = hasComments && line[at] === numberSign && (words.length === 0 || line[at + 1] === 0x20);
    if (at === line.length || isComment) return { ok: true, words };
    if (words.length === wordsMax) return { ok: false, problem: `it has more than ${wordsMax} words` };
    const start = at;
    if (opens(line[at]) && at >= noJsonBefore) {
      const end = endOfValue(line, at);
      if (
        end !== undefined &&
        isBlank(line[end] ?? 0x20) &&
        isJsonWord(line.subarray(at, end), words.length)
      ) {
        words.push(line.subarray(at, end));
        at = end;
        continue;
      }
      noJsonBefore = end ?? line.length;
    }
    while (at < line.length && !isBlank(line[at]!) && line[at] !== doubleQuote && line[at] !== singleQuote)
      at++;
    const plain = line.subarray(start, at);
    if (at === line.length || isBlank(line[at]!)) {
      words.push(plain);
      continue;
    }
    unquoted ??= { bytes: new Uint8Array(line.length - start), length: 0 };
    const wordStart = unquoted.length;
    unquoted.bytes.set(plain, wordStart);
    unquoted.length += plain.length;
    const openQuote = String.fromCharCode(line[at]!);
    at = readQuoted(line, at, unquoted);
    if (at > line.length) return { ok: false, problem: `the quote ${openQuote} is not closed`, openQuote };
    if (at < line.length && !isBlank(line[at]!))
      return {
        ok: false,
        problem: start < noJsonBefore ? brokenJson : "a closing quote must be followed by a space",
      };
    words.push(unquoted.bytes.subarray(wordStart, unquoted.length));
  }
}

const brokenJson = "found no valid JSON that ends on this line; write single quotes around any other text";
/** Parsing takes many times the memory of the text. A longer word counts as JSON if its brackets match. */
const parsedBytesMax = 1024 * 1024;

function isJsonWord(text: Bytes, wordsBefore: number): boolean {
  // In `put [ ]`, the brackets are a key and a value, and not one JSON array.
  if (wordsBefore < 2 && !text.includes(doubleQuote)) return false;
  try {
    return text.length > parsedBytesMax || JSON.parse(fromUtf8(text)) !== undefined;
  } catch {
    return false;
  }
}

/** Holds the words of one line that have quotes, one after the other. `length` bytes are in use. */
interface Unquoted {
  readonly bytes: Bytes;
  length: number;
}

/**
 * Reads a quoted part that begins at the index `start`, and adds its bytes to `target`. Returns the index after the
 * closing quote. Returns an index greater than the length of the line when the closing quote is missing.
 */
function readQuoted(line: Bytes, start: number, target: Unquoted): number {
  const quote = line[start]!;
  let at = start + 1;
  while (at < line.length && line[at] !== quote) {
    const next = line[at + 1];
    if (line[at] !== backslash || next === undefined || (quote === singleQuote && next !== singleQuote)) {
      target.bytes[target.length++] = line[at++]!;
      continue;
    }
    const byte = next === 0x78 ? 16 * hexDigit(line[at + 2]) + hexDigit(line[at + 3]) : -1;
    target.bytes[target.length++] = byte >= 0 ? byte : (byteByEscape.get(next) ?? next);
    at += byte >= 0 ? 4 : 2;
  }
  return at + 1;
}

/** Returns the value of a hexadecimal digit. For any other byte, returns a number that makes every pair negative. */
function hexDigit(byte = 0): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  return (byte | 0x20) >= 0x61 && (byte | 0x20) <= 0x66 ? (byte | 0x20) - 0x57 : -256;
}

function isBlank(byte: number): boolean {
  return byte === 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d;
}

/**
 * Formats a key or a value for display. Ordinary text is returned unchanged. Bytes that are not valid UTF-8, contain
 * unprintable characters or begin with a double quote are quoted, with escapes such as `\n` and `\xff`. Different inputs
 * always give different results.
 */
export function showBytes(bytes: Bytes): string {
  return isShownAsText(bytes) ? fromUtf8(bytes) : quote(bytes);
}

/** Whether `showBytes` returns the text itself, without quotes. */
export function isShownAsText(bytes: Bytes): boolean {
  return bytes[0] !== doubleQuote && isUtf8(bytes) && !unprintable.test(fromUtf8(bytes));
}

/**
 * Returns bytes as a word for a line of the prompt, with quotes and escapes if they are needed. `splitWords` turns this
 * word back into the same bytes.
 */
export function quoteWord(bytes: Bytes): string {
  const mayJoinNext = opens(bytes[0]) && endOfValue(bytes, 0) === undefined;
  return bytes.length > 0 && !mayJoinNext && isShownAsText(bytes) && !/^#|[\s"'\\]/.test(fromUtf8(bytes))
    ? fromUtf8(bytes)
    : quote(bytes);
}

function quote(bytes: Bytes): string {
  const quoted = new Uint8Array(quotedBytesMax(bytes));
  return fromUtf8(quoted.subarray(0, writeQuoted(bytes, new DataView(quoted.buffer), 0)));
}

/** Returns an upper bound for the length of `bytes` after quoting and escaping. */
export function quotedBytesMax(bytes: Bytes): number {
  return 2 + escapeBytesMax * bytes.length;
}

/**
 * Writes `bytes`, quoted and escaped, into `target` at `start`, and returns the offset after the closing quote. If `bytes`
 * is not valid UTF-8, every non-ASCII byte is escaped. `target` needs room for `quotedBytesMax(bytes)` bytes.
 *
 * This is the hot path of long listings, so it allocates nothing and writes each escape as one 32-bit number.
 */
export function writeQuoted(bytes: Bytes, target: DataView, start: number): number {
  escapeTable ??= makeEscapeTable();
  const { escapes, escapeLengths } = escapeTable;
  const isText = isUtf8(bytes);
  let at = start;
  /** The end index of the latest unprintable multi-byte character. All bytes of such a character are escaped. */
  let escapedEnd = 0;
  target.setUint8(at++, doubleQuote);
  for (let index = 0; index < bytes.length; index++) {
    const byte = bytes[index]!;
    if (byte >= 0x80 && isText && index >= escapedEnd) {
      const escapedLength = unprintableLength(bytes, index);
      if (escapedLength === 0) {
        target.setUint8(at++, byte);
        continue;
      }
      escapedEnd = index + escapedLength;
    }
    target.setUint32(at, escapes[byte]!);
    at += escapeLengths[byte]!;
  }
  target.setUint8(at++, doubleQuote);
  return at;
}

/**
 * Matches control characters, line separators and text-direction marks. Printed unescaped, they could move the cursor,
 * clear the screen, or make one value look like another.
 */
const unprintable = /[\p{Cc}\p{Zl}\p{Zp}\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/u;

/**
 * If an unprintable non-ASCII character starts at `text[at]`, returns its length in UTF-8 bytes. Otherwise returns 0. All
 * such characters start with 0xC2, 0xE2 or 0xEF.
 */
function unprintableLength(text: Bytes, at: number): number {
  const [first, second, third] = [text[at]!, text[at + 1]!, text[at + 2]!];
  if (first === 0xc2) return second < 0xa0 ? 2 : 0;
  if (first === 0xe2) return unprintableFrom2000[((second - 0x80) << 6) | (third - 0x80)] ? 3 : 0;
  return first === 0xef && second === 0xbb && third === 0xbf ? 3 : 0;
}

/** A lookup table for the characters U+2000 to U+207F: 1 if the character is unprintable, otherwise 0. */
const unprintableFrom2000 = Uint8Array.from({ length: 128 }, (_, index) =>
  Number(unprintable.test(String.fromCharCode(0x2000 + index))),
);

const escapeByCharacter = new Map([
  ['"', '\\"'],
  ["\\", "\\\\"],
  ["\n", "\\n"],
  ["\r", "\\r"],
  ["\t", "\\t"],
]);

function escapeCharacter(character: string): string {
  const escaped = escapeByCharacter.get(character);
  if (escaped !== undefined) return escaped;
  return unprintable.test(character) ? Array.from(Buffer.from(character), escapeByte).join("") : character;
}

function escapeByte(byte: number): string {
  return `\\x${toHex(Uint8Array.of(byte))}`;
}

/** The length of the longest escape sequence for one byte, such as `\xff`. */
const escapeBytesMax = 4;
let escapeTable: ReturnType<typeof makeEscapeTable> | undefined;

/**
 * Makes a lookup table: for each byte value, the text that stands for it in a quoted string, such as `a`, `\n` or `\xff`.
 * Each text is padded with zeros to 4 bytes, and packed into a big-endian uint32.
 */
function makeEscapeTable(): { escapes: Uint32Array; escapeLengths: Uint8Array } {
  const escapes = new Uint32Array(256);
  const escapeLengths = Uint8Array.from({ length: 256 }, (_, byte) => {
    const escaped = toUtf8(byte < 0x80 ? escapeCharacter(String.fromCharCode(byte)) : escapeByte(byte));
    const padded = new Uint8Array(escapeBytesMax);
    padded.set(escaped);
    escapes[byte] = new DataView(padded.buffer).getUint32(0);
    return escaped.length;
  });
  return { escapes, escapeLengths };
}
