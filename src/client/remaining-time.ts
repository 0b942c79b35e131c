import type { KeyRecord as ServerRecord } from "../wire/key-record.ts";

/** The value of a key, its revisions, and its lease and TTL if it has them. */
export interface KeyRecord extends ServerRecord {
  /**
   * The key's remaining TTL when the server answered, in ms. Absent if the key has no TTL. It is
   * computed from the cluster's clock, so a wrong local clock does not affect it.
   */
  readonly remainingMs?: number;
}

/** If the key has a time to live, adds `remainingMs` to `record`. `wallMs` is the cluster's time when the server replied. */
export function withRemainingTime<Found extends KeyRecord>(record: Found, wallMs: number | undefined): Found {
  if (record.expires === undefined || wallMs === undefined) return record;
  return Object.assign(record, { remainingMs: Math.max(0, record.expires - wallMs) });
}
