/** A scope names the keys of a permission, a list or a watch. */
import { hexKey, type Query } from "../api.ts";
import { bytesIn, keyIn } from "../byte-text.ts";

/** The keys that begin with `prefix` and lie between `start` (included) and `end` (excluded). All are escaped text. */
export interface Scope {
  readonly prefix: string;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

/** The bounds of a scope as hexadecimal digits, which sort as the bytes do. */
export interface HexRange {
  readonly start: string;
  readonly end: string;
}

/** Sorts after all hexadecimal digits. */
const noEnd = "g";

export const allKeys: Scope = { prefix: "" };

export const scopeOfKey = (key: string): Scope => ({ prefix: "", start: key, end: `${key}\\x00` });

export const isPrefix = ({ start, end }: Scope): boolean => start === undefined && end === undefined;

/** Returns the key of a scope that has exactly one. */
export function onlyKeyOf({ start, end }: Scope): string | undefined {
  return start !== undefined && end !== undefined && hexKey(end) === `${hexKey(start)}00` ? start : undefined;
}

/** Reads a permission of the JSON API, which has the field `key` or `prefix`, or `start` and perhaps `end`. */
export function scopeOfPermission(permission: object): Scope {
  const [key, prefix = "", start, end] = ["key", "prefix", "start", "end"].map(
    (field) => bytesIn(permission, field) && keyIn(permission, field),
  );
  return key === undefined ? { prefix, start, end } : scopeOfKey(key);
}

/** Reads a scope from the page's address, in which the parameter `name` has the prefix. */
export function scopeInAddress(query: URLSearchParams, name: string): Scope | undefined {
  const [prefix, start, end] = [name, "start", "end"].map((each) => query.get(each) ?? undefined);
  return prefix === undefined ? undefined : { prefix, start, end };
}

export function queryOf({ prefix, start, end }: Scope): Query {
  return { encoding: "hex", prefix: hexKey(prefix), start: start && hexKey(start), end: end && hexKey(end) };
}

export function queryOfRange({ start, end }: HexRange): Query {
  return { encoding: "hex", start, end: end === noEnd ? undefined : end };
}

export function rangeOf({ prefix, start = "", end }: Scope): HexRange {
  const bytes = hexKey(prefix).match(/../g) ?? [];
  while (bytes.at(-1) === "ff") bytes.pop();
  const last = bytes.pop();
  const afterPrefix =
    last === undefined
      ? noEnd
      : bytes.join("") + (Number.parseInt(last, 16) + 1).toString(16).padStart(2, "0");
  return intersection(
    { start: hexKey(prefix), end: afterPrefix },
    { start: hexKey(start), end: end === undefined ? noEnd : hexKey(end) },
  );
}

export function intersection(a: HexRange, b: HexRange): HexRange {
  // biome-ignore lint/complexity/useMathMinMax: the bounds are text.
  return { start: a.start > b.start ? a.start : b.start, end: a.end < b.end ? a.end : b.end };
}

export const hasKeys = ({ start, end }: HexRange): boolean => start < end;

export const covers = (outer: HexRange, inner: HexRange): boolean =>
  outer.start <= inner.start && inner.end <= outer.end;

/** Returns a text that is equal for equal scopes. */
export const idOf = ({ prefix, start, end }: Scope): string => JSON.stringify([prefix, start, end]);

/** Returns a short name, such as `app/` or `a … m`. */
export function nameOf(scope: Scope): string {
  const { prefix, start = "", end = "" } = scope;
  if (isPrefix(scope)) return prefix;
  const bounds = `${start} … ${end}`.trim();
  return onlyKeyOf(scope) ?? (prefix === "" ? bounds : `${prefix} (${bounds})`);
}

/** Names the keys within a sentence. */
export function phraseOf(scope: Scope): string {
  const { prefix, start = "", end } = scope;
  const key = onlyKeyOf(scope);
  if (key !== undefined) return `the key ${key}`;
  const keys = prefix === "" ? "the keys" : `the keys that start with ${prefix}`;
  if (isPrefix(scope)) return prefix === "" ? "all keys" : keys;
  if (end === undefined) return `${keys} from ${start} on`;
  return start === "" ? `${keys} before ${end}` : `${keys} from ${start} to before ${end}`;
}
