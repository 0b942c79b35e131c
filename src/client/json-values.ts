import { type Bytes, fromUtf8Strict } from "../lib/bytes.ts";
import { messageOf } from "../lib/error.ts";
import type { GivenBytes } from "./arguments/given-bytes.ts";
import { keyOf } from "./arguments/given-range.ts";
import { KVError, withKey } from "./kv-error.ts";

/**
 * Throws TypeError where `JSON.stringify` gives nothing, or empties a Map, a Set or a promise. `putJson` allows nested
 * promises, because existing programs may store objects with such a field that they never read back.
 */
export function jsonOf(given: unknown, nestedPromises: "allowed" | "refused"): string {
  const text = JSON.stringify(given, (_, value: unknown) => {
    if (value instanceof Promise && (value === given || nestedPromises === "refused"))
      throw new TypeError("Cannot put a promise as JSON: await it first");
    if (!(value instanceof Map || value instanceof Set)) return value;
    throw new TypeError("Cannot put a Map or a Set as JSON: convert it to an object or an array");
  });
  if (text !== undefined) return text;
  const found = given === undefined ? "undefined" : `this ${typeof given}`;
  throw new TypeError(
    `Cannot put ${found} as JSON: wanted an object, an array, a string, a number, a boolean or null`,
  );
}

/** Parses the value of `key` for `getJson`. Throws `NotJson`. */
export function parseJsonOf(key: GivenBytes, value: Bytes): unknown {
  try {
    return parseJson(value);
  } catch (error) {
    const text = `Cannot get the value as JSON (${messageOf(error)}); use get or getBytes for it`;
    throw withKey(new KVError("refused", "NotJson", text), keyOf(key));
  }
}

/** Throws SyntaxError. */
export function parseJson(value: Bytes): unknown {
  const text = fromUtf8Strict(value);
  if (text === undefined) throw new SyntaxError("it is not UTF-8 text");
  // RFC 8259 lets a parser ignore a byte order mark, which a file of an editor may have.
  return JSON.parse(text.replace(/^\ufeff/, ""));
}
