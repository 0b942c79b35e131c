import { CommitTimer } from "./commit-timer.ts";
import { Progress } from "./progress.ts";
import { isQuorum, isVoter, members, quorumIndex } from "./quorum.ts";
import type { RaftLog } from "./raft-log.ts";
import { noRound, ReadRounds } from "./read-rounds.ts";
import { type Candidate, chooseSuccessor, type Fitness } from "./successor.ts";
import type {
  AppendEntriesReply,
  Configuration,
  Entry,
  HeartbeatReply,
  Index,
  NodeId,
  RaftMessage,
  ReadIndexState,
  Term,
} from "./types.ts";

export interface LeaderOptions {
  readonly id: NodeId;
  readonly term: Term;
  /** Returns the configuration that is in force now. */
  readonly configuration: () => Configuration;
  readonly log: RaftLog;
  /** The maximum bytes of entry data in one AppendEntries message. A single larger entry is sent alone. */
  readonly appendBytesMax: number;
  /** Flow control: the leader sends a follower no more entries while this many sent bytes are unacknowledged. */
  readonly windowBytesMax: number;
  /**
   * The interval between heartbeats. The leader also repeats an unanswered snapshot offer or probe at this interval. A probe
   * is an AppendEntries message that searches for the last entry that leader and follower have in common.
   */
  readonly heartbeatTicks: number;
  /**
   * When a follower acknowledges nothing new for this many ticks, the leader assumes that the unacknowledged entries
   * were lost. It then asks the follower again where the two logs agree, and continues from there.
   */
  readonly stuckTicks: number;
  /** Whether the leader commits only entries that are on its own disk, too. */
  readonly awaitsOwnWrite: () => boolean;
  /** See `RaftOptions.fitnessOf`. */
  readonly fitnessOf?: (id: NodeId) => Fitness;
  readonly send: (message: RaftMessage) => void;
}

/** The maximum number of unacknowledged AppendEntries messages per follower. Bounds memory when entries are tiny. */
const windowMessagesMax = 256;

/** An acknowledgement needs two durable writes of the follower: the one in flight, and its own. The third is a margin. */
const acknowledgementWrites = 3;
/** In a transfer, the target acknowledges the last entries and then stores its vote. Then the leader hears of it. */
const transferWrites = acknowledgementWrites + 2;

/**
 * The leader role for one term: replicates the log to the followers, advances the commit index, confirms reads, and
 * transfers the leadership. Each term gets a new object, so no state leaks from an earlier term.
 */
export class Leader {
  readonly commitTimer: CommitTimer;
  /** The last entry that a quorum has stored. The commit index is lower while the leader awaits its own write. */
  replicated: Index = 0;
  readonly #options: LeaderOptions;
  readonly #progress = new Map<NodeId, Progress>();
  readonly #reads = new ReadRounds();
  /**
   * The index of the first entry of this term. Older entries are committed only together with this entry (paper 5.4.2).
   */
  readonly #firstIndex: Index;
  /** The pending leadership transfer: its target, its age in ticks, and whether TimeoutNow was sent (`isAsked`). */
  #transfer: { readonly to: NodeId; ticks: number; isAsked: boolean } | undefined;
  #failedTarget: NodeId | undefined;
  #heartbeatElapsed = 0;

  /**
   * Create the Leader before appending the new term's no-op entry, because the constructor records `log.lastIndex + 1` as
   * the index of the term's first entry.
   */
  constructor(options: LeaderOptions) {
    this.#options = options;
    this.commitTimer = new CommitTimer(options.log);
    this.#firstIndex = options.log.lastIndex + 1;
    this.reconfigure();
  }

  get progress(): ReadonlyMap<NodeId, Readonly<Progress>> {
    return this.#progress;
  }

  /**
   * The number that this leader currently puts into its heartbeats, as `context`. Waiting reads are confirmed when a quorum
   * has sent this number back in heartbeat replies (read-rounds.ts).
   */
  get readContext(): number {
    return this.#reads.context;
  }

  /**
   * Whether an entry of this term is committed. Before that the leader's commit index may be out of date (thesis 6.4).
   */
  get hasCommittedInTerm(): boolean {
    return this.#options.log.commit >= this.#firstIndex;
  }

