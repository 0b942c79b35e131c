import type { Clock } from "../../env/clock.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import type { BootList } from "./boot-list.ts";
import type { BootMemory } from "./boot-memory.ts";
import type { BootMessage } from "./boot-messages.ts";
import { type BootProblem, bootsToProve, problemOfStart, type Remembered } from "./boot-rules.ts";

export interface AdmissionOptions {
  readonly clock: Clock;
  readonly boots: BootList;
  readonly memory: BootMemory;
  /** How long this node waits for a peer's reply, in ms, before it retries or continues without the reply. */
  readonly silenceMs: number;
  /** Returns a node's latest boot (process start) as recorded in the replicated state. */
  readonly replicated: (nodeId: NodeId) => Boot | undefined;
  readonly isMember: (nodeId: NodeId) => boolean;
  /** Sends a message to the process of `nodeId` that `bootId` identifies. Returns false if that process is not connected. */
  readonly send: (nodeId: NodeId, bootId: string, message: BootMessage) => boolean;
  readonly isConnected: (nodeId: NodeId, bootId: string) => boolean;
  /**
   * Called when this node stops accepting Raft messages from a peer's process, because the process was refused or has
   * probably exited. Raft must forget that peer's replication progress.
   */
  readonly ended: (nodeId: NodeId) => void;
  /** Called when a peer's new process has passed all checks. From now on this node accepts its Raft messages. */
  readonly admitted: (nodeId: NodeId, boot: Boot) => void;
  /** Called when this node refuses a process, because its data folder is a copy or was rolled back to an earlier state. */
  readonly refused: (nodeId: NodeId, bootId: string, text: string) => void;
  /**
   * Called when the member `by` reports that it is ignoring this process, because an earlier process with the same node id
   * is still running.
   */
  readonly waits: (by: NodeId) => void;
  /** Called when two processes say that they are the same node, and both answer. `text` is a warning for the operator. */
  readonly isDuplicate: (nodeId: NodeId, text: string) => void;
}

/** When a peer has restarted, this node pings the old process at this interval, in ms, to see whether it has exited. */
const askEarlierEveryMs = 250;
/** When `Admission` remembers more nodes than this, it forgets those that are neither connected nor members. */
const nodesMax = 256;

/**
 * A peer's new process that is being checked. This node accepts its Raft messages only after it has passed these phases,
 * in this order:
 *
 * - `earlier`: this node waits until the peer's previous process has ended.
 * - `folder`: the peer proves that its data folder lists each of its boots (starts) that this node remembers.
 * - `sync`: this node saves the peer's new boot to disk.
 * - `members`: the other members say which boots, term and log index they remember of the peer.
 */
interface Applicant {
  readonly start: ProcessStart;
  /**
   * The peer's previous process, if this node was accepting its Raft messages. If the new process fails the checks, this
   * node falls back to the previous one.
   */
  readonly earlier: ProcessStart | undefined;
  phase: "earlier" | "folder" | "sync" | "members";
  /** When this node last sent a request in the current `phase` (monotonic clock, in ms). Used for timeouts and retries. */
  askedAtMs: number;
  /**
   * Members remember these earlier boots (process starts) of the peer. The peer must still confirm that its data folder
   * lists each one. If one is missing, the folder is a copy or was rolled back. The map's key is the boot id.
   */
  readonly toProve: Map<string, Boot>;
  /** The members that have not yet replied to the `ask-member` request about this peer. */
  readonly asked: Set<NodeId>;
  /** False while a ping to the peer's previous process (`earlier`) is unanswered. */
  hasEarlierAnswered: boolean;
  isToldToWait: boolean;
}

interface NodeProcesses {
  /** The one process of this peer whose Raft messages are accepted. */
  admitted: ProcessStart | undefined;
  applicant: Applicant | undefined;
  /** This node checks one process of the peer at a time (`applicant`). `next` is the newest one that waits for a check. */
  next: ProcessStart | undefined;
  refused: { readonly bootId: string; readonly text: string } | undefined;
  /**
   * This node may learn of a peer's earlier boots (process starts) after it has accepted the peer. These boots wait here
   * until the peer confirms that its data folder lists them. A missing boot shows that the folder was rolled back.
   */
  readonly lateProofs: Map<string, Boot>;
}

