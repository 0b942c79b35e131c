import { type Bytes, toUtf8 } from "../../lib/bytes.ts";
import type { AddOperation } from "./add-operation.ts";
import { type CounterStatus, failureFlags } from "./counter-failure.ts";

/** The maximum length of a signed 64-bit number as text: "-9223372036854775808" has 20 characters. */
const digitsMax = 20;
const decimal = /^(0|-?[1-9][0-9]*)$/;

/**
 * Adds `by` to a value that is a signed 64-bit decimal number, for example "-12". A missing value counts as 0. Returns the
 * sum, as a number and as the text to store, or the status that says why there is no sum.
 */
export function addToNumber(
  value: Bytes | undefined,
  { by, min, max }: AddOperation,
): { readonly number: bigint; readonly text: Bytes } | CounterStatus {
  const present = numberIn(value);
  if (present === undefined) return "ErrNotNumber";
  const number = present + by;
  if ((min !== undefined && number < min) || (max !== undefined && number > max)) return "ErrOutOfBounds";
  return isI64(number) ? { number, text: toUtf8(`${number}`) } : "ErrOverflow";
}

/** Returns the flag of the bound that an addition exceeds, if it has failed with ErrOutOfBounds. */
export function exceededBoundOf(value: Bytes | undefined, { by, min }: AddOperation): number {
  return min !== undefined && numberIn(value)! + by < min ? failureFlags.belowMin : failureFlags.aboveMax;
}

/** Returns 0 for a missing value, and undefined for a value that is no signed 64-bit decimal number. */
export function numberIn(value: Bytes | undefined): bigint | undefined {
  if (value === undefined) return 0n;
  if (value.length > digitsMax) return undefined;
  const text = String.fromCharCode(...value);
  if (!decimal.test(text)) return undefined;
  const number = BigInt(text);
  return isI64(number) ? number : undefined;
}

function isI64(number: bigint): boolean {
  return BigInt.asIntN(64, number) === number;
}
