import type { NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart } from "../../rpc/hello.ts";
import type { AdmissionOptions } from "./admission-options.ts";
import type { BootMessage, ReleaseAnswer } from "./boot-messages.ts";
import { type BootProblem, bootsToProve, problemOfStart, type Remembered } from "./boot-rules.ts";
import { duplicateText, nameOf, refusalText } from "./boot-texts.ts";
import { askEveryMs } from "./life-check.ts";
import {
  type Applicant,
  addWaiting,
  type Hold,
  type NodeProcesses,
  newApplicant,
  noProcesses,
  type Undo,
} from "./node-processes.ts";

/** Limits the memory for records of peers. Above this many records, those of disconnected non-members are deleted. */
const nodesMax = 256;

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

  /**
   * Returns whether this node accepts a Raft message from the process `bootId` of a peer, as `isAdmitted` does. If so, also
   * clears `undo`. Raft may rely on the message, so this node must keep the process's boot on disk even if it refuses the
   * process later.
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

  /** Becomes true when this node refuses a process with the id `nodeId`. Becomes false when it accepts one. */
  isRefused(nodeId: NodeId): boolean {
    return this.#nodes.get(nodeId)?.refused !== undefined;
  }

  /**
   * Called for each new connection with a peer, incoming or outgoing. If this node does not know the peer's process yet, it
   * schedules a check. The check finds out whether the process runs on a copied or rolled-back data folder.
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

  /** Returns the last known process start, term and log index of a peer. They help to detect that the peer lost data. */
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
        const { nodeId } = message;
        // This node may have saved a new boot (process start) of `nodeId` that it can still undo, because that process may
        // run on a copied data folder. If the answer named that boot, the member `from` could refuse the original process,
        // whose folder lacks the boot. So answer with the earlier boot until `from` has agreed to the new one in its answer
        // to `ask-release`. This applies only if `from` understands `ask-release`.
        const isOpen =
          this.#options.mayAskRelease(from, bootId) && !this.#nodes.get(nodeId)?.releasedBy.has(from);
        const remembered = isOpen ? this.#rememberedBefore(nodeId) : this.remembered(nodeId);
        send(from, bootId, { kind: "member-answer", nodeId, remembered });
        return;
      }
      case "ask-release": {
        const isReleased = this.#release(message.nodeId, message.bootId);
        const remembered = isReleased
          ? this.remembered(message.nodeId)
          : this.#rememberedBefore(message.nodeId);
        send(from, bootId, { ...message, kind: "release-answer", isReleased, remembered });
        return;
      }
      case "release-answer":
        this.#releaseAnswered(from, bootId, message);
        break;
      case "folder-answer":
        for (const { boot, isHeld } of message.answers) this.#provedBoot(from, bootId, boot, isHeld);
        if (message.answers.length === 0) this.#earlierAnswered(from, bootId);
        break;
      case "member-answer":
        // This message answers `ask-member`. Ignore it if this node is waiting for that member to answer `ask-release`.
        // Otherwise `#memberAnswered` would end that wait too early.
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
   * the peer's data folder is not a copy or rolled back. Called several times a second.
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
    this.#askMembersAgain(nodeId, node);
    if (node.waiting.length > 0) this.#startNext(nodeId, node);
    const { applicant } = node;
    if (applicant === undefined) return;
    if (applicant.phase === "earlier") this.#awaitEarlier(nodeId, node, applicant);
    else if (applicant.phase === "folder") this.#awaitFolder(nodeId, applicant);
    else if (applicant.phase === "members") this.#awaitMembers(nodeId, applicant);
  }

  /**
   * Starts to check the first of the peer's waiting processes. Only one process is checked at a time. So a check in progress
   * continues instead, unless its process is gone, or another member has blocked that check for `silenceMs`.
   */
  #startNext(nodeId: NodeId, node: NodeProcesses): void {
    const { clock, isConnected, silenceMs } = this.#options;
    if (node.applicant?.life.isGone() === true) this.#drop(nodeId, node, node.applicant);
    const { applicant, admitted } = node;
    node.waiting = node.waiting.filter(
      ({ boot }) => boot.id !== admitted?.boot.id && isConnected(nodeId, boot.id),
    );
    // If another member has blocked the current check (`heldBy`) for `silenceMs`, move its process to the end of the queue,
    // and check the next one. That member blocks the check because it still accepts a different process of the peer, which
    // may be one of those in the queue.
    const isHeld =
      clock.monotonicMs() - (applicant?.heldBy?.sinceMs ?? Number.POSITIVE_INFINITY) >= silenceMs;
    const next = applicant === undefined || isHeld ? node.waiting.shift() : undefined;
    if (next === undefined) return;
    if (applicant !== undefined) node.waiting.push(applicant.start);
    node.applicant = newApplicant(this.#options, nodeId, next, admitted);
    if (admitted === undefined) this.#askFolder(nodeId, node, node.applicant);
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
   * Makes a peer's new process (`applicant`) wait until the peer's old process disconnects or stops answering. Then starts
   * to check the new process's data folder. If both processes keep running, one of them uses a copied data folder, and the
   * operator must stop one.
   */
  #awaitEarlier(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    // Wait while the new process is disconnected. It may have been stopped, and then it must not replace the old process.
    if (!this.#options.isConnected(nodeId, applicant.start.boot.id)) return;
    if (node.admitted !== undefined && node.life?.isGone() === false) return;
    if (!this.#isHeld(nodeId, applicant)) this.#askFolder(nodeId, node, applicant);
  }

  /**
   * Whether the peer's new process must keep waiting, because another member (`heldBy`) still accepts a different process
   * with the same node id. Repeats the request to drop that process (`ask-release`) every `askEveryMs`.
   */
  #isHeld(nodeId: NodeId, applicant: Applicant): boolean {
    const { clock, send, mayAskRelease, silenceMs } = this.#options;
    const { heldBy, start } = applicant;
    if (heldBy === undefined) return false;
    const nowMs = clock.monotonicMs();
    if (nowMs - heldBy.askedAtMs < askEveryMs) return true;
    // If this node has not asked the member for a long time, restart the timeout for the member's answer. The member was
    // silent only because it was not asked: this node sends it no `ask-release` while the peer's old process still answers
    // this node's pings.
    if (nowMs - heldBy.askedAtMs > silenceMs) heldBy.heardAtMs = nowMs;
    heldBy.askedAtMs = nowMs;
    const bootId = this.admittedBoot(heldBy.member)?.id;
    if (
      bootId === undefined ||
      !mayAskRelease(heldBy.member, bootId) ||
      nowMs - heldBy.heardAtMs >= silenceMs
    )
      return false;
    return send(heldBy.member, bootId, { kind: "ask-release", nodeId, bootId: start.boot.id });
  }

  #earlierAnswered(from: NodeId, bootId: string): void {
    const node = this.#nodes.get(from);
    for (const life of [node?.life, node?.applicant?.life]) if (life?.bootId === bootId) life.answered();
    if (node?.applicant?.phase !== "earlier" || node.admitted?.boot.id !== bootId) return;
    this.#tellToWait(from, node.applicant, `This member has admitted ${nameOf(node.admitted.boot)}`);
  }

  #tellToWait(nodeId: NodeId, applicant: Applicant, reason: string): void {
    this.#options.send(nodeId, applicant.start.boot.id, { kind: "waiting" });
    if (applicant.isToldToWait) return;
    applicant.isToldToWait = true;
    this.#options.isDuplicate(nodeId, duplicateText(nodeId, applicant.start.boot, reason));
  }

  /**
   * Called when another member wants to admit the process `bootId` of the peer `nodeId`. If a different process of that peer
   * may still run, returns false and changes nothing. Otherwise stops accepting Raft messages from any other process of that
   * peer, and returns true.
   */
  #release(nodeId: NodeId, bootId: string): boolean {
    const node = this.#nodes.get(nodeId);
    if (node === undefined) return true;
    const { applicant } = node;
    // This node may be checking a different process of the peer. In the phases `sync` and `members`, it may accept that
    // process at any moment, without asking the requesting member again. So return false unless that process is gone.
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
    // Forget the old process, so that it is not accepted again automatically if the new one fails its check here. The asking
    // member relies on the promise that this node ignores the old process. So the old process must pass a new check first.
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
      // Check the peer's new process against what the member `from` remembers of the peer. Do it now, even though the new
      // process has to wait: that member may be unreachable when the wait ends.
      this.#proveFirst(nodeId, node, applicant, remembered);
    }
  }

  /**
   * Suspends the check of a peer's new process (`applicant`), and sends it back to the first phase. Called when `member`
   * still accepts Raft messages from another process with the same node id.
   */
  #hold(nodeId: NodeId, node: NodeProcesses, applicant: Applicant, member: NodeId): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#takeBack(nodeId, node, applicant);
    applicant.phase = "earlier";
    applicant.heldBy = { member, sinceMs: nowMs, askedAtMs: nowMs, heardAtMs: nowMs };
  }

  /**
   * Withdraws the admission of a peer's process, and makes it wait (`#hold`). Called when `member` answers, after the
   * admission, that it still accepts another process of the same node.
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
    // `hold.member` still accepts another process with the same node id. It would have dropped that process after
    // `silenceMs` without an answer, and twice that time has passed. So both processes are running: tell the new one to
    // wait, and report the duplicate.
    else if (hold.heardAtMs - hold.sinceMs > 2 * this.#options.silenceMs)
      this.#tellToWait(nodeId, applicant, `Node ${hold.member} has admitted the other one`);
  }

  /**
   * Like `remembered`, but leaves out the peer's newest boot (process start) while this node may still undo saving it. The
   * result then has the boot that was saved before. An undo is possible until this node accepts the first Raft message from
   * the new process.
   */
  #rememberedBefore(nodeId: NodeId): Remembered {
    const node = this.#nodes.get(nodeId);
    const undo = node?.applicant?.undo ?? (node?.admitted && node.undo);
    return { ...this.remembered(nodeId), ...(undo && { admitted: undo.savedBefore }) };
  }

  /**
   * Undoes the phases `folder` and `sync` of a check, and so forgets the boot (process start) that this node saved for
   * `applicant`. The applicant may run on a copy of the peer's data folder. The original folder does not list the copy's
   * boot. So if this node kept that boot, it would refuse the original folder as rolled back.
   */
  #takeBack(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    this.#undo(nodeId, applicant.undo);
    applicant.undo = undefined;
    node.admitted ??= applicant.earlier;
    applicant.toProve.clear();
    applicant.awaited.clear();
  }

  /**
   * Stops accepting Raft messages from a peer process that was admitted by mistake, such as one on a copied data folder. If
   * none of its messages has been used yet, also forgets its start (boot). The original folder has no record of that start,
   * so this node would otherwise refuse the original.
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

  #askFolder(nodeId: NodeId, node: NodeProcesses, applicant: Applicant): void {
    applicant.phase = "folder";
    applicant.heldBy = undefined;
    applicant.askedAtMs = Number.NEGATIVE_INFINITY;
    // `#passes` checks that the peer's new process has the data that its old process acknowledged. Stop listening to the old
    // process first. Otherwise it could acknowledge one more entry after the check, and the new one might lack that entry.
    this.#stopCounting(nodeId, node);
    if (this.#passes(nodeId, node, applicant.start, this.remembered(nodeId), applicant.toProve))
      this.#awaitFolder(nodeId, applicant);
  }

  /**
   * Asks the peer to confirm that its data folder lists the boots (process starts) in `toProve`. A data folder records each
   * boot of its node, so a missing boot means that the folder is a copy or was rolled back. Called repeatedly. When all
   * boots are confirmed, begins the next phase.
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
    applicant.undo = { savedBefore: memory.of(nodeId)?.boot };
    this.#processesOf(nodeId).releasedBy.clear();
    memory.admit(nodeId, applicant.start.boot, isMember, () => {
      if (this.#nodes.get(nodeId)?.applicant === applicant) this.#askMembers(nodeId, applicant);
    });
  }

  #askMembers(nodeId: NodeId, applicant: Applicant): void {
    applicant.phase = "members";
    applicant.strangersDueMs = this.#answerDueMs;
    for (const other of this.#nodes.keys())
      if (other !== nodeId && this.#ask(other, nodeId)) applicant.awaited.set(other, this.#answerDueMs);
    this.#awaitMembers(nodeId, applicant);
  }

  /**
   * Asks each member that has not answered yet again what it remembers about the peer `nodeId`. That peer has already passed
   * its check, but a member that was unreachable then may know that the peer has lost data.
   */
  #askMembersAgain(nodeId: NodeId, { admitted, unanswered }: NodeProcesses): void {
    const { clock, isConnected } = this.#options;
    if (admitted === undefined || unanswered.size === 0 || !isConnected(nodeId, admitted.boot.id)) return;
    for (const [member, dueMs] of unanswered) if (clock.monotonicMs() >= dueMs) this.#ask(member, nodeId);
  }

  /** The deadline for the answer to a request that is sent now. */
  get #answerDueMs(): number {
    return this.#options.clock.monotonicMs() + this.#options.silenceMs;
  }

  /**
   * Asks `member` for the last process start, term and log index that it remembers of the node `about`. This node uses the
   * answer to check the data folder of `about`. Returns false if the request cannot be sent.
   */
  #ask(member: NodeId, about: NodeId): boolean {
    const { send, mayAskRelease } = this.#options;
    const boot = this.admittedBoot(member);
    const { unanswered, applicant, admitted, releasedBy } = this.#processesOf(about);
    if (this.#options.isMember(member)) unanswered.set(member, this.#answerDueMs);
    else unanswered.delete(member);
    if (boot === undefined) return false;
    if (admitted !== undefined && !releasedBy.has(member) && mayAskRelease(member, boot.id))
      return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: admitted.boot.id });
    if (applicant?.phase !== "members" || !mayAskRelease(member, boot.id))
      return send(member, boot.id, { kind: "ask-member", nodeId: about });
    applicant.askedToRelease.add(member);
    return send(member, boot.id, { kind: "ask-release", nodeId: about, bootId: applicant.start.boot.id });
  }

  #awaitsRelease(about: NodeId, member: NodeId): boolean {
    const applicant = this.#nodes.get(about)?.applicant;
    return applicant?.phase === "members" && applicant.askedToRelease.has(member);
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
   * Call this when the state machine may have recorded a new process start (boot) for the peer `nodeId`. Uses that boot to
   * check again whether the peer's data folder was rolled back.
   */
  replicatedChanged(nodeId: NodeId): void {
    const node = this.#nodes.get(nodeId);
    const boot = this.#options.replicated(nodeId);
    if (node === undefined || boot === undefined) return;
    const { applicant } = node;
    if (applicant !== undefined && applicant.phase !== "earlier") {
      const { number, id } = applicant.start.boot;
      const hasRestarted = boot.number > number && !this.#options.isConnected(nodeId, id);
      if (!hasRestarted) this.#proveFirst(nodeId, node, applicant, this.remembered(nodeId));
    }
    // Now check the peer process that this node has already accepted (`admitted`) against the new data. Skip this if `boot`
    // is newer than that process: the peer has then restarted, and its new process is checked when it connects.
    if (node.admitted === undefined || boot.number > node.admitted.boot.number) return;
    this.#proveLater(nodeId, node, node.admitted, this.remembered(nodeId));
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
    if (send(nodeId, admitted.boot.id, { kind: "ask-folder", boots: [...lateProofs.values()] }))
      node.lateProofsDueMs = this.#answerDueMs;
  }

  #admit(nodeId: NodeId, { start, life, undo }: Applicant): void {
    const node = this.#processesOf(nodeId);
    node.admitted = start;
    node.life = life;
    node.undo = undo;
    node.applicant = undefined;
    node.refused = undefined;
    node.lateProofs.clear();
    this.#options.admitted(nodeId, start.boot);
    // This node now trusts the peer. Ask the peer for the last start, term and log index that it knows of each other node.
    // An answer may reveal a rolled-back data folder. Skip nodes whose check has not reached the phase `members` yet,
    // because `#askMembers` asks about them in that phase.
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
    // passed this node's checks. Otherwise `from` may run on a copied data folder, and report starts that never happened in
    // this cluster.
    if (node === undefined || !this.isAdmitted(from, bootId)) return;
    const { applicant, admitted } = node;
    if (applicant?.phase === "members" || admitted !== undefined) node.unanswered.delete(from);
    if (applicant?.phase === "members") {
      applicant.awaited.delete(from);
      this.#proveFirst(about, node, applicant, remembered);
    } else if (admitted !== undefined) this.#proveLater(about, node, admitted, remembered);
  }

  /**
   * Checks a peer for a copied or rolled-back data folder. `start` is the state that the peer reports in its handshake.
   * `remembered` is the state that a member saw earlier. If the two conflict, refuses the peer and returns false.
   *
   * Otherwise adds the remembered earlier process starts to `toProve`. The peer must later confirm that its folder lists
   * them.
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
      // If a new process of this peer is being checked (`applicant`) and fails, this node accepts the `earlier` process
      // again. Clear `earlier`, so that the process refused here cannot come back in that way.
      if (node.applicant !== undefined) node.applicant.earlier = undefined;
    }
    if (node.applicant?.start.boot.id === boot.id) {
      this.#takeBack(nodeId, node, node.applicant);
      node.applicant = undefined;
    }
    node.refused = { bootId: boot.id, text };
    this.#options.refused(nodeId, boot.id, text);
  }
}
