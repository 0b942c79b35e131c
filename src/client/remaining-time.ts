import type { KeyRecord as StoredRecord } from "../kv/key-record.ts";

/** The value of a key, its revisions, and its lease and time to live if it has them. */
export interface KeyRecord extends StoredRecord {
  /**
   * How long the key had left until `expires` when the server answered, in ms. Absent without a time to live. The clock
   * of the cluster gives this time, so it is right also when the clock of this machine is wrong.
   */
  readonly remainingMs?: number;
}

/**
 * Adds `remainingMs` to a new record that has a time to live. `wallMs` is the cluster's wall time from the server's
 * reply.
 */
export function withRemainingTime<Found extends KeyRecord>(record: Found, wallMs: number | undefined): Found {
  if (record.expires === undefined || wallMs === undefined) return record;
  return Object.assign(record, { remainingMs: Math.max(0, record.expires - wallMs) });
}