/**
 * Checks each new process of a peer before it is admitted, that is, before this node accepts its Raft messages.
 *
 * A process may run on a copy of the node's data folder, or on a folder that was rolled back to an earlier state. Such a
 * folder may lack votes and log entries on which other members rely, so its process is refused. The rules are in
 * boot-rules.ts. DESIGN.md explains the steps, and why they are enough.
 */
export class Admission {
  readonly #options: AdmissionOptions;
  readonly #nodes = new Map<NodeId, NodeProcesses>();
  #isScheduled = false;

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  isAdmitted(nodeId: NodeId, bootId: string): boolean {
    return this.#nodes.get(nodeId)?.admitted?.boot.id === bootId;
  }

  admittedBoot(nodeId: NodeId): Boot | undefined {
    return this.#nodes.get(nodeId)?.admitted?.boot;
  }

  /** Returns why this node has refused the peer process that `nodeId` and `bootId` identify, or undefined if it has not. */
  refusalOf(nodeId: NodeId, bootId: string): string | undefined {
    const refused = this.#nodes.get(nodeId)?.refused;
    return refused?.bootId === bootId ? refused.text : undefined;
  }

  /** Whether this node has refused a process of the peer `nodeId`, and has accepted no process of that peer since then. */
  isRefused(nodeId: NodeId): boolean {
    return this.#nodes.get(nodeId)?.refused !== undefined;
  }

  /**
   * Called for each new connection with a peer, incoming or outgoing. If the peer's process is new, starts checking it for
   * a copied or rolled-back data folder.
   */
  met(nodeId: NodeId, start: ProcessStart): void {
    const node = this.#processesOf(nodeId);
    const { id } = start.boot;
    if (node.refused?.bootId === id) return;
    const { applicant } = node;
    const isAsked =
      applicant?.phase === "earlier" ? node.admitted?.boot.id === id : applicant?.start.boot.id === id;
    // If this node awaits a reply from the process that reconnected, ask again at once: the request may have been lost.
    if (applicant !== undefined && isAsked) {
      applicant.askedAtMs = Number.NEGATIVE_INFINITY;
      applicant.hasEarlierAnswered = true;
    } else if (node.admitted?.boot.id !== id && applicant?.start.boot.id !== id) node.next = start;
    this.#schedule();
  }

  /** Returns the last known process starts, term and log index of a peer. Uses local records and the replicated state. */
  remembered(nodeId: NodeId): Remembered {
    const known = this.#options.memory.of(nodeId);
    return {
      admitted: known?.boot,
      replicated: this.#options.replicated(nodeId),
      term: known?.term ?? 0,
      index: known?.index ?? 0,
    };
  }

  heard(from: NodeId, bootId: string, message: BootMessage): void {
    const { boots, send, waits } = this.#options;
    switch (message.kind) {
      case "ask-folder":
        send(from, bootId, {
          kind: "folder-answer",
          answers: message.boots.map((boot) => ({ boot, isHeld: boots.holds(boot) })),
        });
        return;
      case "ask-member": {
        const remembered = this.remembered(message.nodeId);
        send(from, bootId, { kind: "member-answer", nodeId: message.nodeId, remembered });
        return;
      }
      case "folder-answer":
        for (const { boot, isHeld } of message.answers) this.#provedBoot(from, bootId, boot, isHeld);
        if (message.answers.length === 0) this.#earlierAnswered(from, bootId);
        break;
      case "member-answer":
        this.#memberAnswered(from, bootId, message.nodeId, message.remembered);
        break;
      case "waiting":
        waits(from);
        return;
      case "refused":
        // `MemberBoots.heard` handles this kind of message.
        return;
    }
    this.#schedule();
  }

