import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import type { LifeCheck } from "./life-check.ts";

/**
 * A peer's new process that is being checked. This node accepts its Raft messages only after it has passed these phases, in
 * this order:
 *
 * - `earlier`: this node waits until the peer's previous process no longer answers this node or the member in `heldBy`.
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
  /** When this node last asked the peer, or the member in `heldBy` (monotonic clock, in ms). Used for retries. */
  askedAtMs: number;
  /**
   * The boots (process starts) that the peer must still find in its data folder, by boot id. Members remember these boots.
   * If the peer cannot find one, its folder is a copy or was rolled back.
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
  /**
   * A member that still accepts Raft messages from another process of the peer. `sinceMs` and `heardAtMs` are when the
   * member first and last reported this (monotonic clock, in ms).
   */
  heldBy: { readonly member: NodeId; readonly sinceMs: number; heardAtMs: number } | undefined;
  isToldToWait: boolean;
}

/** What this node knows about the processes that claim one node id. */
export interface NodeProcesses {
  /** The only process with this node id from which this node accepts Raft messages. */
  admitted: ProcessStart | undefined;
  /** Pings the process that this node has admitted last. */
  life: LifeCheck | undefined;
  /**
   * The peer's boot that was on disk before this node accepted the process `admitted`. If this node later refuses that
   * process, it saves the old boot again. Cleared when this node accepts the first Raft message from `admitted`.
   */
  undo: { readonly savedBefore: Boot | undefined } | undefined;
  applicant: Applicant | undefined;
  /** The peer's newest process that still waits for its check. This node checks only one process per peer at a time. */
  next: ProcessStart | undefined;
  refused: { readonly bootId: string; readonly text: string } | undefined;
  /**
   * The boots (process starts) that the peer must still find in its data folder, although this node has already accepted the
   * peer. If one is missing, the folder was rolled back.
   */
  readonly lateProofs: Map<string, Boot>;
  /** When this node asks the peer about `lateProofs` again, because a request may be lost (monotonic clock, in ms). */
  lateProofsDueMs: number;
  /** The members that have not said what they remember of the peer, and when to ask each again (monotonic clock, in ms). */
  readonly unanswered: Map<NodeId, number>;
}
