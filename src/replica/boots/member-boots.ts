import type { Clock } from "../../env/clock.ts";
import type { Scope } from "../../env/tasks/scope.ts";
import type { StateReader } from "../../kv/state-reader.ts";
import type { Dialect } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import { type KvraftError, LostDirectory } from "../../lib/error.ts";
import { isQuorum, isRefused, isVoter } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Configuration, Index, NodeId, RaftMessage } from "../../raft/types.ts";
import type { Boot, ProcessStart, RefusalCode } from "../../rpc/hello.ts";
import { RateLimitedLog } from "../../rpc/rate-limited-log.ts";
import type { BootRow } from "../../wire/admitted-boots.ts";
import { encodeCommand } from "../../wire/command.ts";
import { nobody } from "../../wire/command-head.ts";
import type { DataDirectory } from "../datadir/data-directory.ts";
import type { Driver } from "../driver.ts";
import { Admission } from "./admission.ts";
import { decodeBootMessage } from "./boot-messages.ts";
import type { ProcessLinks } from "./process-links.ts";
import { directoryAdvice, forceAdvice } from "./set-back-advice.ts";

export interface MemberBootsOptions {
  readonly scope: Scope;
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly dataDir: string;
  readonly dialect: Dialect | undefined;
  readonly directory: DataDirectory;
  readonly raft: Raft;
  readonly machine: StateReader;
  readonly driver: () => Driver;
  readonly silenceMs: number;
  readonly isMember: (nodeId: NodeId) => boolean;
  /** Returns a node's name for messages: its `host:port` if it is a member, otherwise its node id. */
  readonly nameOf: (nodeId: NodeId) => string;
  readonly links: ProcessLinks;
  /**
   * Called when a peer has passed the check for a copied or rolled-back data directory. Its Raft messages are now accepted.
   */
  readonly admitted: (nodeId: NodeId, bootId: string) => void;
  /** Called when the text of `MemberBoots.problem` changes. The text is empty when there is a leader. */
  readonly problemChanged: (problem: string) => void;
  readonly log: (level: "warn" | "debug", line: string) => void;
  readonly failed: (error: KvraftError) => void;
}

/**
 * The maximum size of each of the sets `#refusalNotices`, `#waitNotices` and `#toldProcesses`. These sets keep this node
 * from repeating a warning or a refusal for the same peer. Without a limit, processes with invented node ids could fill the
 * memory or flood the log.
 */
const noticedNodesMax = 16;
/** The delay in ms before this node disconnects a refused process, so that the process can read the reason. */
const hangUpAfterMs = 100;
/**
 * The first tick after this pause saves to disk the log index that each peer has acknowledged. The saved indexes let this
 * node notice if a peer later loses entries. Saving more often would slow down the syncs of the Raft log.
 */
const indexPauseMs = 70;

/**
 * Protects Raft from members that run on a copy or an older version of their data directory. Such a member may have
 * forgotten votes or entries.
 *
 * This class checks each incoming (`mayStep`) and outgoing (`maySend`) Raft message, and may drop or delay it. If the other
 * members find that this node's own directory is outdated, this class stops the node.
 */
export class MemberBoots {
  /**
   * Describes this process at startup: its boot number and id, and the term and last log index on its disk. Sent in each
   * handshake, so that peers can detect a rolled-back data directory.
   */
  readonly start: ProcessStart;
  readonly #options: MemberBootsOptions;
  readonly #admission: Admission;
  /**
   * The peers that refuse this node because its data directory seems to be copied or rolled back, with their error texts.
   */
  readonly #refusedBy = new Map<NodeId, string>();
  readonly #waitNotices = new Set<NodeId>();
  /** The boot ids of the peer processes that this node has refused and has already told why. */
  readonly #toldProcesses = new Set<string>();
  /** The peers that have said that they refuse this process. Used to log only one warning for each of them. */
  readonly #refusalNotices = new Set<NodeId>();
  /**
   * Rate-limited logs for warnings (`#warnings`) and for informational lines (`#news`). Without a limit, forged handshakes
   * could flood the log.
   */
  readonly #warnings: RateLimitedLog;
  readonly #news: RateLimitedLog;
  /** For each member, the boot, term and log index with which its latest process started. */
  readonly #starts = new Map<NodeId, ProcessStart>();
  #toldProblem: string | undefined;
  #isQuarantined = false;
  #indexSavedAtMs = 0;
  /**
   * The last term in which this node, as leader, compared the members' latest boots (process starts) with the replicated
   * state, and proposed the missing ones. A leader does this at least once per term.
   */
  #proposedTerm = 0;
  #isProposalDue = true;
  #seenChanges = -1;

