import { fromUtf8 } from "../../lib/bytes.ts";
import type { AddOperation } from "../../wire/transaction/add-operation.ts";
import { shown } from "../arguments/given-options.ts";
import { failureOf, hasCode, withKey } from "../kv-error.ts";

/** Adds the key and the bounds to the error of an `increment`. The servers' result has neither. */
export function incrementFailure(error: unknown, { key, min, max }: AddOperation): unknown {
  const code = (["ErrOutOfBounds", "ErrNotNumber", "ErrOverflow"] as const).find((each) =>
    hasCode(error, each),
  );
  if (code === undefined) return error;
  const bounds = [
    ...(min === undefined ? [] : [`below min ${min}`]),
    ...(max === undefined ? [] : [`above max ${max}`]),
  ];
  const reason = code === "ErrOutOfBounds" ? `the sum would be ${bounds.join(" or ")}` : undefined;
  return withKey(failureOf(`increment ${shown(fromUtf8(key))}`, code, reason), key);
}
