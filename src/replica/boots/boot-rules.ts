import type { Boot, ProcessStart } from "../../rpc/hello.ts";

/** A member keeps this record for each peer. The record shows whether the peer runs on a rolled-back data folder. */
export interface Remembered {
  /**
   * The peer's latest boot (process start) that passed this member's checks. The latest one is enough: a data folder keeps a
   * list of its boots, and a list with this boot also has the earlier ones.
   */
  readonly admitted: Boot | undefined;
  /** The peer's latest boot as recorded in the replicated state. */
  readonly replicated: Boot | undefined;
  /** The highest term in which the peer voted, campaigned, led or accepted entries, as far as this member knows. */
  readonly term: number;
  /** All log entries up to this index are committed, and the peer has acknowledged them. */
  readonly index: number;
}

export type BootProblem =
  /** A member remembers `boot`, a start of the peer's process, but the peer's data folder has no record of that start. */
  | { readonly kind: "boot"; readonly boot: Boot }
  /** The peer's term or log index has gone backwards: it was `remembered` before, but only `found` after a restart. */
  | { readonly kind: "term"; readonly remembered: number; readonly found: number }
  | { readonly kind: "index"; readonly remembered: number; readonly found: number };

/**
 * Compares a peer's handshake (`start`) with a member's records of that peer. Returns a problem if they show that the peer's
 * data folder is a copy or was rolled back, otherwise undefined.
 *
 * `start` has the term and log index with which the peer's process started. If the member has already accepted this process,
 * its records may be newer than `start`. So in that case a lower term or index is no problem.
 */
export function problemOfStart(start: ProcessStart, remembered: Remembered): BootProblem | undefined {
  const { admitted, replicated, term, index } = remembered;
  for (const boot of [admitted, replicated])
    if (boot !== undefined && !mayHold(start.boot, boot)) return { kind: "boot", boot };
  if (admitted?.id === start.boot.id) return undefined;
  if (start.term < term) return { kind: "term", remembered: term, found: start.term };
  if (start.index < index) return { kind: "index", remembered: index, found: start.index };
  return undefined;
}

/** Returns the earlier boots (process starts) that a peer's data folder must list. A missing one shows a rollback. */
export function bootsToProve(start: ProcessStart, { admitted, replicated }: Remembered): readonly Boot[] {
  const boots: Boot[] = [];
  for (const boot of [admitted, replicated])
    if (boot !== undefined && boot.id !== start.boot.id && !boots.some(({ id }) => id === boot.id))
      boots.push(boot);
  return boots;
}

/** Whether `other` is the same process start as `own`, or an earlier one. */
function mayHold(own: Boot, other: Boot): boolean {
  return other.number < own.number || (other.number === own.number && other.id === own.id);
}