  constructor(options: MemberBootsOptions) {
    const { clock, directory, raft, silenceMs, isMember, links } = options;
    this.#options = options;
    this.#warnings = new RateLimitedLog(clock, (line) => options.log("warn", line));
    this.#news = new RateLimitedLog(clock, (line) => options.log("debug", line));
    const { term, last } = raft.getState();
    this.start = { boot: directory.boots.boot, term, index: last.index };
    this.#admission = new Admission({
      clock,
      boots: directory.boots,
      memory: directory.memory,
      silenceMs,
      isMember,
      send: (nodeId, bootId, message) => links.send(nodeId, bootId, message),
      isConnected: (nodeId, bootId) => links.isConnected(nodeId, bootId),
      hangUp: (nodeId, bootId) => links.hangUp(nodeId, (id) => id === bootId, "the node has started again"),
      replicated: (nodeId) => this.#replicated(nodeId),
      ended: (nodeId) => this.#ended(nodeId),
      admitted: (nodeId, boot) => this.#admitted(nodeId, boot),
      refused: (nodeId, bootId, text) => this.#refused(nodeId, bootId, text),
      waits: (by) => this.#noteWaiting(by),
      isDuplicate: (nodeId, text) => this.#warnings.tell(text, `double ${nodeId}`),
    });
  }

  /** The error text for a cluster that has no leader while members are refused for reverted data directories, or "". */
  get problem(): string {
    const { raft, nameOf } = this.#options;
    if (raft.leader !== undefined) return "";
    const refused = this.#heardIds.filter((id) => this.#isRefused(id)).map(nameOf);
    if (refused.length === 0) return "";
    return `Members are refused, because their data directories were reverted: ${refused.join(", ")}. ${this.#forceAdvice}`;
  }

  // ---- connections ----

  /**
   * Called when a peer connects. Returns a refusal if this node already knows that the peer's data directory is a copy or
   * was rolled back. Otherwise returns undefined, and the caller must then call `met` to start the check of the peer's
   * directory.
   */
  refusalOf(nodeId: NodeId, bootId: string): { code: RefusalCode; text: string } | undefined {
    const text = this.#admission.refusalOf(nodeId, bootId);
    if (text === undefined) return undefined;
    return { code: this.#mayQuarantine ? "condemned" : "boot", text };
  }

  met(nodeId: NodeId, start: ProcessStart): void {
    if (this.#options.isMember(nodeId)) this.#starts.set(nodeId, start);
    this.#admission.met(nodeId, start);
  }

  isAdmitted(nodeId: NodeId, bootId: string): boolean {
    return this.#admission.isAdmitted(nodeId, bootId);
  }

  admittedBoot(nodeId: NodeId): string | undefined {
    return this.#admission.admittedBoot(nodeId)?.id;
  }

  heard(from: NodeId, bootId: string, reader: ByteReader): void {
    const message = decodeBootMessage(reader);
    if (message.kind === "refused") this.#noteRefusalNotice(from, message.text);
    else this.#admission.heard(from, bootId, message);
  }

  /**
   * Called when a peer has accepted a connection from this node. Returns false if the caller must close the connection,
   * which happens in two cases:
   * - The peer is still forming the cluster.
   * - This node refuses the peer's process, and has already told it so.
   */
  answered(nodeId: NodeId, start: ProcessStart | undefined): boolean {
    this.#refusedBy.delete(nodeId);
    // `start` identifies the peer's process. A peer that is still forming the cluster sends none, so this node cannot check
    // that peer yet. Disconnect, and retry later.
    if (start === undefined) return false;
    const refusal = this.refusalOf(nodeId, start.boot.id);
    if (refusal === undefined) this.met(nodeId, start);
    else if (this.#toldProcesses.has(start.boot.id)) return false;
    else this.#options.clock.soon(() => this.#tellRefusal(nodeId, start.boot.id, refusal.text));
    return true;
  }

  /**
   * Called when a peer reports that this node's data directory is a copy or was rolled back. This node marks the directory
   * as unusable and stops if one of these is true:
   *
   * - A majority of the voters has reported it.
   * - A voter reports it with `isFinal`. That flag means that the voter is the leader, and has committed an entry in its
   *   term.
   */
  refusedBy(nodeId: NodeId, isFinal: boolean, text: string): void {
    const { raft, nameOf, log } = this.#options;
    const isNews = !this.#refusedBy.has(nodeId);
    this.#refusedBy.set(nodeId, text);
    const isMajority = isQuorum(raft.configuration, (id) => this.#refusedBy.has(id));
    if (isFinal && isVoter(raft.configuration, nodeId))
      this.#quarantine(`The leader, ${nameOf(nodeId)}, says: ${text}`, this.#ownAdvice);
    else if (isMajority)
      this.#quarantine(`A majority of the voters says: ${text}`, `${this.#ownAdvice}. ${this.#forceAdvice}`);
    else if (isNews)
      log(
        "warn",
        `${nameOf(nodeId)} refuses this process, and they ignore the messages of each other: ${text}. ` +
          this.#ownAdvice,
      );
  }

  // ---- messages ----

  /**
   * Returns true if a received message may be passed to Raft now. Returns false in three cases:
   *
   * - The sending process has not passed the checks of admission.ts. The message is dropped.
   * - The message asks for a vote in the term that this node found on its disk at startup. The message is dropped, so that
   *   this node cannot vote twice in that term. It may have voted already, and then restarted on a copy of its data
   *   directory from before the vote. The other members would not notice that, because they compare terms and not votes.
   * - The message grants a vote or acknowledges entries, and this node has not saved the sender's term yet. This node first
   *   writes the term to disk, and then passes the message to `later`. If the sender ever restarts with a lower term, this
   *   node then knows that the sender's data directory was rolled back.
   */
  mayStep(message: RaftMessage, bootId: string, later: (message: RaftMessage) => void): boolean {
    const { memory } = this.#options.directory;
    const { from, term } = message;
    // For a pre-vote request, call `isAdmitted` instead of `counts`. Both check that this node has accepted the sender's
    // boot (process start), but `counts` also makes the saved record of that boot permanent. A pre-vote must not have that
    // effect: nothing relies on a pre-vote, and a process sends pre-votes all the time while it waits to be accepted.
    if (message.kind === "request-vote" && message.preVote) return this.isAdmitted(from, bootId);
    if (!this.#admission.counts(from, bootId)) return false;
    if (message.kind === "request-vote" && term === this.start.term) return false;
    if (message.kind === "heartbeat") {
      memory.noteIndex(from, message.held ?? 0);
      return true;
    }
    if (isOwnTerm(message)) memory.noteTerm(from, term);
    else if (isPromise(message) && !memory.noteTerm(from, term)) {
      memory.whenDurable(() => {
        if (this.isAdmitted(from, bootId)) later(message);
      });
      return false;
    }
    return true;
  }

  /**
   * Returns true if `message` may be sent now. Returns false if a disk write must finish first, and calls `later` after it.
   *
   * Before this node votes for a peer or acknowledges its entries, it saves that peer's term to disk.
   * If the peer ever restarts with a lower term, this node knows that the peer's data directory was rolled back.
   */
  maySend(message: RaftMessage, later: (message: RaftMessage) => void): boolean {
    const { memory } = this.#options.directory;
    if (!isPromise(message)) return true;
    if (message.kind === "request-vote-reply")
      assert(message.term > this.start.term, "a process gives no vote in the term that it found on its disk");
    if (memory.noteTerm(message.to, message.term)) return true;
    memory.whenDurable(() => later(message));
    return false;
  }

  // ---- Periodic work ----

  /**
   * Called each time the Raft driver has handled a batch of events. Does two things to detect peers with a rolled-back data
   * directory:
   * - On a leader, records how far each follower has acknowledged the log.
   * - If the replicated list of process starts (`machine.boots`) has changed, checks the peers against the new list.
   */
  turn(): void {
    const { raft, machine } = this.#options;
    if (raft.isLeader)
      for (const nodeId of raft.progress.keys()) this.#noteProgress(nodeId, raft.commitIndex);
    if (this.#seenChanges !== machine.bootsChanges) {
      this.#seenChanges = machine.bootsChanges;
      for (const nodeId of machine.boots.keys()) this.#admission.replicatedChanged(nodeId as NodeId);
    }
  }

  /**
   * Called several times a second. Advances the running checks that detect whether a restarted peer's data directory was
   * rolled back. Also saves the facts that these checks will need after later restarts:
   * - This node saves to disk what it knows about its peers.
   * - A leader writes each member's latest boot (process start) to the Raft log.
   */
  tick(): void {
    this.#warnings.check();
    this.#admission.tick();
    this.#tellProblem();
    // On the leader, propose the members' latest process starts (boots) that the replicated state does not have yet. Do this
    // once per term, and again whenever this node has accepted a new process of a peer (`#isProposalDue`).
    const { raft, clock, directory } = this.#options;
    if (raft.isLeader && (this.#isProposalDue || this.#proposedTerm !== raft.term)) this.#propose();
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#indexSavedAtMs < indexPauseMs) return;
    this.#indexSavedAtMs = nowMs;
    directory.memory.flush();
  }

  // ---- private ----

  get #mayQuarantine(): boolean {
    return this.#options.driver().isReady;
  }

  get #heardIds(): NodeId[] {
    const { nodeId, isMember } = this.#options;
    return [nodeId, ...new Set([...this.#starts.keys(), ...this.#refusedBy.keys()].filter(isMember))];
  }

  get #forceAdvice(): string {
    const { raft, nodeId, nameOf } = this.#options;
    const { term, last } = raft.getState();
    return forceAdvice(
      this.#heardIds.map((id) => ({
        ...(id === nodeId ? { term, index: last.index } : (this.#starts.get(id) ?? { term: 0, index: 0 })),
        name: nameOf(id),
        isRefused: this.#isRefused(id),
      })),
    );
  }

  get #ownAdvice(): string {
    return directoryAdvice(this.#options.nodeId, this.#options.dataDir, this.#options.dialect);
  }

  #isRefused(id: NodeId): boolean {
    if (id === this.#options.nodeId) return this.#refusedBy.size > 0;
    return this.#admission.isRefused(id) && this.admittedBoot(id) === undefined;
  }

  #tellProblem(): void {
    const { raft, problemChanged } = this.#options;
    const { problem } = this;
    if (problem === this.#toldProblem || (problem === "" && raft.leader === undefined)) return;
    this.#toldProblem = problem;
    if (problem !== "") this.#warnings.tell(problem);
    problemChanged(problem);
  }

  #replicated(nodeId: NodeId): Boot | undefined {
    return this.#options.machine.boots.get(nodeId);
  }

  #noteProgress(nodeId: NodeId, commit: Index): void {
    const { raft, directory } = this.#options;
    const match = raft.progress.get(nodeId)?.match ?? 0;
    if (match > 0) directory.memory.noteIndex(nodeId, Math.min(match, commit));
  }

  #ended(nodeId: NodeId): void {
    const { raft } = this.#options;
    this.#noteProgress(nodeId, raft.commitIndex);
    raft.forget(nodeId);
  }

  #admitted(nodeId: NodeId, boot: Boot): void {
    this.#isProposalDue = true;
    const { links, admitted, driver, isMember } = this.#options;
    // Log this only for members. Otherwise a process with invented node ids could flood the log.
    if (isMember(nodeId)) this.#news.tell(`admitted start ${boot.number} (${boot.id}) of node ${nodeId}`);
    // If the peer has restarted, connections to its old process may still be open. Close them now. This node sends nothing
    // on them any more, so it might never notice that they are dead.
    links.hangUp(nodeId, (id) => id !== boot.id, "the node has started again");
    admitted(nodeId, boot.id);
    driver().schedule();
  }

  /**
   * Proposes a log entry that records, for each member, the latest boot (process start) that this leader has accepted. This
   * helps to detect a rolled-back data directory: each directory lists its own boots, and a directory that was rolled back
   * to an earlier boot lacks the recorded one. Because the boots are in the Raft log, even a node that joins later can make
   * this check.
   */
  #propose(): void {
    const { raft, nodeId, driver, isMember } = this.#options;
    if (!driver().isReady) return;
    const boots = new Map<string, BootRow>();
    for (const id of [nodeId, ...raft.progress.keys()]) {
      const boot = id === nodeId ? this.start.boot : this.#admission.admittedBoot(id);
      if (boot === undefined || !isMember(id) || boot.number <= (this.#replicated(id)?.number ?? 0)) continue;
      boots.set(id, boot);
    }
    if (boots.size > 0) {
      const writer = new ByteWriter();
      encodeCommand(writer, {
        type: "boots",
        timeMs: 0, // This does not change lease time.
        session: undefined,
        ...nobody,
        boots,
      });
      // An overloaded leader refuses the proposal. The next tick retries it.
      if (!driver().propose(writer.take()).ok) return;
    }
    this.#isProposalDue = false;
    this.#proposedTerm = raft.term;
  }

  #refused(nodeId: NodeId, bootId: string, text: string): void {
    const { nameOf, raft, dialect } = this.#options;
    const line = `Refused ${nameOf(nodeId)}: ${text}. ${directoryAdvice(nodeId, undefined, dialect)}`;
    this.#warnings.tell(line, `refused ${nodeId}`);
    const isGone = (id: NodeId) => id !== this.#options.nodeId && this.#isRefused(id);
    if (isRefused(raft.configuration, isGone))
      this.#warnings.tell(`${noMajorityText(raft.configuration, isGone)}. ${this.#forceAdvice}`);
    this.#tellRefusal(nodeId, bootId, text);
  }

  /**
   * Tells a peer's process why this node has refused it, and then disconnects that process. The peer would also learn the
   * reason by dialling this node, but it may not know this node's current address.
   */
  #tellRefusal(nodeId: NodeId, bootId: string, text: string): void {
    const { scope, links } = this.#options;
    if (this.#toldProcesses.size >= noticedNodesMax) this.#toldProcesses.clear();
    if (links.send(nodeId, bootId, { kind: "refused", text })) this.#toldProcesses.add(bootId);
    // Delay the disconnect, so that the refused peer has time to read the reason.
    scope.after(hangUpAfterMs, () =>
      links.hangUp(nodeId, (id) => id === bootId, "its data directory went back in time"),
    );
  }

  /** Logs that the peer `by` refuses this node's data directory. Does nothing more, because the message could be forged. */
  #noteRefusalNotice(by: NodeId, text: string): void {
    const { log, nameOf } = this.#options;
    if (
      this.#refusedBy.has(by) ||
      this.#refusalNotices.has(by) ||
      this.#refusalNotices.size >= noticedNodesMax
    )
      return;
    this.#refusalNotices.add(by);
    log("warn", `${nameOf(by)} says that it refuses this process: ${text}. ${this.#ownAdvice}`);
  }

  #noteWaiting(by: NodeId): void {
    if (this.#waitNotices.has(by) || this.#waitNotices.size >= noticedNodesMax) return;
    this.#waitNotices.add(by);
    const { nodeId, log, nameOf, dataDir } = this.#options;
    log(
      "warn",
      `${nameOf(by)} is connected to another process of node ${nodeId}: this process waits until that one has ended. If ` +
        `"${dataDir}" is a copy of its data directory, stop this server and never start it again`,
    );
  }

  #quarantine(why: string, advice: string): void {
    if (this.#isQuarantined) return;
    this.#isQuarantined = true;
    const { directory, nodeId, dataDir, failed } = this.#options;
    const text = `Cannot go on as node ${nodeId} with "${dataDir}". ${why}. ${advice}`;
    directory.quarantine("boots", text);
    failed(new LostDirectory(text));
  }
}

/** Whether the message shows that its sender is a candidate or the leader in `message.term`. */
function isOwnTerm(message: RaftMessage): boolean {
  return (message.kind === "request-vote" && !message.preVote) || message.kind === "append-entries";
}

/** Whether the message is a promise that its sender must not forget: a vote, or an acceptance of entries. */
function isPromise(message: RaftMessage): boolean {
  if (message.kind === "request-vote-reply") return message.granted && !message.preVote;
  return message.kind === "append-entries-reply" && message.accepted;
}

function noMajorityText({ incoming, outgoing }: Configuration, isGone: (id: NodeId) => boolean): string {
  const voters = [...new Set([...incoming, ...outgoing])];
  const left = voters.filter((id) => !isGone(id)).length;
  return (
    `Only ${left} of ${voters.length} voters still accept each other, which is no majority: this cluster cannot ` +
    "go on by itself"
  );
}
