import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import type { LifeCheck } from "./life-check.ts";

/**
 * A peer's new process that is being checked. This node accepts its Raft messages only after it has passed these phases,
 * in this order:
 *
 * - `earlier`: this node waits until the peer's previous process has ended, here and at the member in `heldBy`.
 * - `folder`: the peer proves that its data folder lists each of its boots (starts) that this node remembers.
 * - `sync`: this node saves the peer's new boot to disk.
 * - `members`: the other members give up the previous process, and say what they remember of the peer.
 */
export interface Applicant {
  readonly start: ProcessStart;
  /**
   * The peer's old process, from which this node accepted Raft messages when the check began. Undefined if there was none.
   * If the new process fails the check, this node accepts the old one again.
   */
  earlier: ProcessStart | undefined;
  phase: "earlier" | "folder" | "sync" | "members";
  /** When this node last asked the peer, or the member in `heldBy` (monotonic clock, in ms). Used for retries. */
  askedAtMs: number;
  /**
   * A data folder records each boot (process start) of its server. This map holds, by id, the boots that members remember
   * and the peer has yet to find in its folder. If the peer cannot find one, its folder is a copy or was rolled back.
   */
  readonly toProve: Map<string, Boot>;
  /** The check waits for the answers of these members, each until its own deadline (monotonic clock, in ms). */
  readonly awaited: Map<NodeId, number>;
  /** Nodes that are not known members share this deadline. Otherwise a series of them could delay the check for ever. */
  strangersDueMs: number;
  /** The boot of the peer that this node had saved when the check began. */
  readonly savedBefore: Boot | undefined;
  /** The members that were asked with `ask-release`, and not with the older `ask-member`. */
  readonly askedToRelease: Set<NodeId>;
  /** A member that still counts another process of the peer, and when it said so first and last (monotonic clock, in ms). */
  heldBy: { readonly member: NodeId; readonly sinceMs: number; heardAtMs: number } | undefined;
  isToldToWait: boolean;
}

/** What this node knows about the processes that claim one node id. */
export interface NodeProcesses {
  /** Several processes may claim the peer's node id. This node accepts Raft messages only from this one. */
  admitted: ProcessStart | undefined;
  /** Pings the process that this node has admitted last. */
  life: LifeCheck | undefined;
  /** The boot that was saved before that of `admitted`. Kept only until the first Raft message of `admitted` has counted. */
  undo: { readonly savedBefore: Boot | undefined } | undefined;
  applicant: Applicant | undefined;
  /** The peer's newest process that still waits for its check. This node checks only one process per peer at a time. */
  next: ProcessStart | undefined;
  refused: { readonly bootId: string; readonly text: string } | undefined;
  /**
   * A data folder lists all boots (process starts) of its node. If a boot is missing, the folder was rolled back.
   * This node keeps checking that after it has accepted the peer. The peer must still confirm the boots in this map.
   */
  readonly lateProofs: Map<string, Boot>;
  /** When this node asks the peer about `lateProofs` again, because a request may be lost (monotonic clock, in ms). */
  lateProofsDueMs: number;
  /** The members that have not said what they remember of the peer, and when to ask each again (monotonic clock, in ms). */
  readonly unanswered: Map<NodeId, number>;
}
