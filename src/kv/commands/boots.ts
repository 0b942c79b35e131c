import { type BootRow, encodeBoots } from "../../wire/admitted-boots.ts";
import type { BootsCommand } from "../../wire/commands/boots.ts";
import { incarnationLevel } from "../../wire/feature-level.ts";
import { bootsKey } from "../keys.ts";
import { plainResult, type Result } from "../result.ts";
import type { State } from "../state.ts";

export function executeBoots(state: State, command: BootsCommand, isRestored: boolean): Result {
  const beginsIncarnation = isRestored && state.boots.size === 0 && state.featureLevel >= incarnationLevel;
  noteBoots(state.boots, command.boots);
  // A restored cluster takes the random id of its first boot as its incarnation, which saves a separate command.
  if (beginsIncarnation) state.incarnation = [...state.boots.values()][0]?.id;
  state.bootsChanges++;
  state.store.put(bootsKey, encodeBoots(state.boots), state.revision);
  return plainResult("OK", state.revision);
}

/**
 * The maximum number of nodes whose latest boot (process start) is recorded. It is twice the maximum size of a cluster.
 * Above this limit, the oldest record is dropped. That record usually belongs to a removed member.
 */
const nodesMax = 128;

/** Merges `added` into `boots`, keeping each node's latest boot (process start): the one with the higher number. */
export function noteBoots(boots: Map<string, BootRow>, added: ReadonlyMap<string, BootRow>): void {
  for (const [nodeId, boot] of added) {
    if (boot.number <= (boots.get(nodeId)?.number ?? 0)) continue;
    boots.delete(nodeId);
    boots.set(nodeId, boot);
  }
  for (const nodeId of boots.keys()) {
    if (boots.size <= nodesMax) break;
    boots.delete(nodeId);
  }
}
