/** On a secure server, whoever proves the cluster key is an administrator. */

import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { clusterLogin, type Login } from "../../wire/users/login.ts";
import { adminRole, type UserChange } from "../../wire/users/user-change.ts";
import type { StoredUser } from "../../wire/users/user-rows.ts";

/** The user whom the history and the audit log name for the key's holder. */
export const keyHolderName = "cluster-key";

/**
 * The holder's login while its user is missing, as on a standby or in the first moment of a cluster. It ends when the user
 * exists. It writes nothing on a primary, because a retry under the user's id would not be recognized as one.
 */
export const interimLogin: Login = { principal: clusterLogin.principal - 1, userGeneration: 0 };

/** Returns the next change that a secure primary must make. Undefined if none is left. */
export function nextSecuringChange(users: ReadonlyUserTable): UserChange | undefined {
  const user = users.byName.get(keyHolderName);
  if (user === undefined) return { type: "add-user", user: keyHolderName, hash: "" };
  // Restored data may have an ordinary user of this name, whose password must not open the role admin.
  if (user.hash !== "") return { type: "set-password", user: keyHolderName, hash: "" };
  if (!user.roles.includes(adminRole)) return { type: "grant-role", user: keyHolderName, role: adminRole };
  return users.meta.isEnabled ? undefined : { type: "enable" };
}

export function keyHolderUserOf(users: ReadonlyUserTable): StoredUser | undefined {
  return nextSecuringChange(users) === undefined ? users.byName.get(keyHolderName) : undefined;
}

/** Whether a cluster that was secure has no administrator besides the key's holder. */
export function isKeyHolderOnlyAdmin(users: ReadonlyUserTable): boolean {
  const holder = keyHolderUserOf(users);
  if (holder === undefined) return false;
  for (const user of users.byName.values())
    if (user !== holder && user.roles.includes(adminRole)) return false;
  return true;
}

/** Returns why a secure server refuses a client's change, or undefined if the change leaves the holder as it is. */
export function securingProblemOf(change: UserChange): string | undefined {
  if (change.type === "disable")
    return (
      "a secure cluster always requires a login; to open it, add an administrator with a password, restart all " +
      'servers with "secure: false" and without certificateHosts, and disable authentication as that administrator'
    );
  if (!("user" in change) || change.user !== keyHolderName) return undefined;
  return `the user "${keyHolderName}" stands for the holder of the cluster key, and cannot be changed; add another user`;
}
