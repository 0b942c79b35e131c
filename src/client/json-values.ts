import { type Bytes, fromUtf8Strict } from "../lib/bytes.ts";
import { messageOf } from "../lib/error.ts";
import type { GivenBytes } from "./arguments/given-bytes.ts";
import { shown } from "./arguments/given-options.ts";
import { keyOf } from "./arguments/given-range.ts";
import { KVError, withKey } from "./kv-error.ts";

export type Json = null | boolean | number | string | Json[] | { [name: string]: Json };

export function isContainer(value: Json | undefined): value is Json[] | Record<string, Json> {
  return typeof value === "object" && value !== null;
}

/** Returns a field or an item, but nothing that is inherited, such as `constructor`. */
export function partOf(value: Json | undefined, name: string): Json | undefined {
  return isContainer(value) && Object.hasOwn(value, name) ? (value as Record<string, Json>)[name] : undefined;
}

/** Throws TypeError for a value that `JSON.stringify` would omit, empty, or turn into null. */
export function jsonOf(given: unknown): string {
  const text = isPlain(given, 0) ? JSON.stringify(given) : JSON.stringify(given, checkedPart);
  if (text !== undefined) return text;
  const found = given === undefined ? "undefined" : `this ${typeof given}`;
  throw new TypeError(
    `Cannot put ${found} as JSON: wanted an object, an array, a string, a number, a boolean or null`,
  );
}

/** Deeper values may have a cycle, which `JSON.stringify` reports. */
const plainDepthMax = 32;

/** Whether a value needs no replacer, which makes `JSON.stringify` several times as slow. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  if (typeof value !== "object")
    return typeof value === "string" || typeof value === "boolean" || value === undefined;
  if (value === null) return true;
  if (depth === plainDepthMax || "toJSON" in value) return false;
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain((value as Record<string, unknown>)[name], depth + 1)) return false;
  return true;
}

/** The replacer of `JSON.stringify`. `value` is the result of `toJSON`, if the part has that method. */
function checkedPart(this: Record<string, unknown>, name: string, value: unknown): unknown {
  switch (typeof value) {
    case "number":
      if (!Number.isFinite(value))
        throw notJson(`${value}`, name, "it would become null; store a finite number or null");
      return value;
    case "object":
      if (value !== null) checkObject(value, name);
      // The `toJSON` of an invalid date returns null.
      else if (Number.isNaN(this[name]?.valueOf?.()))
        throw notJson("an invalid Date", name, "it would become null; store a valid date or null");
      return value;
    case "function":
    case "symbol":
      if (!Array.isArray(this)) return value;
      throw notJson(`a ${typeof value}`, name, "in an array it would become null; leave it out");
    default:
      return value;
  }
}

/** Built-in objects keep their content outside their fields. Their tag, unlike `instanceof`, holds in every realm. */
function checkObject(value: object, name: string): void {
  if (Object.getPrototypeOf(value) === Object.prototype || Array.isArray(value)) return;
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (["Object", "String", "Boolean"].includes(type)) return;
  if (type === "Number" && Number.isFinite(Number(value))) return;
  if (type === "Promise") throw notJson("a promise", name, "await it first");
  if (type === "Map" || type === "Set")
    throw notJson("a Map or a Set", name, "convert it to an object or an array");
  // A class of the application may have a tag of its own.
  if (type !== "Error" && !ArrayBuffer.isView(value) && Object.keys(value).length > 0) return;
  throw notJson(`an object of type ${type}`, name, "convert it to a string, an array or a plain object");
}

function notJson(found: string, name: string, remedy: string): TypeError {
  return new TypeError(`Cannot put ${found} as JSON${name === "" ? "" : ` (at ${shown(name)})`}: ${remedy}`);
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
  return JSON.parse(jsonTextOf(value));
}

/** Returns the text of a stored value, or undefined if that is no JSON. */
export function storedJsonOf(value: Bytes | undefined): string | undefined {
  try {
    const text = value && jsonTextOf(value);
    if (text !== undefined) JSON.parse(text);
    return text;
  } catch {
    return undefined;
  }
}

export function jsonTextOf(value: Bytes): string {
  const text = fromUtf8Strict(value);
  if (text === undefined) throw new SyntaxError("it is not UTF-8 text");
  // RFC 8259 lets a parser ignore a byte order mark, which a file of an editor may have.
  return text.replace(/^\ufeff/, "");
}
