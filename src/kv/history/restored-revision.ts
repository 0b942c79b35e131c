import { incarnationLevel } from "../feature-level.ts";
import type { StateMachine } from "../state-machine.ts";

/**
 * Whether the oldest revision is one to which a restore has jumped, so that it has changed nothing. Other states may lack
 * events that did happen: one that rose from level 1, and one that a release without incarnations has restored.
 */
export function beginsWithJump(machine: StateMachine): boolean {
  // The incarnation is recorded with the first boots.
  const isRestored =
    machine.boots.size === 0 ? machine.featureLevel >= incarnationLevel : machine.incarnation !== undefined;
  return isRestored && !machine.hasEventsOf(machine.compactRevision);
}
