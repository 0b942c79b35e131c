import type { Retention } from "../../leveldb/retention.ts";
import { emptyBytes } from "../../lib/bytes.ts";
import { eventPrefix, userKey, userKeysEnd } from "../keys.ts";

/**
 * Makes the store keep events, and old values of the clients' keys, back to the revision passed to `raiseHistoryFloor`.
 * Internal rows, such as leases and sessions, keep only their current value.
 */
export const stateRetention: Retention = {
  versioned: { start: userKey(emptyBytes), end: userKeysEnd },
  dropped: { prefix: eventPrefix },
};
