import { allKeys } from "../../kv/users/permissions.ts";
import { adminRole } from "../../kv/users/user-change.ts";
import type { UsersView } from "../../kv/users/user-messages.ts";
import type { Role, User } from "../../kv/users/user-rows.ts";
import type { Users } from "../../kv/users/user-table.ts";
import { toHex } from "../../lib/bytes.ts";

const builtIn: Role = {
  kind: "role",
  name: adminRole,
  permissions: [{ access: "readwrite", range: allKeys }],
};

/** Lists all users and roles if `isComplete` is set, and otherwise only the user `own` and that user's roles. */
export function viewOf(table: Users, own: User | undefined, isComplete: boolean): UsersView {
  const seen = { isEnabled: table.meta.isEnabled, user: own?.name ?? "", isComplete };
  const users = isComplete ? [...table.byName.values()] : own === undefined ? [] : [own];
  const roles = isComplete
    ? [builtIn, ...table.roles.values()]
    : (own?.roles ?? []).flatMap((name) => table.roles.get(name) ?? []);
  return {
    ...seen,
    users: users.sort(byName).map(({ name, roles, hash }) => ({ name, roles, hasPassword: hash !== "" })),
    roles: roles.sort(byName).map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ access, range: { start, end } }) => ({
        access,
        startHex: toHex(start),
        ...(end && { endHex: toHex(end) }),
      })),
    })),
  };
}

function byName(a: User | Role, b: User | Role): number {
  return a.name < b.name ? -1 : 1;
}
