/** Two conditions have etcd's meaning, which is rarely what their author expects. Only etcd's API accepts them. */

import { fromUtf8 } from "../../lib/bytes.ts";
import type { TxnComparison } from "../../wire/transaction/comparison.ts";

/** A number with leading zeros is padded to a fixed width, so that its bytes sort as its value does. */
const unpaddedNumber = /^-?(0|[1-9]\d*)(\.\d+)?$/;

/** The forms of conditions that an interface spells in its own way. */
export type ConditionForm = "value" | "number" | "bytes" | "count" | "keys" | "version";

/** Says why a condition of the form `value` or `count` is refused, and what to write. Undefined if it has one meaning. */
export function ambiguityOf(
  { subject, relation, keys, operand }: TxnComparison,
  spell: (form: ConditionForm) => string,
): string | undefined {
  const isOrder = relation === "less" || relation === "greater";
  if (subject === "value" && isOrder && operand.length <= 100 && unpaddedNumber.test(fromUtf8(operand)))
    return (
      `${spell("value")} compares bytes, so 5 is greater than 10; ` +
      `use ${spell("number")} for whole numbers, or ${spell("bytes")} for the order of bytes`
    );
  // A comparison with 0, and `< 1`, ask whether the range is empty, which they do correctly.
  if (subject === "count" && !(keys instanceof Uint8Array) && operand > (relation === "less" ? 1 : 0))
    return (
      `${spell("count")} does not count the keys of a range; ` +
      `use ${spell("keys")} for that, or ${spell("version")} for each key's number of versions`
    );
  return undefined;
}
