import type { DeleteCommand } from "../../wire/commands/delete.ts";
import { historyLevel } from "../../wire/feature-level.ts";
import { userKey } from "../keys.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

/** Deletes a key. When there is no such key, nothing changes, and the status is ErrNoKey. */
export function executeDelete(state: State, command: DeleteCommand): Result {
  const key = userKey(command.key);
  if (state.store.getHead(key) === undefined) return plainResult("ErrNoKey", state.revision);
  state.store.delete(key, ++state.revision);
  state.leases.detach(command.key, state.revision);
  if (state.featureLevel >= historyLevel) state.events.add(state.revision, "delete", command.key, 0, true);
  return plainResult("OK", state.revision);
}
