import type { Bytes } from "../../lib/bytes.ts";
import type { AddOperation } from "../../wire/transaction/add-operation.ts";
import { shown } from "./given-options.ts";

/**
 * Validates an optional revision. Undefined becomes 0, which the servers read as "the current revision". Throws TypeError
 * for anything else that is not a positive integer.
 */
export function checkRevision(given: number | undefined): number {
  return given === undefined ? 0 : checkWhole("revision", given, 1);
}

/** Validates an optional `limit`. Undefined becomes 0 (no limit). Throws TypeError unless it is a positive integer. */
export function checkLimit(given: number | undefined): number {
  return given === undefined ? 0 : checkWhole("limit", given, 1);
}

export function checkWhole(what: string, given: number, least: number): number {
  if (Number.isSafeInteger(given) && given >= least) return given;
  throw new TypeError(
    `Cannot use ${shown(given)} as ${what}: wanted a whole number from ${least} to 2^53 - 1`,
  );
}

/** Converts `given` to a signed 64-bit integer. Throws TypeError when this is not possible. `action` follows "Cannot". */
export function checkI64(given: bigint | number, action = "add"): bigint {
  const number = typeof given === "number" && Number.isSafeInteger(given) ? BigInt(given) : given;
  if (typeof number === "bigint" && BigInt.asIntN(64, number) === number) return number;
  throw new TypeError(
    `Cannot ${action} ${shown(given)}: wanted a whole number above -2^53 and below 2^53, ` +
      "or a bigint of 64 bits with its sign",
  );
}

/** The bounds of a counter. An addition whose sum lies beyond them changes nothing, and fails with `ErrOutOfBounds`. */
export interface CounterBounds {
  /** The lowest sum that is allowed. */
  readonly min?: bigint | number | undefined;
  /** The highest sum that is allowed. */
  readonly max?: bigint | number | undefined;
}

/** Throws TypeError if a number is not a 64-bit integer, or if the bounds allow no sum. */
export function additionOf(key: Bytes, by: bigint | number, bounds: CounterBounds): AddOperation {
  const min = bounds.min === undefined ? undefined : checkI64(bounds.min, "set min to");
  const max = bounds.max === undefined ? undefined : checkI64(bounds.max, "set max to");
  if (min !== undefined && max !== undefined && min > max)
    throw new TypeError(`Cannot add within the bounds: min is ${min}, which is above the max of ${max}`);
  return { type: "add", key, by: checkI64(by), min, max };
}
