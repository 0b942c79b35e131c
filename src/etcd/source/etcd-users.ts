/** etcd tells the hashes of passwords only in a snapshot. */
import type { PlainRow } from "../../kv/history/state-change.ts";
import { encodeUserRow, keyOfUserRow, type UserRow, type UsersMeta } from "../../kv/users/user-rows.ts";
import type { ReadonlyUserTable } from "../../kv/users/user-table.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { code } from "../errors.ts";
import { firstKey } from "./etcd-members.ts";
import { answerMsMax, type MemberLink, RemoteError } from "./member-link.ts";

export interface UsersState {
  /** For etcd 3.4, it is false also if users are on and one of them has the name of the standby's certificate. */
  readonly isEnabled: boolean;
  /** Undefined for etcd 3.4, which does not tell it. */
  readonly stamp: number | undefined;
}

export interface SnapshotUsers {
  readonly stamp: number;
  readonly rows: readonly UserRow[];
}

/** Differs for each state of the users. etcd counts every change but that of turning them on. */
export function usersStamp(authRevision: number, isEnabled: boolean): number {
  return 2 * (authRevision % 2 ** 50) + Number(isEnabled);
}

export async function usersStateOf(link: MemberLink): Promise<UsersState> {
  try {
    const { enabled, authRevision } = await link.call("AuthStatus", {});
    return { isEnabled: enabled, stamp: usersStamp(Number(authRevision), enabled) };
  } catch (error) {
    if (!(error instanceof RemoteError) || error.code !== code.unimplemented) throw error;
  }
  return { isEnabled: await refusesStrangers(link), stamp: undefined };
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
