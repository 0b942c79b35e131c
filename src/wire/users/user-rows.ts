/**
 * The rows of the store that hold users, roles and signing keys. The key of a row is on the left, its value on the right:
 *
 *     "um"        := flags u8, revision varint, lastPrincipal u32, id*          the metadata
 *     "up" + name := principal u32, generation u32, hash text, older?, (role text)*   a user
 *     "ur" + name := permission*                                                a role (user-change.ts)
 *     "us"        := (madeAtMs varint, secret)*                                 the signing keys, newest first
 *
 * - `flags`: 1 users are on, 2 (from level 6 on) the role `root` was added.
 * - `principal` is a user's number. `lastPrincipal` is the highest number given out so far.
 * - `generation` is the version of the user's password.
 * - `older` (from level 9 on) is the older password during a rotation: a zero byte, generation u32, hash text. No role
 *   has an empty name, so the zero byte cannot begin one.
 * - `id*` are the ids of the latest resets. A reset is an operator's command that disables authentication. Its id is stored
 *   so that the reset is not applied twice.
 *
 * Example: the value for user number 1, without a password and with the role "r", is 01000000 01000000 00 01 72.
 */
import { type Bytes, copyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import {
  decodeHash,
  decodePermission,
  encodePermission,
  nameBytesMax,
  type Permission,
  secretBytes,
} from "./user-change.ts";

export interface UsersMeta {
  readonly kind: "meta";
  readonly isEnabled: boolean;
  /** Whether a client of etcd has added `root`, which is its name for the built-in role. */
  readonly hasRoot?: boolean;
  /** The version number of the users and roles. Each change to them adds 1. */
  readonly revision: number;
  readonly lastPrincipal: number;
  readonly resets: readonly string[];
}

export interface StoredPassword {
  /** The version of the user's password. It grows by 1 with each new password, and a login ends with its password. */
  readonly generation: number;
  /** The hash of the password. Empty for a user without one. */
  readonly hash: string;
}

export interface StoredUser extends StoredPassword {
  readonly kind: "user";
  readonly name: string;
  readonly principal: number;
  /** The password that still works during a rotation. */
  readonly older?: StoredPassword | undefined;
  readonly roles: readonly string[];
}

export interface StoredRole {
  readonly kind: "role";
  readonly name: string;
  readonly permissions: readonly Permission[];
}

export interface SigningKey {
  /** When the signing key was created, in ms on the cluster's lease clock. */
  readonly madeAtMs: number;
  readonly secret: Bytes;
}

export type UserRow =
  UsersMeta | StoredUser | StoredRole | { readonly kind: "keys"; readonly keys: readonly SigningKey[] };

const prefixes = { meta: "um", user: "up", role: "ur", keys: "us" } as const;

export function keyOfUserRow(row: UserRow): Bytes {
  return toUtf8(prefixes[row.kind] + ("name" in row ? row.name : ""));
}

export function encodeUserRow(row: UserRow): Bytes {
  const writer = new ByteWriter();
  if (row.kind === "meta") {
    writer.u8(Number(row.isEnabled) | (row.hasRoot === true ? 2 : 0));
    writer.varint(row.revision);
    writer.u32(row.lastPrincipal);
    for (const id of row.resets) writer.id(id);
  } else if (row.kind === "user") {
    writer.u32(row.principal);
    writer.u32(row.generation);
    writer.text(row.hash);
    if (row.older !== undefined) {
      writer.u8(0);
      writer.u32(row.older.generation);
      writer.text(row.older.hash);
    }
    for (const role of row.roles) writer.text(role);
  } else if (row.kind === "role")
    for (const permission of row.permissions) encodePermission(writer, permission);
  else
    for (const { madeAtMs, secret } of row.keys) {
      writer.varint(madeAtMs);
      writer.raw(secret);
    }
  return writer.copy();
}

/** Decodes a row. The result shares no memory with the arguments. Throws DecodeError. */
export function decodeUserRow(key: Bytes, value: Bytes): UserRow {
  const reader = new ByteReader(copyBytes(value));
  const name = fromUtf8(key.subarray(2));
  const rest = <Item>(decode: () => Item) => {
    const items: Item[] = [];
    while (reader.remaining > 0) items.push(decode());
    return items;
  };
  switch (fromUtf8(key.subarray(0, 2))) {
    case prefixes.meta: {
      const flags = reader.u8();
      const numbers = {
        isEnabled: (flags & 1) !== 0,
        ...((flags & 2) !== 0 && { hasRoot: true }),
        revision: reader.varint(),
        lastPrincipal: reader.u32(),
      };
      return { kind: "meta", ...numbers, resets: rest(() => reader.id()) };
    }
    case prefixes.user: {
      const identity = { name, principal: reader.u32(), generation: reader.u32(), hash: decodeHash(reader) };
      const hasOlder = value[value.length - reader.remaining] === 0 && reader.u8() === 0;
      const older = hasOlder && { older: { generation: reader.u32(), hash: decodeHash(reader) } };
      return { kind: "user", ...identity, ...older, roles: rest(() => reader.text(nameBytesMax)) };
    }
    case prefixes.role:
      return { kind: "role", name, permissions: rest(() => decodePermission(reader)) };
    case prefixes.keys:
      return {
        kind: "keys",
        keys: rest(() => ({ madeAtMs: reader.varint(), secret: reader.raw(secretBytes) })),
      };
    default:
      throw new DecodeError("a stored record of users and roles has an unknown type");
  }
}
