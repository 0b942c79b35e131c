/**
 * Recovers the exact bytes of command-line arguments. The runtime replaces invalid UTF-8 with U+FFFD, which could make two
 * different keys equal, so this module reads the original bytes from the operating system.
 *
 * Arguments remain strings: each invalid byte is escaped as the lone surrogate U+DC00 + byte. For example, the bytes 6B FF
 * become "k\udcff". Valid text has no lone surrogates, so the escaping is reversible.
 *
 * If the operating system does not provide the original bytes, each U+FFFD becomes U+D800, which means "bytes unknown".
 */
import { readFileSync } from "node:fs";
import { type Bytes, concatBytes, emptyBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../lib/bytes.ts";

const replacement = "\ufffd";
const unknown = "\ud800";
const escapeBase = 0xdc00;
/** A character has at most this many bytes in UTF-8. */
const characterBytesMax = 4;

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
  let text = "";
  for (let at = 0; at < bytes.length; ) {
    const character = characterAt(bytes, at);
    text += character ?? String.fromCharCode(escapeBase + bytes[at]!);
    at += character === undefined ? 1 : toUtf8(character).length;
  }
  return text;
}

/**
 * Converts an argument from `processArguments` back to its original bytes. Returns undefined if the argument was not valid
 * UTF-8 and the operating system did not provide its original bytes.
 */
export function bytesOfArgument(argument: string): Bytes | undefined {
  if (argument.isWellFormed()) return toUtf8(argument);
  const parts: Bytes[] = [];
  for (const character of argument) {
    const unit = character.charCodeAt(0);
    const isEscaped = character.length === 1 && unit >= escapeBase + 0x80 && unit <= escapeBase + 0xff;
    if (!isEscaped && !character.isWellFormed()) return undefined;
    parts.push(isEscaped ? Uint8Array.of(unit - escapeBase) : toUtf8(character));
  }
  return parts.length === 0 ? emptyBytes : concatBytes(parts);
}

/**
 * Reads the command line of this process from /proc. Only Linux has this file, so the result is undefined on other
 * systems.
 */
function commandLine(): Bytes | undefined {
  try {
    return readFileSync("/proc/self/cmdline");
  } catch {
    return undefined;
  }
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

/** Returns the UTF-8 character that begins at the offset `at`, or undefined if no valid character begins there. */
function characterAt(bytes: Bytes, at: number): string | undefined {
  for (let length = 1; length <= characterBytesMax && at + length <= bytes.length; length++) {
    const text = fromUtf8Strict(bytes.subarray(at, at + length));
    if (text !== undefined) return text;
  }
  return undefined;
}
