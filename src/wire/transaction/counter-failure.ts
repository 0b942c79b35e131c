/**
 * What a transaction returns from level 10 on if it fails at a number. It has no key and no value, so a purge need not
 * erase it, and it is short enough for a session to keep.
 *
 *     failure := flags u8, position varint*
 *
 * A position counts through the comparisons, `ifTrue` and `ifFalse` of one transaction. The outermost one comes first.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { Status } from "../result-status.ts";
import type { TxnComparison } from "./comparison.ts";
import type { Transaction, TxnOperation } from "./transaction.ts";

export type CounterStatus = "ErrNotNumber" | "ErrOutOfBounds" | "ErrOverflow";

/** `lacksTtl`: the addition offers a TTL, and its key exists without a TTL or a lease. */
export const failureFlags = { belowMin: 1, aboveMax: 2, lacksTtl: 4 } as const;

export interface CounterFailure {
  flags: number;
  readonly positions: number[];
}

export function isCounterStatus(status: Status): status is CounterStatus {
  return status === "ErrNotNumber" || status === "ErrOutOfBounds" || status === "ErrOverflow";
}

export function encodeCounterFailure(writer: ByteWriter, { flags, positions }: CounterFailure): void {
  writer.u8(flags);
  for (const position of positions) writer.varint(position);
}

/** Returns undefined if the payload is empty, as below level 10, or does not fit the transaction. */
export function decodeCounterFailure(
  payload: Bytes,
  transaction: Transaction,
): { readonly flags: number; readonly part: TxnComparison | TxnOperation } | undefined {
  try {
    const reader = new ByteReader(payload);
    const flags = reader.u8();
    for (let outer = transaction; ;) {
      const part = [...outer.comparisons, ...outer.ifTrue, ...outer.ifFalse][reader.varint()];
      if (part === undefined || !("transaction" in part)) return part && { flags, part };
      outer = part.transaction;
    }
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
