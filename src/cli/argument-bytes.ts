/**
 * The exact bytes of the arguments of this process. The runtime decodes arguments as UTF-8 and replaces invalid bytes
 * by U+FFFD, so two different keys could become equal. Therefore the functions here read the original bytes from the
 * system. They return strings in which each invalid byte is one code unit: U+DC00 + byte. Valid text has such a unit
 * only as the second half of a surrogate pair, never alone. So the original bytes can be restored.
 *
 *     argument = (character | escaped)*      escaped = U+DC80 ... U+DCFF for the bytes 80 ... FF
 *
 * Example: the bytes 6B FF become the string `k` U+DCFF. When the system does not provide the bytes, U+D800 stands for
 * unknown bytes.
 */
import { readFileSync } from "node:fs";
import { type Bytes, concatBytes, emptyBytes, fromUtf8, fromUtf8Strict, toUtf8 } from "../lib/bytes.ts";

const replacement = "\ufffd";
const unknown = "\ud800";
const escapeBase = 0xdc00;
/** A character has at most this many bytes in UTF-8. */
const characterBytesMax = 4;

/**
 * Returns the arguments of this process. Each invalid byte is replaced by a code unit from which `bytesOfArgument`
 * restores the byte. `args` are the arguments as the runtime decoded them.
 */
export function processArguments(args: readonly string[]): string[] {
  if (!args.some((text) => text.includes(replacement))) return [...args];
  return exactArguments(args, commandLine());
}

/**
 * Like `processArguments`, but takes the raw command line as `line`: all arguments, each followed by a zero byte. `line`
 * is undefined when the operating system does not provide it.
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
 * Returns the original bytes of an argument that `processArguments` has returned. Returns undefined when the system did
 * not provide them.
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
 * Whether two texts may come from the same bytes. Decoders write different numbers of U+FFFD for the same invalid
 * bytes, so each sequence of U+FFFD counts as one character.
 */
function looksLike(text: string, other: string): boolean {
  const brief = (each: string) => each.replaceAll(/\ufffd+/g, replacement);
  return brief(text) === brief(other);
}

/** Returns the character that begins at this byte, or undefined when the byte is invalid. */
function characterAt(bytes: Bytes, at: number): string | undefined {
  for (let length = 1; length <= characterBytesMax && at + length <= bytes.length; length++) {
    const text = fromUtf8Strict(bytes.subarray(at, at + length));
    if (text !== undefined) return text;
  }
  return undefined;
}
