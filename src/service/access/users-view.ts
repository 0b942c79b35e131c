import type { UsersView } from "../../api/calls/users.ts";
import { allKeys } from "../../kv/users/permissions.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { toHex } from "../../lib/bytes.ts";
import { adminRole } from "../../wire/users/user-change.ts";
import type { StoredRole, StoredUser } from "../../wire/users/user-rows.ts";

const builtIn: StoredRole = {
  kind: "role",
  name: adminRole,
  permissions: [{ access: "readwrite", range: allKeys }],
};

/** Lists all users and roles if `isComplete` is set, and otherwise only the user `own` and that user's roles. */
export function usersViewOf(
  table: ReadonlyUserTable,
  own: StoredUser | undefined,
  isComplete: boolean,
  showsGenerations = false,
): UsersView {
  const seen = { isEnabled: table.meta.isEnabled, user: own?.name ?? "", isComplete };
  const users = isComplete ? [...table.byName.values()] : own === undefined ? [] : [own];
  const roles = isComplete
    ? [builtIn, ...table.roles.values()]
    : (own?.roles ?? []).flatMap((name) => table.roles.get(name) ?? []);
  return {
    ...seen,
    users: users.sort(byName).map(({ name, roles, hash, older, generation }) => ({
      name,
      roles,
      hasPassword: hash !== "",
      ...(older && { isRotating: true as const }),
      ...(showsGenerations && { generation }),
    })),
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

function byName(a: StoredUser | StoredRole, b: StoredUser | StoredRole): number {
  return a.name < b.name ? -1 : 1;
}
