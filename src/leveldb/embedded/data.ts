import { type Bytes, copyRange, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";

/** A key or a value. A string stands for its bytes in UTF-8. */
export type Data = string | Uint8Array;

const { utf8Slice } = Buffer.prototype;

export function keyBytesOf(key: Data): Bytes {
  if (typeof key === "string") return toUtf8(key);
  if (key instanceof Uint8Array) return key;
  const found = key === null ? "null" : typeof key;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot use a key of type ${found}: wanted a string or a Uint8Array`,
  );
}

/** Copies a byte range into a new Buffer. Returning a view would let the user modify a block in the store's cache. */
export function bufferOf(source: Bytes, start: number, end: number): Buffer {
  const copy = Buffer.allocUnsafe(end - start);
  copyRange(source, start, end, copy, 0);
  return copy;
}

export function textOf(source: Bytes, start: number, end: number): string {
  return utf8Slice.call(source as Buffer, start, end);
}
