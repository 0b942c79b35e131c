import type { Boot, ProcessStart } from "../../rpc/hello.ts";

/**
 * The facts that a member remembers about a peer. If the peer restarts with an older state than this, its data directory was
 * rolled back.
 */
export interface Remembered {
  /**
   * The peer's latest boot (process start) that passed this member's checks. Remembering only the latest one is enough: a
   * data directory lists all its boots in order, so a directory that lists this boot also lists the earlier ones.
   */
  readonly admitted: Boot | undefined;
  /** The latest start of the peer's process that the cluster has recorded in its replicated state. */
  readonly replicated: Boot | undefined;
  /** The highest term in which the peer voted, campaigned, led or accepted entries, as far as this member knows. */
  readonly term: number;
  /** The peer has acknowledged the committed entries up to this index. So it must still have them after a restart. */
  readonly index: number;
}

export type BootProblem =
  /** A member remembers `boot`, a start of the peer's process, but the peer's data directory has no record of that start. */
  | { readonly kind: "boot"; readonly boot: Boot }
  /** The peer has lost data. It once had the term or log index `remembered`, but restarted with the lower value `found`. */
  | { readonly kind: "term"; readonly remembered: number; readonly found: number }
  | { readonly kind: "index"; readonly remembered: number; readonly found: number };

/**
 * Checks whether a peer's data directory is a copy or was rolled back. Returns the problem, or undefined. Compares the state
 * with which the peer's process started (`start`) to what a member remembers about the peer (`remembered`). Example: the
 * member saw the peer vote in term 7, but the peer later restarts with term 5.
 *
 * Term and log index are not compared if the member has already accepted this same process. The member may then remember
 * values that the process reached after its start.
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
 * Returns the boots (process starts) of a peer that a member remembers, except the peer's current boot `start`. The peer
 * must prove that its data directory lists them. If one is missing, the directory is a copy or was rolled back.
 */
export function bootsToProve(start: ProcessStart, { admitted, replicated }: Remembered): readonly Boot[] {
  const boots: Boot[] = [];
  for (const boot of [admitted, replicated])
    if (boot !== undefined && boot.id !== start.boot.id && !boots.some(({ id }) => id === boot.id))
      boots.push(boot);
  return boots;
}

/**
 * Whether the boot (process start) `other` can belong to the history of a data directory whose latest boot is `own`. It can
 * if it has a lower number than `own`, or is `own` itself.
 */
function mayHold(own: Boot, other: Boot): boolean {
  return other.number < own.number || (other.number === own.number && other.id === own.id);
}
