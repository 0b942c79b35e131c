import { incarnationLevel } from "../../wire/feature-level.ts";

/**
 * The revision of a restored cluster jumps ahead by this number. The old cluster may have kept running after the backup, and
 * the restored cluster must not reuse the revisions of that time.
 */
export const revisionsAhead = 2 ** 32;

/**
 * Whether the oldest revision is one to which a restore has jumped, so that it has changed nothing. Other states may lack
 * events that did happen: one that rose from level 1, and one that a release without incarnations has restored.
 */
export function beginsWithJump(machine: {
  readonly boots: { readonly size: number };
  readonly featureLevel: number;
  readonly incarnation: string | undefined;
  readonly compactRevision: number;
  hasEventsOf(revision: number): boolean;
}): boolean {
  // A restored cluster has an incarnation, but only once a boot is recorded. Until then, go by the feature level.
  const isRestored =
    machine.boots.size === 0 ? machine.featureLevel >= incarnationLevel : machine.incarnation !== undefined;
  return isRestored && !machine.hasEventsOf(machine.compactRevision);
}
