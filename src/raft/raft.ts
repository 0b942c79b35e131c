/**
 * The Raft algorithm for one node. It does no I/O and has no clock, so the same calls always give the same results. Its
 * caller, the host, passes events in and takes work out:
 *
 *     tick, step, propose, readIndex --> Raft --> takeMessages, takeWrite, takeCommitted, takeReads
 *                              wrote --^
 *
 * `step` first compares the terms, so the code for each kind of message sees only messages of the present term. A follower
 * that hears no leader asks for pre-votes, and raises its term only if a quorum would elect it. A new leader appends an
 * empty entry. Once that is committed, the leader knows all that earlier leaders have committed, and may confirm reads and
 * change the members.
 *
 * One log write is in flight at a time, and all changes meanwhile form the next one. A leader sends entries while it still
 * writes them. But a vote or an acknowledgement vouches for the disk, so it waits in the outbox until `wrote` reports its
 * write. If the term has changed by then, the message is dropped, because another leader may have replaced the entries.
 *
 * This file and raft-log.ts assert the invariants:
 *
 * 1. The term never falls, and the log has no entry of a later term.
 * 2. A term has at most one leader, which has voted for itself, and only appends to its log.
 * 3. An acknowledged entry is durable.
 * 4. A committed entry is never replaced, and committed entries are handed out without a gap.
 *
 * Comments cite "In Search of an Understandable Consensus Algorithm" as "paper", and Ongaro's dissertation as "thesis".
 */

import { assert, unreachable } from "../lib/assert.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { Ballot, hasPriority } from "./ballot.ts";
import { Configurations, problemOfChange } from "./configurations.ts";
import { EarlyElection } from "./early-election.ts";
import { ElectionTimer } from "./election-timer.ts";
import { acceptance, Follower, replyTo } from "./follower.ts";
import { InflightWrite } from "./inflight-write.ts";
import { Leader } from "./leader.ts";
import { answerToLowerTerm } from "./lower-term.ts";
import { checkMessage, InvalidMessage, type Receiver } from "./message-check.ts";
import { Outbox } from "./outbox.ts";
import type { Progress } from "./progress.ts";
import { isVoter, voters } from "./quorum.ts";
import { RaftLog } from "./raft-log.ts";
import type { ChangeResult, RaftOptions, RaftState, StartResult } from "./raft-options.ts";
import { noRound } from "./read-rounds.ts";
import { Stalls } from "./stalls.ts";
import {
  type AppendEntries,
  type Configuration,
  type Entry,
  type EntryId,
  type EntryKind,
  type Heartbeat,
  type Index,
  type InstallSnapshot,
  isFromLeader,
  type NodeId,
  type RaftMessage,
  type RaftRole,
  type ReadIndexState,
  type RequestVote,
  type RequestVoteReply,
  type Term,
  termMax,
  type Write,
} from "./types.ts";

export class Raft {
  readonly #options: RaftOptions;
  readonly #log: RaftLog;
  readonly #follower: Follower;
  readonly #outbox = new Outbox();
  readonly #timer: ElectionTimer;
  readonly #early: EarlyElection;
  /** Whether the last pre-vote began after the short timeout. The other followers then begin theirs moments later. */
  #isEarlyCampaign = false;
  readonly #configurations: Configurations;
  #term: Term;
  #vote: NodeId | undefined;
  #role: RaftRole = "follower";
  /** The leader of the current term, if this node knows it. */
  #leader: NodeId | undefined;
  /** The last leader, if its process has exited and no other leader is known yet. */
  #goneLeader: NodeId | undefined;
  /** The leader's state. Undefined in every other role. */
  #leadership: Leader | undefined;
  /** The pre-votes received. Undefined unless this node is a pre-candidate. */
  #preVotes: Ballot | undefined;
  /**
   * The votes for this node in the current term, while that election is undecided. They outlast the election timeout,
   * because a voter with a slow disk answers late.
   */
  #votes: Ballot | undefined;
  #uncommittedBytes = 0;
  #hardStateChanged = false;
  /** The leader that has offered a snapshot since the last call of `takeSnapshotOffer`. */
  #snapshotOffer: NodeId | undefined;
  readonly #write = new InflightWrite();
  readonly #stalls: Stalls;

