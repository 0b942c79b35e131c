import type { UserList } from "../../client/users/user-list.ts";
import { permissionJson } from "../json/records.ts";

/** Returns what `user show` prints for the user to whom the list was shown, or undefined if no permissions apply. */
export function ownPermissionsOf({
  isEnabled,
  isComplete,
  isSecure,
  user,
  users,
  roles,
}: UserList): object | undefined {
  const own = users.find(({ name }) => name === user);
  if (own === undefined || !isEnabled) return undefined;
  const permissions = roles.flatMap(({ name, permissions }) => (own.roles.includes(name) ? permissions : []));
  // Only an administrator sees all users.
  return {
    isAdmin: isComplete,
    isSecure,
    permissions: permissions.map((permission) => permissionJson(permission)),
  };
}
