import { recognizeCopies } from "../../lib/copies.ts";
import type { TxnComparison as WireComparison } from "../../wire/transaction/comparison.ts";
import { type CollectionRange, type GivenKey, givenKeyOf, givenRangeOf } from "../arguments/array-key.ts";
import { bytesOf, type GivenBytes, keepBytes } from "../arguments/given-bytes.ts";
import { checkI64, checkWhole } from "../arguments/given-numbers.ts";
import { shown } from "../arguments/given-options.ts";
import { isRange, rangeOf } from "../arguments/given-range.ts";
import { checkOptions, optionsOf } from "../arguments/unknown-options.ts";
import { ambiguityOf } from "./ambiguous-conditions.ts";

/** A condition for a transaction's `if`. Create one with `compare`, for example `compare.valueOf("a").is("1")`. */
export class Comparison {
  /** @internal The comparison in the form that is sent to the servers. */
  readonly asked: WireComparison;
  /** Exists only for the type checker, which would otherwise accept any object as a comparison. */
  declare protected readonly isComparison: true;

  static {
    recognizeCopies(Comparison, "Comparison");
  }

  /** @internal */
  constructor(asked: WireComparison) {
    this.asked = asked;
  }
}

/** A property of a key, for example its value. Each method returns a condition that compares it with `operand`. */
export interface Comparable<Operand> {
  is(operand: Operand): Comparison;
  isNot(operand: Operand): Comparison;
  isLess(operand: Operand): Comparison;
  isGreater(operand: Operand): Comparison;
}

/**
 * Makes the conditions of a transaction, for example `compare.valueOf("a").is("1")`. With a range instead of a key, every
 * key of the range must fulfil the condition.
 *
 * For a missing key, `numberOf`, `createdOf`, `modifiedOf`, `versionOf` and `leaseOf` see 0, and each condition of `valueOf`
 * and `bytesOf` is false. A range without keys counts as one missing key.
 */
export const compare = {
  /** True if the key does not exist, or if the range has no key. */
  missing(keys: GivenKey | CollectionRange): Comparison {
    return metadataOf("created")(keys).is(0);
  },
  /** True if the key exists, or if the range has a key. */
  exists(keys: GivenKey | CollectionRange): Comparison {
    return metadataOf("created")(keys).isGreater(0);
  },
  /**
   * Starts a condition on a key's value, as in `compare.valueOf("a").is("1")`. `isLess` and `isGreater` throw TypeError for
   * an operand that looks like a number: use `numberOf` or `bytesOf`.
   */
  valueOf(keys: GivenKey | CollectionRange): Comparable<GivenBytes> {
    return comparable(keys, (asked, operand) => unambiguous(ofValue(asked, operand)));
  },
  /** Compares a key's value byte by byte, so "5" is greater than "10". */
  bytesOf(keys: GivenKey | CollectionRange): Comparable<GivenBytes> {
    return comparable(keys, ofValue);
  },
  /**
   * Compares a key's value as a signed 64-bit integer in decimal text, as in `compare.numberOf("stock").isGreater(10)`. For
   * any other value, the whole transaction fails with the code `ErrNotNumber`.
   */
  numberOf(keys: GivenKey | CollectionRange): Comparable<bigint | number> {
    return comparable(keys, (asked, operand) => ({
      ...asked,
      subject: "number",
      operand: checkI64(operand, "compare with"),
    }));
  },
  /** Compares the number of keys in a range, as in `compare.keysOf({ prefix: "slots/" }).isLess(3)`. */
  keysOf(range: CollectionRange): Comparable<number> {
    const keys = rangeOf(givenRangeOf(range));
    return comparable(range, ({ relation }, operand) => ({
      subject: "keys",
      relation,
      keys,
      operand: checkWhole("the number of keys", operand, 0),
    }));
  },
  /** Compares the revision at which the key was created. */
  createdOf: metadataOf("created"),
  /** Compares the revision at which the key was last changed. */
  modifiedOf: metadataOf("modified"),
  /** Compares a key's number of versions, which is the number of writes to the key since it was created. */
  versionOf: metadataOf("count"),
  /** Does the same as `versionOf`, but throws TypeError where it could be mistaken for `keysOf`. */
  countOf(keys: GivenKey | CollectionRange): Comparable<number> {
    return comparable(keys, (asked, operand) =>
      unambiguous({ ...asked, subject: "count", operand: checkWhole("count", operand, 0) }),
    );
  },
  /** Compares the id of the key's lease: 16 hexadecimal digits, or 0 for a key without a lease. */
  leaseOf(keys: GivenKey | CollectionRange): Comparable<string | 0> {
    return comparable(keys, (asked, operand) => ({
      ...asked,
      subject: "lease",
      operand: checkLease(operand),
    }));
  },
} as const;

type Asked = Pick<WireComparison, "keys" | "relation">;

function ofValue(asked: Asked, operand: GivenBytes): WireComparison {
  return { ...asked, subject: "value", operand: bytesOf(keepBytes("value", operand)) };
}

function unambiguous(comparison: WireComparison): WireComparison {
  const problem = ambiguityOf(comparison, (form) => `compare.${form}Of`);
  if (problem === undefined) return comparison;
  throw new TypeError(`Cannot make the condition: ${problem}`);
}

function metadataOf(subject: "created" | "modified" | "count") {
  return (keys: GivenKey | CollectionRange): Comparable<number> =>
    comparable(keys, (asked, operand) => ({ ...asked, subject, operand: checkWhole(subject, operand, 0) }));
}

function comparable<Operand>(
  given: GivenKey | CollectionRange,
  withOperand: (asked: Asked, operand: Operand) => WireComparison,
): Comparable<Operand> {
  if (isRange(given)) checkOptions("compare a range", given, optionsOf.range);
  const keys = isRange(given) ? rangeOf(givenRangeOf(given)) : givenKeyOf(given as GivenKey);
  const of = (relation: Asked["relation"]) => (operand: Operand) =>
    new Comparison(withOperand({ keys, relation }, operand));
  return { is: of("equal"), isNot: of("not-equal"), isLess: of("less"), isGreater: of("greater") };
}

function checkLease(given: string | 0): string {
  if (given === 0) return "0".repeat(16);
  if (typeof given === "string" && /^[0-9a-f]{16}$/i.test(given)) return given.toLowerCase();
  throw new TypeError(
    `Cannot use ${shown(given)} as the id of a lease: wanted 16 hexadecimal digits, or 0 for none`,
  );
}
