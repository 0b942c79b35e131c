/** The requests behind `client.users`, `client.roles` and `client.auth`. */

import { decodeHash, type UserChange } from "../../kv/users/user-change.ts";
import { method } from "../../rpc/method.ts";
import { checkOptions, optionsOf, refusalOf } from "../arguments/unknown-options.ts";
import { type CallOptions, timeoutOf } from "../call-options.ts";
import type { ClientCore } from "../client-core.ts";
import { attemptTimeoutMs, passwordAttemptMs } from "../client-limits.ts";
import { hasCode, KVError } from "../kv-error.ts";
import type { LeaderRequest } from "../leader/leader-call.ts";
import { checkPassword } from "./given-users.ts";
import { readUserList, type UserList } from "./user-list.ts";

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
  const request = { name, method: method.hashPassword, read: decodeHash, attemptMs: passwordAttemptMs };
  return askAboutUsers(core, { ...request, write: (body) => body.text(password) }, options);
}

/** Reads the users and roles that the caller may see. */
export function readUsers(core: ClientCore, name: string, options: CallOptions): Promise<UserList> {
  const request = { name, method: method.users, read: readUserList, attemptMs: attemptTimeoutMs };
  return askAboutUsers(core, { ...request, write: () => {} }, options);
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
    throw new KVError("refused", "ErrUnauthenticated", `Cannot ${name}: users are on; log in first`);
  throw new KVError(
    "refused",
    "ErrPermission",
    `Cannot ${name}: the user ${JSON.stringify(list.user)} does not have the role "admin"`,
  );
}

export async function askAboutUsers<T>(
  core: Pick<ClientCore, "calls" | "timeoutMs">,
  request: LeaderRequest<T>,
  options: CallOptions,
): Promise<T> {
  checkOptions(request.name, options, optionsOf.call);
  try {
    return (await core.calls.call(request, timeoutOf(options, core.timeoutMs), options.signal)).payload;
  } catch (error) {
    if (!hasCode(error, "NoKeyValue")) throw error;
    throw new KVError(
      "refused",
      "ErrLevel",
      `Cannot ${request.name}: a server is older than version 0.5.0; upgrade the servers`,
    );
  }
}
