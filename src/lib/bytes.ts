/** A byte string. All keys and values inside kvraft are byte strings. Text input is encoded as UTF-8. */
export type Bytes = Uint8Array;

/** How bytes are written as text: as they are, or as digits. */
export type Encoding = "bytes" | "hex" | "base64";

export const emptyBytes: Bytes = new Uint8Array(0);

// Jest's jsdom has no TextEncoder, and that of Vitest's jsdom returns arrays that fail `instanceof Uint8Array`.
const { utf8Slice, utf8Write } = Buffer.prototype;

/** Most keys differ early, where a loop is fastest. For a longer common prefix, memcmp repays the views that it needs. */
const comparedInLoopMax = 128;

/** Compares two byte strings as memcmp does; a prefix sorts before the longer string. kvraft sorts all keys this way. */
export function compareBytes(a: Bytes, b: Bytes): number {
  return a.length > loopBytesMax ? Buffer.compare(a, b) : Math.sign(compareRange(a, 0, a.length, b));
}

/** Like `compareBytes`, with source[start, end) as the first operand. Avoids allocating a `subarray`. */
export function compareRange(source: Bytes, start: number, end: number, other: Bytes): number {
  const limit = Math.min(end - start, other.length, comparedInLoopMax);
  for (let at = 0; at < limit; at++) {
    const difference = source[start + at]! - other[at]!;
    if (difference !== 0) return difference;
  }
  if (limit === comparedInLoopMax) return Buffer.compare(source.subarray(start, end), other);
  return end - start - other.length;
}

/** Like `compareRange`, for a[aStart, aEnd) and b[bStart, bEnd). */
export function compareRanges(
  a: Bytes,
  aStart: number,
  aEnd: number,
  b: Bytes,
  bStart: number,
  bEnd: number,
): number {
  const limit = Math.min(aEnd - aStart, bEnd - bStart, comparedInLoopMax);
  for (let at = 0; at < limit; at++) {
    const difference = a[aStart + at]! - b[bStart + at]!;
    if (difference !== 0) return difference;
  }
  if (limit === comparedInLoopMax) return Buffer.compare(a.subarray(aStart, aEnd), b.subarray(bStart, bEnd));
  return aEnd - aStart - (bEnd - bStart);
}

/** Unlike `instanceof`, this also accepts the arrays of another realm, such as a Buffer in the sandbox of a test runner. */
export function isBytes(given: unknown): given is Bytes {
  return ArrayBuffer.isView(given) && (given as Bytes)[Symbol.toStringTag] === "Uint8Array";
}

export function equalBytes(a: Bytes, b: Bytes): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

export function toUtf8(text: string): Bytes {
  const bytes = new Uint8Array(Buffer.byteLength(text));
  utf8Write.call(bytes as Buffer, text, 0, bytes.length);
  return bytes;
}

/** Decodes UTF-8. Bytes that are not UTF-8 become U+FFFD. A byte order mark is kept. */
export function fromUtf8(bytes: Bytes): string {
  return utf8Slice.call(bytes as Buffer, 0, bytes.length);
}

/** Decodes UTF-8. Returns undefined when the bytes are not UTF-8. */
export function fromUtf8Strict(bytes: Bytes): string | undefined {
  const text = fromUtf8(bytes);
  return !text.includes("\ufffd") || equalBytes(toUtf8(text), bytes) ? text : undefined;
}

export function toHex(bytes: Bytes): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("hex");
}

/**
 * Decodes hexadecimal digits in lower or upper case. Returns undefined when the text has other characters or an odd length.
 */
export function fromHex(text: string): Bytes | undefined {
  if (text.length % 2 !== 0 || !/^[0-9a-fA-F]*$/.test(text)) return undefined;
  return new Uint8Array(Buffer.from(text, "hex"));
}

export function concatBytes(parts: readonly Bytes[]): Bytes {
  return new Uint8Array(Buffer.concat(parts));
}

const bufferCopy = Buffer.prototype.copy;

/**
 * Copies source[start, end) to the offset `at` of the target, which must have enough room. Creates no view
 * (`subarray`) of the source, because a view would take more time than the copy.
 */
export function copyRange(source: Bytes, start: number, end: number, target: Bytes, at: number): void {
  if (end - start > loopBytesMax || source === target)
    bufferCopy.call(source as Buffer, target, at, start, end);
  else for (let from = start, to = at; from < end; from++, to++) target[to] = source[from]!;
}

/** Up to this many bytes, a loop copies and compares faster than a call of native code. */
const loopBytesMax = 32;

/** Copies source[start, end) into a new buffer. */
export function copyBetween(source: Bytes, start: number, end: number): Bytes {
  const copy = new Uint8Array(end - start);
  copyRange(source, start, end, copy, 0);
  return copy;
}

/** Copies the bytes into a new buffer. Use it so that a small view does not keep a large buffer alive. */
export function copyBytes(bytes: Bytes): Bytes {
  return new Uint8Array(bytes);
}

/**
 * Returns `bytes` or a copy of it, so that a small view does not keep a large buffer in memory. `chunk` is the buffer that
 * `bytes` points into. The copy is made if `chunk` is over 1 KiB and more than twice as long as `bytes`.
 *
 * The caller passes `chunk` because reading `bytes.buffer` allocates an object, which is slower than most copies.
 */
export function ownedBytes(bytes: Bytes, chunk: Bytes): Bytes {
  return chunk.length > smallChunkBytes && 2 * bytes.length < chunk.length ? copyBytes(bytes) : bytes;
}

const smallChunkBytes = 1024;

/** Returns the bytes that sort right after `bytes`. */
export function successorOf(bytes: Bytes): Bytes {
  const next = new Uint8Array(bytes.length + 1);
  next.set(bytes);
  return next;
}

/** Converts a key to a Latin-1 string, for use in a Map or Set. The strings sort in the same order as the keys. */
export function keyAsMapKey(key: Bytes): string {
  return Buffer.prototype.latin1Slice.call(key as Buffer, 0, key.length);
}
