import { toUtf8 } from "../../lib/bytes.ts";
import type { UsersCommand } from "../../wire/commands/users.ts";
import type { UserChange } from "../../wire/users/user-change.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";
import { changeUsers } from "../users/change-users.ts";
import { refusalTextsOf } from "../users/refusals.ts";

/**
 * Applies a change of users or roles. The database's revision stays the same, because users and roles have their own
 * revision counter.
 */
export function executeUsers(state: State, command: UsersCommand): Result {
  const { users, revision } = state;
  // Look up the sender and the target before applying the change, because the change may delete them.
  const author = users.withPrincipal(command.principal)?.name;
  const targetId = targetIdOf(state, command.change);
  const reason = changeUsers(state, command.change);
  if (reason !== undefined)
    return { status: "ErrUsers", revision, payload: toUtf8(refusalTextsOf(command.change)[reason]) };
  users.put({ ...users.meta, revision: users.meta.revision + 1 }, revision);
  state.usersListener?.changed(command, author, targetId ?? targetIdOf(state, command.change));
  return plainResult("OK", revision);
}

function targetIdOf({ users }: State, change: UserChange): number | undefined {
  return "user" in change ? users.byName.get(change.user)?.principal : undefined;
}
