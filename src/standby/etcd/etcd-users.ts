/** What etcd's API reveals about its users. The password hashes are available only in a snapshot. */

import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { PlainRow } from "../../wire/history/state-change.ts";
import { encodeUserRow, keyOfUserRow, type UserRow, type UsersMeta } from "../../wire/users/user-rows.ts";
import { clusterMinorOf } from "./cluster-version.ts";
import { firstKey, revisionOf } from "./etcd-members.ts";
import { answerMsMax, type MemberLink, RemoteError } from "./member-link.ts";

export interface UsersState {
  /** Whether authentication is enabled. With etcd 3.4, this is also false if the standby's certificate names a user. */
  readonly isEnabled: boolean;
  /** The version of the users: see `usersStamp`. Undefined if this etcd cannot be asked for it. */
  readonly stamp: number | undefined;
  /** etcd's revision when the stamp was read, or 0 without a stamp. */
  readonly revision: number;
  /** The names of all users and roles, as one text. Set only without a stamp. */
  readonly names?: string;
  /** The number of entries that these requests have added to etcd's log. */
  readonly entries: number;
}

export interface SnapshotUsers {
  readonly isEnabled: boolean;
  readonly stamp: number;
  readonly names: string;
  readonly rows: readonly UserRow[];
  /** Why kvraft cannot import these users. If set, `rows` has no user and no role. */
  readonly problem: string | undefined;
}

/** Joins the names into one comparable text. The role root is left out, because kvraft has a built-in role instead. */
export function namesText(users: readonly string[], roles: readonly string[]): string {
  return JSON.stringify([users.toSorted(), roles.filter((name) => name !== "root").sort()]);
}

export const noNames: string = namesText([], []);

export function namesOfRows(rows: readonly UserRow[]): string {
  const namesOf = (kind: "user" | "role"): string[] =>
    rows.flatMap((row) => (row.kind === kind ? row.name : []));
  return namesText(namesOf("user"), namesOf("role"));
}

/** Returns a number that rises with each change of the users. etcd's `authRevision` omits the enabling of authentication. */
export function usersStamp(authRevision: number, isEnabled: boolean): number {
  return 2 * (authRevision % 2 ** 50) + Number(isEnabled);
}

/**
 * Reads the state of the users, and calls AuthStatus only where that is safe, because a member of 3.4 panics at its log
 * entry. A cluster of 3.5 can be downgraded to 3.4 without notice, and a member that was down for the downgrade would apply
 * the entry later. But etcd supports that downgrade only without users, and authentication is then disabled.
 */
export async function usersStateOf(link: MemberLink): Promise<UsersState> {
  const minor = await clusterMinorOf(link);
  if (minor > 5) return stampedStateOf(link);
  const { users } = await link.call("UserList", {});
  if (minor === 5 && users.length > 0) return { ...(await stampedStateOf(link)), entries: 2 };
  const names = namesText(users, (await link.call("RoleList", {})).roles);
  const isEnabled = users.length > 0 && (await refusesStrangers(link));
  return { isEnabled, stamp: undefined, revision: 0, names, entries: 2 };
}

/** Calls AuthStatus. This is safe only right after `usersStateOf` has found a stamp. */
export async function stampedStateOf(link: MemberLink): Promise<UsersState> {
  const status = await link.call("AuthStatus", {});
  const stamp = usersStamp(Number(status.authRevision), status.enabled);
  return { isEnabled: status.enabled, stamp, revision: revisionOf(status), entries: 1 };
}

async function refusesStrangers(link: MemberLink): Promise<boolean> {
  try {
    await link.send("Range", { key: firstKey, countOnly: true }, {}, answerMsMax);
    return false;
  } catch (error) {
    if (error instanceof RemoteError && error.isForbidden) return true;
    throw error;
  }
}

export function rowsOfTable({ meta, byName, roles }: ReadonlyUserTable): UserRow[] {
  return [meta, ...byName.values(), ...roles.values()];
}

export function metaOf(rows: readonly UserRow[]): UsersMeta {
  return rows.find((row) => row.kind === "meta")!;
}

/**
 * Merges the users of a snapshot into the standby's users. A snapshot numbers its users by position, but tokens and the
 * history refer to users by number. So each name keeps its number, and no number is reused. A new password hash invalidates
 * the user's tokens.
 */
export function mergeUsers(before: readonly UserRow[], imported: readonly UserRow[]): UserRow[] {
  const known = new Map(before.flatMap((row) => (row.kind === "user" ? [[row.name, row]] : [])));
  let { lastPrincipal } = metaOf(before);
  const rows = imported.flatMap((row): UserRow[] => {
    if (row.kind !== "user") return row.kind === "role" ? [row] : [];
    const old = known.get(row.name);
    if (old === undefined) return [{ ...row, principal: ++lastPrincipal }];
    return [{ ...row, principal: old.principal, generation: old.generation + Number(old.hash !== row.hash) }];
  });
  return [...rows, { ...metaOf(imported), lastPrincipal }];
}

export function plainRowsOf(rows: readonly UserRow[]): PlainRow[] {
  return rows
    .map((row) => ({ key: keyOfUserRow(row), value: encodeUserRow(row) }))
    .sort((one, other) => compareBytes(one.key, other.key));
}
