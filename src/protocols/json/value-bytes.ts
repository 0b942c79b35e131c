/**
 * Finds and rewrites JSON values as bytes, where JSON.parse cannot help: it needs a whole text, rounds numbers, and sorts
 * names that are numbers. Nothing here validates. Comments count as blanks, because files that people edit have them.
 */
import { type Bytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";

const [lineFeed, carriageReturn, space, quote, star, comma, slash, colon, backslash] = [
  0x0a, 0x0d, 0x20, 0x22, 0x2a, 0x2c, 0x2f, 0x3a, 0x5c,
];

export const opens = (byte: number | undefined): boolean => byte === 0x5b || byte === 0x7b;
const closes = (byte: number | undefined): boolean => byte === 0x5d || byte === 0x7d;
const isBlank = (byte: number): boolean =>
  byte === space || byte === lineFeed || byte === carriageReturn || byte === 0x09;

/** Whether a byte can be a part of a number or of a word such as `true`. */
function isInWord(byte: number | undefined): boolean {
  if (byte === undefined || isBlank(byte) || opens(byte) || closes(byte)) return false;
  return byte !== comma && byte !== colon && byte !== quote && byte !== slash;
}

/** Returns the index after the blanks, comments and byte order marks at `start`. Joined files have marks inside. */
export function endOfBlanks(bytes: Bytes, start: number): number {
  let at = start;
  while (at < bytes.length) {
    const byte = bytes[at]!;
    if (isBlank(byte)) at++;
    else if (byte === 0xc2 && bytes[at + 1] === 0xa0) at += 2;
    else if (byte === 0xef && bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf) at += 3;
    else if (byte === 0x23 || (byte === slash && bytes[at + 1] === slash))
      while (at < bytes.length && bytes[at] !== lineFeed) at++;
    else if (byte === slash && bytes[at + 1] === star) {
      at += 4;
      while (at < bytes.length && (bytes[at - 2] !== star || bytes[at - 1] !== slash)) at++;
    } else break;
  }
  return Math.min(at, bytes.length);
}

/** Returns the index after the value at `start`, or undefined if the bytes end first. */
export function endOfValue(bytes: Bytes, start: number): number | undefined {
  let depth = 0;
  for (let at = start; at < bytes.length; at = endOfBlanks(bytes, at)) {
    if (opens(bytes[at])) depth++;
    else if (closes(bytes[at])) depth--;
    at = endOfToken(bytes, at);
    if (depth <= 0 && at <= bytes.length) return at;
  }
  return undefined;
}

/** The result is beyond the end if the token may go on. A string without its closing quote ends with its line. */
function endOfToken(bytes: Bytes, start: number): number {
  let at = start + 1;
  if (bytes[start] === quote) {
    while (at < bytes.length && bytes[at] !== quote && bytes[at] !== lineFeed)
      at += bytes[at] === backslash ? 2 : 1;
    return at + 1;
  }
  if (!isInWord(bytes[start])) return at;
  while (isInWord(bytes[at]) && endOfBlanks(bytes, at) === at) at++;
  return at === bytes.length ? at + 1 : at;
}

/** Removes blanks, comments and commas after a last item, and spells the escapes of strings as JSON.stringify does. */
export function compactJson(bytes: Bytes): Bytes {
  const compact = new Uint8Array(bytes.length);
  let length = 0;
  for (let at = endOfBlanks(bytes, 0); at < bytes.length;) {
    const end = endOfToken(bytes, at);
    const next = endOfBlanks(bytes, end);
    const isLastComma = bytes[at] === comma && (next === bytes.length || closes(bytes[next]));
    // `1 2` must stay a mistake.
    if (isInWord(bytes[at]) && isInWord(compact[length - 1])) compact[length++] = space;
    const token = isLastComma ? [] : respelt(bytes.subarray(at, end));
    compact.set(token, length);
    length += token.length;
    at = next;
  }
  return compact.subarray(0, length);
}

/** Overwrites comments and commas after a last item with spaces. The lines keep their numbers. */
export function eraseComments(bytes: Bytes): void {
  for (let at = 0, last = -1; at < bytes.length;) {
    for (const end = endOfBlanks(bytes, at); at < end; at++) if (bytes[at] !== lineFeed) bytes[at] = space;
    if (bytes[last] === comma && closes(bytes[at])) bytes[last] = space;
    last = at;
    at = endOfToken(bytes, at);
  }
}

function respelt(token: Bytes): Bytes {
  if (!token.includes(backslash)) return token;
  try {
    const plain = toUtf8(JSON.stringify(JSON.parse(fromUtf8(token))));
    return plain.length < token.length ? plain : token;
  } catch {
    return token;
  }
}

/** Returns the text of the last member with this name, in a valid and compact object that has one. */
export function memberOf(object: Bytes, name: string): Bytes {
  let found = object;
  for (let at = 1; at < object.length - 1;) {
    const start = endOfValue(object, at)! + 1;
    const end = endOfValue(object, start)!;
    if (JSON.parse(fromUtf8(object.subarray(at, start - 1))) === name) found = object.subarray(start, end);
    at = end + 1;
  }
  return found;
}
