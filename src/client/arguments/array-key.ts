/**
 * Encodes an array as a key. This is a stored format, which docs/reference/client.md specifies: never change it.
 *
 *     ["acme", "a/b", new Date(0), 42, -42]    acme/a~1b/~@1970-01-01T00:00:00.000Z/~b42/~Y57-42
 */

import type { Bytes } from "../../lib/bytes.ts";
import type { GivenBytes } from "./given-bytes.ts";
import { shown } from "./given-options.ts";
import { isRange, keyOf } from "./given-range.ts";

/** A key in parts. A number must be a safe integer, and gives the same key as the equal bigint. */
export type ArrayKey = readonly (string | number | bigint | Date)[];

/** An array is encoded as a string. A string is used as it is, so the `key` of an entry names that entry. */
export type CollectionKey = string | ArrayKey;

/** A range whose bounds may be arrays. A key must match every field that is set. */
export interface CollectionRange {
  /** Only keys that begin with this text, or that have these parts and at least one more. */
  readonly prefix?: GivenBytes | ArrayKey;
  /** The inclusive lower bound. */
  readonly start?: GivenBytes | ArrayKey;
  /** The exclusive upper bound. */
  readonly end?: GivenBytes | ArrayKey;
}

/** The options of a call of the client, with the range of a collection. */
export type InCollection<Options> = Omit<Options, keyof CollectionRange | "after" | "key"> & CollectionRange;

type Encoded<Options> = { [Name in keyof Options]: Exclude<Options[Name], ArrayKey> };

/** A key as text, as bytes, or in parts. */
export type GivenKey = GivenBytes | ArrayKey;

/**
 * Returns the key that an array stands for, as locks, permissions, `get` and `delete` need it. Throws TypeError for an
 * empty array, and for a part that is no string, integer or Date.
 *
 * @example
 * encodeKey(["orders", "a/b", 42]); // "orders/a~1b/~b42"
 */
export function encodeKey(parts: ArrayKey): string {
  if (!Array.isArray(parts)) throw new TypeError(`Cannot encode ${shown(parts)} as a key: wanted an array`);
  if (parts.length > 0) return Array.from(parts, encodePart).join("/");
  throw new TypeError("Cannot use an empty array as a key: wanted at least one part");
}

/**
 * Returns the parts of a key. An integer is a number if it is safe, and otherwise a bigint. Nothing checks that the parts
 * are of the type `Parts`. Throws TypeError for a text that `encodeKey` never returns.
 *
 * @example
 * const [due, id] = decodeKey<[Date, string]>(entry.key);
 */
export function decodeKey<Parts extends ArrayKey = ArrayKey>(key: string): Parts {
  if (typeof key !== "string") throw new TypeError(`Cannot decode ${shown(key)} as a key: wanted a string`);
  const parts: ArrayKey = key.split("/").map((text) => {
    const part = decodePart(text);
    if (part !== undefined && encodePart(part, 0) === text) return part;
    throw new TypeError(
      `Cannot decode the key ${shown(key)}: ${shown(text)} is no encoded string, integer or date`,
    );
  });
  return parts as Parts;
}

/** Returns the key of a collection as text. */
export function keyTextOf(key: CollectionKey): string {
  return typeof key === "string" ? key : encodeKey(checkArray("a key", key));
}

export function givenKeyOf(key: GivenKey): Bytes {
  return keyOf(Array.isArray(key) ? encodeKey(key) : (key as GivenBytes));
}

/** Outside a collection, `[]` is no prefix, because it would cover the keys of all applications. */
export function givenPrefixOf(prefix: GivenKey): GivenBytes {
  return Array.isArray(prefix) ? `${encodeKey(prefix)}/` : (prefix as GivenBytes);
}

/** Like `encodeRangeKeys`, outside a collection. */
export function givenRangeOf<Options extends CollectionRange>(options: Options): Encoded<Options> {
  if (Array.isArray(options?.prefix)) givenPrefixOf(options.prefix);
  return encodeRangeKeys(options);
}

export function encodeKeys(keys: Iterable<CollectionKey>): string[] {
  if (typeof keys !== "string") return Array.from(keys, keyTextOf);
  throw new TypeError("Cannot get several keys: found a single key, wanted a list");
}

export function encodePrefix(prefix: CollectionKey): string {
  if (typeof prefix === "string") return prefix;
  return checkArray("the prefix", prefix).length === 0 ? "" : `${encodeKey(prefix)}/`;
}

/** Encodes the arrays in the options that name keys. Leaves all other checks to the call that gets the result. */
export function encodeRangeKeys<Options extends object>(options: Options): Encoded<Options> {
  let result = options as Record<string, unknown>;
  if (isRange(options))
    for (const name of ["prefix", "start", "end", "after", "key"]) {
      const given = result[name];
      if (Array.isArray(given))
        result = { ...result, [name]: name === "prefix" ? encodePrefix(given) : encodeKey(given) };
    }
  return result as Encoded<Options>;
}

function checkArray(what: string, given: ArrayKey): ArrayKey {
  if (Array.isArray(given)) return given;
  throw new TypeError(`Cannot use ${shown(given)} as ${what} of a collection: wanted a string or an array`);
}

function encodePart(part: unknown, at: number): string {
  let wanted = "a string, an integer or a Date";
  if (typeof part === "string") {
    if (part.isWellFormed()) return part.replaceAll("~", "~0").replaceAll("/", "~1");
    wanted = "a string without half of a surrogate pair, which UTF-8 cannot express";
  } else if (typeof part === "bigint" || typeof part === "number") {
    if (typeof part === "bigint" || Number.isSafeInteger(part)) return encodeInteger(part);
    wanted = "a safe integer, or a bigint";
    // Unlike `instanceof`, this also accepts the dates of another realm.
  } else if (Object.prototype.toString.call(part) === "[object Date]") {
    const year = (part as Date).getUTCFullYear();
    if (year >= 0 && year <= 9999) return `~@${(part as Date).toISOString()}`;
    wanted = "a valid date in the years 0 to 9999";
  }
  const found = typeof part === "object" && Array.isArray(part) ? "an array" : shown(part);
  throw new TypeError(`Cannot use ${found} at index ${at} of a key: wanted ${wanted}`);
}

/** Accepts more than `encodePart` returns, so the caller must compare. */
function decodePart(text: string): ArrayKey[number] | undefined {
  if (/^~@\d{4}-/.test(text)) {
    const date = new Date(text.slice(2));
    return date.getUTCFullYear() >= 0 && date.getUTCFullYear() <= 9999 ? date : undefined;
  }
  const digits = /^~(?:[a-z]+|[A-Z]+\d+(?=-))(-?\d+)$/.exec(text)?.[1];
  if (digits !== undefined) return Number.isSafeInteger(Number(digits)) ? Number(digits) : BigInt(digits);
  return text.isWellFormed() ? text.replaceAll("~1", "/").replaceAll("~0", "~") : undefined;
}

/** Letters for the number of digits come first, so that 9 sorts before 10. A negative number mirrors letters and digits. */
function encodeInteger(value: number | bigint): string {
  const digits = `${value < 0 ? -value : value}`;
  const [repeats, letter] = [Math.floor((digits.length - 1) / 25), (digits.length - 1) % 25];
  if (value >= 0) return `~${"z".repeat(repeats)}${"abcdefghijklmnopqrstuvwxy"[letter]}${digits}`;
  const mirrored = digits.replace(/\d/g, (digit) => `${9 - Number(digit)}`);
  return `~${"A".repeat(repeats)}${"ZYXWVUTSRQPONMLKJIHGFEDCB"[letter]}${mirrored}-${digits}`;
}
