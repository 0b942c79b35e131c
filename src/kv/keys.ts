/**
 * The layout of the store's keys. The first byte of a key says what the row contains. Rows that begin with `x` belong to
 * this node alone. All other rows are replicated, and are included in Raft snapshots.
 *
 *     a  attached keys: the keys of each lease             l  leases
 *     b  boots: the starts of the members' processes       m  meta: level, revision, clock and hash of the state
 *     c  configuration: the list of the members            s  sessions of clients, and their idempotency keys
 *     e  events: which keys have changed                   t  times at which keys may expire
 *     k  keys of clients                                   u  users, roles and the keys that sign tokens
 *                                                          v  parts of a large revision, on a standby
 *                                                          x  local
 */
import { type Bytes, fromUtf8Strict, toUtf8 } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";

/** The first byte of the keys of events: see history/event-row.ts. */
export const eventPrefix = 0x65;
/** The key prefixes of two kinds of store rows: leases, and keys attached to a lease. See lease/lease-rows.ts. */
export const leasePrefix = 0x6c;
export const attachedPrefix = 0x61;
/** The first byte of the store keys under which user accounts and roles are saved: see wire/users/user-rows.ts. */
export const usersPrefix = 0x75;
/** These rows sort after `signingKeysKey`, so only members get them with a snapshot. */
export const partPrefix = 0x76;
const userByte = 0x6b;
const sessionByte = 0x73;

export const bootsKey: Bytes = toUtf8("b");
export const configurationKey: Bytes = toUtf8("c");
export const metaKey: Bytes = toUtf8("m");
export const sessionPrefix: Bytes = toUtf8("s");
/** No name of a session has this byte, which is no UTF-8. Backups leave these rows out with the sessions. */
export const idempotencyPrefix: Bytes = Uint8Array.of(sessionByte, 0xff);
/**
 * The store key for the secrets that sign login tokens. It sorts after all that a backup needs, so a backup can omit the
 * secrets by stopping before this key.
 */
export const signingKeysKey: Bytes = toUtf8("us");
/** The prefix of store keys that are private to this node and not replicated. They sort after all replicated keys. */
export const localPrefix: Bytes = toUtf8("x");
/** See saved-gaps.ts. */
export const gapsKey: Bytes = toUtf8("xg");

/** Returns the key in the store for a client's key: `k`, then the client's key, which may be empty. */
export function userKey(key: Bytes): Bytes {
  const prefixed = new Uint8Array(key.length + 1);
  prefixed[0] = userByte;
  prefixed.set(key, 1);
  return prefixed;
}

/** The exclusive upper bound of the store keys that hold clients' data. */
export const userKeysEnd: Bytes = new Uint8Array([userByte + 1]);

export function partKey(number: number): Bytes {
  return Uint8Array.of(partPrefix, number >>> 24, number >>> 16, number >>> 8, number);
}

export function idempotencyBatchKey(number: number): Bytes {
  const key = Buffer.alloc(idempotencyPrefix.length + 6);
  key.set(idempotencyPrefix);
  key.writeUIntBE(number, idempotencyPrefix.length, 6);
  return key;
}

/** Returns the number in a key of `idempotencyBatchKey`, or undefined for any other key. */
export function idempotencyBatchOf(key: Bytes): number | undefined {
  if (key.length !== idempotencyPrefix.length + 6 || key[0] !== sessionByte || key[1] !== 0xff)
    return undefined;
  return Buffer.from(key).readUIntBE(idempotencyPrefix.length, 6);
}

export function sessionKey(name: string): Bytes {
  return toUtf8(`s${name}`);
}

/**
 * Extracts the session name from a store key made by `sessionKey`. Returns undefined for any other key. Keeps a byte order
 * mark at the start of the name. Throws DecodeError if the name is not UTF-8.
 */
export function sessionNameOf(key: Bytes): string | undefined {
  if (key[0] !== sessionByte || idempotencyBatchOf(key) !== undefined) return undefined;
  const name = fromUtf8Strict(key.subarray(1));
  if (name === undefined) throw new DecodeError("the name of a session is no UTF-8");
  return name;
}