  /** Advances the pending checks of peers' new processes, including timeouts and retries. Called several times a second. */
  tick(): void {
    for (const [nodeId, node] of [...this.#nodes]) this.#advance(nodeId, node);
    if (this.#nodes.size <= nodesMax) return;
    for (const [nodeId, { admitted }] of [...this.#nodes]) {
      const isThere = admitted !== undefined && this.#options.isConnected(nodeId, admitted.boot.id);
      if (!isThere && !this.#options.isMember(nodeId)) this.#nodes.delete(nodeId);
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#options.clock.soon(() => {
      this.#isScheduled = false;
      this.tick();
    });
  }

  #processesOf(nodeId: NodeId): NodeProcesses {
    const found = this.#nodes.get(nodeId);
    if (found !== undefined) return found;
    const node = {
      admitted: undefined,
      applicant: undefined,
      next: undefined,
      refused: undefined,
      lateProofs: new Map(),
    };
    this.#nodes.set(nodeId, node);
    return node;
  }

  #advance(nodeId: NodeId, node: NodeProcesses): void {
    const { isConnected } = this.#options;
    if (node.next !== undefined) {
      const isOpen = node.applicant !== undefined && isConnected(nodeId, node.applicant.start.boot.id);
      if (!isOpen) this.#startAdmission(nodeId, node, node.next);
    }
    const { applicant } = node;
    if (applicant === undefined) return;
    if (applicant.phase === "earlier") this.#awaitEarlier(nodeId, node, applicant);
    else if (applicant.phase === "folder") this.#awaitFolder(nodeId, applicant);
    else if (applicant.phase === "members") this.#awaitMembers(nodeId, applicant);
  }

  #startAdmission(nodeId: NodeId, node: NodeProcesses, start: ProcessStart): void {
    node.next = undefined;
    node.applicant = {
      start,
      earlier: node.admitted,
      phase: "earlier",
      askedAtMs: Number.NEGATIVE_INFINITY,
      toProve: new Map(),
      asked: new Set(),
      hasEarlierAnswered: true,
      isToldToWait: false,
    };
    if (node.admitted === undefined) this.#askFolder(nodeId, node, node.applicant);
  }

  /**
   * Makes a peer's new process wait while the old process still answers pings. If the old process never exits, the two are
   * running on copies of one data folder, and the operator must stop one of them.
   */
  #awaitEarlier(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    const { clock, send, isConnected, silenceMs } = this.#options;
    const earlier = applicant.earlier!.boot.id;
    const waitedMs = clock.monotonicMs() - applicant.askedAtMs;
    const isSilent = !applicant.hasEarlierAnswered && waitedMs >= silenceMs;
    if (!isConnected(nodeId, earlier) || isSilent) return this.#askFolder(nodeId, node, applicant);
    if (!applicant.hasEarlierAnswered || waitedMs < askEarlierEveryMs) return;
    if (!send(nodeId, earlier, { kind: "ask-folder", boots: [] })) return;
    applicant.hasEarlierAnswered = false;
    applicant.askedAtMs = clock.monotonicMs();
  }

