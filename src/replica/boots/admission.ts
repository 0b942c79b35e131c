import { assert } from "../../lib/assert.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import type { BootList } from "./boot-list.ts";
import type { BootMessage, ReleaseAnswer } from "./boot-messages.ts";
import { type BootProblem, bootsToProve, problemOfStart, type Remembered } from "./boot-rules.ts";
import type { BootStore } from "./boot-store.ts";
import { bootName, duplicateText, refusalText } from "./boot-texts.ts";
import { askEveryMs, type LivenessProbeOptions } from "./liveness-probe.ts";
import {
  type Applicant,
  addWaiting,
  type Hold,
  type NodeProcesses,
  newApplicant,
  noProcesses,
  type Undo,
} from "./node-processes.ts";

/** The parts of the node that `Admission` uses, and the callbacks through which it reports to the node. */
export interface AdmissionOptions extends LivenessProbeOptions {
  readonly boots: BootList;
  readonly memory: BootStore;
  /** Returns a node's latest boot (process start) as recorded in the replicated state. */
  readonly replicated: (nodeId: NodeId) => Boot | undefined;
  readonly isMember: (nodeId: NodeId) => boolean;
  /**
   * Closes the connections to the peer process that `bootId` identifies. If that process still runs, it reconnects, and this
   * node checks its data directory again.
   */
  readonly hangUp: (nodeId: NodeId, bootId: string) => void;
  /**
   * Called when this node stops accepting Raft messages from a peer's process, because the process was refused or has
   * probably exited. Raft must forget that peer's replication progress.
   */
  readonly ended: (nodeId: NodeId) => void;
  /**
   * Called when this node has checked the data directory of a peer's new process, and begins to accept its Raft messages.
   */
  readonly admitted: (nodeId: NodeId, boot: Boot) => void;
  /**
   * Called when this node refuses a process, because its data directory is a copy or was rolled back to an earlier state.
   */
  readonly refused: (nodeId: NodeId, bootId: string, text: string) => void;
  /**
   * Called when the member `by` tells this process to wait. That member is still connected to an earlier process with the
   * same node id, and ignores this process until the earlier one ends.
   */
  readonly waits: (by: NodeId) => void;
  /** Called when two running processes claim the same node id. `text` is a warning for the operator. */
  readonly isDuplicate: (nodeId: NodeId, text: string) => void;
}

/**
 * The number of peers that this node tracks before it frees memory. With more peers than this, it forgets those that are
 * neither connected nor members.
 */
const nodesMax = 256;

