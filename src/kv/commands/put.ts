import type { PutCommand } from "../../wire/commands/put.ts";
import { historyLevel } from "../../wire/feature-level.ts";
import { userKey } from "../keys.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

/** Sets the value of a key, and removes its time to live. The key leaves its lease, unless it is pinned to it. */
export function executePut(state: State, command: PutCommand): Result {
  const { key, value } = command;
  const lease = state.leases.pinnedLeaseOf(key);
  state.store.put(userKey(key), value, ++state.revision, lease === undefined ? undefined : { lease });
  if (lease === undefined) state.leases.detach(key, state.revision);
  if (state.featureLevel >= historyLevel) state.events.put(state.revision, key, value.length);
  return plainResult("OK", state.revision);
}
