import { type Bytes, copyBytes, toUtf8 } from "../../lib/bytes.ts";

/** A key or a value as an application passes it: text, which is stored as UTF-8, or bytes in any form. */
export type GivenBytes = string | ArrayBufferLike | ArrayBufferView;

/**
 * A key or value that waits to be sent: either a private copy of the caller's bytes, or the caller's string, which is
 * immutable and needs no copy.
 */
export type KeptBytes = string | Bytes;

/**
 * Validates a key or value, and returns it in a form that the client can keep. Bytes are copied, so that the caller may
 * reuse its buffer at once. A string is returned as it is. Throws TypeError for any other type, and for a string with a lone
 * surrogate, which UTF-8 cannot encode.
 */
export function keepBytes(what: "key" | "value", given: GivenBytes): KeptBytes {
  if (typeof given === "string") return checkText(what, given);
  // Fast path: a non-empty array cannot be detached or out of bounds, so skip the slow checks below.
  if (given instanceof Uint8Array && given.length > 0) return copyBytes(given);
  if (ArrayBuffer.isView(given)) {
    checkAttached(what, given.buffer);
    checkWithin(what, given);
    return copyBytes(new Uint8Array(given.buffer, given.byteOffset, given.byteLength));
  }
  if (isArrayBuffer(given)) {
    checkAttached(what, given);
    return copyBytes(new Uint8Array(given));
  }
  throw new TypeError(
    `Cannot use ${nameOf(given)} as a ${what}: wanted a string, a Uint8Array or another view of an ArrayBuffer, or ` +
      `an ArrayBuffer${what === "value" && isPlain(given) ? "; putJson stores an object" : ""}`,
  );
}

/** Unlike `instanceof`, this also accepts the buffers of another realm. */
export function isArrayBuffer(given: unknown): given is ArrayBufferLike {
  return /^(Shared)?ArrayBuffer$/.test((given as ArrayBuffer | undefined)?.[Symbol.toStringTag] ?? "");
}

export function bytesOf(kept: KeptBytes): Bytes {
  return typeof kept === "string" ? toUtf8(kept) : kept;
}

/**
 * Like `bytesOf`, for bytes that are copied into a request at once. On Node.js this is three times as fast, but the result
 * is a view of a shared pool.
 */
export function pooledBytesOf(kept: KeptBytes): Bytes {
  return typeof kept === "string" ? Buffer.from(kept) : kept;
}

function checkText(what: string, text: string): string {
  if (text.isWellFormed()) return text;
  const place = text.search(/\p{Surrogate}/u);
  const code = text.charCodeAt(place).toString(16);
  throw new TypeError(
    `Cannot use this string as a ${what}: it has half of a surrogate pair, \\u${code}, at ${place}, which ` +
      "UTF-8 cannot express; give bytes instead",
  );
}

/**
 * Throws TypeError if the buffer is detached, for example after a transfer to another thread. Such a buffer looks empty,
 * so without this check the client would silently store an empty key or value.
 */
function checkAttached(what: string, buffer: ArrayBufferLike): void {
  if ((buffer as ArrayBuffer).detached)
    throw new TypeError(`Cannot use this buffer as a ${what}: it is detached, its bytes were transferred`);
}

/**
 * Throws TypeError if the view is out of bounds because its resizable buffer has shrunk. Such a view looks empty, so
 * without this check the client would silently store an empty key or value.
 */
function checkWithin(what: string, view: ArrayBufferView): void {
  try {
    // Provoke an exception if the view is out of bounds. For a DataView, reading `byteLength` throws. A typed array just
    // reports the length 0, but its method `at` throws.
    if (view.byteLength === 0 && !(view instanceof DataView))
      Uint8Array.prototype.at.call(view as Uint8Array, 0);
  } catch {
    throw new TypeError(
      `Cannot use this view as a ${what}: its buffer has become shorter, and the bytes of the view are gone`,
    );
  }
}

function isPlain(given: unknown): boolean {
  return Array.isArray(given) || given?.constructor === Object;
}

function nameOf(given: unknown): string {
  if (given === null || given === undefined) return String(given);
  if (typeof given !== "object" && typeof given !== "function") return `a ${typeof given}`;
  const { name } = given.constructor ?? {};
  return typeof name === "string" && name !== "" ? `an object of type ${name}` : "an object";
}
