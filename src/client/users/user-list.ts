import type { UsersView } from "../../api/calls/users.ts";
import { type Bytes, compareBytes, fromHex } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { rangeOfPrefix } from "../../wire/key-range.ts";
import { type Access, accesses } from "../../wire/users/user-change.ts";

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  /** True if the user has a password. Otherwise the user needs a certificate to log in. */
  readonly hasPassword: boolean;
  /** Set while the user has two passwords, between `rotatePassword` and `finishRotation`. */
  readonly isRotating?: true;
}

/** The right to use one key, the keys with a prefix, or the keys from `start` up to but not including `end`. */
export type RolePermission = { readonly access: Access } & (
  | { readonly key: Bytes }
  | { readonly prefix: Bytes }
  | { readonly start: Bytes; readonly end?: Bytes }
);

export interface Role {
  readonly name: string;
  readonly permissions: readonly RolePermission[];
}

export interface AuthStatus {
  /** Whether the servers demand a login and check permissions. */
  readonly isEnabled: boolean;
  /** The user name under which this client is logged in. */
  readonly user: string | undefined;
  /**
   * True if the server authenticates connections that claim to come from cluster members. This needs the setting
   * `clusterKey`, `peerTls` or `tls`. If false, an attacker can bypass the login by connecting as a member. While user
   * authentication is enabled, only administrators get this field; others get undefined.
   */
  readonly checksPeers: boolean | undefined;
}

export interface UserList extends AuthStatus {
  /** True if this list has all users and roles of the cluster. False if it has only the logged-in user and their roles. */
  readonly isComplete: boolean;
  /** Only an administrator learns that the cluster is secure. */
  readonly isSecure?: true;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
  /** The generation of each user's newest password. Empty if the cluster cannot check a rotation. */
  readonly generations: ReadonlyMap<string, number>;
}

/** Decodes the server's JSON list of users and roles. Throws DecodeError if it is malformed. */
export function userListOf(json: string): UserList {
  try {
    const view: UsersView = JSON.parse(json);
    return {
      isEnabled: view.isEnabled === true,
      isComplete: view.isComplete === true,
      ...(view.isSecure === true && { isSecure: true }),
      checksPeers: typeof view.checksPeers === "boolean" ? view.checksPeers : undefined,
      user: nameOf(view.user) || undefined,
      users: view.users.map(({ name, roles, hasPassword, isRotating }) => ({
        name: nameOf(name),
        roles: roles.map(nameOf),
        hasPassword: hasPassword === true,
        ...(isRotating === true && { isRotating }),
      })),
      roles: view.roles.map(({ name, permissions }) => ({
        name: nameOf(name),
        permissions: permissions.map(permissionOf),
      })),
      generations: new Map(
        view.users.flatMap(({ name, generation }) => (isGeneration(generation) ? [[name, generation]] : [])),
      ),
    };
  } catch (error) {
    // Invalid JSON throws a SyntaxError, and a missing or mistyped field a TypeError. Both mean a malformed reply.
    if (error instanceof SyntaxError || error instanceof TypeError)
      throw new DecodeError("the list of users has an unknown form");
    throw error;
  }
}

/** Converts a permission's key range, as the servers store it, to the simplest form: `{key}`, `{prefix}` or a range. */
function permissionOf({ access, startHex, endHex }: UsersView["roles"][0]["permissions"][0]): RolePermission {
  if (accesses.indexOf(access) < 1) throw new DecodeError("a permission has an unknown kind of access");
  const start = boundOf(startHex);
  if (endHex === `${startHex}00`) return { access, key: start };
  const prefixEnd = rangeOfPrefix(start).end;
  if (endHex === undefined) return prefixEnd === undefined ? { access, prefix: start } : { access, start };
  const end = boundOf(endHex);
  const isPrefix = prefixEnd !== undefined && compareBytes(prefixEnd, end) === 0;
  return isPrefix ? { access, prefix: start } : { access, start, end };
}

function isGeneration(value: unknown): value is number {
  return typeof value === "number" && value >>> 0 === value;
}

function boundOf(hex: unknown): Bytes {
  const bytes = typeof hex === "string" ? fromHex(hex) : undefined;
  if (bytes === undefined) throw new DecodeError("a permission has a key that is not hexadecimal");
  return bytes;
}

/** Keeps every name that a server accepts as it is, because programs pass it back. No such name has a control character. */
function nameOf(text: string): string {
  return text.replace(/\p{Cc}/gu, "?");
}