  /**
   * Whether a leadership transfer is in progress. The leader refuses proposals during it, so that the target can catch up.
   */
  get isTransferring(): boolean {
    return this.#transfer !== undefined;
  }

  /** The target of the last transfer that has timed out. */
  get failedTarget(): NodeId | undefined {
    return this.#failedTarget;
  }

  /** Adds new members of the configuration as followers, and removes the followers that are no longer members. */
  reconfigure(): void {
    const { configuration, id: own, log } = this.#options;
    const present = new Set(members(configuration()));
    present.delete(own);
    for (const id of this.#progress.keys()) if (!present.has(id)) this.#progress.delete(id);
    for (const id of present)
      if (!this.#progress.has(id)) this.#progress.set(id, new Progress(log.lastIndex + 1));
    if (this.#transfer !== undefined && !this.#mayLead(this.#transfer.to)) this.#transfer = undefined;
  }

  /**
   * Starts a leadership transfer to the voter `to`, by default to the choice of `chooseSuccessor`. Returns false if there
   * is no such voter, or if it has not replied recently.
   *
   * The target gets TimeoutNow once it has the whole log. The transfer times out (see `tick`); another call for the
   * same target does not restart this timeout.
   */
  transferTo(to: NodeId | undefined, mustBeFit = false): boolean {
    const needs = { mustBeFit, index: this.#options.log.commit, failedTarget: this.#failedTarget };
    const chosen = to ?? chooseSuccessor(this.#candidates(), needs);
    if (chosen === undefined || !this.#mayLead(chosen) || !this.#progress.get(chosen)!.isHeard) return false;
    if (this.#transfer?.to !== chosen) this.#transfer = { to: chosen, ticks: 0, isAsked: false };
    return true;
  }

  /**
   * Asks another voter to campaign at once, so that the cluster does not wait for an election timeout. A leader that is no
   * longer a voter calls this before it steps down. It does not wait for that voter to catch up.
   */
  resign(): void {
    const needs = { mustBeFit: false, index: this.#options.log.lastIndex, failedTarget: undefined };
    const to = chooseSuccessor(this.#candidates(), needs);
    if (to !== undefined) this.#sendTimeoutNow(to);
  }

  /**
   * Sends all pending messages: new entries, heartbeats that confirm reads, and the TimeoutNow of a leadership transfer.
   *
   * While the leader writes its own log (`isWriting`), it sends new entries only to followers with no entries in flight. The
   * other followers get them later, in fewer and larger messages.
   */
  flush(isWriting: boolean): void {
    for (const [id, progress] of this.#progress)
      if (!isWriting || progress.inFlightCount === 0) this.#sendAppendEntries(id, progress);
    // Check the pending reads again. After a membership change, the heartbeat replies received so far may form a quorum.
    this.#confirmReads();
    this.#beginReadRound();
    this.#continueTransfer();
  }

  /** Whether all entries are sent, and neither a read nor a transfer waits. */
  get isSilent(): boolean {
    const { lastIndex } = this.#options.log;
    for (const { state, next } of this.#progress.values())
      if (state !== "replicate" || next <= lastIndex) return false;
    return this.#transfer === undefined && this.#reads.isEmpty;
  }

  broadcastHeartbeat(): void {
    for (const [to, progress] of this.#progress) {
      progress.isAskedForReads = true;
      this.#sendHeartbeat(to, progress);
    }
  }

  handleAppendEntriesReply(reply: AppendEntriesReply): void {
    const progress = this.#progress.get(reply.from);
    if (progress === undefined) return;
    progress.isActive = true;
    if (reply.accepted) {
      // Ignore a reply that acknowledges entries beyond the end of the leader's log. Only a faulty follower sends it.
      if (reply.index > this.#options.log.lastIndex) return;
      if (progress.accepted(reply.index)) this.maybeCommit();
    } else {
      progress.refused(reply.index, this.#options.log.lastAgreement(reply.hint).index);
    }
  }

  handleHeartbeatReply(reply: HeartbeatReply): void {
    const progress = this.#progress.get(reply.from);
    if (progress === undefined) return;
    progress.isActive = true;
    progress.confirmedContext = Math.max(progress.confirmedContext, reply.context);
    this.#confirmReads();
  }

  /** If reads wait for a quorum to answer a heartbeat, sends that heartbeat to the followers that have not got it yet. */
  askAllForReads(): void {
    if (this.#reads.isUnderWay)
      for (const [to, progress] of this.#progress)
        if (progress.sentContext < this.#reads.context) this.#sendHeartbeat(to, progress);
  }

  /**
   * Advances each follower's retry timer, cancels a leadership transfer that has timed out, and sends due heartbeats.
   *
   * `writeTicks` is the time of one durable write. On slow disks it replaces `stuckTicks` as the measure of the timeouts.
   */
  tick(writeTicks: number): void {
    this.askAllForReads();
    const { heartbeatTicks, stuckTicks } = this.#options;
    const lostTicks = Math.max(stuckTicks, acknowledgementWrites * writeTicks);
    for (const progress of this.#progress.values()) progress.tick(heartbeatTicks, lostTicks);
    const transferTicks = Math.max(stuckTicks, transferWrites * writeTicks);
    if (this.#transfer !== undefined && ++this.#transfer.ticks >= transferTicks) {
      this.#failedTarget = this.#transfer.to;
      this.#transfer = undefined;
    }
    if (++this.#heartbeatElapsed < heartbeatTicks) return;
    this.#heartbeatElapsed = 0;
    this.#reads.beginEmpty();
    this.broadcastHeartbeat();
  }

  /**
   * Advances the commit index to the newest entry that a quorum has on disk, but only if that entry is from the current term
   * (paper 5.3, 5.4.2). Returns whether the commit index moved.
   */
  maybeCommit(): boolean {
    const { configuration, log, id, term } = this.#options;
    const replicated = quorumIndex(configuration(), (voter) =>
      voter === id ? log.durable : (this.#progress.get(voter)?.match ?? 0),
    );
    this.replicated = replicated;
    const index = this.#options.awaitsOwnWrite() ? Math.min(replicated, log.durable) : replicated;
    if (index <= log.commit || log.term(index) !== term) return false;
    return log.commitTo(index);
  }

  /** Returns whether a quorum has answered since the last call (thesis 6.2). */
  checkQuorum(): boolean {
    const heard = isQuorum(
      this.#options.configuration(),
      (id) => id === this.#options.id || this.#progress.get(id)?.isActive === true,
    );
    for (const progress of this.#progress.values()) {
      progress.wasActive = progress.isActive;
      progress.isActive = false;
    }
    return heard;
  }

  reportUnreachable(id: NodeId): void {
    this.#progress.get(id)?.becomeUnreachable();
  }

  /**
   * Resets what this leader knows about the log of a follower. Called when the follower's process has exited, because the
   * follower may restart with fewer entries on its disk.
   */
  forget(id: NodeId): void {
    if (this.#progress.has(id))
      this.#progress.set(id, Progress.ofSilentFollower(this.#options.log.lastIndex + 1));
  }

  readIndex(context: number): void {
    this.#reads.add(context);
  }

  get hasReads(): boolean {
    return this.#reads.isUnderWay || this.#reads.hasWaiting;
  }

  takeReads(): readonly ReadIndexState[] {
    return this.#reads.take();
  }

  get owesCommit(): boolean {
    for (const progress of this.#progress.values()) if (this.#owesCommitTo(progress)) return true;
    return false;
  }

  announceCommit(): void {
    for (const [to, progress] of this.#progress)
      if (this.#owesCommitTo(progress)) this.#sendHeartbeat(to, progress, noRound);
  }

  #owesCommitTo({ match, sentCommit }: Progress): boolean {
    const { commit, lastIndex } = this.#options.log;
    return commit === lastIndex && match === commit && sentCommit < commit;
  }

  #sendHeartbeat(to: NodeId, progress: Progress, context = this.#reads.context): void {
    const { id: from, term, log } = this.#options;
    const { match } = progress;
    const held = Math.min(log.durable, log.commit);
    // If `commit` is beyond the end of the follower's log, the follower concludes that its disk has lost entries. Two rules
    // prevent a false alarm. First, never send more than `match`. Second, send 0 until an entry of this term is committed,
    // because only then is it certain that a quorum shares this leader's log.
    const commit = this.hasCommittedInTerm ? Math.min(match, log.commit) : 0;
    progress.sentContext = Math.max(progress.sentContext, context);
    progress.sentCommit = commit;
    this.#options.send({ kind: "heartbeat", from, to, term, commit, context, held });
  }

  #sendAppendEntries(to: NodeId, progress: Progress): void {
    const { log, windowBytesMax } = this.#options;
    if (progress.next < log.firstIndex) progress.becomeSnapshot(log.firstIndex);
    if (progress.state === "snapshot") {
      if (!progress.isPaused) this.#offerSnapshot(to);
      progress.isPaused = true;
      return;
    }
    if (progress.state === "probe") {
      if (progress.isPaused) return;
      // Send a probe: an AppendEntries that tests whether the follower's log matches ours. Include entries, which saves a
      // round trip if the logs match. A retried probe carries no entries, because those sent earlier may still arrive.
      this.#send(to, progress.next, !progress.isRetry && progress.next <= log.lastIndex);
      progress.isPaused = true;
      return;
    }
    while (
      progress.next <= log.lastIndex &&
      progress.inFlightBytes < windowBytesMax &&
      progress.inFlightCount < windowMessagesMax
    ) {
      const entries = this.#send(to, progress.next, true);
      progress.sent(entries[entries.length - 1]!.index, bytesOf(entries));
    }
  }

  #send(to: NodeId, next: Index, withEntries: boolean): readonly Entry[] {
    const { id: from, term, log, appendBytesMax } = this.#options;
    const prev = { index: next - 1, term: log.termAt(next - 1) };
    const entries = withEntries ? log.slice(next, log.lastIndex + 1, appendBytesMax) : [];
    this.#options.send({ kind: "append-entries", from, to, term, prev, entries, commit: log.commit });
    return entries;
  }

  /** Offers a snapshot to a follower that needs entries which this log no longer holds. */
  #offerSnapshot(to: NodeId): void {
    const { id: from, term, log } = this.#options;
    const index = log.firstIndex - 1;
    this.#options.send({
      kind: "install-snapshot",
      from,
      to,
      term,
      start: { index, term: log.termAt(index) },
    });
  }

  #continueTransfer(): void {
    if (this.#transfer === undefined || this.#transfer.isAsked) return;
    if (this.#progress.get(this.#transfer.to)?.match !== this.#options.log.lastIndex) return;
    this.#transfer.isAsked = true;
    this.#sendTimeoutNow(this.#transfer.to);
  }

  #sendTimeoutNow(to: NodeId): void {
    const { id: from, term } = this.#options;
    this.#options.send({ kind: "timeout-now", from, to, term });
  }

  #mayLead(id: NodeId): boolean {
    return this.#progress.has(id) && isVoter(this.#options.configuration(), id);
  }

  #candidates(): Candidate[] {
    return [...this.#progress]
      .filter(([id, { isHeard }]) => this.#mayLead(id) && isHeard)
      .map(([id, { match }]) => ({ id, match, fitness: this.#options.fitnessOf?.(id) ?? "fit" }));
  }

  #beginReadRound(): void {
    if (!this.#reads.hasWaiting || this.#reads.isUnderWay) return;
    this.#reads.begin(this.#options.log.commit);
    for (const [to, progress] of this.#progress) {
      // Send the heartbeat to the followers that were chosen to confirm reads, and also to those with an outdated commit
      // index. A follower needs the new commit index to apply entries, and only then can it serve linearizable reads.
      const hasOldCommit = progress.sentCommit < Math.min(progress.match, this.#options.log.commit);
      if (progress.isAskedForReads || hasOldCommit) this.#sendHeartbeat(to, progress);
    }
    this.#confirmReads();
  }

  #confirmReads(): void {
    if (!this.#reads.isUnderWay) return;
    const { configuration, id } = this.#options;
    const context = this.#reads.context;
    const has = (voter: NodeId) =>
      voter === id || (this.#progress.get(voter)?.confirmedContext ?? 0) >= context;
    if (isQuorum(configuration(), has)) this.#reads.confirm();
    if (this.#reads.isUnderWay) return;
    for (const progress of this.#progress.values())
      progress.isAskedForReads = progress.confirmedContext >= context;
  }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}
