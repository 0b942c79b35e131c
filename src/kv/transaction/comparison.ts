import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import type { StoreRecord } from "../../lib/store-record.ts";
import { noLease } from "../../wire/lease/lease-id.ts";
import type { RecordComparison, Relation, TxnComparison } from "../../wire/transaction/comparison.ts";
import { numberIn } from "../../wire/transaction/decimal-number.ts";

/**
 * Returns whether a comparison is true for one key. `record` has at least the subject of the comparison, and is undefined
 * when there is no such key.
 */
export function isTrueFor(
  comparison: RecordComparison,
  record: Partial<StoreRecord> | undefined,
): boolean | "ErrNotNumber" {
  if (comparison.subject === "number") {
    const number = numberIn(record?.value);
    return number === undefined
      ? "ErrNotNumber"
      : isRelated(comparison.relation, Number(number - comparison.operand));
  }
  if (comparison.subject === "value") return isValueTrue(comparison, record?.value);
  if (comparison.subject === "lease") {
    const lease = record?.lease ?? noLease;
    return isRelated(
      comparison.relation,
      Number(lease > comparison.operand) - Number(lease < comparison.operand),
    );
  }
  const found = record?.[comparison.subject] ?? 0;
  return isRelated(comparison.relation, found - comparison.operand);
}

/** Whether `relation` holds between a key's `value` and `operand`. False for a missing key (`value` is undefined). */
function isValueTrue(
  { relation, operand }: TxnComparison & { readonly subject: "value" },
  value: Bytes | undefined,
): boolean {
  return value !== undefined && isRelated(relation, compareBytes(value, operand));
}

/**
 * Whether `relation` holds between two values. `order` is the result of comparing them: negative if the first is less than
 * the second, 0 if they are equal, and positive if the first is greater.
 */
export function isRelated(relation: Relation, order: number): boolean {
  switch (relation) {
    case "equal":
      return order === 0;
    case "not-equal":
      return order !== 0;
    case "less":
      return order < 0;
    case "greater":
      return order > 0;
  }
}
