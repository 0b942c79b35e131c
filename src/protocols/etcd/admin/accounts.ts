/** What the methods about users and roles share. */

import { ServiceError } from "../../../api/service-error.ts";
import { code, type EtcdError, errors, ownError } from "../../../etcd-format/errors.ts";
import type { Draft } from "../../../etcd-format/wire/messages.ts";
import { type UserRefusal, userRefusalOf } from "../../../kv/users/refusals.ts";
import type { ReadonlyUserTable } from "../../../kv/users/user-table.ts";
import { adminRole, type UserChange } from "../../../wire/users/user-change.ts";
import type { GrpcCall } from "../call.ts";
import { awaitApplied, permit } from "./access.ts";

/** etcd's name for the role that may do everything, and for its first user. */
export const root = "root";

export function usersOf({ host }: GrpcCall): ReadonlyUserTable {
  return host.services.requireMember().users;
}

/** Returns the users with every acknowledged change. Rejects unless the caller is an administrator, or `isOwn` holds. */
export async function newestUsers(
  call: GrpcCall,
  isOwn?: (users: ReadonlyUserTable) => boolean,
): Promise<ReadonlyUserTable> {
  await call.db.catchUp(call);
  const users = usersOf(call);
  if (!isOwn?.(users)) await permit(call, { type: "list-users" });
  return users;
}

export function done(call: GrpcCall): Draft<"Done"> {
  return { header: call.header(call.db.knownRevision) };
}

/**
 * Returns kvraft's name for an etcd role: `root` is the built-in role `admin`. Throws if the name would give the client
 * another role than it means: for `root` if an ordinary role has that name, and otherwise for `admin`.
 */
export function storedRole({ roles }: ReadonlyUserTable, name: string): string {
  if (name === root && roles.has(root))
    throw ownError(
      code.failedPrecondition,
      'the cluster has an ordinary role named root; use the role admin, or run "kvraft role delete root"',
    );
  if (name === adminRole && !roles.has(root))
    throw ownError(
      code.failedPrecondition,
      "the role admin is built in, and is called root here; choose another name",
    );
  return name === root ? adminRole : name;
}

export function shownRoles({ roles }: ReadonlyUserTable, names: Iterable<string>): string[] {
  return [...names].map((name) => (name === adminRole && !roles.has(root) ? root : name)).sort(byUtf8);
}

export function byUtf8(one: string, other: string): number {
  return Buffer.compare(Buffer.from(one), Buffer.from(other));
}

const refusals: Partial<Record<UserRefusal, EtcdError>> = {
  userExists: errors.userExists,
  roleExists: errors.roleExists,
  noUser: errors.userNotFound,
  noRole: errors.roleNotFound,
  permissionNotGranted: errors.permissionNotGranted,
  roleNotGranted: errors.roleNotGranted,
  lastAdmin: errors.invalidAuthManagement,
  noAdmin: errors.noRootRole,
};

export async function change(call: GrpcCall, wanted: UserChange): Promise<Draft<"Done">> {
  try {
    const { revision } = await call.db.changeUsers(call, wanted);
    await awaitApplied(call);
    return { header: call.header(revision) };
  } catch (error) {
    if (!(error instanceof ServiceError) || error.status !== "ErrUsers") throw error;
    const refusal = userRefusalOf(wanted, error.message);
    if (refusal === "badName") {
      // No user or role can have an invalid name, so report "not found", as etcd would.
      if ("user" in wanted && wanted.type !== "add-user" && !usersOf(call).byName.has(wanted.user))
        throw errors.userNotFound;
      if (wanted.type === "revoke-role") throw errors.roleNotGranted;
      if ("role" in wanted && wanted.type !== "add-role") throw errors.roleNotFound;
    }
    throw (refusal && refusals[refusal]) ?? error;
  }
}
