import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import { LifeCheck, type LifeCheckOptions } from "./life-check.ts";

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
  /** When this node last sent `ask-folder` to the peer (monotonic clock, in ms). Used for retries. */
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
  /** Set from the phase `sync` on. */
  undo: Undo | undefined;
  /** Pings this process when another process of the peer wants its place. */
  readonly life: LifeCheck;
  /** The members that were asked with `ask-release`, and not with the older `ask-member`. */
  readonly askedToRelease: Set<NodeId>;
  heldBy: Hold | undefined;
  isToldToWait: boolean;
}

/** The processes that claim one node id, as this node knows them. */
export interface NodeProcesses {
  /** The only process with this node id from which this node accepts Raft messages. */
  admitted: ProcessStart | undefined;
  /** Pings the process that this node has admitted last. */
  life: LifeCheck | undefined;
  /**
   * The peer's boot that was on disk before this node accepted the process `admitted`. If this node later refuses that
   * process, it saves the old boot again. Cleared when this node accepts the first Raft message from `admitted`.
   */
  undo: Undo | undefined;
  applicant: Applicant | undefined;
  /** The members that have given up each other process for the one that was checked last. */
  readonly releasedBy: Set<NodeId>;
  /** The processes that wait for their check, in the order of their turns. This node checks one at a time. */
  waiting: ProcessStart[];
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

/** The data for taking back the boot that this node has saved for a peer. */
export interface Undo {
  /** The boot that this node had saved for the peer before. */
  readonly savedBefore: Boot | undefined;
}

/** A member has answered that it still counts another process of the peer. Times are of the monotonic clock, in ms. */
export interface Hold {
  readonly member: NodeId;
  /** When the member gave that answer first. */
  readonly sinceMs: number;
  /** When this node last asked the member again, and when the member last answered. */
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

/** Only a few processes of one node can be connected at a time, so the older ones of a longer list are gone. */
const waitingMax = 8;

/** Gives a process the next turn. After several restarts, the newest process is the one that still runs. */
export function addWaiting(node: NodeProcesses, start: ProcessStart): void {
  const others = node.waiting.filter(({ boot }) => boot.id !== start.boot.id);
  node.waiting = [start, ...others].slice(0, waitingMax);
}
