import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import { LivenessProbe, type LivenessProbeOptions } from "./liveness-probe.ts";

/**
 * A peer's new process that is being checked. This node accepts Raft messages from the process only after the process has
 * passed these phases, in this order:
 *
 * - `earlier`: this node waits until the peer's previous process has stopped answering. If another member (`heldBy`) still
 *   accepts the previous process, this node also waits until that member stops accepting it.
 * - `directory`: the new process proves that its data directory lists every boot (start) of the peer that this node
 *   remembers.
 * - `sync`: this node saves the peer's new boot to disk.
 * - `members`: the other members stop accepting the previous process, and report what they remember about the peer.
 */
export interface Applicant {
  readonly start: ProcessStart;
  /**
   * The peer's old process, from which this node accepted Raft messages when it began to check the new process. Undefined if
   * there was none. If the new process fails the check, this node accepts the old one again.
   */
  earlier: ProcessStart | undefined;
  phase: "earlier" | "directory" | "sync" | "members";
  /** When this node last sent `ask-directory` to the peer (monotonic clock, in ms). Used for retries. */
  askedAtMs: number;
  /**
   * The peer's earlier boots (process starts) that still have to be checked, by boot id. Members remember these boots, so
   * the peer must confirm that its data directory lists them too. If one is missing there, the directory is a copy or was
   * rolled back.
   */
  readonly toProve: Map<string, Boot>;
  /**
   * The members whose answers this node still awaits before it accepts the new process. Each value is the deadline for that
   * member's answer (monotonic clock, in ms).
   */
  readonly awaited: Map<NodeId, number>;
  /**
   * The deadline for the answers of all non-members that connect while this node checks the new process. They all get this
   * same value in `awaited`. With separate deadlines, new nodes could keep connecting and delay the check for ever.
   */
  strangersDueMs: number;
  /**
   * The data for restoring this node's old record of the peer's boot (process start) if the new process fails the check.
   * Undefined until the phase `sync`, which overwrites that record with the new boot.
   */
  undo: Undo | undefined;
  /** Checks with pings whether this process still runs. Used when another process claims the same node id. */
  readonly life: LivenessProbe;
  /** The members that this node has asked to stop accepting the peer's other processes, by sending them `ask-release`. */
  readonly askedToRelease: Set<NodeId>;
  heldBy: Hold | undefined;
  isToldToWait: boolean;
}

/**
 * This record tracks the processes of one peer. Several processes can use the peer's node id, for example after a restart
 * or after somebody has copied the peer's data directory.
 */
export interface NodeProcesses {
  /** The only process with this node id from which this node accepts Raft messages. */
  admitted: ProcessStart | undefined;
  /** Checks with pings whether the most recently accepted process of this peer still runs. */
  life: LivenessProbe | undefined;
  /**
   * The previous boot (process start) of the peer, kept in case this node later refuses the process `admitted`. Accepting
   * that process has overwritten the previous boot on this node's disk, and a refusal writes it back. The first Raft message
   * from `admitted`, other than a pre-vote request, makes the new boot final and clears this field.
   */
  undo: Undo | undefined;
  applicant: Applicant | undefined;
  /**
   * The members that have promised to ignore all processes of this peer except one: the process that this node checked last.
   * A member promises this in its answer to `ask-release` (boot-messages.ts).
   */
  readonly releasedBy: Set<NodeId>;
  /** The peer's processes that wait to be checked, next one first. This node checks only one process of a peer at a time. */
  waiting: ProcessStart[];
  refused: { readonly bootId: string; readonly text: string } | undefined;
  /**
   * Earlier boots (process starts) of an already accepted peer that this node still has to verify. This node asks the peer
   * whether its data directory lists these boots. If one is missing, the directory was rolled back.
   */
  readonly lateProofs: Map<string, Boot>;
  /**
   * The time at which to ask the peer again whether its data directory lists the boots in `lateProofs` (monotonic clock, in
   * ms). The question is repeated because a message can be lost.
   */
  lateProofsDueMs: number;
  /**
   * This node asks the other members what they remember about the peer: its last start, term and log index. This map holds
   * the members that have not answered yet, each with the time to ask again (monotonic clock, in ms).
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
  /** When this node last sent `ask-release` to `member`. */
  askedAtMs: number;
  /** When `member` last answered such a request. */
  heardAtMs: number;
}

export function newApplicant(
  options: LivenessProbeOptions,
  nodeId: NodeId,
  start: ProcessStart,
  earlier: ProcessStart | undefined,
): Applicant {
  return {
    start,
    earlier,
    life: new LivenessProbe(options, nodeId, start.boot.id),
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
 * At most this many processes of one peer may wait to be checked. Above this limit, the oldest are dropped. This is
 * harmless: only a few processes of one node can be connected at a time, so the oldest are no longer connected.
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