  #earlierAnswered(from: NodeId, bootId: string): void {
    const node = this.#nodes.get(from);
    const applicant = node?.applicant;
    if (applicant?.phase !== "earlier" || node?.admitted?.boot.id !== bootId) return;
    applicant.hasEarlierAnswered = true;
    this.#options.send(from, applicant.start.boot.id, { kind: "waiting" });
    if (applicant.isToldToWait) return;
    applicant.isToldToWait = true;
    this.#options.isDuplicate(
      from,
      `Two processes say that they are node ${from}, and both answer. This member has admitted ` +
        `${nameOf(node.admitted.boot)}, and ${nameOf(applicant.start.boot)} waits until that one has ended. If neither ` +
        "ends by itself, one of their data folders is a copy of the other: stop the server that you do not want, and " +
        "never start it again",
    );
  }

  #askFolder(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    applicant.phase = "folder";
    applicant.askedAtMs = Number.NEGATIVE_INFINITY;
    // Stop accepting messages from the peer's old process first. Then check that the new process has lost no data. Otherwise
    // the old process could acknowledge one more entry after the check, and the new process might lack that entry.
    if (node.admitted !== undefined) this.#options.ended(nodeId);
    node.admitted = undefined;
    if (this.#passes(nodeId, node, applicant.start, this.remembered(nodeId), applicant.toProve))
      this.#awaitFolder(nodeId, applicant);
  }

  /**
   * Asks the peer whether its data folder lists the peer's earlier starts (`toProve`). If one is missing, the folder is a
   * copy or was rolled back. Called repeatedly. When the peer has confirmed all starts, begins the next phase of the check.
   */
  #awaitFolder(nodeId: NodeId, applicant: Applicant): void {
    if (applicant.toProve.size === 0) this.#sync(nodeId, applicant);
    else this.#askToProve(nodeId, applicant);
  }

  #askToProve(nodeId: NodeId, applicant: Applicant): void {
    const { clock, send, silenceMs } = this.#options;
    if (clock.monotonicMs() - applicant.askedAtMs < silenceMs) return;
    const boots = [...applicant.toProve.values()];
    if (send(nodeId, applicant.start.boot.id, { kind: "ask-folder", boots }))
      applicant.askedAtMs = clock.monotonicMs();
  }

  #sync(nodeId: NodeId, applicant: Applicant): void {
    const { memory, isMember } = this.#options;
    applicant.phase = "sync";
    memory.admit(nodeId, applicant.start.boot, isMember, () => {
      if (this.#nodes.get(nodeId)?.applicant === applicant) this.#askMembers(nodeId, applicant);
    });
  }

  #askMembers(nodeId: NodeId, applicant: Applicant): void {
    applicant.phase = "members";
    applicant.askedAtMs = this.#options.clock.monotonicMs();
    for (const other of this.#nodes.keys())
      if (other !== nodeId && this.#ask(other, nodeId)) applicant.asked.add(other);
    this.#awaitMembers(nodeId, applicant);
  }

  /**
   * Asks `member` for the last boot, term and log index that it knows of the node `about`. Returns false if the request
   * cannot be sent.
   */
  #ask(member: NodeId, about: NodeId): boolean {
    const boot = this.admittedBoot(member);
    return boot !== undefined && this.#options.send(member, boot.id, { kind: "ask-member", nodeId: about });
  }

  #awaitMembers(nodeId: NodeId, applicant: Applicant): void {
    const { clock, isConnected, silenceMs } = this.#options;
    const isOver = clock.monotonicMs() - applicant.askedAtMs >= silenceMs;
    for (const other of [...applicant.asked])
      if (isOver || !isConnected(other, this.admittedBoot(other)?.id ?? "")) applicant.asked.delete(other);
    if (applicant.toProve.size > 0) this.#askToProve(nodeId, applicant);
    else if (applicant.asked.size === 0) this.#admit(nodeId, applicant);
  }

  /**
   * The replicated state records each peer's latest process start. Call this when the record of `nodeId` may have changed.
   * Uses the record to check again that the peer's data folder was not rolled back.
   */
  replicatedChanged(nodeId: NodeId): void {
    const node = this.#nodes.get(nodeId);
    const boot = this.#options.replicated(nodeId);
    // If `boot` is a later start than the one that this node has accepted, the peer has restarted. Skip the check for a
    // rolled-back data folder. This node checks the new process when that process connects.
    if (node?.admitted === undefined || boot === undefined || boot.number > node.admitted.boot.number) return;
    this.#proveLater(nodeId, node, node.admitted, this.remembered(nodeId));
  }

  #proveLater(nodeId: NodeId, node: NodeProcesses, start: ProcessStart, remembered: Remembered): void {
    if (!this.#passes(nodeId, node, start, remembered, node.lateProofs)) return;
    const boots = [...node.lateProofs.values()];
    if (boots.length > 0) this.#options.send(nodeId, start.boot.id, { kind: "ask-folder", boots });
  }

  #admit(nodeId: NodeId, { start }: Applicant): void {
    const node = this.#processesOf(nodeId);
    node.admitted = start;
    node.applicant = undefined;
    node.refused = undefined;
    node.lateProofs.clear();
    this.#options.admitted(nodeId, start.boot);
    // This peer may know that another node's data folder was rolled back, so ask it about the other nodes.
    // Skip a node whose check has not reached the last phase (`members`). In that phase, `#askMembers` asks about it.
    for (const [other, { admitted, applicant }] of this.#nodes) {
      if (other === nodeId || (admitted === undefined && applicant?.phase !== "members")) continue;
      if (this.#ask(nodeId, other) && applicant?.phase === "members") applicant.asked.add(nodeId);
    }
  }

  #memberAnswered(from: NodeId, bootId: string, about: NodeId, remembered: Remembered): void {
    const node = this.#nodes.get(about);
    // Ignore the answer unless the sender's process has passed this node's checks. An unchecked process may run on a copied
    // data folder. It could then report boots (process starts) that never happened in this cluster.
    if (node === undefined || !this.isAdmitted(from, bootId)) return;
    const { applicant, admitted } = node;
    if (applicant?.phase === "members") {
      applicant.asked.delete(from);
      const before = applicant.toProve.size;
      if (!this.#passes(about, node, applicant.start, remembered, applicant.toProve)) return;
      if (applicant.toProve.size > before) applicant.askedAtMs = Number.NEGATIVE_INFINITY;
    } else if (admitted !== undefined) this.#proveLater(about, node, admitted, remembered);
  }

  /**
   * Compares a peer's handshake (`start`) with a member's records of that peer (`remembered`). If the peer's data folder
   * turns out to be a copy or rolled back, refuses the peer and returns false.
   *
   * Otherwise adds the peer's earlier process starts to `toProve`. The peer must later confirm that its folder lists them.
   */
  #passes(
    nodeId: NodeId,
    node: NodeProcesses,
    start: ProcessStart,
    remembered: Remembered,
    toProve: Map<string, Boot>,
  ): boolean {
    const problem = problemOfStart(start, remembered);
    if (problem !== undefined) {
      this.#refuse(nodeId, node, start, problem);
      return false;
    }
    for (const boot of bootsToProve(start, remembered)) toProve.set(boot.id, boot);
    return true;
  }

  #provedBoot(from: NodeId, bootId: string, boot: Boot, isHeld: boolean): void {
    const node = this.#nodes.get(from);
    for (const [start, toProve] of [
      [node?.applicant?.start, node?.applicant?.toProve],
      [node?.admitted, node?.lateProofs],
    ] as const) {
      if (node === undefined || start?.boot.id !== bootId || toProve?.has(boot.id) !== true) continue;
      if (isHeld) toProve.delete(boot.id);
      else this.#refuse(from, node, start, { kind: "boot", boot });
    }
  }

  #refuse(nodeId: NodeId, node: NodeProcesses, { boot }: ProcessStart, problem: BootProblem): void {
    const text = textOf(nodeId, boot, problem);
    if (node.admitted?.boot.id === boot.id) {
      this.#options.ended(nodeId);
      node.admitted = undefined;
    }
    if (node.applicant?.start.boot.id === boot.id) {
      node.admitted ??= node.applicant.earlier;
      node.applicant = undefined;
    }
    node.refused = { bootId: boot.id, text };
    this.#options.refused(nodeId, boot.id, text);
  }
}

function nameOf({ number, id }: Boot): string {
  return `its start ${number} (${id})`;
}

function textOf(nodeId: NodeId, boot: Boot, problem: BootProblem): string {
  const what =
    problem.kind === "boot"
      ? `does not know ${nameOf(problem.boot)}, which this cluster has seen`
      : problem.kind === "term"
        ? `was at term ${problem.found} when it was started, and node ${nodeId} had already acted in term ` +
          `${problem.remembered}`
        : `had the log up to entry ${problem.found} when it was started, and node ${nodeId} had already acknowledged ` +
          `entry ${problem.remembered}`;
  return (
    `The data folder of node ${nodeId}, ${nameOf(boot)}, ${what}: it is a copy of the node's folder, or was set back ` +
    "to an earlier state, and has lost what the node promised"
  );
}