/**
 * Checks each new process of a peer before it is admitted, that is, before this node accepts its Raft messages.
 *
 * A process may run on a copy of the node's data directory, or on a directory that was rolled back to an earlier state. Such
 * a directory may lack votes and log entries on which other members rely, so its process is refused. The rules are in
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

  /**
   * Like `isAdmitted`, returns whether this node accepts a Raft message from the peer process `bootId`. If so, also clears
   * `undo`, which makes the saved record of this boot (process start) final. Raft may rely on the message, so the record
   * must stay on disk even if this node refuses the process later.
   */
  counts(nodeId: NodeId, bootId: string): boolean {
    if (!this.isAdmitted(nodeId, bootId)) return false;
    const node = this.#nodes.get(nodeId);
    if (node !== undefined) node.undo = undefined;
    return true;
  }

  admittedBoot(nodeId: NodeId): Boot | undefined {
    return this.#nodes.get(nodeId)?.admitted?.boot;
  }

  /** Returns why this node has refused the peer process that `nodeId` and `bootId` identify, or undefined if it has not. */
  refusalOf(nodeId: NodeId, bootId: string): string | undefined {
    const refused = this.#nodes.get(nodeId)?.refused;
    return refused?.bootId === bootId ? refused.text : undefined;
  }

  /** Whether this node has refused a process of the node `nodeId`, and has not accepted any process of that node since. */
  isRefused(nodeId: NodeId): boolean {
    return this.#nodes.get(nodeId)?.refused !== undefined;
  }

  /**
   * Called for each new connection with a peer, incoming or outgoing. If this node does not know the peer's process yet, it
   * schedules a check. The check finds out whether the process runs on a copied or rolled-back data directory.
   */
  met(nodeId: NodeId, start: ProcessStart): void {
    const node = this.#processesOf(nodeId);
    const { id } = start.boot;
    if (node.refused?.bootId === id) return;
    const { applicant } = node;
    // The peer process has connected again. If this node is waiting for an answer from it, repeat the question at once: the
    // question may have been lost with the old connection.
    for (const life of [node.life, applicant?.life]) if (life?.bootId === id) life.reconnected();
    if (applicant?.start.boot.id === id) applicant.askedAtMs = Number.NEGATIVE_INFINITY;
    else if (node.admitted?.boot.id !== id) addWaiting(node, start);
    this.#schedule();
  }

  heard(from: NodeId, bootId: string, message: BootMessage): void {
    const { boots, send, waits } = this.#options;
    switch (message.kind) {
      case "ask-directory":
        send(from, bootId, {
          kind: "directory-answer",
          answers: message.boots.map((boot) => ({ boot, isHeld: boots.holds(boot) })),
        });
        return;
      case "ask-member": {
        const { nodeId } = message;
        // The member `from` asks which boot (process start) of `nodeId` this node remembers. Report the previous boot while
        // this node may still undo its record of the newest one. The newest boot may come from a copied data directory. The
        // original directory does not list that boot, so `from` could wrongly refuse the process on the original directory.
        //
        // Exception: report the newest boot if `from` has promised to ignore all other processes of `nodeId` (in its answer
        // to `ask-release`).
        const isOpen = !this.#nodes.get(nodeId)?.releasedBy.has(from);
        const remembered = isOpen ? this.#rememberedBefore(nodeId) : this.#remembered(nodeId);
        send(from, bootId, { kind: "member-answer", nodeId, remembered });
        return;
      }
      case "ask-release": {
        const isReleased = this.#release(message.nodeId, message.bootId);
        const remembered = isReleased
          ? this.#remembered(message.nodeId)
          : this.#rememberedBefore(message.nodeId);
        send(from, bootId, { ...message, kind: "release-answer", isReleased, remembered });
        return;
      }
      case "release-answer":
        this.#releaseAnswered(from, bootId, message);
        break;
      case "directory-answer":
        for (const { boot, isHeld } of message.answers) this.#provedBoot(from, bootId, boot, isHeld);
        if (message.answers.length === 0) this.#earlierAnswered(from, bootId);
        break;
      case "member-answer":
        // `member-answer` is the reply to `ask-member`. Ignore it while this node waits for the sender's reply to
        // `ask-release` about the same peer. `#memberAnswered` does not distinguish the two replies, and would stop waiting
        // for the sender too early.
        if (!this.#awaitsRelease(message.nodeId, from))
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

  /**
   * Continues the unfinished checks of newly started peers, and handles their timeouts and retries. A check makes sure that
   * the peer's data directory is not a copy or rolled back. Called several times a second.
   */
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
    const node = noProcesses();
    this.#nodes.set(nodeId, node);
    return node;
  }

  #advance(nodeId: NodeId, node: NodeProcesses): void {
    this.#askForLateProofs(nodeId, node);
    this.#askAgain(nodeId, node);
    if (node.waiting.length > 0) this.#startNext(nodeId, node);
    else if (node.applicant !== undefined) this.#returnToEarlier(nodeId, node, node.applicant);
    const { applicant } = node;
    if (applicant === undefined) return;
    if (applicant.phase === "earlier") this.#awaitEarlier(nodeId, node, applicant);
    else if (applicant.phase === "directory") this.#awaitDirectory(nodeId, applicant);
    else if (applicant.phase === "members") this.#awaitMembers(nodeId, applicant);
  }

  /**
   * Starts to check the next waiting process of the peer `nodeId`. Only one process of a peer is checked at a time, so a
   * running check must finish first, except in two cases:
   * - The process being checked is gone.
   * - A member has blocked the check for `silenceMs`, because it still accepts a different process of the peer.
   */
  #startNext(nodeId: NodeId, node: NodeProcesses): void {
    const { clock, isConnected, silenceMs } = this.#options;
    if (node.applicant?.life.isGone() === true) this.#drop(nodeId, node, node.applicant);
    const { applicant, admitted } = node;
    node.waiting = node.waiting.filter(
      ({ boot }) => boot.id !== admitted?.boot.id && isConnected(nodeId, boot.id),
    );
    // If the check of `applicant` has been blocked for `silenceMs`, move it to the end of the queue and check the next
    // process. A member blocks the check (`heldBy`) while it still accepts a different process of `nodeId`. That process may
    // be waiting in this queue, and must get its turn.
    const isHeld =
      clock.monotonicMs() - (applicant?.heldBy?.sinceMs ?? Number.POSITIVE_INFINITY) >= silenceMs;
    const next = applicant === undefined || isHeld ? node.waiting.shift() : undefined;
    if (next === undefined) return;
    if (applicant !== undefined) node.waiting.push(applicant.start);
    node.applicant = newApplicant(this.#options, nodeId, next, admitted);
    if (admitted === undefined) this.#askDirectory(nodeId, node, node.applicant);
  }

  /**
   * Switches back to a peer's old process if the new process (`applicant`) stops answering while this node checks it. Does
   * this only if the old process is still connected.
   */
  #returnToEarlier(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    const { earlier, phase, life } = applicant;
    if (phase === "earlier" || earlier === undefined) return;
    if (this.#options.isConnected(nodeId, earlier.boot.id) && life.isGone())
      this.#drop(nodeId, node, applicant);
  }

  /**
   * Cancels the check of a peer's process that is disconnected or does not answer pings, and closes its connections. If the
   * process still runs, it will connect again.
   */
  #drop(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    this.#takeBack(nodeId, node, applicant);
    node.applicant = undefined;
    this.#options.hangUp(nodeId, applicant.start.boot.id);
  }

  /**
   * Makes a peer's new process (`applicant`) wait until the peer's old process disconnects or stops answering. After that,
   * starts checking the new process's data directory. If both processes keep running, one of them must be using a copy of
   * the data directory, and the operator has to stop one.
   */
  #awaitEarlier(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    // Do nothing while the peer's new process is disconnected. That process may have been stopped, and a stopped process
    // must not replace the old one.
    if (!this.#options.isConnected(nodeId, applicant.start.boot.id)) return;
    if (node.admitted !== undefined && node.life?.isGone() === false) return;
    if (!this.#isHeld(nodeId, applicant)) this.#askDirectory(nodeId, node, applicant);
  }

  /**
   * Whether the peer's new process must keep waiting, because the member in `heldBy` still accepts another process with the
   * same node id. Every `askEveryMs`, this method asks that member again to stop accepting the other process
   * (`ask-release`).
   */
  #isHeld(nodeId: NodeId, applicant: Applicant): boolean {
    const { clock, send, silenceMs } = this.#options;
    const { heldBy, start } = applicant;
    if (heldBy === undefined) return false;
    const nowMs = clock.monotonicMs();
    if (nowMs - heldBy.askedAtMs < askEveryMs) return true;
    // `#awaitEarlier` does not always call this method, so the last request may be more than `silenceMs` ago. The member has
    // then had no reason to answer. Restart its timeout, so that it does not count as silent.
    if (nowMs - heldBy.askedAtMs > silenceMs) heldBy.heardAtMs = nowMs;
    heldBy.askedAtMs = nowMs;
    const bootId = this.admittedBoot(heldBy.member)?.id;
    if (bootId === undefined || nowMs - heldBy.heardAtMs >= silenceMs) return false;
    return send(heldBy.member, bootId, { kind: "ask-release", nodeId, bootId: start.boot.id });
  }

  #earlierAnswered(from: NodeId, bootId: string): void {
    const node = this.#nodes.get(from);
    for (const life of [node?.life, node?.applicant?.life]) if (life?.bootId === bootId) life.answered();
    if (node?.applicant?.phase !== "earlier" || node.admitted?.boot.id !== bootId) return;
    this.#tellToWait(from, node.applicant, `This member has admitted ${bootName(node.admitted.boot)}`);
  }

  #tellToWait(nodeId: NodeId, applicant: Applicant, reason: string): void {
    this.#options.send(nodeId, applicant.start.boot.id, { kind: "waiting" });
    if (applicant.isToldToWait) return;
    applicant.isToldToWait = true;
    this.#options.isDuplicate(nodeId, duplicateText(nodeId, applicant.start.boot, reason));
  }

  /**
   * Called when another member wants to admit the process `bootId` of the peer `nodeId`. Stops accepting Raft messages from
   * all other processes of that peer, and returns true. But if one of those processes may still be running, changes nothing
   * and returns false.
   */
  #release(nodeId: NodeId, bootId: string): boolean {
    const node = this.#nodes.get(nodeId);
    if (node === undefined) return true;
    const { applicant } = node;
    // Two members must not admit different processes of one peer. So return false if this node is about to admit a process
    // other than `bootId`, unless that process (`applicant`) is gone. "About to" means the last two phases of the check,
    // `sync` and `members`. In them, this node may admit `applicant` at any moment, without asking the other member again.
    if (
      applicant?.start.boot.id !== bootId &&
      (applicant?.phase === "sync" || applicant?.phase === "members")
    ) {
      if (!applicant.life.isGone()) return false;
      this.#drop(nodeId, node, applicant);
    }
    const other = node.admitted ?? node.applicant?.earlier;
    if (other === undefined || other.boot.id === bootId) return true;
    if (node.admitted !== undefined && node.life?.isGone() === false) return false;
    this.#stopCounting(nodeId, node);
    // Another member has asked this node to ignore the peer's old process, and relies on the answer. Normally this node
    // accepts the old process (`earlier`) again if the new one fails its check. Clear `earlier` to prevent that: the old
    // process must now pass a new check before it is accepted.
    if (node.applicant !== undefined) node.applicant.earlier = undefined;
    this.#options.hangUp(nodeId, other.boot.id);
    return true;
  }

  #releaseAnswered(from: NodeId, bootId: string, answer: ReleaseAnswer): void {
    const { nodeId, isReleased, remembered } = answer;
    const node = this.#nodes.get(nodeId);
    const applicant = node?.applicant?.start.boot.id === answer.bootId ? node.applicant : undefined;
    if (node === undefined || !this.isAdmitted(from, bootId)) return;
    if (applicant?.phase === "members" ? isReleased : this.isAdmitted(nodeId, answer.bootId)) {
      if (isReleased) node.releasedBy.add(from);
      this.#memberAnswered(from, bootId, nodeId, remembered);
      if (!isReleased) this.#holdAdmitted(nodeId, node, from);
    } else if (applicant !== undefined) {
      if (applicant.phase === "members") this.#hold(nodeId, node, applicant, from);
      else if (applicant.heldBy?.member === from)
        this.#heardOfHold(nodeId, applicant, applicant.heldBy, isReleased);
      // The peer's new process has to wait for admission. Even so, check it now against what the member `from` remembers
      // about the peer, because `from` may be unreachable when the wait ends.
      this.#proveFirst(nodeId, node, applicant, remembered);
    }
  }

  /**
   * Makes a peer's new process (`applicant`) wait again until the old process is gone (the phase `earlier`). Called when
   * `member` reports that it still accepts Raft messages from another process with the same node id.
   */
  #hold(nodeId: NodeId, node: NodeProcesses, applicant: Applicant, member: NodeId): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#takeBack(nodeId, node, applicant);
    applicant.phase = "earlier";
    applicant.heldBy = { member, sinceMs: nowMs, askedAtMs: nowMs, heardAtMs: nowMs };
  }

  /**
   * Stops accepting a peer's process that this node had already accepted, and makes that process wait (`#hold`). Called when
   * a late answer from `member` says that `member` still accepts another process of the same peer.
   */
  #holdAdmitted(nodeId: NodeId, node: NodeProcesses, member: NodeId): void {
    const { admitted } = node;
    if (admitted === undefined) return;
    this.#withdraw(nodeId, node);
    if (node.applicant !== undefined) addWaiting(node, node.applicant.start);
    node.applicant = newApplicant(this.#options, nodeId, admitted, undefined);
    this.#hold(nodeId, node, node.applicant, member);
  }

  #heardOfHold(nodeId: NodeId, applicant: Applicant, hold: Hold, isReleased: boolean): void {
    hold.heardAtMs = this.#options.clock.monotonicMs();
    if (isReleased) applicant.heldBy = undefined;
    // If `hold.member` still accepts another process with this node id after twice `silenceMs`, that process must be
    // running: members drop a process that is silent for `silenceMs`. So tell the new process to wait, and report that two
    // processes use the same node id.
    else if (hold.heardAtMs - hold.sinceMs > 2 * this.#options.silenceMs)
      this.#tellToWait(nodeId, applicant, `Node ${hold.member} has admitted the other one`);
  }

  /**
   * Undoes the phases `directory` and `sync` of the check of a peer's new process (`applicant`). In particular, forgets that
   * process's boot, which this node has saved.
   *
   * The new process may run on a copy of the peer's data directory. Then the original directory does not list this boot. If
   * this node kept the boot, it would think that the original directory was rolled back, and refuse it.
   */
  #takeBack(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    this.#undo(nodeId, applicant.undo);
    applicant.undo = undefined;
    node.admitted ??= applicant.earlier;
    applicant.toProve.clear();
    applicant.awaited.clear();
  }

  /**
   * Stops accepting Raft messages from a peer process that was admitted by mistake, such as one on a copied data directory.
   *
   * Also forgets the boot (start) of that process, unless Raft has used its messages. Keeping the boot would make this node
   * refuse the real peer: its directory does not list that boot, so it would look rolled back.
   */
  #withdraw(nodeId: NodeId, node: NodeProcesses): void {
    this.#stopCounting(nodeId, node);
    this.#undo(nodeId, node.undo);
  }

  #undo(nodeId: NodeId, undo: Undo | undefined): void {
    const { memory, isMember } = this.#options;
    if (undo !== undefined) memory.admit(nodeId, undo.savedBefore, isMember, () => {});
  }

  #stopCounting(nodeId: NodeId, node: NodeProcesses): void {
    if (node.admitted !== undefined) this.#options.ended(nodeId);
    node.admitted = undefined;
  }

  #askDirectory(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    applicant.phase = "directory";
    applicant.heldBy = undefined;
    applicant.askedAtMs = Number.NEGATIVE_INFINITY;
    // Stop accepting Raft messages from the peer's old process before the check below. `#passes` checks that the new process
    // has the data that the old process acknowledged. If the old process could acknowledge another entry after that check,
    // the new process might lack that entry.
    this.#stopCounting(nodeId, node);
    if (this.#passes(nodeId, node, applicant.start, this.#remembered(nodeId), applicant.toProve))
      this.#awaitDirectory(nodeId, applicant);
  }

  /**
   * Asks the peer to confirm that its data directory lists the boots (process starts) in `toProve`. If none are left to
   * confirm, begins the next phase (`sync`). A data directory records each boot of its node, so a missing boot means that
   * the directory is a copy or was rolled back.
   */
  #awaitDirectory(nodeId: NodeId, applicant: Applicant): void {
    if (applicant.toProve.size === 0) this.#sync(nodeId, applicant);
    else this.#askToProve(nodeId, applicant);
  }

  #askToProve(nodeId: NodeId, applicant: Applicant): void {
    const { clock, send, silenceMs } = this.#options;
    if (clock.monotonicMs() - applicant.askedAtMs < silenceMs) return;
    const boots = [...applicant.toProve.values()];
    if (send(nodeId, applicant.start.boot.id, { kind: "ask-directory", boots }))
      applicant.askedAtMs = clock.monotonicMs();
  }

  #sync(nodeId: NodeId, applicant: Applicant): void {
    const { memory, isMember } = this.#options;
    assert(
      applicant.phase === "directory" && applicant.toProve.size === 0,
      "a boot is saved after its proof",
    );
    assert(this.admittedBoot(nodeId) === undefined, "the earlier process has stopped counting");
    applicant.phase = "sync";
    applicant.undo = { savedBefore: memory.of(nodeId)?.boot };
    this.#processesOf(nodeId).releasedBy.clear();
    memory.admit(nodeId, applicant.start.boot, isMember, () => {
      if (this.#nodes.get(nodeId)?.applicant === applicant) this.#askMembers(nodeId, applicant);
    });
  }

  #askMembers(nodeId: NodeId, applicant: Applicant): void {
    assert(applicant.phase === "sync", "the members are asked after the sync");
    applicant.phase = "members";
    applicant.strangersDueMs = this.#answerDueMs;
    for (const other of this.#nodes.keys())
      if (other !== nodeId && this.#ask(other, nodeId)) applicant.awaited.set(other, this.#answerDueMs);
    this.#awaitMembers(nodeId, applicant);
  }

  #awaitMembers(nodeId: NodeId, applicant: Applicant): void {
    const { clock, isConnected } = this.#options;
    for (const [other, dueMs] of applicant.awaited)
      if (clock.monotonicMs() >= dueMs || !isConnected(other, this.admittedBoot(other)?.id ?? ""))
        applicant.awaited.delete(other);
    if (applicant.toProve.size > 0) this.#askToProve(nodeId, applicant);
    else if (applicant.awaited.size === 0) this.#admit(nodeId, applicant);
  }

  /**
   * Checks again whether the data directory of the peer `nodeId` was rolled back. The check uses the peer's latest process
   * start (boot) that the state machine has recorded. Call this whenever that record may have changed.
   */
  replicatedChanged(nodeId: NodeId): void {
    const node = this.#nodes.get(nodeId);
    const boot = this.#options.replicated(nodeId);
    if (node === undefined || boot === undefined) return;
    const { applicant } = node;
    if (applicant !== undefined && applicant.phase !== "earlier") {
      const { number, id } = applicant.start.boot;
      const hasRestarted = boot.number > number && !this.#options.isConnected(nodeId, id);
      if (!hasRestarted) this.#proveFirst(nodeId, node, applicant, this.#remembered(nodeId));
    }
    // Check again whether the accepted process (`admitted`) runs on a rolled-back data directory, now using the peer's last
    // recorded start (`boot`). Skip this if `boot` is later than the start of `admitted`: the peer has restarted, and its
    // new process is checked when it connects.
    if (node.admitted === undefined || boot.number > node.admitted.boot.number) return;
    this.#proveLater(nodeId, node, node.admitted, this.#remembered(nodeId));
  }

  #proveFirst(nodeId: NodeId, node: NodeProcesses, applicant: Applicant, remembered: Remembered): void {
    const before = applicant.toProve.size;
    if (!this.#passes(nodeId, node, applicant.start, remembered, applicant.toProve)) return;
    if (applicant.toProve.size > before) applicant.askedAtMs = Number.NEGATIVE_INFINITY;
  }

  #proveLater(nodeId: NodeId, node: NodeProcesses, start: ProcessStart, remembered: Remembered): void {
    if (!this.#passes(nodeId, node, start, remembered, node.lateProofs)) return;
    node.lateProofsDueMs = Number.NEGATIVE_INFINITY;
    this.#askForLateProofs(nodeId, node);
  }

  #askForLateProofs(nodeId: NodeId, node: NodeProcesses): void {
    const { clock, send } = this.#options;
    const { admitted, lateProofs } = node;
    if (admitted === undefined || lateProofs.size === 0 || clock.monotonicMs() < node.lateProofsDueMs) return;
    if (send(nodeId, admitted.boot.id, { kind: "ask-directory", boots: [...lateProofs.values()] }))
      node.lateProofsDueMs = this.#answerDueMs;
  }

  #admit(nodeId: NodeId, { start, life, undo, phase, heldBy }: Applicant): void {
    const node = this.#processesOf(nodeId);
    // `BootStore` may have evicted its record of a node that is not a member.
    const saved = this.#options.memory.of(nodeId) ?? start;
    assert(
      phase === "members" && heldBy === undefined,
      "a process is admitted after all steps, and not while held",
    );
    assert(saved.boot?.id === start.boot.id, "the admitted boot is the saved one");
    assert(node.admitted === undefined, "one process of a node counts at a time");
    node.admitted = start;
    node.life = life;
    node.undo = undo;
    node.applicant = undefined;
    node.refused = undefined;
    node.lateProofs.clear();
    this.#options.admitted(nodeId, start.boot);
    // The peer `nodeId` is now trusted. Ask it for the last boot, term and log index that it remembers of each other node.
    // An answer may reveal that the other node's data directory was rolled back.
    //
    // Skip a node that is neither admitted nor in the phase `members` of its check. `#askMembers` will ask about that node
    // when it reaches this phase.
    for (const [other, { admitted, applicant }] of this.#nodes) {
      if (other === nodeId || (admitted === undefined && applicant?.phase !== "members")) continue;
      if (!this.#ask(nodeId, other) || applicant?.phase !== "members") continue;
      applicant.awaited.set(
        nodeId,
        this.#options.isMember(nodeId) ? this.#answerDueMs : applicant.strangersDueMs,
      );
    }
  }

  #memberAnswered(from: NodeId, bootId: string, about: NodeId, remembered: Remembered): void {
    const node = this.#nodes.get(about);
    // The member `from` reports which process starts of the node `about` it remembers. Trust the report only if `from` has
    // passed this node's checks. Otherwise `from` may run on a copied data directory, and report starts that never happened
    // in this cluster.
    if (node === undefined || !this.isAdmitted(from, bootId)) return;
    const { applicant, admitted } = node;
    if (applicant?.phase === "members" || admitted !== undefined) node.unanswered.delete(from);
    if (applicant?.phase === "members") {
      applicant.awaited.delete(from);
      this.#proveFirst(about, node, applicant, remembered);
    } else if (admitted !== undefined) this.#proveLater(about, node, admitted, remembered);
  }

  /**
   * Checks whether a peer runs on a copied or rolled-back data directory. Compares what the peer reports in its handshake
   * (`start`) with what a member saw of it earlier (`remembered`). If the two conflict, refuses the peer and returns false.
   *
   * Otherwise returns true, and adds the peer's earlier process starts from `remembered` to `toProve`. The peer must later
   * confirm that its data directory lists these starts.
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
    const text = refusalText(nodeId, boot, problem);
    if (node.admitted?.boot.id === boot.id) {
      this.#withdraw(nodeId, node);
      // This node may be checking a newer process of the same peer (`applicant`). If that check fails, this node normally
      // accepts the old process (`earlier`) again. The old process is the one being refused here, so clear `earlier`.
      if (node.applicant !== undefined) node.applicant.earlier = undefined;
    }
    if (node.applicant?.start.boot.id === boot.id) {
      this.#takeBack(nodeId, node, node.applicant);
      node.applicant = undefined;
    }
    node.refused = { bootId: boot.id, text };
    this.#options.refused(nodeId, boot.id, text);
  }

  /**
   * Returns what this node remembers about a peer: its last boot (process start), term and log index. If the peer restarts
   * with an older state than this, it has lost data.
   */
  #remembered(nodeId: NodeId): Remembered {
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
  #rememberedBefore(nodeId: NodeId): Remembered {
    const node = this.#nodes.get(nodeId);
    const undo = node?.applicant?.undo ?? (node?.admitted && node.undo);
    return { ...this.#remembered(nodeId), ...(undo && { admitted: undo.savedBefore }) };
  }

  /**
   * Asks `member` for the last process start, term and log index that it remembers of the node `about`. This node uses the
   * answer to check the data directory of `about`. Returns false if the request cannot be sent.
   */
  #ask(member: NodeId, about: NodeId): boolean {
    const { send } = this.#options;
    const boot = this.#nodes.get(member)?.admitted?.boot;
    const { unanswered, applicant, admitted, releasedBy } = this.#nodes.get(about) ?? noProcesses();
    if (this.#options.isMember(member)) unanswered.set(member, this.#answerDueMs);
    else unanswered.delete(member);
    if (boot === undefined) return false;
    if (admitted !== undefined && !releasedBy.has(member))
      return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: admitted.boot.id });
    if (applicant?.phase !== "members") return send(member, boot.id, { kind: "ask-member", nodeId: about });
    applicant.askedToRelease.add(member);
    return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: applicant.start.boot.id });
  }

  /**
   * Repeats the question "What do you remember about the peer `nodeId`?" to the members that have not answered yet. The peer
   * has already passed its check. But a member that was unreachable during the check may know that the peer has lost data.
   */
  #askAgain(nodeId: NodeId, { admitted, unanswered }: NodeProcesses): void {
    const { clock, isConnected } = this.#options;
    if (admitted === undefined || unanswered.size === 0 || !isConnected(nodeId, admitted.boot.id)) return;
    for (const [member, dueMs] of unanswered) if (clock.monotonicMs() >= dueMs) this.#ask(member, nodeId);
  }

  /**
   * Whether this node has asked `member` to stop accepting the old process of the peer `about` (`ask-release`), and still
   * collects the members' answers about that peer (the phase `members` of the peer's check).
   */
  #awaitsRelease(about: NodeId, member: NodeId): boolean {
    const applicant = this.#nodes.get(about)?.applicant;
    return applicant?.phase === "members" && applicant.askedToRelease.has(member);
  }

  /** The deadline for the answer to a request that is sent now. */
  get #answerDueMs(): number {
    return this.#options.clock.monotonicMs() + this.#options.silenceMs;
  }
}
