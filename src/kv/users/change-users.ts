import { unreachable } from "../../lib/assert.ts";
import { compareBytes, equalBytes } from "../../lib/bytes.ts";
import { tokensEndLevel } from "../../wire/feature-level.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import {
  boundBytesMax,
  resetsKept,
  rolePermissionsMax,
  rolesMax,
  userBytesMax,
  userRolesMax,
  usersMax,
} from "../../wire/state-limits.ts";
import { clusterLogin } from "../../wire/users/login.ts";
import { accesses, adminRole, type UserChange } from "../../wire/users/user-change.ts";
import type { StoredRole, StoredUser } from "../../wire/users/user-rows.ts";
import type { State } from "../state.ts";
import type { UserRefusal } from "./refusals.ts";
import type { UserTable } from "./user-table.ts";

/** Undefined if the change was made. */
type Reason = UserRefusal | undefined;
type ChangeWith<Field extends string> = Extract<UserChange, Record<Field, unknown>>;

/** Applies a change of users or roles, or says why not and changes nothing. */
export function changeUsers(state: State, change: UserChange): Reason {
  const { users, revision, clockMs } = state;
  if (("user" in change && !isName(change.user)) || ("role" in change && !isName(change.role)))
    return "badName";
  if (users.bytes >= userBytesMax && growing.includes(change.type)) return "tooLarge";
  if ("user" in change) return changeUser(state, change);
  if ("role" in change) return changeRole(state, change);
  switch (change.type) {
    case "enable":
    case "disable":
      if (change.type === "enable" && holdersOf(users, adminRole).length === 0) return "noAdmin";
      if (change.type === "disable" && users.meta.isEnabled && state.featureLevel >= tokensEndLevel)
        endTokens(state);
      return void users.put({ ...users.meta, isEnabled: change.type === "enable" }, revision);
    case "add-root":
      return users.meta.hasRoot === true
        ? "roleExists"
        : void users.put({ ...users.meta, hasRoot: true }, revision);
    case "delete-root": {
      if (users.meta.isEnabled) return "builtIn";
      const holders = holdersOf(users, adminRole);
      if (users.meta.hasRoot !== true && holders.length === 0) return "noRole";
      for (const user of holders) users.put(withoutRole(user, adminRole), revision);
      return void users.put({ ...users.meta, hasRoot: false }, revision);
    }
    case "add-signing-key": {
      const keys = [{ madeAtMs: clockMs, secret: change.secret }, ...users.signingKeys.slice(0, 1)];
      return void users.put({ kind: "keys", keys }, revision);
    }
    case "reset": {
      if (users.meta.resets.includes(change.id)) return "resetDone";
      const resets = [...users.meta.resets, change.id].slice(-resetsKept);
      users.put({ kind: "keys", keys: [] }, revision);
      return void users.put({ ...users.meta, isEnabled: false, resets }, revision);
    }
    default:
      return unreachable(change);
  }
}

/**
 * Replaces the signing keys by one whose secret is the next higher number. HMAC is safe with related keys, and logins need
 * not wait for a leader to draw one.
 */
export function endTokens({ users, revision, clockMs }: State): void {
  const [newest] = users.signingKeys;
  if (newest === undefined) return;
  const secret = Uint8Array.from(newest.secret);
  for (const [at, byte] of secret.entries()) {
    secret[at] = byte + 1;
    if (byte < 255) break;
  }
  users.put({ kind: "keys", keys: [{ madeAtMs: Math.max(clockMs, newest.madeAtMs + 1), secret }] }, revision);
}

const growing: readonly UserChange["type"][] = [
  "add-user",
  "add-role",
  "grant-role",
  "grant-permission",
  "set-permission",
];

