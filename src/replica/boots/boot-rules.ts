import type { Boot, ProcessStart } from "../../rpc/hello.ts";

/** What a member remembers of a peer. The member uses it to detect that the peer runs on a rolled-back data folder. */
export interface Remembered {
  /**
   * The peer's latest boot (process start) that passed this member's checks. One boot is enough: a data folder that lists
   * it also lists all earlier boots.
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
  /** A member remembers the peer's start `boot`, but the peer's data folder does not list it. */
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

/** Whether the boot `other` can be in a data folder whose latest boot is `own`. True if `other` is `own` or is older. */
function mayHold(own: Boot, other: Boot): boolean {
  return other.number < own.number || (other.number === own.number && other.id === own.id);
}
