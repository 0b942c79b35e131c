import { clusterLogin, type Login } from "../../wire/users/login.ts";
import { adminRole } from "../../wire/users/user-change.ts";
import {
  decodeUserRow,
  encodeUserRow,
  keyOfUserRow,
  type SigningKey,
  type StoredRole,
  type StoredUser,
  type UserRow,
  type UsersMeta,
} from "../../wire/users/user-rows.ts";
import { usersPrefix } from "../keys.ts";
import { type LeaseTable, rowsWithPrefix } from "../lease/lease-table.ts";
import type { StateStore } from "../state-store.ts";
import { adminRights, GrantedRights, noRights, serverRights } from "./granted-rights.ts";
import type { Rights } from "./permissions.ts";

/** A user and the user's cached rights, which are computed on first use. */
interface Account {
  readonly user: StoredUser;
  rights: Rights | undefined;
}

/** Each user's rights repeat the permissions of its roles. The cache is emptied when it has this many, about 16 MiB. */
const cachedPermissionsMax = 1_000_000;

const emptyMeta: UsersMeta = { kind: "meta", isEnabled: false, revision: 0, lastPrincipal: 0, resets: [] };

/** The user table without the methods that change it. */
export type ReadonlyUserTable = Readonly<Omit<UserTable, "load" | "put" | "remove">>;

/** All users, roles and signing keys, in memory. Each change is also written to the store at once (user-rows.ts). */
export class UserTable {
  meta = emptyMeta;
  /** The keys that sign tokens, the newest first. */
  signingKeys: readonly SigningKey[] = [];
  /** Replaced whenever users may have been turned off or reset. That ends the tokens which this member has prolonged. */
  tokenEpoch: object = {};
  readonly #users = new Map<string, StoredUser>();
  readonly #roles = new Map<string, StoredRole>();
  readonly #accounts = new Map<number, Account>();
  readonly #store: StateStore;
  readonly #leases: LeaseTable;
  #bytes = 0;
  #cachedPermissions = 0;

  constructor(store: StateStore, leases: LeaseTable) {
    this.#store = store;
    this.#leases = leases;
  }

  get byName(): ReadonlyMap<string, StoredUser> {
    return this.#users;
  }

  /** All roles by name, except the built-in role `admin`. */
  get roles(): ReadonlyMap<string, StoredRole> {
    return this.#roles;
  }

  /** The total encoded size of all users and roles, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  withPrincipal(principal: number): StoredUser | undefined {
    return this.#accounts.get(principal)?.user;
  }

  /** Returns the logged-in user. Returns undefined if the user was deleted or got a new password after the login. */
  userOf(login: Login | undefined): StoredUser | undefined {
    const user = login && this.withPrincipal(login.principal);
    return user !== undefined && isPresentPassword(user, login!) ? user : undefined;
  }

  /** Returns the current rights of `login`. Does not check whether the login has expired: the caller must do that. */
  rightsOf(login: Login | undefined): Rights {
    if (login === undefined) return this.meta.isEnabled ? noRights : adminRights;
    if (login.principal === clusterLogin.principal) return serverRights;
    if (!this.meta.isEnabled) return adminRights;
    const account = this.#accounts.get(login.principal);
    if (account === undefined || !isPresentPassword(account.user, login)) return noRights;
    account.rights ??= this.#grantedTo(account.user);
    return account.rights;
  }

  /** Rebuilds the table from the store. Throws DecodeError if a row is corrupt. */
  load(): void {
    const { meta, tokenEpoch } = this;
    for (const map of [this.#users, this.#roles, this.#accounts]) map.clear();
    this.meta = emptyMeta;
    this.signingKeys = [];
    this.#bytes = 0;
    for (const row of rowsWithPrefix(this.#store, usersPrefix))
      this.#keep(decodeUserRow(row.key(), row.value()));
    this.tokenEpoch = this.meta.revision === meta.revision ? tokenEpoch : {};
  }

  /** Saves `row`, such as a user or a role, in the store and in memory. `revision` is the database's current revision. */
  put(row: UserRow, revision: number): void {
    const [key, value] = [keyOfUserRow(row), encodeUserRow(row)];
    this.#store.put(key, value, revision);
    // Do not keep `row` itself: it may point into a log entry's buffer, which would then stay in memory. Decode the stored
    // bytes instead. This also gives exactly the same data as loading after a restart.
    this.#keep(decodeUserRow(key, value));
    if (row.kind !== "role") return;
    for (const account of this.#accounts.values())
      if (account.user.roles.includes(row.name)) account.rights = undefined;
  }

  /** Removes a user or a role. Before removing a role, the caller must revoke it from all users. */
  remove(row: StoredUser | StoredRole, revision: number): void {
    this.#store.delete(keyOfUserRow(row), revision);
    this.#bytes -= bytesOf(row);
    (row.kind === "role" ? this.#roles : this.#users).delete(row.name);
    if (row.kind === "user") this.#accounts.delete(row.principal);
  }

  #keep(row: UserRow): void {
    if (row.kind === "meta" && !row.isEnabled) this.tokenEpoch = {};
    if (row.kind === "meta") this.meta = row;
    else if (row.kind === "keys") this.signingKeys = row.keys;
    else if (row.kind === "role") {
      this.#bytes += bytesOf(row) - bytesOf(this.#roles.get(row.name));
      this.#roles.set(row.name, row);
    } else {
      this.#bytes += bytesOf(row) - bytesOf(this.#users.get(row.name));
      this.#users.set(row.name, row);
      this.#accounts.set(row.principal, { user: row, rights: undefined });
    }
  }

  #grantedTo({ roles }: StoredUser): Rights {
    if (roles.includes(adminRole)) return adminRights;
    const permissions = roles.flatMap((name) => this.#roles.get(name)?.permissions ?? []);
    this.#cachedPermissions += permissions.length;
    if (this.#cachedPermissions > cachedPermissionsMax) {
      for (const account of this.#accounts.values()) account.rights = undefined;
      this.#cachedPermissions = permissions.length;
    }
    return new GrantedRights(permissions, this.#leases);
  }
}

function isPresentPassword({ generation, older }: StoredUser, { userGeneration }: Login): boolean {
  return generation === userGeneration || older?.generation === userGeneration;
}

function bytesOf(row: UserRow | undefined): number {
  return row === undefined ? 0 : keyOfUserRow(row).length + encodeUserRow(row).length;
}
