/** etcd tells the hashes of passwords only in a snapshot. */
import type { PlainRow } from "../../kv/history/state-change.ts";
import { encodeUserRow, keyOfUserRow, type UserRow, type UsersMeta } from "../../kv/users/user-rows.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { clusterMinorOf } from "./cluster-version.ts";
import { firstKey, revisionOf } from "./etcd-members.ts";
import { answerMsMax, type MemberLink, RemoteError } from "./member-link.ts";

export interface UsersState {
  /** For etcd 3.4, it is false also if users are on and one of them has the name of the standby's certificate. */
  readonly isEnabled: boolean;
  /** Undefined if etcd cannot be asked for it. */
  readonly stamp: number | undefined;
  /** Only with a stamp: etcd's revision at that moment. */
  readonly revision: number;
  /** Only without a stamp: the names of all users and roles, as one text. */
  readonly names?: string;
  /** How many entries the question has added to etcd's log. */
  readonly entries: number;
}

export interface SnapshotUsers {
  readonly isEnabled: boolean;
  readonly stamp: number;
  readonly names: string;
  readonly rows: readonly UserRow[];
  /** Why kvraft cannot hold them. Then `rows` has no user and no role. */
  readonly problem: string | undefined;
}

/** The role root is left out, because kvraft has its own in its place. */
export function namesText(users: readonly string[], roles: readonly string[]): string {
  return JSON.stringify([users.toSorted(), roles.filter((name) => name !== "root").sort()]);
}

export const noNames: string = namesText([], []);

export function namesOfRows(rows: readonly UserRow[]): string {
  const namesOf = (kind: "user" | "role"): string[] =>
    rows.flatMap((row) => (row.kind === kind ? row.name : []));
  return namesText(namesOf("user"), namesOf("role"));
}

/** Rises with each change of the users. etcd counts every change but that of turning them on. */
export function usersStamp(authRevision: number, isEnabled: boolean): number {
  return 2 * (authRevision % 2 ** 50) + Number(isEnabled);
}

/**
 * A member of 3.4 panics at AuthStatus. A cluster of 3.5 can go back to 3.4 without notice, and a member that has been away
 * for that would find the entry later. But etcd supports that only without users, and then authentication is disabled.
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

/** Only right after `usersStateOf` has found a stamp. */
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
 * A snapshot numbers its users by position. Tokens and the history name users by number, so a user keeps the number of its
 * name, and no number is given twice. A new hash ends the user's tokens.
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
