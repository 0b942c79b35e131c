import { code, errors, ownError } from "../../../etcd-format/errors.ts";
import { etcdPermissionOf, permissionOf, permittedRange } from "../../../etcd-format/permission-forms.ts";
import { allKeys } from "../../../kv/users/permissions.ts";
import type { ReadonlyUserTable } from "../../../kv/users/user-table.ts";
import { adminRole } from "../../../wire/users/user-change.ts";
import { type GrpcMethod, grpcMethod } from "../call.ts";
import { change, done, newestUsers, root, shownRoles, storedRole } from "./accounts.ts";

const builtIn = ownError(
  code.failedPrecondition,
  "the role root is built in, and always may do everything; revoke it from its users instead",
);

export const roleMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Auth/RoleAdd",
    routes: ["auth/role/add"],
    input: "AuthRoleAddRequest",
    output: "Done",
    async answer(call, { name }) {
      const users = await newestUsers(call);
      if (name === "") throw errors.roleEmpty;
      const role = storedRole(users, name);
      if (name !== root) return change(call, { type: "add-role", role });
      return change(call, { type: "add-root" });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/RoleDelete",
    routes: ["auth/role/delete"],
    input: "AuthRoleDeleteRequest",
    output: "Done",
    async answer(call, { role: name }) {
      const users = await newestUsers(call);
      const role = storedRole(users, name);
      if (role !== adminRole) return change(call, { type: "delete-role", role });
      if (users.meta.isEnabled) throw errors.invalidAuthManagement;
      return change(call, { type: "delete-root" });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/RoleGet",
    routes: ["auth/role/get"],
    input: "AuthRoleGetRequest",
    output: "AuthRoleGetResponse",
    async answer(call, { role: name }) {
      const users = await newestUsers(call, (all) => all.userOf(call.login)?.roles.includes(name) === true);
      const role = storedRole(users, name);
      if (role === adminRole && hasRoot(users))
        return {
          ...done(call),
          perm: [{ ...etcdPermissionOf({ access: "readwrite", range: allKeys }), key: undefined }],
        };
      const found = users.roles.get(role);
      if (found === undefined) throw errors.roleNotFound;
      return { ...done(call), perm: found.permissions.map(etcdPermissionOf) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/RoleList",
    routes: ["auth/role/list"],
    input: "Nothing",
    output: "AuthRoleListResponse",
    async answer(call) {
      const users = await newestUsers(call);
      return {
        ...done(call),
        roles: shownRoles(users, [...(hasRoot(users) ? [adminRole] : []), ...users.roles.keys()]),
      };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/RoleGrantPermission",
    routes: ["auth/role/grant"],
    input: "AuthRoleGrantPermissionRequest",
    output: "Done",
    async answer(call, { name, perm }) {
      const users = await newestUsers(call);
      if (perm === undefined) throw errors.permissionNotGiven;
      const permission = permissionOf(perm);
      if (permission === undefined || perm.key.length === 0) throw errors.invalidAuthManagement;
      const role = storedRole(users, name);
      if (role === adminRole && !hasRoot(users)) throw errors.roleNotFound;
      return role === adminRole ? done(call) : change(call, { type: "set-permission", role, ...permission });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/RoleRevokePermission",
    routes: ["auth/role/revoke"],
    input: "AuthRoleRevokePermissionRequest",
    output: "Done",
    async answer(call, request) {
      const users = await newestUsers(call);
      const role = storedRole(users, request.role);
      if (role === adminRole && hasRoot(users)) throw builtIn;
      const found = users.roles.get(role);
      if (found === undefined) throw errors.roleNotFound;
      const range = permittedRange(request);
      if (range === undefined) throw errors.permissionNotGranted;
      return change(call, { type: "revoke-permission", role, access: "readwrite", range });
    },
  }),
];

/** The built-in role shows once it was added, or while a user has it. */
function hasRoot({ meta, byName }: ReadonlyUserTable): boolean {
  return meta.hasRoot === true || byName.values().some(({ roles }) => roles.includes(adminRole));
}
