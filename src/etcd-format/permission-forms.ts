/** Translates between etcd's form of a permission and kvraft's. */

import { type Bytes, compareBytes, emptyBytes, equalBytes } from "../lib/bytes.ts";
import { type KeyRange, rangeOfKey } from "../wire/key-range.ts";
import type { Permission } from "../wire/users/user-change.ts";
import { keyRangeOf } from "./translation.ts";
import type { Draft, Message } from "./wire/messages.ts";

const accesses = ["read", "write", "readwrite"] as const;
const zero = Uint8Array.of(0);

/** etcd has no empty key, so its ranges over the first keys begin at "\0". Returns undefined for a range without keys. */
export function permittedRange(keys: {
  readonly key: Bytes;
  readonly rangeEnd: Bytes;
}): KeyRange | undefined {
  const { start, end } = keyRangeOf(keys);
  if (end !== undefined && compareBytes(start, end) >= 0) return undefined;
  return { start: keys.rangeEnd.length > 0 && equalBytes(start, zero) ? emptyBytes : start, end };
}

/** Returns undefined if the permission has no keys, or an unknown type. */
export function permissionOf(given: Message<"Permission">): Permission | undefined {
  const [access, range] = [accesses[given.permType], permittedRange(given)];
  return access && range && { access, range };
}

export function etcdPermissionOf({ access, range: { start, end } }: Permission): Draft<"Permission"> {
  const permType = accesses.indexOf(access);
  if (end !== undefined && equalBytes(end, rangeOfKey(start).end!)) return { permType, key: start };
  return { permType, key: start.length === 0 ? zero : start, rangeEnd: end ?? zero };
}
