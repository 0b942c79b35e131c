import type { Retention } from "../../leveldb/retention.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { eventPrefix, userKey, userKeysEnd } from "../keys.ts";

/**
 * Selects the history that the store keeps: old values of the clients' keys, and the change events for watches. They stay
 * until `raiseHistoryFloor` discards them. Internal rows, such as leases and sessions, keep only their current value.
 */
export const stateRetention: Retention = {
  versioned: { start: userKey(emptyBytes), end: userKeysEnd },
  dropped: { prefix: eventPrefix },
};