  constructor(options: RaftOptions) {
    assert(options.heartbeatTicks > 0, "heartbeats take at least a tick");
    assert(options.heartbeatTicks < options.electionTicksMin, "heartbeats come before an election times out");
    this.#options = options;
    this.#timer = new ElectionTimer(options.chance, options.electionTicksMin, options.electionTicksMax, () =>
      Math.min(this.#write.expectedTicks, options.diskStallTicks),
    );
    this.#early = new EarlyElection(options.earlyElection, options.electionTicksMax);
    this.#configurations = new Configurations(options.applied, options.configuration);
    this.#term = options.hardState.term;
    this.#vote = options.hardState.vote;
    this.#log = new RaftLog(options.log, options.hardState.commit, options.applied);
    this.#stalls = new Stalls(options, this.#log, this.#write);
    this.#follower = new Follower(this.#log, (entries) => this.#adoptConfigurations(entries));
    // A crash during a snapshot install can leave the stored term lower than the snapshot's term, so raise it. After such
    // a crash the log is empty, and `last` is the last entry that the snapshot covers.
    if (this.#log.isEmpty) this.#reachTerm(this.#log.last.term);
    assert(this.#log.last.term <= this.#term, "the log holds no entry of a later term");
    for (const index of options.log.configurations)
      if (index > options.applied) this.#adoptConfigurations(this.#log.slice(index, index + 1, 0));
    this.#configurations.commitTo(this.#log.commit);
  }

  // ---- Input: ticks, messages and requests that the caller passes in ----

  /** Advances time by one tick. Pass all received messages to `step` first, or an election may start needlessly. */
  tick(): void {
    this.#write.tick();
    this.#stalls.tick();
    this.#timer.elapsed++;
    this.#early.tick();
    if (this.#leadership !== undefined) this.#tickLeader(this.#leadership);
    else if (this.#timer.hasRunOut) this.#preCampaign();
    else if (this.#mayCampaignEarly) {
      this.#preCampaign();
      this.#isEarlyCampaign = true;
    }
  }

  /**
   * Call before each tick. `isHeldUp` is true if committed entries wait to be applied and the store has made no progress
   * since the last tick. A leader whose store stays stalled gives up the leadership.
   */
  reportStore(isHeldUp: boolean): void {
    this.#stalls.reportStore(isHeldUp);
  }

  /** Call before each tick. `isFull` is true if the log write in flight waits for disk space, and so does not hang. */
  reportFullDisk(isFull: boolean): void {
    this.#stalls.isDiskFull = isFull;
  }

  /** `isLow` is true if the disk has so little free space that another program may take it between two measurements. */
  reportLowSpace(isLow: boolean): void {
    this.#stalls.isSpaceLow = isLow;
  }

  /** While a node abstains, it starts no campaign. It still votes. */
  abstain(abstains: boolean): void {
    this.#stalls.abstains = abstains;
  }

  /** Gives up the leadership without a transfer, for a leader that cannot bring a successor up to date. */
  stepDown(why: string): void {
    if (this.#role === "leader") this.#becomeFollower(this.#term, undefined, why);
  }

  /** Call after the process was suspended for `ticks` ticks. A leader steps down if a new one may have been elected. */
  overslept(ticks: number): void {
    const voterCount = voters(this.configuration).length;
    if (this.#role === "leader") this.#early.paused(ticks);
    if (this.#role === "leader" && ticks >= this.#options.electionTicksMin && voterCount > 1)
      this.#becomeFollower(this.#term, undefined, `was paused for ${ticks} ticks`);
  }

  /**
   * Handles a message from another node. For an invalid message, returns the error and changes nothing.
   * A sender that is not in the configuration gets a reply too, because it may be a new member (thesis 4.1). Such a sender
   * never counts toward a quorum.
   */
  step(message: RaftMessage): InvalidMessage | undefined {
    if (message.to !== this.#options.id || message.from === message.to) return undefined;
    const problem = checkMessage(message, this.#receiver);
    if (problem !== undefined) return new InvalidMessage(problem);
    this.#early.heard(message.from);
    if (message.term > this.#term && !this.#adoptTerm(message)) return undefined;
    const answer = message.term < this.#term && answerToLowerTerm(message, this.#to(message.from));
    if (answer) this.#outbox.send(answer);
    if (message.term === this.#term) this.#dispatch(message);
    this.#noticeCommit();
    return undefined;
  }

  /**
   * Proposes a command, and returns the index and term of its log entry. The command is committed once `takeCommitted`
   * returns an entry with that index and term. With `mayUseReserve`, it may wait behind twice the usual bytes.
   */
  propose(command: Bytes, mayUseReserve = false): StartResult {
    if (this.#role !== "leader") return { ok: false, reason: "not-leader", leader: this.#leader };
    if (
      this.#uncommittedBytes > this.#options.uncommittedBytesMax * (mayUseReserve ? 2 : 1) ||
      this.#leadership!.isTransferring
    )
      return { ok: false, reason: "busy", leader: this.#leader };
    const entry = this.#append("command", command);
    return { ok: true, index: entry.index, term: entry.term };
  }

  /**
   * Proposes a membership change, effective at once (paper 6). The leader refuses it until the previous change and an entry
   * from its own term are both committed, because overlapping changes could create two disjoint majorities.
   */
  changeConfiguration(data: Bytes): ChangeResult {
    const leadership = this.#leadership;
    if (leadership === undefined) return { ok: false, reason: "not-leader", text: "this node does not lead" };
    if (!this.#configurations.isSettled || !leadership.hasCommittedInTerm || leadership.isTransferring)
      return { ok: false, reason: "busy", text: "another change or a transfer is under way" };
    const wanted = this.#options.decodeConfiguration(data);
    const text = problemOfChange(this.#configurations.latest, wanted);
    if (text !== undefined) return { ok: false, reason: "illegal", text };
    const entry = this.#append("config", data);
    this.#adoptConfigurations([entry]);
    return { ok: true, index: entry.index, term: entry.term };
  }

  /**
   * Starts to transfer the leadership to the voter `to`, by default to the choice of `chooseSuccessor`
   * (thesis 3.10). Proposals are refused as busy until the transfer ends. Returns false if no such voter has replied lately.
   */
  transferLeadership(to?: NodeId): boolean {
    return this.#leadership?.transferTo(to) ?? false;
  }

  /**
   * Call when the process of node `id` is known to have exited. If it was the leader, this node campaigns within a few
   * ticks instead of waiting for an election timeout.
   */
  reportGone(id: NodeId): void {
    this.#early.forget(id);
    if (this.#role !== "follower" || this.#leader !== id) return;
    this.#goneLeader = id;
    this.#leader = undefined;
    this.#timer.shorten();
  }

  /**
   * Call when the process of node `id`, which may be this node, begins to take part. If that is a voter and no leader is
   * known, a quorum may have become possible, so this node asks for pre-votes within a few ticks.
   */
  reportArrived(id: NodeId): void {
    this.#early.forget(id);
    if (this.#leader !== undefined || this.#timer.hasVoted) return;
    const { configuration } = this;
    const mayHelp = id !== this.#options.id || voters(configuration).length === 1;
    if (mayHelp && isVoter(configuration, id)) this.#timer.shorten();
  }

  /**
   * Call when the state machine has durably installed a snapshot. `snapshot` is the last entry in the snapshot, and
   * `configuration` is the membership at that point. Discards the log unless it contains the entry `snapshot`.
   * Adopts `snapshot.term` if that is newer. If this node leads, it steps down, because it has missed committed entries.
   */
  installSnapshot(snapshot: EntryId, configuration: Configuration): void {
    if (snapshot.term > this.#term)
      this.#becomeFollower(snapshot.term, undefined, "the snapshot is of a later term");
    else if (this.#leadership !== undefined)
      this.#becomeFollower(this.#term, undefined, "other nodes have committed without it");
    this.#votes = undefined;
    const goesOn = this.#log.installSnapshot(snapshot);
    this.#configurations.installSnapshot(snapshot.index, configuration, goesOn);
    // If the snapshot replaced the log, discard unsent AppendEntries replies: they acknowledge the old log.
    if (!goesOn) this.#outbox.forgetHeld("append-entries-reply");
    if (this.#leader === undefined) return;
    const answer = acceptance(snapshot.index, this.#term);
    this.#reply({ ...this.#to(this.#leader), kind: "append-entries-reply", ...answer });
  }

  /**
   * Starts a linearizable read. `context` is an id chosen by the caller; `takeReads` returns this id once the read is
   * confirmed. Fails unless this node is the leader and has committed an entry in its term.
   */
  readIndex(context: number): { readonly ok: boolean } {
    if (this.#leadership === undefined || !this.#leadership.hasCommittedInTerm) return { ok: false };
    this.#leadership.readIndex(context);
    return { ok: true };
  }

  /** Whether this node leads, and has reads that no quorum has confirmed yet. */
  get hasReads(): boolean {
    return this.#leadership?.hasReads === true;
  }

  /** A read first asks only the followers that answered last, and the next tick asks the others. This asks them now. */
  askAllForReads(): void {
    this.#leadership?.askAllForReads();
  }

  /** Call when the process of node `id` has exited. Resets its match index, because it may restart with a shorter log. */
  forget(id: NodeId): void {
    this.#leadership?.forget(id);
  }

  /** Call when a message to node `id` cannot be sent. The leader then sends it no entries until the next retry. */
  reportUnreachable(id: NodeId): void {
    this.#leadership?.reportUnreachable(id);
  }

  /** Whether the whole log is committed, and a follower that holds it was not told so. */
  get owesCommit(): boolean {
    return this.#leadership?.owesCommit === true;
  }

  /** Sends those followers a heartbeat ahead of its time. */
  announceCommit(): void {
    this.#leadership?.announceCommit();
  }

  // ---- Output: messages to send, writes to store, entries to apply, and status ----

  /** False only on a leader for which none of the following methods would return anything. */
  get hasOutput(): boolean {
    if (this.#leadership?.isSilent !== true || this.#outbox.hasReady) return true;
    return this.#hardStateChanged || this.#log.hasUnwritten || this.#log.applied < this.#log.commit;
  }

  /** Returns the messages to send now. Call it even while a log write runs, so that a slow disk cannot stop heartbeats. */
  takeMessages(): readonly RaftMessage[] {
    this.#leadership?.flush(this.#write.current !== undefined);
    return this.#outbox.takeReady();
  }

  /** Returns what to write to the log on disk next. Undefined if nothing has changed or a write is still in flight. */
  takeWrite(): Write | undefined {
    if (this.#write.current !== undefined) return undefined;
    if (!this.#hardStateChanged && !this.#log.hasUnwritten) return undefined;
    const hardState = { term: this.#term, vote: this.#vote, commit: this.#log.commit };
    const start = this.#log.takeStart();
    this.#hardStateChanged = false;
    return this.#write.begin({ hardState, start, entries: this.#log.takeUnwritten() });
  }

  /** Call when log write `id` is durable. Sends the messages that waited for this write, unless their term is outdated. */
  wrote(id: number): void {
    const wasBehind = this.#log.commit > this.#log.durable;
    this.#log.wrote(this.#write.end(id).entries);
    const why = this.#stalls.reasonToHandOver(this.#leadership, wasBehind);
    if (why !== undefined && !this.isTransferring && this.#leadership?.transferTo(undefined, true))
      this.#options.trace?.(`${this.#options.id} hands over the leadership (${why})`, this.#role, this.#term);
    for (const message of this.#outbox.release(id)) {
      if (message.term !== this.#term) continue;
      // This node is still in the term of the message, so no newer leader has truncated its log. So the entries that the
      // reply acknowledges must be durable now.
      if (message.kind === "append-entries-reply")
        assert(message.index <= this.#log.durable, "what was accepted is durable when its write is done");
      if (message.to === this.#options.id) this.#dispatch(message);
      else this.#outbox.send(message);
    }
    this.#leadership?.maybeCommit();
    this.#noticeCommit();
  }

  /** Whether `takeCommitted` would return an entry. */
  get hasCommitted(): boolean {
    return this.#log.applied < Math.min(this.#log.commit, this.#log.durable);
  }

  /** Returns the next entries to apply: at most `bytesMax` bytes of data, but at least one entry if there is one. */
  takeCommitted(bytesMax: number): readonly Entry[] {
    const entries = this.#log.takeCommitted(bytesMax);
    // `#uncommittedBytes` counts only entries of the current term, so subtract only those.
    if (this.#leadership !== undefined)
      for (const entry of entries) if (entry.term === this.#term) this.#uncommittedBytes -= entry.data.length;
    return entries;
  }

  /** If this node needs a snapshot and the leader has offered one since the last call, returns the leader's id. */
  takeSnapshotOffer(): NodeId | undefined {
    const offer = this.#snapshotOffer;
    this.#snapshotOffer = undefined;
    return offer;
  }

  takeReads(): readonly ReadIndexState[] {
    return this.#leadership?.takeReads() ?? [];
  }

  getState(): RaftState {
    return {
      id: this.#options.id,
      role: this.#role,
      term: this.#term,
      vote: this.#vote,
      leader: this.#leader,
      commit: this.#log.commit,
      applied: this.#log.applied,
      durable: this.#log.durable,
      firstIndex: this.#log.firstIndex,
      last: this.#log.last,
    };
  }

  get commitIndex(): Index {
    return this.#log.commit;
  }

  get lastIndex(): Index {
    return this.#log.lastIndex;
  }

  get term(): Term {
    return this.#term;
  }

  get isLeader(): boolean {
    return this.#role === "leader";
  }

  get leader(): NodeId | undefined {
    return this.#leader;
  }

  /** Whether the newest configuration (list of members) is committed. Only then may the next membership change begin. */
  get isSettled(): boolean {
    return this.#configurations.isSettled;
  }

  /** The size of the entries that are not on the disk yet. */
  get unsyncedBytes(): number {
    return this.#log.unsyncedBytes;
  }

  get isTransferring(): boolean {
    return this.#leadership?.isTransferring === true;
  }

  /** The target of this leader's last transfer that has timed out. */
  get failedTarget(): NodeId | undefined {
    return this.#leadership?.failedTarget;
  }

  /** Whether this leader's disk or store may soon make it hand over. The host should then keep `fitnessOf` up to date. */
  get mayHandOverSoon(): boolean {
    return this.isLeader && this.#stalls.isSlowOrStalled;
  }

  /** Whether this node has something to write, commit or apply, or a read to confirm. */
  get isBusy(): boolean {
    if (this.#write.current !== undefined || this.#hardStateChanged) return true;
    return this.#log.applied !== this.#log.lastIndex || this.hasReads;
  }

  /** The configuration in force, committed or not. */
  get configuration(): Configuration {
    return this.#configurations.latest;
  }

  /** The last configuration that this node knows to be committed. */
  get committedConfiguration(): Configuration {
    return this.#configurations.committed;
  }

  /** How many ticks a durable write usually takes: on this node, or on a leader's quorum if that is slower. */
  get writeTicks(): number {
    return this.#stalls.writeTicks(this.#leadership);
  }

  get progress(): ReadonlyMap<NodeId, Readonly<Progress>> {
    return this.#leadership?.progress ?? new Map();
  }

  /** Returns entries of this node's log, for tests and status output. */
  entries(from: Index, bytesMax: number): Entry[] {
    return this.#log.slice(from, this.#log.lastIndex + 1, bytesMax);
  }

  // ---- The leader's periodic work: quorum check and heartbeats ----

  #tickLeader(leadership: Leader): void {
    if (this.#timer.elapsed >= this.#options.electionTicksMin) {
      this.#timer.elapsed = 0;
      if (!leadership.checkQuorum())
        return this.#becomeFollower(this.#term, undefined, "heard from no quorum");
    }
    leadership.commitTimer.tick(Math.max(leadership.replicated, this.#log.commit));
    const why = this.#stalls.reasonToStepDown(leadership, voters(this.configuration).length);
    if (why !== undefined) return this.#becomeFollower(this.#term, undefined, why);
    leadership.tick(this.writeTicks);
    // The wait for the leader's own write may have ended without that write.
    if (this.#stalls.isSpaceLow && leadership.maybeCommit()) this.#noticeCommit();
  }

  // ---- Changing between follower, candidate and leader ----

  #becomeFollower(term: Term, leader: NodeId | undefined, why: string): void {
    this.#trace("follower", term, why);
    assert(term >= this.#term, "terms never fall");
    this.#reachTerm(term);
    this.#role = "follower";
    this.#leader = leader;
    this.#leadership = undefined;
    this.#preVotes = undefined;
    this.#timer.reset();
  }

  #reachTerm(term: Term): void {
    if (term <= this.#term) return;
    this.#term = term;
    this.#vote = undefined;
    this.#votes = undefined;
    this.#hardStateChanged = true;
  }

  get #mayCampaignEarly(): boolean {
    if (this.#leader === undefined || this.#timer.knowsCandidate) return false;
    return this.#early.isDue(this.#options.id, this.#timer.elapsed, this.configuration);
  }

  /** Starts a pre-vote: asks the voters whether they would elect this node, without raising the term (thesis 9.6). */
  #preCampaign(): void {
    const { id } = this.#options;
    this.#isEarlyCampaign = false;
    const mayLead = this.#configurations.mayLead(id) && this.#term < termMax && this.#stalls.mayLead;
    if (!mayLead && this.#role !== "candidate")
      return this.#becomeFollower(this.#term, undefined, "cannot lead");
    this.#timer.reset();
    if (!mayLead) return;
    this.#leader = undefined;
    this.#trace("pre-candidate", this.#term, "no leader was heard in time");
    this.#role = "pre-candidate";
    this.#preVotes = new Ballot();
    this.#requestVotes(this.#term + 1, { preVote: true, isTransfer: false });
    this.#countVote(this.#options.id, true, true);
  }

  /** Starts an election. The node first saves the new term. Then it asks for votes and counts its own vote (thesis 3.8). */
  #campaign(why: string, isTransfer: boolean): void {
    this.#trace("candidate", this.#term + 1, why);
    this.#role = "candidate";
    this.#leader = undefined;
    this.#preVotes = undefined;
    this.#votes = new Ballot();
    this.#term++;
    this.#vote = this.#options.id;
    this.#hardStateChanged = true;
    this.#timer.voted();
    this.#requestVotes(this.#term, { preVote: false, isTransfer });
    this.#reply({ ...this.#to(this.#options.id), kind: "request-vote-reply", preVote: false, granted: true });
  }

  #becomeLeader(): void {
    this.#trace("leader", this.#term, "a quorum voted for it");
    assert(this.#leader === undefined, "a term has one leader");
    assert(this.#vote === this.#options.id, "a leader voted for itself");
    this.#role = "leader";
    this.#leader = this.#options.id;
    this.#early.led(this.#options.id, true);
    this.#goneLeader = undefined;
    this.#preVotes = undefined;
    this.#votes = undefined;
    this.#timer.elapsed = 0;
    this.#uncommittedBytes = 0;
    this.#leadership = new Leader({
      ...this.#options,
      term: this.#term,
      configuration: () => this.#configurations.latest,
      log: this.#log,
      stuckTicks: this.#options.electionTicksMin,
      awaitsOwnWrite: () => this.#stalls.mayFindNoSpace,
      send: (message) => this.#outbox.send(message),
    });
    this.#append("noop", emptyBytes);
    this.#leadership.broadcastHeartbeat();
  }

  #append(kind: EntryKind, data: Bytes): Entry {
    const entry = { kind, term: this.#term, index: this.#log.lastIndex + 1, data };
    this.#log.push(entry);
    this.#uncommittedBytes += data.length;
    return entry;
  }

  // ---- Handlers for incoming Raft messages ----

  /** Reacts to a message from a newer term. Returns whether the caller must still process the message. */
  #adoptTerm(message: RaftMessage): boolean {
    if (message.kind === "request-vote") {
      // While the leader is known to be alive, ignore vote requests, except for a leadership transfer (thesis 4.2.3).
      if (this.#hearsLeader() && !message.isTransfer) return false;
      if (message.preVote) {
        this.#answerPreVote(message);
        return false;
      }
    }
    if (message.kind === "request-vote-reply" && message.preVote && message.granted) {
      // Count the pre-vote, but keep the current term: the reply carries the term of an election that has not begun yet.
      if (this.#role === "pre-candidate" && message.term === this.#term + 1)
        this.#countVote(message.from, true, true);
      return false;
    }
    // The others have replaced a leader that works.
    if (this.#role === "leader" && !this.isTransferring) this.#early.falseAlarm();
    const leader = isFromLeader(message) ? message.from : undefined;
    this.#becomeFollower(message.term, leader, `${message.kind} of a later term`);
    this.#timer.expectCandidate();
    return true;
  }

  #dispatch(message: RaftMessage): void {
    if (isFromLeader(message)) this.#followLeader(message.from);
    switch (message.kind) {
      case "request-vote":
        return message.preVote ? this.#answerPreVote(message) : this.#handleRequestVote(message);
      case "request-vote-reply":
        return this.#handleRequestVoteReply(message);
      case "append-entries":
        return this.#handleAppendEntries(message);
      case "append-entries-reply":
        return this.#leadership?.handleAppendEntriesReply(message);
      case "heartbeat":
        return this.#handleHeartbeat(message);
      case "heartbeat-reply":
        return this.#leadership?.handleHeartbeatReply(message);
      case "install-snapshot":
        return this.#handleInstallSnapshot(message);
      case "timeout-now":
        return this.#handleTimeoutNow();
      default:
        unreachable(message);
    }
  }

  get #receiver(): Receiver {
    const { term, isLeader, leader } = this;
    const acceptedIndex = this.#follower.acceptedIndex(term);
    const readContext = this.#leadership?.readContext ?? 0;
    return { term, isLeader, leader, log: this.#log, acceptedIndex, readContext };
  }

  /** For how long a leader must be silent, at least, before this node would replace it. */
  get electionTimeoutTicks(): number {
    return this.#early.timeoutTicks ?? this.#options.electionTicksMin;
  }

  #hearsLeader(): boolean {
    const earlyTicks = this.#role === "follower" ? this.#early.timeoutTicks : undefined;
    return this.#leader !== undefined && this.#timer.elapsed < (earlyTicks ?? this.#options.electionTicksMin);
  }

  #requestVotes(term: Term, kind: Pick<RequestVote, "preVote" | "isTransfer">, only?: NodeId): void {
    const { id: from } = this.#options;
    for (const to of voters(this.configuration).filter((id) => id !== from)) {
      if (only !== undefined && to !== only) continue;
      const message: RequestVote = { kind: "request-vote", from, to, term, ...kind, last: this.#log.last };
      if (kind.preVote) this.#outbox.send(message);
      else this.#reply(message);
    }
  }

  /** Replies to a pre-vote request: whether this node would vote for the sender in `message.term`. */
  #answerPreVote(message: RequestVote): void {
    const hasJustBegun = this.#role === "pre-candidate" && this.#timer.elapsed < this.#options.heartbeatTicks;
    const goesFirst = hasJustBegun && hasPriority({ from: this.#options.id, last: this.#log.last }, message);
    const mayVote =
      message.term > this.#term && !this.#hearsLeader() && !goesFirst && !this.#timer.awaitsResult;
    const granted = mayVote && this.#log.isUpToDate(message.last);
    if (granted) this.#timer.expectCandidate();
    // Between distant members, early campaigns always overlap. One of two must give way, or they would split the votes.
    if (
      granted &&
      this.#isEarlyCampaign &&
      !hasPriority({ from: this.#options.id, last: this.#log.last }, message)
    )
      this.#preVotes = undefined;
    this.#outbox.send({
      ...this.#to(message.from),
      term: granted ? message.term : this.#term,
      kind: "request-vote-reply",
      preVote: true,
      granted,
    });
    // If this node is itself a pre-candidate, and has refused only because the sender's log is behind its own, start a new
    // pre-vote now instead of after the election timeout. The sender has no leader either, so it would vote for this node.
    if (mayVote && !granted && this.#role === "pre-candidate") this.#preCampaign();
    // Repeat this node's pre-vote request: the sender ignored it if it had not yet noticed the leader's exit or silence.
    else if (
      (this.#goneLeader !== undefined || this.#isEarlyCampaign) &&
      message.term > this.#term &&
      this.#preVotes?.awaits(message.from)
    )
      this.#requestVotes(this.#term + 1, { preVote: true, isTransfer: false }, message.from);
  }

  /** Votes at most once in each term, for the first candidate whose log is up to date (paper 5.2, 5.4.1). */
  #handleRequestVote(message: RequestVote): void {
    const mayVote = this.#vote === message.from || (this.#vote === undefined && this.#leader === undefined);
    const granted = mayVote && this.#log.isUpToDate(message.last);
    if (granted) {
      if (this.#vote === undefined) this.#hardStateChanged = true;
      this.#vote = message.from;
      this.#timer.voted();
    }
    this.#reply({ ...this.#to(message.from), kind: "request-vote-reply", preVote: false, granted });
  }

  #handleRequestVoteReply(message: RequestVoteReply): void {
    // Ignore a granted pre-vote here: it belongs to an earlier campaign. A pre-vote that is granted for the current campaign
    // carries this node's term + 1, so `#adoptTerm` handles it and it never gets here.
    if (message.preVote && message.granted) return;
    this.#countVote(message.from, message.granted, message.preVote);
  }

  #countVote(voter: NodeId, granted: boolean, preVote: boolean): void {
    const ballot = preVote ? this.#preVotes : this.#votes;
    if (ballot === undefined) return;
    ballot.record(voter, granted);
    const result = ballot.result(this.configuration);
    if (result === "lost" && !preVote) this.#votes = undefined;
    if (result === "lost") this.#becomeFollower(this.#term, undefined, "a quorum refused");
    // The living voters have split their votes, so waiting is of no use.
    const isSplit = !preVote && result === "open" && ballot.needs(this.#goneLeader, this.configuration);
    if (isSplit) this.#timer.shorten();
    if (result !== "won") return;
    if (preVote) this.#campaign("a quorum would vote for it", false);
    else this.#becomeLeader();
  }

  #followLeader(leader: NodeId): void {
    assert(this.#role !== "leader", "a term has one leader");
    assert(this.#leader === undefined || this.#leader === leader, "a term has one leader");
    if (this.#role !== "follower") this.#becomeFollower(this.#term, leader, "another node leads the term");
    this.#early.led(leader, false);
    this.#leader = leader;
    this.#goneLeader = undefined;
    this.#votes = undefined;
    this.#timer.reset();
  }

  /** Handles AppendEntries (paper 5.3). An acceptance is sent only when all accepted entries are durable. */
  #handleAppendEntries(message: AppendEntries): void {
    const answer = this.#follower.appendEntries(message);
    const reply = replyTo(message, answer);
    if (answer.accepted) this.#reply(reply);
    else this.#outbox.send(reply);
  }

  #handleHeartbeat(message: Heartbeat): void {
    this.#follower.heartbeat(message);
    const { from, to, term, context, commit } = message;
    // The leader has announced a commit of entries that this node has just acknowledged, and waits for no reply.
    if (context === noRound && commit > 0) return;
    this.#outbox.send({ kind: "heartbeat-reply", from: to, to: from, term, context });
  }

  /** Records the leader's offer of a snapshot. If this node has the snapshot's entries already, acknowledges them. */
  #handleInstallSnapshot(message: InstallSnapshot): void {
    const answer = this.#follower.installSnapshot(message);
    if (answer === undefined) this.#snapshotOffer = message.from;
    else this.#reply(replyTo(message, answer));
  }

  /** Campaigns without a pre-vote, because the leader itself asked for the campaign (thesis 3.10). */
  #handleTimeoutNow(): void {
    if (!isVoter(this.configuration, this.#options.id) || !this.#stalls.mayLead) return;
    if (this.#term < termMax) this.#campaign("the leader hands over", true);
  }

  /** Call after appending `entries`. Forgets the configurations that they overwrote, and adopts those that they contain. */
  #adoptConfigurations(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    this.#configurations.truncate(entries[0]!.index);
    for (const { kind, index, data } of entries)
      if (kind === "config") this.#configurations.append(index, this.#options.decodeConfiguration(data));
    this.#leadership?.reconfigure();
  }

  /** Call when the commit index may have moved. A leader steps down once its removal as a voter is committed (paper 6). */
  #noticeCommit(): void {
    if (!this.#configurations.commitTo(this.#log.commit)) return;
    const isOver = this.#configurations.isSettled && !isVoter(this.configuration, this.#options.id);
    if (this.#leadership === undefined || !isOver) return;
    this.#leadership.resign();
    this.#becomeFollower(this.#term, undefined, "it is no voter any more");
  }

  // ---- Sending Raft messages ----

  #to(to: NodeId): { from: NodeId; to: NodeId; term: Term } {
    return { from: this.#options.id, to, term: this.#term };
  }

  /** Sends `message` once the term, vote and log are on disk. Replies that vote or accept entries need this (thesis 3.8). */
  #reply(message: RaftMessage): void {
    const { current, nextId } = this.#write;
    if (this.#hardStateChanged || this.#log.hasUnwritten) this.#outbox.hold(nextId, message);
    else if (current !== undefined) this.#outbox.hold(current.id, message);
    else if (message.to === this.#options.id) this.#dispatch(message);
    else this.#outbox.send(message);
  }

  #trace(role: RaftRole, term: Term, why: string): void {
    const { trace, id } = this.#options;
    if (trace === undefined || (role === this.#role && term === this.#term)) return;
    const terms = term === this.#term ? `term ${term}` : `term ${this.#term}→${term}`;
    trace(`${id} ${this.#role}→${role} ${terms} (${why})`, role, term);
  }
}
