/** etcd tells the hashes of passwords only in a snapshot. */
import type { PlainRow } from "../../kv/history/state-change.ts";
import { encodeUserRow, keyOfUserRow, type UserRow, type UsersMeta } from "../../kv/users/user-rows.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { clusterMinorOf } from "./cluster-version.ts";
import { firstKey } from "./etcd-members.ts";
import { answerMsMax, type MemberLink, RemoteError } from "./member-link.ts";

export interface UsersState {
  /** For etcd 3.4, it is false also if users are on and one of them has the name of the standby's certificate. */
  readonly isEnabled: boolean;
  /** Undefined if etcd cannot be asked for it. */
  readonly stamp: number | undefined;
  /** How many entries the question has added to etcd's log. */
  readonly entries: number;
}

export interface SnapshotUsers {
  readonly stamp: number;
  readonly rows: readonly UserRow[];
}

/** Differs for each state of the users. etcd counts every change but that of turning them on. */
export function usersStamp(authRevision: number, isEnabled: boolean): number {
  return 2 * (authRevision % 2 ** 50) + Number(isEnabled);
}

/**
 * A member of 3.4 panics at AuthStatus. A cluster of 3.5 can go back to 3.4 without notice, and a member that has been away
 * for that would find the entry later. But etcd supports that only without users, and then authentication is disabled.
 */
export async function usersStateOf(link: MemberLink): Promise<UsersState> {
  const minor = await clusterMinorOf(link);
  if (minor < 5) return { isEnabled: await refusesStrangers(link), stamp: undefined, entries: 0 };
  if (minor === 5 && (await link.call("UserList", {})).users.length === 0)
    return { isEnabled: false, stamp: undefined, entries: 1 };
  const { enabled, authRevision } = await link.call("AuthStatus", {});
  return {
    isEnabled: enabled,
    stamp: usersStamp(Number(authRevision), enabled),
    entries: minor === 5 ? 2 : 1,
  };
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

export function rowsOfTable({ meta, byName }: ReadonlyUserTable): UserRow[] {
  return [meta, ...byName.values()];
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
