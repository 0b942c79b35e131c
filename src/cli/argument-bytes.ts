/**
 * Recovers the exact bytes of command-line arguments. The runtime replaces invalid UTF-8 with U+FFFD, which could make two
 * different keys equal, so this module reads the original bytes from the operating system.
 *
 * Arguments remain strings: each invalid byte is escaped as the lone surrogate U+DC00 + byte. For example, the bytes 6B FF
 * become "k\udcff". Valid text has no lone surrogates, so the escaping is reversible.
 *
 * If the operating system does not provide the original bytes, each U+FFFD becomes U+D800, which means "bytes unknown".
 */
import { nodeFs } from "../env/node-modules.ts";
import { type Bytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../lib/bytes.ts";
import { orUndefined } from "../lib/or-undefined.ts";

const replacement = "\ufffd";
const unknown = "\ud800";
const escapeBase = 0xdc00;

/**
 * Returns this process's arguments `args` in a form that keeps their exact bytes. In `args`, the runtime has replaced
 * invalid UTF-8 with U+FFFD. In the result, each invalid byte is escaped instead. To get the original bytes of a returned
 * argument, pass it to `bytesOfArgument`.
 */
export function processArguments(args: readonly string[]): string[] {
  if (!args.some((text) => text.includes(replacement))) return [...args];
  return exactArguments(args, commandLine());
}

/**
 * Returns `args` with each invalid UTF-8 byte escaped, as `processArguments` does. Takes the original bytes from `line`, the
 * raw command line: all arguments, each followed by a zero byte. `line` is undefined when the operating system does not
 * provide it.
 */
export function exactArguments(args: readonly string[], line: Bytes | undefined): string[] {
  const given = line === undefined ? [] : splitLine(line).slice(-args.length);
  return args.map((text, at) => {
    if (!text.includes(replacement)) return text;
    const bytes = given[at];
    if (bytes !== undefined && given.length === args.length && looksLike(fromUtf8(bytes), text))
      return escapeBytes(bytes);
    return text.replaceAll(replacement, unknown);
  });
}

/** Decodes bytes as UTF-8. Each invalid byte becomes the code unit U+DC00 + byte. */
export function escapeBytes(bytes: Bytes): string {
  const whole = fromUtf8Strict(bytes);
  if (whole !== undefined) return whole;
  // An argument in the REPL may have megabytes, so fill one buffer instead of allocating for each byte.
  const units = new Uint16Array(bytes.length);
  let length = 0;
  for (let at = 0; at < bytes.length;) {
    const point = codePointAt(bytes, at);
    if (point > 0xffff) units[length++] = 0xd7c0 + (point >> 10);
    units[length++] = point < 0 ? escapeBase + bytes[at]! : point > 0xffff ? 0xdc00 + (point & 0x3ff) : point;
    at += utf8Length(point);
  }
  return Buffer.from(units.buffer, 0, 2 * length).toString("utf16le");
}

/**
 * Converts an argument from `processArguments` back to its original bytes. Returns undefined if the argument was not valid
 * UTF-8 and the operating system did not provide its original bytes.
 */
export function bytesOfArgument(argument: string): Bytes | undefined {
  if (argument.isWellFormed()) return toUtf8(argument);
  // A unit of UTF-16 needs at most three bytes.
  const bytes = new Uint8Array(3 * argument.length);
  let length = 0;
  for (let at = 0; at < argument.length; at++) {
    const point = argument.codePointAt(at)!;
    if (point > 0xffff) at++;
    if (point < 0x80) bytes[length++] = point;
    else if (point >= escapeBase + 0x80 && point <= escapeBase + 0xff) bytes[length++] = point - escapeBase;
    else if (isSurrogate(point)) return undefined;
    else {
      const count = utf8Length(point);
      bytes[length++] = (0xf00 >> count) | (point >> (6 * (count - 1)));
      for (let rest = count - 2; rest >= 0; rest--) bytes[length++] = 0x80 | ((point >> (6 * rest)) & 0x3f);
    }
  }
  return bytes.slice(0, length);
}

/**
 * Reads the command line of this process from /proc. Only Linux has this file, so the result is undefined on other
 * systems.
 */
function commandLine(): Bytes | undefined {
  return orUndefined(() => nodeFs().readFileSync("/proc/self/cmdline"));
}

function splitLine(line: Bytes): Bytes[] {
  const parts: Bytes[] = [];
  let start = 0;
  for (let end = line.indexOf(0); end !== -1; end = line.indexOf(0, start)) {
    parts.push(line.subarray(start, end));
    start = end + 1;
  }
  return parts;
}

/**
 * Whether two strings may be decodings of the same bytes. Consecutive U+FFFD characters are compared as one, because
 * decoders differ in how many they produce for invalid UTF-8.
 */
function looksLike(text: string, other: string): boolean {
  const brief = (each: string) => each.replaceAll(/\ufffd+/g, replacement);
  return brief(text) === brief(other);
}

/** Returns the code point whose UTF-8 begins at the offset `at`, or -1 if no valid one begins there (RFC 3629). */
function codePointAt(bytes: Bytes, at: number): number {
  const first = bytes[at]!;
  if (first < 0x80) return first;
  if (first < 0xc2 || first > 0xf4) return -1;
  const count = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  let point = first & (0x7f >> count);
  for (let next = at + 1; next < at + count; next++) {
    if (next === bytes.length || bytes[next]! >> 6 !== 2) return -1;
    point = (point << 6) | (bytes[next]! & 0x3f);
  }
  return utf8Length(point) === count && point <= 0x10ffff && !isSurrogate(point) ? point : -1;
}

function utf8Length(point: number): number {
  return point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
}

function isSurrogate(point: number): boolean {
  return point >= 0xd800 && point <= 0xdfff;
}
