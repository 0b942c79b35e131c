import type { Retention } from "../../leveldb/retention.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { eventPrefix, userKey, userKeysEnd } from "../keys.ts";

/**
 * Configures which history the store keeps: old values of the clients' keys, and events. The store may discard both below
 * the revision passed to `raiseHistoryFloor`. All other rows keep only their current value.
 */
export const stateRetention: Retention = {
  versioned: { start: userKey(emptyBytes), end: userKeysEnd },
  dropped: { prefix: eventPrefix },
};
