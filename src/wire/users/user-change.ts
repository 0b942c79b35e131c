/**
 * One change of the users, the roles or the keys that sign tokens. It is the body of the command `users`.
 *
 *     change     := enable 0 | disable 1
 *                 | add-user 2, user text, hash text | set-password 3, user text, hash text | delete-user 4, user text
 *                 | grant-role 5, user text, role text | revoke-role 6, user text, role text
 *                 | add-role 7, role text | delete-role 8, role text
 *                 | grant-permission 9, role text, permission | revoke-permission 10, role text, permission
 *                 | add-signing-key 11, secret (32 bytes) | reset 12, id
 *                 | set-permission 13, role text, permission | add-root 14 | delete-root 15
 *                 | rotate-password 16, user text, hash text | finish-rotation 17, user text
 *                 | change-own-password 18, user text, hash text, generation u32
 *                 | rotate-password 19, user text, hash text, generation u32
 *     permission := access u8 (1 read, 2 write, 3 both), range (key-range.ts)
 *
 * Example, the role "r" may read the keys that begin with "a": 09 01 72 01 01 61 01 01 62.
 */
import { unreachable } from "../../lib/assert.ts";
import { type Bytes, fromUtf8Strict } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import {
  checkedRotationLevel,
  passwordsLevel,
  rootRoleLevel,
  usersLevel,
  wideLevel,
} from "../feature-level.ts";
import { decodeRange, encodeRange, type KeyRange } from "../key-range.ts";

export type Access = "read" | "write" | "readwrite";

/** The right to read or write a range of keys. For the single key "a", the range is ["a", "a\0"). */
export interface Permission {
  readonly access: Access;
  readonly range: KeyRange;
}

export type UserChange =
  | { readonly type: "enable" | "disable" }
  /** etcd's clients add and delete the built-in role. Deleting it revokes it from all users. */
  | { readonly type: "add-root" | "delete-root" }
  /** `hash` is a password hash from the RPC method HashPassword. If it is empty, the user can log in only by certificate. */
  | { readonly type: "add-user" | "set-password"; readonly user: string; readonly hash: string }
  /**
   * Adds a newer password, in place of the newer one of a rotation in progress. `finish-rotation` ends the older one.
   * With `generation`, the change is refused unless the user's newest password still has that generation.
   */
  | {
      readonly type: "rotate-password";
      readonly user: string;
      readonly hash: string;
      readonly generation?: number;
    }
  | { readonly type: "delete-user" | "finish-rotation"; readonly user: string }
  | { readonly type: "grant-role" | "revoke-role"; readonly user: string; readonly role: string }
  | { readonly type: "add-role" | "delete-role"; readonly role: string }
  /**
   * Grants or revokes a role's `access` to a key range. Changes only the role's permission for exactly that range, not
   * permissions for overlapping ranges. A grant adds to the access that the role has; `set-permission` replaces it.
   */
  | ({
      readonly type: "grant-permission" | "revoke-permission" | "set-permission";
      readonly role: string;
    } & Permission)
  /** Only servers may propose the following. This one has checked the user's password of `generation`. */
  | {
      readonly type: "change-own-password";
      readonly user: string;
      readonly hash: string;
      readonly generation: number;
    }
  | { readonly type: "add-signing-key"; readonly secret: Bytes }
  | { readonly type: "reset"; readonly id: string };

/** The built-in role. Its users may read and write all keys, and administer the cluster. */
export const adminRole = "admin";
/** The maximum length of a user or role name, in bytes. It is long enough to use any host name as a user name. */
export const nameBytesMax = 255;
/** The maximum length of a password hash, in bytes. Current hashes are 118 bytes long. */
const hashBytesMax = 255;
export const secretBytes = 32;
/** The kinds of access, indexed by bit mask: 1 for reading, 2 for writing, 3 for both. */
export const accesses = [undefined, "read", "write", "readwrite"] as const;

/** The position of a type in this list is its number in an encoded change. */
const types: readonly (UserChange["type"] | "checked-rotation")[] = [
  ...(["enable", "disable", "add-user", "set-password", "delete-user", "grant-role", "revoke-role"] as const),
  ...([
    "add-role",
    "delete-role",
    "grant-permission",
    "revoke-permission",
    "add-signing-key",
    "reset",
    "set-permission",
    "add-root",
    "delete-root",
    "rotate-password",
    "finish-rotation",
    "change-own-password",
    "checked-rotation",
  ] as const),
];

