import type { Clock } from "../../env/clock.ts";
import { type BootRow, encodeBoots } from "../../kv/admitted-boots.ts";
import { encodeCommand } from "../../kv/command.ts";
import { nobody } from "../../kv/command-head.ts";
import type { StateMachine } from "../../kv/state-machine.ts";
import { type ByteReader, ByteWriter } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { isQuorum, isRefused, isVoter } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Configuration, Index, Message, NodeId } from "../../raft/types.ts";
import type { Boot, ProcessStart, RefusalCode } from "../../rpc/hello.ts";
import { RateLimitedLog } from "../../rpc/rate-limited-log.ts";
import type { Driver } from "../driver.ts";
import type { DataFolder } from "../folder/data-folder.ts";
import { Admission } from "./admission.ts";
import { decodeBootMessage } from "./boot-messages.ts";
import type { ProcessLinks } from "./process-links.ts";

export interface MemberBootsOptions {
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly dataDir: string;
  readonly folder: DataFolder;
  readonly raft: Raft;
  readonly machine: StateMachine;
  readonly driver: () => Driver;
  readonly silenceMs: number;
  readonly isMember: (nodeId: NodeId) => boolean;
  /** Returns a node's name for messages: its `host:port` if it is a member, otherwise its node id. */
  readonly nameOf: (nodeId: NodeId) => string;
  readonly links: ProcessLinks;
  /** Called when a peer's new process has passed all checks. From now on this node accepts its Raft messages. */
  readonly admitted: (nodeId: NodeId, bootId: string) => void;
  readonly log: (level: "warn" | "info", line: string) => void;
  readonly failed: (error: KvraftError) => void;
}

/**
 * To avoid repeating a notice or a log line, this node keeps sets of peer ids. Each set holds at most this many ids. Without
 * a limit, processes with invented node ids could fill the memory or flood the log.
 */
const noticedNodesMax = 16;
/** A refused process has this many milliseconds to read the reason before its connections are closed. */
const hangUpAfterMs = 100;
/**
 * This node remembers the log index that each peer has acknowledged, to detect a peer that was rolled back. It saves these
 * indexes once in this many ticks. Saving more often would slow down the syncs of the Raft log.
 */
const indexEveryTicks = 2;

/**
 * Protects Raft from members that run on a copied or rolled-back data folder and may have forgotten votes or entries.
 * Raft messages pass through `mayStep` and `maySend`, which drop or delay them. If the other members find that this
 * node's own folder was rolled back, this class stops the node.
 */
export class MemberBoots {
  /**
   * Describes this process at startup: its boot number and id, and the term and last log index on its disk. Sent in each
   * handshake, so that peers can detect a rolled-back data folder.
   */
  readonly start: ProcessStart;
  readonly #options: MemberBootsOptions;
  readonly #admission: Admission;
  /** Members that refuse this process, with their reasons. */
  readonly #refusedBy = new Map<NodeId, string>();
  readonly #waitNotices = new Set<NodeId>();
  /** The peer processes, by boot id, that this node has refused and has already notified of the reason. */
  readonly #toldProcesses = new Set<string>();
  /** When a peer says that it refuses this process, this node logs a warning, but only once. This set holds those peers. */
  readonly #refusalNotices = new Set<NodeId>();
  /** Rate-limited loggers for warnings and for information, so that forged handshakes cannot flood the log. */
  readonly #warnings: RateLimitedLog;
  readonly #news: RateLimitedLog;
  #isCondemned = false;
  #ticks = 0;
  /** The term in which `#propose` last completed. A leader must run it again in each new term. */
  #proposedTerm = 0;
  #isProposalDue = true;
  #seenChanges = -1;