function changeUser(state: State, change: ChangeWith<"user">): Reason {
  const { users, revision } = state;
  if (change.type === "add-user") return addUser(state, change.user, change.hash);
  const user = users.byName.get(change.user);
  if (user === undefined) return "noUser";
  const dropsAdmin =
    change.type === "delete-user" || (change.type === "revoke-role" && change.role === adminRole);
  if (dropsAdmin && users.meta.isEnabled && holdersOf(users, adminRole).every((admin) => admin === user))
    return "lastAdmin";
  switch (change.type) {
    case "set-password":
      return void users.put(withPassword(user, change.hash), revision);
    case "change-own-password":
      if (user.generation !== change.generation) return "passwordChanged";
      return void users.put(withPassword(user, change.hash), revision);
    case "rotate-password": {
      if (user.hash === "" || change.hash === "") return "noPassword";
      if ("generation" in change && change.generation !== user.generation) return "rotationConflict";
      const older = user.older ?? { generation: user.generation, hash: user.hash };
      return void users.put({ ...withPassword(user, change.hash), older }, revision);
    }
    case "finish-rotation":
      return user.older === undefined
        ? "noRotation"
        : void users.put({ ...user, older: undefined }, revision);
    case "delete-user":
      return void users.remove(user, revision);
    case "grant-role":
      if (change.role !== adminRole && !users.roles.has(change.role)) return "noRole";
      if (user.roles.includes(change.role)) return undefined;
      if (user.roles.length >= userRolesMax) return "tooManyRolesOfUser";
      return void users.put({ ...user, roles: [...user.roles, change.role].sort() }, revision);
    case "revoke-role":
      if (!user.roles.includes(change.role)) return "roleNotGranted";
      return void users.put(withoutRole(user, change.role), revision);
    default:
      return unreachable(change.type);
  }
}

function addUser({ users, revision }: State, name: string, hash: string): Reason {
  if (users.byName.has(name)) return "userExists";
  if (users.byName.size >= usersMax) return "tooManyUsers";
  const principal = users.meta.lastPrincipal + 1;
  if (principal >= clusterLogin.principal) return "noNumber";
  users.put({ ...users.meta, lastPrincipal: principal }, revision);
  return void users.put({ kind: "user", name, principal, generation: 1, hash, roles: [] }, revision);
}

function changeRole(state: State, change: Exclude<ChangeWith<"role">, ChangeWith<"user">>): Reason {
  const { users, revision } = state;
  const name = change.role;
  if (name === adminRole) return "builtIn";
  const role = users.roles.get(name);
  if (change.type === "add-role") {
    if (role !== undefined) return "roleExists";
    if (users.roles.size >= rolesMax) return "tooManyRoles";
    return void users.put({ kind: "role", name, permissions: [] }, revision);
  }
  if (role === undefined) return "noRole";
  if ("range" in change) return changePermission(state, role, change);
  if (change.type !== "delete-role") return unreachable(change.type);
  // Revoke the role from all users that have it. Otherwise, if a role with the same name were created later, they would get
  // that role.
  for (const user of holdersOf(users, name)) users.put(withoutRole(user, name), revision);
  return void users.remove(role, revision);
}

function changePermission({ users, revision }: State, role: StoredRole, change: ChangeWith<"range">): Reason {
  const { range } = change;
  if (range.end !== undefined && compareBytes(range.start, range.end) >= 0) return "emptyRange";
  if (Math.max(range.start.length, (range.end?.length ?? 0) - 1) > boundBytesMax) return "keyTooLong";
  const old = role.permissions.find((each) => isSameRange(each.range, range));
  const had = change.type === "set-permission" ? 0 : accesses.indexOf(old?.access);
  const named = accesses.indexOf(change.access);
  const isGrant = change.type !== "revoke-permission";
  if (!isGrant && (had & named) === 0) return "permissionNotGranted";
  const access = accesses[isGrant ? had | named : had & ~named];
  const permissions = role.permissions.filter((each) => each !== old);
  if (access !== undefined) permissions.push({ access, range });
  if (permissions.length > rolePermissionsMax) return "tooManyPermissions";
  permissions.sort((a, b) => compareBytes(a.range.start, b.range.start));
  return void users.put({ ...role, permissions }, revision);
}

/**
 * Whether `name` is valid for a user or role. A colon is forbidden, because HTTP Basic authentication sends `name:password`.
 * Control characters are forbidden, because a name with a newline could forge a log line.
 */
function isName(name: string): boolean {
  return !/^$|^ | $|[:\p{Cc}]/u.test(name);
}

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return equalBytes(a.start, b.start) && (a.end && b.end ? equalBytes(a.end, b.end) : a.end === b.end);
}

function holdersOf(users: UserTable, role: string): StoredUser[] {
  return [...users.byName.values()].filter(({ roles }) => roles.includes(role));
}

function withPassword(user: StoredUser, hash: string): StoredUser {
  return { ...user, hash, generation: (user.generation + 1) >>> 0, older: undefined };
}

function withoutRole(user: StoredUser, role: string): StoredUser {
  return { ...user, roles: user.roles.filter((each) => each !== role) };
}
