import type { TxnComparison } from "../../kv/transaction/comparison.ts";
import { fromUtf8 } from "../../lib/bytes.ts";

/** A number with leading zeros is padded to a fixed width, so that its bytes sort as its value does. */
const unpaddedNumber = /^-?(0|[1-9]\d*)(\.\d+)?$/;

/** Returns a warning if a condition probably does not mean what its author expects. */
export function warningOfCondition(comparison: TxnComparison): string | undefined {
  const { subject, relation, keys, operand } = comparison;
  const isOrder = relation === "less" || relation === "greater";
  if (subject === "value" && isOrder && operand.length <= 100 && unpaddedNumber.test(fromUtf8(operand)))
    return (
      "if value compares bytes and not numbers, so 5 is greater than 10. To test a number, get it first, and then " +
      "write with the condition if value KEY = THAT_VALUE, or use client.transact"
    );
  // A comparison with 0, and `< 1`, ask whether the range is empty, which they do correctly.
  if (subject === "count" && !(keys instanceof Uint8Array) && operand > (relation === "less" ? 1 : 0))
    return (
      "if count compares each key's number of versions, and not the number of keys. To limit the number of keys, " +
      "give them fixed names and claim one with if missing KEY, or use client.transact"
    );
  return undefined;
}
