import type { NodeId } from "../../raft/types.ts";
import type { AdmissionOptions } from "./admission-options.ts";
import type { Remembered } from "./boot-rules.ts";
import { type NodeProcesses, noProcesses } from "./node-processes.ts";

/**
 * Asks the other members what they remember about a restarted peer, because they may know more than this node. Also tracks
 * which members have not answered yet, and provides this node's own answer to the same question. `Admission` acts on the
 * answers.
 */
export class MemberQuestions {
  readonly #options: AdmissionOptions;
  readonly #nodes: ReadonlyMap<NodeId, NodeProcesses>;

  constructor(options: AdmissionOptions, nodes: ReadonlyMap<NodeId, NodeProcesses>) {
    this.#options = options;
    this.#nodes = nodes;
  }

  /**
   * Returns what this node remembers about a peer: its last boot (process start), term and log index. If the peer restarts
   * with an older state than this, it has lost data.
   */
  remembered(nodeId: NodeId): Remembered {
    const known = this.#options.memory.of(nodeId);
    return {
      admitted: known?.boot,
      replicated: this.#options.replicated(nodeId),
      term: known?.term ?? 0,
      index: known?.index ?? 0,
    };
  }

  /**
   * Like `remembered`, but if this node may still undo saving the peer's newest boot (process start), returns the previously
   * saved boot as `admitted`. The undo is possible until this node accepts a Raft message from the peer's new process.
   * Pre-vote requests do not count.
   */
  rememberedBefore(nodeId: NodeId): Remembered {
    const node = this.#nodes.get(nodeId);
    const undo = node?.applicant?.undo ?? (node?.admitted && node.undo);
    return { ...this.remembered(nodeId), ...(undo && { admitted: undo.savedBefore }) };
  }

  /**
   * Asks `member` for the last process start, term and log index that it remembers of the node `about`. This node uses the
   * answer to check the data folder of `about`. Returns false if the request cannot be sent.
   */
  ask(member: NodeId, about: NodeId): boolean {
    const { send, mayAskRelease } = this.#options;
    const boot = this.#nodes.get(member)?.admitted?.boot;
    const { unanswered, applicant, admitted, releasedBy } = this.#nodes.get(about) ?? noProcesses();
    if (this.#options.isMember(member)) unanswered.set(member, this.answerDueMs);
    else unanswered.delete(member);
    if (boot === undefined) return false;
    if (admitted !== undefined && !releasedBy.has(member) && mayAskRelease(member, boot.id))
      return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: admitted.boot.id });
    if (applicant?.phase !== "members" || !mayAskRelease(member, boot.id))
      return send(member, boot.id, { kind: "ask-member", nodeId: about });
    applicant.askedToRelease.add(member);
    return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: applicant.start.boot.id });
  }

  /**
   * Repeats the question "What do you remember about the peer `nodeId`?" to the members that have not answered yet. The peer
   * has already passed its check. But a member that was unreachable during the check may know that the peer has lost data.
   */
  askAgain(nodeId: NodeId, { admitted, unanswered }: NodeProcesses): void {
    const { clock, isConnected } = this.#options;
    if (admitted === undefined || unanswered.size === 0 || !isConnected(nodeId, admitted.boot.id)) return;
    for (const [member, dueMs] of unanswered) if (clock.monotonicMs() >= dueMs) this.ask(member, nodeId);
  }

  /**
   * Whether this node has asked `member` to stop accepting the old process of the peer `about` (`ask-release`), and still
   * collects the members' answers about that peer (the phase `members` of the peer's check).
   */
  awaitsRelease(about: NodeId, member: NodeId): boolean {
    const applicant = this.#nodes.get(about)?.applicant;
    return applicant?.phase === "members" && applicant.askedToRelease.has(member);
  }

  /** The deadline for the answer to a request that is sent now. */
  get answerDueMs(): number {
    return this.#options.clock.monotonicMs() + this.#options.silenceMs;
  }
}
