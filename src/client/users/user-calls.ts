/** The requests behind `client.users`, `client.roles` and `client.auth`. */

import { adminCalls } from "../../api/admin-calls.ts";
import type { UserChange } from "../../wire/users/user-change.ts";
import { checkOptions, optionsOf, refusalOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { passwordAttemptMsOf } from "../client-limits.ts";
import { KVError } from "../kv-error.ts";
import { checkPassword } from "./given-users.ts";
import { type UserList, userListOf } from "./user-list.ts";

export function sendUserChange(
  core: ClientCore,
  name: string,
  change: UserChange,
  options: CallOptions,
): Promise<void> {
  return (
    refusalOf(name, options, optionsOf.call) ??
    core.write(
      name,
      () => ({ type: "users", change }),
      () => {},
      options,
    )
  );
}

/** Asks a server to hash `password`, so that the plaintext never enters the Raft log. Returns "" if `password` is null. */
export async function hashOf(
  core: ClientCore,
  name: string,
  password: string | null,
  options: CallOptions,
): Promise<string> {
  if (password === null) return "";
  checkPassword(password);
  checkOptions(name, options, optionsOf.call);
  return core.calls.ask(name, adminCalls.hashPassword, password, options, {
    attemptMs: passwordAttemptMsOf(timeoutOf(options, core.timeoutMs)),
  });
}

/** Reads the users and roles that the caller may see. */
export async function readUsers(core: ClientCore, name: string, options: CallOptions): Promise<UserList> {
  checkOptions(name, options, optionsOf.call);
  return core.calls.ask(name, adminCalls.users, undefined, options, { parse: userListOf });
}

/**
 * Fetches the users and roles, and returns the item that `pick` selects. The servers may hide a part of the list from a
 * client without the admin role. If `pick` finds nothing in such an incomplete list, rejects with a KVError, because the
 * item may exist but be hidden.
 */
export async function pickFromUsers<T>(
  core: ClientCore,
  name: string,
  pick: (list: UserList) => T | undefined,
  options: CallOptions,
): Promise<T | undefined> {
  const list = await readUsers(core, name, options);
  const found = pick(list);
  if (found === undefined) checkComplete(list, name);
  return found;
}

/**
 * Returns `list` if it is complete, and otherwise throws a KVError. A list is incomplete if the servers have omitted users
 * and roles that the caller has no permission to see.
 */
export function checkComplete(list: UserList, name: string): UserList {
  if (list.isComplete) return list;
  if (list.user === undefined)
    throw new KVError(
      "refused",
      "ErrUnauthenticated",
      `Cannot ${name}: authentication is enabled; log in first`,
    );
  throw new KVError(
    "refused",
    "ErrPermission",
    `Cannot ${name}: the user ${JSON.stringify(list.user)} does not have the role "admin"`,
  );
}
