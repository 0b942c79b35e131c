import type { Retention } from "../../leveldb/retention.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { eventPrefix, userKey, userKeysEnd } from "../keys.ts";

/**
 * Configures which history the store keeps: events, and old values of the clients' keys. The store may discard history that
 * is older than the revision passed to `raiseHistoryFloor`. All other rows keep only their current value.
 */
export const stateRetention: Retention = {
  versioned: { start: userKey(emptyBytes), end: userKeysEnd },
  dropped: { prefix: eventPrefix },
};
