/** The rule for the memory of leases, which are the only part of the state that has no small bound. */

import { attachedBytesMax, leasesMax } from "../../wire/state-limits.ts";
import type { Transaction, TxnOperation } from "../../wire/transaction/transaction.ts";
import { mustFail } from "../../wire/work.ts";
import { attachedBytesOf, type LeaseTable } from "./lease-table.ts";

/** The manual's minimum. A member with less is treated as if it had this much. */
const memoryBytesMin = 256 * 1024 * 1024;
/** Leases and their keys may take this part of a member's memory. */
const leasesPart = 1 / 4;
/** The estimated memory of a lease without keys. */
const bytesPerLease = 256;
const firstKeysMax = 8;

export function leaseBytesOf({ size, attachedBytes }: Pick<LeaseTable, "size" | "attachedBytes">): number {
  return size * bytesPerLease + attachedBytes;
}

/** Returns how much `leaseBytesOf` a member can hold: Infinity if that is all which the fixed limits allow. */
export function leaseBytesMaxFor(memoryBytes: number): number {
  const bytes = Math.max(memoryBytes, memoryBytesMin) * leasesPart;
  return bytes < leaseBytesOf({ size: leasesMax, attachedBytes: attachedBytesMax }) ? bytes : Infinity;
}

/**
 * Whether a transaction only begins leases: it grants them, or attaches their first keys. Locks, elections and registrations
 * do that, and must go on when something else, such as the events of Kubernetes, has taken the memory for leased keys.
 */
export function onlyBeginsLeases(
  operations: readonly TxnOperation[],
  leases: Pick<LeaseTable, "get">,
): boolean {
  const ids = operations.flatMap((each) =>
    each.type === "put" && each.lease !== undefined && each.lease !== "keep" ? [each.lease] : [],
  );
  return ids.every((id) => (leases.get(id)?.keyCount ?? 0) + ids.length <= firstKeysMax);
}

/** Returns the most that a transaction can add to `leaseBytesOf`. */
export function leaseGrowthOf(transaction: Transaction, leases: Pick<LeaseTable, "leaseOf">): number {
  const growthOf = (operation: TxnOperation): number => {
    if (operation.type === "transaction") return leaseGrowthOf(operation.transaction, leases);
    if (operation.type === "grant") return bytesPerLease;
    if (operation.type !== "put" || operation.lease === undefined || operation.lease === "keep") return 0;
    return leases.leaseOf(operation.key) === undefined ? attachedBytesOf(operation.key) : 0;
  };
  const sumOf = (branch: readonly TxnOperation[]): number =>
    mustFail(transaction, branch) ? 0 : branch.reduce((sum, operation) => sum + growthOf(operation), 0);
  return Math.max(sumOf(transaction.ifTrue), sumOf(transaction.ifFalse));
}
