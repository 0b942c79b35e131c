import type { Boot, ProcessStart } from "../../rpc/hello.ts";

/** One member's records of a peer. The peer's process is checked against them to detect a rolled-back data folder. */
export interface Remembered {
  /**
   * The peer's latest boot that passed this member's checks. Earlier boots need not be kept: a data folder that lists this
   * boot lists them, too.
   */
  readonly admitted: Boot | undefined;
  /** The peer's latest boot as recorded in the replicated state. */
  readonly replicated: Boot | undefined;
  /** The highest term in which the node voted, campaigned, led or accepted entries, as far as this member knows. */
  readonly term: number;
  /** The node has acknowledged the log up to this index, and the log is committed up to there. */
  readonly index: number;
}

export type BootProblem =
  /** A member remembers this start of the node, but the data folder of the checked process has no record of it. */
  | { readonly kind: "boot"; readonly boot: Boot }
  /** The peer started with a lower term or log index (`found`) than it is known to have reached before (`remembered`). */
  | { readonly kind: "term"; readonly remembered: number; readonly found: number }
  | { readonly kind: "index"; readonly remembered: number; readonly found: number };

/**
 * Compares a peer's handshake (`start`) with a member's records of that peer. Returns the mismatch that reveals a copied or
 * rolled-back data folder, or undefined.
 *
 * Term and log index are not compared if the member has already admitted this same process. The handshake reports them as of
 * the process's start, so the member may rightly have seen higher values since.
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

/** Returns the earlier boots that a peer must find in its data folder to prove that the folder was not rolled back. */
export function bootsToProve(start: ProcessStart, { admitted, replicated }: Remembered): readonly Boot[] {
  const boots: Boot[] = [];
  for (const boot of [admitted, replicated])
    if (boot !== undefined && boot.id !== start.boot.id && !boots.some(({ id }) => id === boot.id))
      boots.push(boot);
  return boots;
}

/** Whether a data folder whose latest boot is `own` could list the boot `other`: `other` must be older, or equal `own`. */
function mayHold(own: Boot, other: Boot): boolean {
  return other.number < own.number || (other.number === own.number && other.id === own.id);
}
