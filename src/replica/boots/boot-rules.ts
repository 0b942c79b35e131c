import type { Boot, ProcessStart } from "../../rpc/hello.ts";

/**
 * The boots of another node that a member remembers. A boot is one start of the node's process, with a number and a
 * random id.
 */
export interface Remembered {
  /**
   * The last start of the node that the member has accepted. Earlier ones need not be kept: a data folder that lists this
   * start also lists those before it.
   */
  readonly admitted: Boot | undefined;
  /** The last start of the node (boot) that a leader has written into the replicated state. */
  readonly replicated: Boot | undefined;
  /** The highest term in which the node voted, campaigned, led or accepted entries, as far as this member knows. */
  readonly term: number;
  /** The node has acknowledged the log up to this index, and the log is committed up to there. */
  readonly index: number;
}

export type BootProblem =
  /** A member remembers this start of the node, but the data folder of the checked process has no record of it. */
  | { readonly kind: "boot"; readonly boot: Boot }
  /**
   * The data folder of the process had a lower term or a shorter log at its start (`found`) than a member remembers of
   * the node (`remembered`).
   */
  | { readonly kind: "term"; readonly remembered: number; readonly found: number }
  | { readonly kind: "index"; readonly remembered: number; readonly found: number };

/**
 * Compares what a peer's process reports in its hello (`start`) with what a member remembers of that peer. Returns the
 * mismatch that reveals a copied or rolled-back data folder, or undefined.
 *
 * The hello has the term and the log index that the process read from disk at its start. Since then the process may
 * have voted in a higher term, or acknowledged more entries. So these numbers are not compared when this very process
 * was admitted before.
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

/**
 * Returns the remembered starts of a peer, other than its current one. The peer must confirm that its data folder lists
 * them.
 */
export function bootsToProve(start: ProcessStart, { admitted, replicated }: Remembered): readonly Boot[] {
  const boots: Boot[] = [];
  for (const boot of [admitted, replicated])
    if (boot !== undefined && boot.id !== start.boot.id && !boots.some(({ id }) => id === boot.id))
      boots.push(boot);
  return boots;
}

/**
 * Whether `other` could be in the list of starts of a node whose latest start is `own`: it has a lower number, or is `own`
 * itself.
 */
function mayHold(own: Boot, other: Boot): boolean {
  return other.number < own.number || (other.number === own.number && other.id === own.id);
}
