import { assert } from "../lib/assert.ts";
import { isSelfFenced, type RoleRecord } from "../wire/standby/role-record.ts";

/** Asserts the rules of DESIGN.md before a change of the role record is proposed. A wrong change could cause split brain. */
export function assertRoleChange(before: RoleRecord, after: RoleRecord, isForced: boolean): void {
  const { attempt } = before;
  const isNewEpoch = after.epoch > before.epoch;
  assert(after.epoch >= before.epoch, "the epoch never falls");
  assert(after.role === before.role || isNewEpoch, "each role has an epoch of its own");
  assert(!isForced || (before.role !== "primary" && after.role === "primary"), "a force only promotes");
  if (after.attempt !== undefined && after.attempt !== attempt)
    assert(!before.withdrawn.includes(after.attempt), "a withdrawn attempt never comes back");
  if (before.role === "primary") {
    assert(after.role !== "following", "a primary is fenced before it follows");
    assert(after.role === "primary" || after.attempt !== undefined, "each fence has an id");
  } else if (before.role === "following" && after.role !== "following") {
    assert(after.role === "primary", "a standby is never fenced");
    // If the attempt were withdrawn, its fence at the source could be lifted.
    assert(attempt === undefined || !after.withdrawn.includes(attempt), "a new primary keeps its fence");
    assert(
      isForced || (attempt !== undefined && after.attempt === attempt),
      "a switchover needs its attempt",
    );
  } else if (attempt !== undefined && (after.attempt !== attempt || after.role !== before.role)) {
    assert(
      isNewEpoch && after.withdrawn.includes(attempt),
      "an attempt ends only by being withdrawn in a new epoch",
    );
    assert(
      !isSelfFenced(before) || after.role !== "following",
      "a cluster that has fenced itself needs a seed",
    );
  }
}
