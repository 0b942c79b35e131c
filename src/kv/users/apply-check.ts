import type { Command } from "../command.ts";
import { plainResult, type Result } from "../result.ts";
import { usesLifetimes } from "../transaction/transaction.ts";
import { isPermitted, type Rights } from "./permissions.ts";
import type { Users } from "./user-table.ts";

/**
 * Whether the author of a command may still run it at its place in the log. The leader has checked the command before, but
 * entries that were not applied then may have changed the permissions, or the keys of a lease.
 */
export function isStillPermitted(users: Users, command: Command): boolean {
  const { type } = command;
  const dependsOnLeases = type === "transaction" && usesLifetimes(command.transaction);
  if (command.permissionRevision === users.meta.revision && !dependsOnLeases) return true;
  // These commands have no author. A leader accepts them from no client.
  if (type === "clock" || type === "boots" || type === "level" || type === "expire") return true;
  return isPermitted(command, users.rightsOf(command));
}

/** Returns the answer to a retry of an applied command. The kept values are shown only to a user who may still see them. */
export function resultForRetry(kept: Result, command: Command, rights: Rights): Result {
  if (kept.status !== "OK" || kept.payload.length === 0 || isPermitted(command, rights)) return kept;
  return plainResult("ErrResultGone", kept.revision);
}
