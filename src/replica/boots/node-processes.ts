import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import { LifeCheck, type LifeCheckOptions } from "./life-check.ts";

/**
 * A peer's new process that is being checked. This node accepts its Raft messages only after it has passed these phases, in
 * this order:
 *
 * - `earlier`: this node waits until the peer's previous process has stopped answering. If another member still accepts that
 *   process (`heldBy`), this node also waits for that member to drop it.
 * - `folder`: the peer proves that its data folder lists each of its boots (starts) that this node remembers.
 * - `sync`: this node saves the peer's new boot to disk.
 * - `members`: the other members stop accepting the previous process, and say what they remember of the peer.
 */
export interface Applicant {
  readonly start: ProcessStart;
  /**
   * The peer's old process, from which this node accepted Raft messages when the check began. Undefined if there was none.
   * If the new process fails the check, this node accepts the old one again.
   */
  earlier: ProcessStart | undefined;
  phase: "earlier" | "folder" | "sync" | "members";
  /** When this node last sent `ask-folder` to the peer (monotonic clock, in ms). Used for retries. */
  askedAtMs: number;
  /**
   * Earlier boots (process starts) of the peer that members remember, by boot id. The peer has yet to confirm that its data
   * folder lists them. If one is missing there, the folder is a copy or was rolled back.
   */
  readonly toProve: Map<string, Boot>;
  /**
   * The members whose answers this node still awaits before it accepts the new process. Each value is the deadline for that
   * member's answer (monotonic clock, in ms).
   */
  readonly awaited: Map<NodeId, number>;
  /**
   * The deadline in `awaited` for each node that connects during the check and is not a known member. These nodes share one
   * deadline. If each got its own, new nodes could keep connecting and delay the check for ever.
   */
  strangersDueMs: number;
  /**
   * The data for restoring the peer's previously saved boot if the check fails. Undefined before the phase `sync`, which
   * saves the new boot.
   */
  undo: Undo | undefined;
  /** Checks with pings whether this process still runs. Used when another process claims the same node id. */
  readonly life: LifeCheck;
  /**
   * The members to which this node has sent `ask-release`, which asks them to stop accepting the peer's other processes.
   * Members that are too old for this message get `ask-member` instead, and are not in this set.
   */
  readonly askedToRelease: Set<NodeId>;
  heldBy: Hold | undefined;
  isToldToWait: boolean;
}

/**
 * What this node knows about the processes that use one peer's node id. There can be several, for example after the peer has
 * restarted or its data folder was copied.
 */
export interface NodeProcesses {
  /** The only process with this node id from which this node accepts Raft messages. */
  admitted: ProcessStart | undefined;
  /** Checks with pings whether the most recently accepted process of this peer still runs. */
  life: LifeCheck | undefined;
  /**
   * The peer's boot (process start) that this node had on disk before it saved the boot of `admitted`. If this node refuses
   * `admitted` later, it restores the old boot. Cleared at the first Raft message from `admitted`, except for a pre-vote
   * request.
   */
  undo: Undo | undefined;
  applicant: Applicant | undefined;
  /**
   * The members that have confirmed that they ignore all processes of this peer, except the one that this node checked last.
   * See `ask-release` in boot-messages.ts.
   */
  readonly releasedBy: Set<NodeId>;
  /** The peer's processes that wait to be checked, next one first. This node checks only one process of a peer at a time. */
  waiting: ProcessStart[];
  refused: { readonly bootId: string; readonly text: string } | undefined;
  /**
   * Earlier boots (process starts) of the peer that this node asks it about after it has already accepted the peer. The peer
   * has yet to confirm that its data folder lists them. If one is missing there, the folder was rolled back.
   */
  readonly lateProofs: Map<string, Boot>;
  /**
   * When this node asks the peer again whether its data folder lists the boots in `lateProofs` (monotonic clock, in ms). It
   * repeats the question because the earlier one may have been lost.
   */
  lateProofsDueMs: number;
  /**
   * The members that have not yet answered this node's question about the peer's last known start, term and log index. The
   * value is the time at which to ask that member again (monotonic clock, in ms).
   */
  readonly unanswered: Map<NodeId, number>;
}

/**
 * Before this node accepts a peer's new process, it saves that process's boot (start) to disk. `Undo` holds the data to
 * revert that change, for example if the process is refused later.
 */
export interface Undo {
  /** The peer's boot (process start) that this node had on disk before it saved the new one. Undefined if there was none. */
  readonly savedBefore: Boot | undefined;
}

/**
 * The reason why a peer's new process must wait: `member` has answered that it still accepts another process with the same
 * node id. All times are in ms on the monotonic clock.
 */
export interface Hold {
  readonly member: NodeId;
  /** When `member` first answered that it still accepts Raft messages from another process of the peer. */
  readonly sinceMs: number;
  /**
   * `askedAtMs` is when this node last asked `member` to stop accepting the peer's other process. `heardAtMs` is when
   * `member` last answered.
   */
  askedAtMs: number;
  heardAtMs: number;
}

export function newApplicant(
  options: LifeCheckOptions,
  nodeId: NodeId,
  start: ProcessStart,
  earlier: ProcessStart | undefined,
): Applicant {
  return {
    start,
    earlier,
    life: new LifeCheck(options, nodeId, start.boot.id),
    phase: "earlier",
    askedAtMs: Number.NEGATIVE_INFINITY,
    toProve: new Map(),
    awaited: new Map(),
    strangersDueMs: 0,
    undo: undefined,
    askedToRelease: new Set(),
    heldBy: undefined,
    isToldToWait: false,
  };
}

export function noProcesses(): NodeProcesses {
  return {
    admitted: undefined,
    life: undefined,
    undo: undefined,
    applicant: undefined,
    releasedBy: new Set(),
    waiting: [],
    refused: undefined,
    lateProofs: new Map(),
    lateProofsDueMs: 0,
    unanswered: new Map(),
  };
}

/**
 * At most this many processes of one peer may wait to be checked. Above this limit, the oldest are dropped. They are gone
 * anyway, because only a few processes of one node can be connected at a time.
 */
const waitingMax = 8;

/**
 * Puts a peer's process at the front of the queue of processes that wait to be checked. The newest goes first because, if
 * the peer has restarted several times, only its newest process still runs.
 */
export function addWaiting(node: NodeProcesses, start: ProcessStart): void {
  const others = node.waiting.filter(({ boot }) => boot.id !== start.boot.id);
  node.waiting = [start, ...others].slice(0, waitingMax);
}