/** Returns the feature level that a cluster needs for this change. */
export function levelOfUserChange(change: UserChange): number {
  switch (change.type) {
    case "add-root":
    case "delete-root":
      return rootRoleLevel;
    case "rotate-password":
      return "generation" in change ? checkedRotationLevel : passwordsLevel;
    case "finish-rotation":
    case "change-own-password":
      return passwordsLevel;
    case "set-permission":
      return wideLevel;
    case "add-user":
    case "set-password":
      return isBcrypt(change.hash) ? wideLevel : usersLevel;
    case "enable":
    case "disable":
    case "delete-user":
    case "grant-role":
    case "revoke-role":
    case "add-role":
    case "delete-role":
    case "grant-permission":
    case "revoke-permission":
    case "add-signing-key":
    case "reset":
      return usersLevel;
    default:
      return unreachable(change);
  }
}

/** Whether `hash` is one of etcd's. Its cost must be 4 to 14: a check of the highest takes about a second. */
export function isBcrypt(hash: string): boolean {
  return /^\$2[aby]\$(0[4-9]|1[0-4])\$[A-Za-z0-9./]{53}$/.test(hash);
}

export function encodeUserChange(writer: ByteWriter, change: UserChange): void {
  const isChecked = change.type === "rotate-password" && "generation" in change;
  writer.u8(types.indexOf(isChecked ? "checked-rotation" : change.type));
  if ("user" in change) writer.text(change.user);
  if ("hash" in change) writer.text(change.hash);
  if ("generation" in change && change.generation !== undefined) writer.u32(change.generation);
  if ("role" in change) writer.text(change.role);
  if ("range" in change) encodePermission(writer, change);
  if ("secret" in change) writer.raw(change.secret);
  if ("id" in change) writer.id(change.id);
}

/** Decodes a `UserChange`. Keys and secrets are views of the encoded bytes, not copies. Throws DecodeError. */
export function decodeUserChange(reader: ByteReader): UserChange {
  const number = reader.u8();
  const type = types[number];
  switch (type) {
    case undefined:
      throw new DecodeError(`a change of the users has the unknown type ${number}`);
    case "enable":
    case "disable":
    case "add-root":
    case "delete-root":
      return { type };
    case "add-user":
    case "set-password":
    case "rotate-password":
      return { type, user: decodeName(reader), hash: decodeHash(reader) };
    case "change-own-password":
      return { type, user: decodeName(reader), hash: decodeHash(reader), generation: reader.u32() };
    case "checked-rotation":
      return {
        type: "rotate-password",
        user: decodeName(reader),
        hash: decodeHash(reader),
        generation: reader.u32(),
      };
    case "delete-user":
    case "finish-rotation":
      return { type, user: decodeName(reader) };
    case "grant-role":
    case "revoke-role":
      return { type, user: decodeName(reader), role: decodeName(reader) };
    case "add-role":
    case "delete-role":
      return { type, role: decodeName(reader) };
    case "grant-permission":
    case "revoke-permission":
    case "set-permission":
      return { type, role: decodeName(reader), ...decodePermission(reader) };
    case "add-signing-key":
      return { type, secret: reader.raw(secretBytes) };
    case "reset":
      return { type, id: reader.id() };
    default:
      return unreachable(type);
  }
}

/**
 * Decodes a user or role name. Throws DecodeError for invalid UTF-8. A tolerant decoder would replace a bad byte with
 * U+FFFD, which takes 3 bytes. The name could then grow beyond `nameBytesMax`.
 */
function decodeName(reader: ByteReader): string {
  const name = fromUtf8Strict(reader.bytes(nameBytesMax));
  if (name === undefined) throw new DecodeError("the name of a user or role is not valid UTF-8");
  return name;
}

export function encodePermission(writer: ByteWriter, { access, range }: Permission): void {
  writer.u8(accesses.indexOf(access));
  encodeRange(writer, range);
}

export function decodePermission(reader: ByteReader): Permission {
  const access = accesses[reader.u8()];
  if (access === undefined) throw new DecodeError("a permission is neither for reading nor for writing");
  return { access, range: decodeRange(reader) };
}

/**
 * Decodes a password hash, which must be empty, bcrypt, or argon2id with the servers' cost parameters. Throws DecodeError
 * for anything else, such as a plaintext password or a hash that needs gigabytes of memory to verify.
 */
export function decodeHash(reader: ByteReader): string {
  const hash = reader.text(hashBytesMax);
  if (isBcrypt(hash)) return hash;
  if (hash === "" || /^\$argon2id\$v=19\$m=19456,t=2,p=1(\$[A-Za-z0-9+/]{22,43}){2}$/.test(hash)) return hash;
  throw new DecodeError("a password is not hashed with argon2id, 19456 KiB and 2 passes");
}
