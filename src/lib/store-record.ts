import type { Bytes } from "./bytes.ts";

/** The lease and the expiry time of a key. The store only records them; its caller must delete expired keys. */
export interface Lifetime {
  /** The id of the lease that the key is attached to, as 16 hexadecimal digits. Absent when the key has no lease. */
  readonly lease?: string | undefined;
  /** The time at which the key expires, in ms since 1970. Absent when the key has no time to live. */
  readonly expires?: number | undefined;
}

/** The value of a key and its metadata. */
export interface StoreRecord extends Lifetime {
  readonly value: Bytes;
  /** The sequence number of the put that created the key: the first put, or the first one after a deletion. */
  readonly created: number;
  /** The sequence number of the put that wrote this value. */
  readonly modified: number;
  /** Number of versions since the key was created, including this one. */
  readonly count: number;
}

/** Sets `lease` and `expires` on `record`, each only if it is defined. Returns the same `record`. */
export function withLifetime<Fields extends object>(
  record: Fields,
  { lease, expires }: Lifetime,
): Fields & Lifetime {
  const changed: { lease?: string; expires?: number } = record;
  if (lease !== undefined) changed.lease = lease;
  if (expires !== undefined) changed.expires = expires;
  return record;
}
