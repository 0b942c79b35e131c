import type { Command } from "../command.ts";
import { plainResult, type Result } from "../result.ts";
import { usesLifetimes } from "../transaction/transaction.ts";
import { isPermitted, type Rights } from "./permissions.ts";
import type { Users } from "./user-table.ts";

/**
 * Rechecks a command's permissions when it is applied. The leader checked them before proposing the command, but entries
 * applied since then may have revoked a permission, or attached other keys to a lease that the command uses.
 */
export function isStillPermitted(users: Users, command: Command): boolean {
  const { type } = command;
  const dependsOnLeases = type === "transaction" && usesLifetimes(command.transaction);
  if (command.permissionRevision === users.meta.revision && !dependsOnLeases) return true;
  // Only the leader itself creates these commands, so there is no user to check.
  if (type === "clock" || type === "boots" || type === "level" || type === "expire") return true;
  return isPermitted(command, users.rightsOf(command));
}

/**
 * Returns the result for a retry of an applied command: normally the original one, `kept`. If that contains data and the
 * user has since lost the permission for the command, returns ErrResultGone instead.
 */
export function resultForRetry(kept: Result, command: Command, rights: Rights): Result {
  if (kept.status !== "OK" || kept.payload.length === 0 || isPermitted(command, rights)) return kept;
  return plainResult("ErrResultGone", kept.revision);
}
