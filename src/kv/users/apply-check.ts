import { commandFacts } from "../../wire/command-facts.ts";
import { leaseLevel } from "../../wire/feature-level.ts";
import type { LogCommand } from "../../wire/log-command.ts";
import { levelOfTransaction } from "../../wire/transaction/transaction.ts";
import { adminRole, type UserChange } from "../../wire/users/user-change.ts";
import { branchesOf, goneResult } from "../branches.ts";
import type { Result } from "../result.ts";
import { isPermitted, type Rights } from "./permissions.ts";
import type { ReadonlyUserTable } from "./user-table.ts";

/**
 * Rechecks a command's permissions when it is applied. The leader checked them before proposing the command, but entries
 * applied since then may have revoked a permission, or attached other keys to a lease that the command uses.
 */
export function isStillPermitted(users: ReadonlyUserTable, command: LogCommand): boolean {
  const { type } = command;
  const dependsOnLeases = type === "transaction" && levelOfTransaction(command.transaction) >= leaseLevel;
  if (command.permissionRevision === users.meta.revision && !dependsOnLeases) return true;
  return !commandFacts[type].isRechecked || isPermitted(command, users.rightsOf(command));
}

/**
 * Returns the answer to a retry of a command that was already applied. Normally this is the saved result, `kept`. But if the
 * user has since lost the permission for the command, a successful result that contains data is withheld, and the answer is
 * ErrResultGone.
 */
export function resultForRetry(kept: Result, command: LogCommand, rights: Rights, level: number): Result {
  if (kept.status !== "OK" || kept.payload.length === 0 || isPermitted(command, rights)) return kept;
  return goneResult(kept.revision, branchesOf(command, kept, level));
}

/**
 * Returns the ids of the users who may lose a permission through `change`. A user whom `change` deletes is not included,
 * because that user can send no more commands.
 *
 * Sessions keep the results of commands, to answer retries. The caller must erase the data in these users' kept results.
 * Otherwise a user could retry an old command, and receive data that the user may no longer read.
 */
export function principalsLosingRights(users: ReadonlyUserTable, change: UserChange): Set<number> {
  const losing = [...users.byName.values()].filter(({ name, roles }) => {
    const isAdmin = roles.includes(adminRole);
    if (!users.meta.isEnabled) return change.type === "enable" && !isAdmin;
    if (change.type === "revoke-role") return name === change.user;
    const shrinksRole = change.type === "revoke-permission" || change.type === "delete-role";
    return shrinksRole && !isAdmin && roles.includes(change.role);
  });
  return new Set(losing.map(({ principal }) => principal));
}
