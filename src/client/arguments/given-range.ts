import { type Bytes, compareBytes, emptyBytes, successorOf } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import { bytesOf, type GivenBytes, isArrayBuffer, keepBytes } from "./given-bytes.ts";
import { shown } from "./given-options.ts";
import { checkOptions, optionsOf } from "./unknown-options.ts";

/** A range of keys, compared byte by byte. A key must match every field that is set, so `{}` means all keys. */
export interface GivenRange {
  /** Only keys that begin with this text or these bytes. */
  readonly prefix?: GivenBytes;
  /** The inclusive lower bound. */
  readonly start?: GivenBytes;
  /** The exclusive upper bound. If `end` <= `start`, the range is empty. */
  readonly end?: GivenBytes;
}

/** Returns a copy of a key. Throws TypeError when `given` is neither text nor bytes. */
export function keyOf(given: GivenBytes): Bytes {
  return bytesOf(keepBytes("key", given));
}

/**
 * Converts `prefix`, `start` and `end` into one pair of bounds, and copies their bytes. Throws TypeError when `given` is
 * not an object, or when a bound is neither text nor bytes.
 */
export function rangeOf(given: GivenRange): KeyRange {
  if (!isRange(given))
    throw new TypeError(
      `Cannot use ${shown(given)} as a range: wanted an object, for example {prefix: "user/"}`,
    );
  const [prefix, start, end] = [given.prefix, given.start, given.end].map((key) =>
    key === undefined ? undefined : keyOf(key),
  );
  const all = rangeOfPrefix(prefix ?? emptyBytes);
  return {
    start: start !== undefined && compareBytes(start, all.start) > 0 ? start : all.start,
    end: end !== undefined && (all.end === undefined || compareBytes(end, all.end) < 0) ? end : all.end,
  };
}

/** Like `rangeOf`, with the option `after` of a scan. */
export function rangeToScan(
  given: GivenRange & { readonly after?: GivenBytes | undefined; readonly reverse?: boolean },
): KeyRange {
  const range = rangeOf(given);
  return given.after === undefined ? range : rangeAfter(range, keyOf(given.after), given.reverse === true);
}

/** Returns the part of `range` that a scan in this direction reaches after `key`. */
export function rangeAfter({ start, end }: KeyRange, key: Bytes, isReverse: boolean): KeyRange {
  if (isReverse) return { start, end: end !== undefined && compareBytes(end, key) < 0 ? end : key };
  return { start: compareBytes(key, start) < 0 ? start : successorOf(key), end };
}

/** Distinguishes a range argument from a key argument: true for any object that is neither bytes nor an array. */
export function isRange(given: unknown): given is GivenRange {
  return (
    typeof given === "object" &&
    given !== null &&
    !ArrayBuffer.isView(given) &&
    !isArrayBuffer(given) &&
    !Array.isArray(given)
  );
}

/** Like `rangeOf`, but throws TypeError for a range without any bound, so that `{}` cannot delete all keys by accident. */
export function rangeToDelete(given: GivenRange): KeyRange {
  const range = rangeOf(given);
  checkOptions("delete the range", given, optionsOf.range);
  if (given.prefix !== undefined || given.start !== undefined || given.end !== undefined) return range;
  throw new TypeError(
    'Cannot delete a range without prefix, start and end; to delete all keys, give {prefix: ""}',
  );
}
