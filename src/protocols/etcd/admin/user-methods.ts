import { passwordBytesMax } from "../../../api/calls/users.ts";
import { ServiceError } from "../../../api/service-error.ts";
import { code, errors, ownError } from "../../../etcd-format/errors.ts";
import type { Problem } from "../../../service/command-limits.ts";
import { isBcrypt } from "../../../wire/users/user-change.ts";
import { type GrpcCall, type GrpcMethod, grpcMethod } from "../call.ts";
import { byUtf8, change, done, newestUsers, root, shownRoles, storedRole } from "./accounts.ts";

/** The check of the permission before a hash fails if the leader changes at that moment. */
const hashAttemptsMax = 3;

export const userMethods: readonly GrpcMethod[] = [
  grpcMethod({
    name: "etcdserverpb.Auth/UserAdd",
    routes: ["auth/user/add"],
    input: "AuthUserAddRequest",
    output: "Done",
    async answer(call, { name, password, hashedPassword, options }) {
      const { byName } = await newestUsers(call);
      if (name === "") throw errors.userEmpty;
      if (byName.has(name)) throw errors.userExists;
      const hash = options?.noPassword ? "" : await hashOf(call, password, hashedPassword);
      return change(call, { type: "add-user", user: name, hash });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserChangePassword",
    routes: ["auth/user/changepw"],
    input: "AuthUserChangePasswordRequest",
    output: "Done",
    async answer(call, { name, password, hashedPassword }) {
      const { byName } = await newestUsers(call);
      if (!byName.has(name)) throw errors.userNotFound;
      const hash = await hashOf(call, password, hashedPassword);
      return change(call, { type: "set-password", user: name, hash });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserDelete",
    routes: ["auth/user/delete"],
    input: "AuthUserDeleteRequest",
    output: "Done",
    async answer(call, { name }) {
      const { meta } = await newestUsers(call);
      if (meta.isEnabled && name === root) throw errors.invalidAuthManagement;
      return change(call, { type: "delete-user", user: name });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserGet",
    routes: ["auth/user/get"],
    input: "AuthUserGetRequest",
    output: "AuthUserGetResponse",
    async answer(call, { name }) {
      const users = await newestUsers(call, (all) => all.userOf(call.login)?.name === name);
      const user = users.byName.get(name);
      if (user === undefined) throw errors.userNotFound;
      return { ...done(call), roles: shownRoles(users, user.roles) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserList",
    routes: ["auth/user/list"],
    input: "Nothing",
    output: "AuthUserListResponse",
    async answer(call) {
      const { byName } = await newestUsers(call);
      return { ...done(call), users: [...byName.keys()].sort(byUtf8) };
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserGrantRole",
    routes: ["auth/user/grant"],
    input: "AuthUserGrantRoleRequest",
    output: "Done",
    async answer(call, { user, role }) {
      const users = await newestUsers(call);
      return change(call, { type: "grant-role", user, role: storedRole(users, role) });
    },
  }),
  grpcMethod({
    name: "etcdserverpb.Auth/UserRevokeRole",
    routes: ["auth/user/revoke"],
    input: "AuthUserRevokeRoleRequest",
    output: "Done",
    async answer(call, { name, role }) {
      const users = await newestUsers(call);
      if (users.meta.isEnabled && name === root && role === root) throw errors.invalidAuthManagement;
      return change(call, { type: "revoke-role", user: name, role: storedRole(users, role) });
    },
  }),
];

/**
 * Returns the password hash to store. `hashed`, a bcrypt hash in base64, wins over `password`. With neither, the user cannot
 * log in by password.
 */
async function hashOf(call: GrpcCall, password: string, hashed: string): Promise<string> {
  if (hashed !== "") {
    const hash = Buffer.from(hashed, "base64").toString();
    if (isBcrypt(hash)) return hash;
    throw ownError(
      code.invalidArgument,
      "hashedPassword must be the base64 of a bcrypt hash with a cost of 4 to 14",
    );
  }
  if (password === "") return "";
  if (Buffer.byteLength(password) > passwordBytesMax)
    throw ownError(
      code.invalidArgument,
      `a password may have at most ${passwordBytesMax} bytes; choose a shorter one`,
    );
  for (let left = hashAttemptsMax - 1; ; left--) {
    const hash = await new Promise<string | Problem>((resolve) =>
      call.host.services.requireMember().logins.hash(call, password, resolve),
    );
    if (typeof hash === "string") return hash;
    if (hash.status !== "ErrWrongLeader" || left === 0) throw new ServiceError(hash.status, hash.text);
    // This waits for the next leader.
    await newestUsers(call);
  }
}