  constructor(options: MemberBootsOptions) {
    const { clock, folder, raft, silenceMs, isMember, links } = options;
    this.#options = options;
    this.#warnings = new RateLimitedLog(clock, (line) => options.log("warn", line));
    this.#news = new RateLimitedLog(clock, (line) => options.log("info", line));
    const { term, last } = raft.getState();
    this.start = { boot: folder.boots.boot, term, index: last.index };
    this.#admission = new Admission({
      ...{ clock, boots: folder.boots, memory: folder.memory, silenceMs, isMember },
      send: (nodeId, bootId, message) => links.send(nodeId, bootId, message),
      isConnected: (nodeId, bootId) => links.isConnected(nodeId, bootId),
      replicated: (nodeId) => this.#replicated(nodeId),
      ended: (nodeId) => this.#ended(nodeId),
      admitted: (nodeId, boot) => this.#admitted(nodeId, boot),
      refused: (nodeId, bootId, text) => this.#refused(nodeId, bootId, text),
      waits: (by) => this.#noteWaiting(by),
      isDuplicate: (nodeId, text) => this.#warnings.tell(text, `double ${nodeId}`),
    });
  }

  // ---- connections ----

  /**
   * Called when a peer's process connects. If its data folder is known to be a copy or rolled back, returns the refusal to
   * send. Otherwise returns undefined, and the caller must report the connection with `met`.
   */
  refusalOf(nodeId: NodeId, bootId: string): { code: RefusalCode; text: string } | undefined {
    const text = this.#admission.refusalOf(nodeId, bootId);
    if (text === undefined) return undefined;
    return { code: this.#mayCondemn ? "condemned" : "boot", text };
  }

  met(nodeId: NodeId, start: ProcessStart): void {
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

  /** Called when a peer has accepted this node's outgoing connection. Returns false if the caller must close it. */
  answered(nodeId: NodeId, start: ProcessStart | undefined): boolean {
    this.#refusedBy.delete(nodeId);
    // A handshake without `start` means that the peer is still forming the cluster. Disconnect, and dial again later.
    if (start === undefined) return false;
    const refusal = this.refusalOf(nodeId, start.boot.id);
    if (refusal === undefined) this.met(nodeId, start);
    else if (this.#toldProcesses.has(start.boot.id)) return false;
    else this.#options.clock.soon(() => this.#tellRefusal(nodeId, start.boot.id, refusal.text));
    return true;
  }

  /**
   * Called when a peer reports that this node's data folder is a copy or was rolled back. This node marks the folder as
   * unusable and stops in two cases:
   *
   * - A majority of the voters has reported it.
   * - One voter reports it with `isFinal`, which means that the voter leads and has committed an entry in its term.
   */
  refusedBy(nodeId: NodeId, isFinal: boolean, text: string): void {
    const { raft, nameOf, log } = this.#options;
    const isNews = !this.#refusedBy.has(nodeId);
    this.#refusedBy.set(nodeId, text);
    const isMajority = isQuorum(raft.configuration, (id) => this.#refusedBy.has(id));
    if (isFinal && isVoter(raft.configuration, nodeId))
      this.#condemn(`The leader, ${nameOf(nodeId)}, says: ${text}`);
    else if (isMajority) this.#condemn(`A majority of the voters says: ${text}`);
    else if (isNews)
      log(
        "warn",
        `${nameOf(nodeId)} refuses this process, and they ignore the messages of each other: ${text}. ` +
          folderAdvice(this.#options),
      );
  }

  // ---- messages ----

  /**
   * Returns true if a received message may go to Raft now. Returns false in two cases:
   *
   * - The sending process has not passed the checks of admission.ts. The message is dropped.
   * - The message grants a vote or acknowledges entries, and the sender's term is not on this node's disk yet. This node
   *   saves the term, and then calls `later`. With the saved term, it can detect a rollback of the sender's data folder.
   */
  mayStep(message: Message, bootId: string, later: (message: Message) => void): boolean {
    const { memory } = this.#options.folder;
    const { from, term } = message;
    if (!this.isAdmitted(from, bootId)) return false;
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
   * Returns true if `message` may be sent now. Otherwise returns false, and passes the message to `later` when the wait is
   * over.
   *
   * Before this node grants a vote or acknowledges entries, it must save the receiver's term to disk. If the receiver later
   * restarts with a lower term, this node then knows that the receiver's data folder was rolled back.
   */
  maySend(message: Message, later: (message: Message) => void): boolean {
    const { memory } = this.#options.folder;
    if (!isPromise(message) || memory.noteTerm(message.to, message.term)) return true;
    memory.whenDurable(() => later(message));
    return false;
  }

  // ---- Periodic work ----

  /**
   * Called after each turn of the driver's loop. A leader records how far each follower has acknowledged the log.
   *
   * The replicated state lists the members' process starts (boots). If that list has changed, this node checks again whether
   * a peer's data folder was rolled back.
   */
  turn(): void {
    const { raft, machine } = this.#options;
    if (raft.isLeader) {
      const { commit } = raft.getState();
      for (const nodeId of raft.progress.keys()) this.#noteProgress(nodeId, commit);
    }
    if (this.#seenChanges !== machine.bootsChanges) {
      this.#seenChanges = machine.bootsChanges;
      for (const nodeId of machine.boots.keys()) this.#admission.replicatedChanged(nodeId as NodeId);
    }
  }

  /**
   * Called several times a second. Continues to check whether newly started peers have a rolled-back data folder. Saves this
   * node's records of its peers. When needed, a leader also writes each member's latest start to the Raft log.
   */
  tick(): void {
    this.#warnings.check();
    this.#admission.tick();
    // The leader records the latest process start of each member: once per term, and when it accepts a peer's new process.
    const { raft } = this.#options;
    if (raft.isLeader && (this.#isProposalDue || this.#proposedTerm !== raft.term)) this.#propose();
    if (++this.#ticks % indexEveryTicks === 0) this.#options.folder.memory.flush();
  }

  // ---- private ----

  get #mayCondemn(): boolean {
    return this.#options.driver().isReady;
  }

  #replicated(nodeId: NodeId): Boot | undefined {
    return this.#options.machine.boots.get(nodeId);
  }

  #noteProgress(nodeId: NodeId, commit: Index): void {
    const { raft, folder } = this.#options;
    const match = raft.progress.get(nodeId)?.match ?? 0;
    if (match > 0) folder.memory.noteIndex(nodeId, Math.min(match, commit));
  }

  #ended(nodeId: NodeId): void {
    const { raft } = this.#options;
    this.#noteProgress(nodeId, raft.getState().commit);
    raft.forget(nodeId);
  }

  #admitted(nodeId: NodeId, boot: Boot): void {
    this.#isProposalDue = true;
    const { links, admitted, driver, isMember } = this.#options;
    // Log this only for members. Otherwise a process with invented node ids could flood the log.
    if (isMember(nodeId)) this.#news.tell(`admitted start ${boot.number} (${boot.id}) of node ${nodeId}`);
    // Close any connections to the peer's previous processes. Nothing is sent on them any more, so this node might never
    // notice that they are dead.
    links.hangUp(nodeId, (id) => id !== boot.id, "the node has started again");
    admitted(nodeId, boot.id);
    driver().schedule();
  }

  /**
   * Proposes a command that records each member's latest admitted boot (process start). With this record, even a node that
   * joins later can detect that a member's data folder was rolled back.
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
        boots: encodeBoots(boots),
      });
      // An overloaded leader refuses the proposal. The next tick retries it.
      if (!driver().start(writer.take()).ok) return;
    }
    this.#isProposalDue = false;
    this.#proposedTerm = raft.term;
  }

  #refused(nodeId: NodeId, bootId: string, text: string): void {
    const { nameOf, raft } = this.#options;
    const line = `Refused ${nameOf(nodeId)}: ${text}. ${folderAdvice({ nodeId, dataDir: undefined })}`;
    this.#warnings.tell(line, `refused ${nodeId}`);
    const isGone = (id: NodeId) => this.#admission.isRefused(id) && this.admittedBoot(id) === undefined;
    if (isRefused(raft.configuration, isGone))
      this.#warnings.tell(noMajorityAdvice(raft.configuration, isGone));
    this.#tellRefusal(nodeId, bootId, text);
  }

  /**
   * Tells a peer's process why this node refuses it, and then disconnects that process. The peer may be unable to ask for
   * the reason itself, because it may know only an old address of this node.
   */
  #tellRefusal(nodeId: NodeId, bootId: string, text: string): void {
    const { clock, links } = this.#options;
    if (this.#toldProcesses.size >= noticedNodesMax) this.#toldProcesses.clear();
    if (links.send(nodeId, bootId, { kind: "refused", text })) this.#toldProcesses.add(bootId);
    // Delay the disconnect, so that the refused peer has time to read the reason.
    clock.after(hangUpAfterMs, () =>
      links.hangUp(nodeId, (id) => id === bootId, "its data folder went back in time"),
    );
  }

  /** Logs that the peer `by` refuses this process. Takes no action, because the peer's message could be forged. */
  #noteRefusalNotice(by: NodeId, text: string): void {
    const { log, nameOf } = this.#options;
    if (
      this.#refusedBy.has(by) ||
      this.#refusalNotices.has(by) ||
      this.#refusalNotices.size >= noticedNodesMax
    )
      return;
    this.#refusalNotices.add(by);
    log("warn", `${nameOf(by)} says that it refuses this process: ${text}. ${folderAdvice(this.#options)}`);
  }

  #noteWaiting(by: NodeId): void {
    if (this.#waitNotices.has(by) || this.#waitNotices.size >= noticedNodesMax) return;
    this.#waitNotices.add(by);
    const { nodeId, log, nameOf, dataDir } = this.#options;
    log(
      "warn",
      `${nameOf(by)} is connected to another process of node ${nodeId}: this process waits until that one has ended. If ` +
        `"${dataDir}" is a copy of its data folder, stop this server and never start it again`,
    );
  }

  #condemn(why: string): void {
    if (this.#isCondemned) return;
    this.#isCondemned = true;
    const { folder, nodeId, dataDir, failed } = this.#options;
    const text = `Cannot go on as node ${nodeId} with "${dataDir}". ${why}. ${folderAdvice(this.#options)}`;
    folder.condemn("boots", text);
    failed(new KvraftError("IDENTITY", text));
  }
}

/** Whether the message shows that its sender is a candidate or the leader in `message.term`. */
function isOwnTerm(message: Message): boolean {
  return (message.kind === "request-vote" && !message.preVote) || message.kind === "append-entries";
}

/** Whether the message is a promise that its sender must not forget: a vote, or an acceptance of entries. */
function isPromise(message: Message): boolean {
  if (message.kind === "request-vote-reply") return message.granted && !message.preVote;
  return message.kind === "append-entries-reply" && message.accepted;
}

function folderAdvice({
  nodeId,
  dataDir,
}: {
  readonly nodeId: NodeId;
  readonly dataDir: string | undefined;
}): string {
  const folder = dataDir === undefined ? "the folder that was refused, on its own machine" : `"${dataDir}"`;
  return (
    "It must not vote, or acknowledged writes would be lost. If the folder that ran last still exists, start the server " +
    `with that one. Else, when the other members have a leader, empty ${folder}, start the server with --join HOST:PORT ` +
    `of a member, and run "kvraft member replace ${nodeId}=NEWID"; while they have none, keep every folder`
  );
}

function noMajorityAdvice({ incoming, outgoing }: Configuration, isGone: (id: NodeId) => boolean): string {
  const voters = [...new Set([...incoming, ...outgoing])];
  const left = voters.filter((id) => !isGone(id)).length;
  return (
    `Only ${left} of ${voters.length} voters still accept each other, which is no majority: this cluster cannot ` +
    "go on by itself. Stop all servers, save the most advanced folder (the one whose log ends in the highest term, " +
    'and of those at the highest entry, see "kvraft doctor") with "kvraft snapshot save FILE --data-dir FOLDER ' +
    '--uncommitted", and restore it into empty folders with "kvraft snapshot restore"'
  );
}
