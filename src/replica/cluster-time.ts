import type { Clock } from "../env/clock.ts";
import { encodeCommand } from "../kv/command.ts";
import { nobody } from "../kv/command-head.ts";
import { commandTimeMsMax } from "../kv/state-limits.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { isQuorum, quorumIndex } from "../raft/quorum.ts";
import type { Raft } from "../raft/raft.ts";
import type { StartResult } from "../raft/raft-options.ts";
import type { Message, NodeId, Term } from "../raft/types.ts";
import { medianOffset } from "./median-offset.ts";

/**
 * An idle leader writes the cluster's lease clock to the log this often, in ms. After a restart of all nodes the clock
 * resumes from the last value in the log, so this limits how far it falls back.
 */
const clockEntryEveryMs = 60_000;
/**
 * While leases exist, an idle leader writes the lease clock to the log this often, in ms. After a restart of all nodes the
 * clock resumes from the logged value, so a lease gains at most this much time.
 */
const leasedClockEntryEveryMs = 5_000;
/** Milliseconds between two checks whether the wall time of the cluster agrees with the wall clocks of the voters. */
const wallCheckEveryMs = 1_000;
/**
 * The leader corrects the wall time of the cluster when it differs from the median of the voters' wall clocks by this
 * many milliseconds or more.
 */
const wallOffMsMax = 100;

export interface ClusterTimeOptions {
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly raft: Pick<Raft, "term" | "leader" | "configuration" | "getState">;
  readonly machine: Pick<StateMachine, "clockMs" | "wallOffsetMs"> & {
    readonly leases: { readonly size: number };
  };
  /** Whether this node leads and has applied every entry that earlier leaders may have committed. */
  readonly isReady: () => boolean;
  readonly propose: (command: Bytes) => StartResult;
  /**
   * The election timeout in ms. The cluster's lease clock pauses when the leader has had no replies from a quorum for
   * this long, or has applied none of its pending entries for this long.
   */
  readonly electionMs: number;
}

/**
 * The leader keeps this record for each voter in its term. The voter's last reply arrived at `heardAtMs`. `heardAtMs` and
 * `wallAtMs` are on the leader's monotonic clock.
 */
interface Voter {
  heardAtMs: number;
  /**
   * `wallMs` is the voter's latest reported wall clock reading, in ms since 1970, or undefined if it has reported none.
   * `wallAtMs` is when that report arrived.
   */
  wallMs: number | undefined;
  wallAtMs: number;
}

/**
 * Keeps the two clocks that all members share: lease time and wall time.
 *
 * **Lease time** counts the milliseconds of the leader's monotonic clock. Commands and heartbeats carry it. A new
 * leader has applied the whole log before it serves, and continues from the highest lease time that it knows. Lease
 * time stops while no leader can commit and apply entries, because no client can renew a lease then.
 *
 * **Wall time** is lease time plus an offset in the replicated state. Only clock commands change the offset. They set
 * it to the median of the voters' clocks. Example: the wall clocks of three voters are ahead of lease time by 5 s, 6 s
 * and 900 s. Then the offset becomes 6 s, and the wrong clock has almost no effect.
 */
export class ClusterTime {
  readonly #options: ClusterTimeOptions;
  /** The term in which this node leads and serves requests. 0 while it does not. */
  #servedTerm: Term = 0;
  /**
   * The reading of the cluster's lease clock, in ms, at the local monotonic time `#atMs`. Valid only on a serving leader.
   */
  #leaseMs = 0;
  #atMs = 0;
  /** The lease clock keeps running at least until this monotonic time, in ms. A cached result of `#stopsAtMs`. */
  #runsUntilMs = 0;
  /**
   * When `check` last saw progress (monotonic clock, in ms): the applied index had risen above its previous value
   * `#applied`, or nothing was left to apply. The lease clock pauses after `electionMs` without progress.
   */
  #progressAtMs = 0;
  #applied = 0;
  /**
   * Heartbeats carry the time of the lease clock. `#toldMs` is the highest such time that this node has sent or received in
   * the term `#toldTerm`. If this node becomes the leader, it resumes the lease clock from at least that time. `#toldAtMs`
   * is when it sent or received that heartbeat (monotonic clock). Both times are in ms.
   */
  #toldMs = 0;
  #toldAtMs = 0;
  #toldTerm: Term = 0;
  /**
   * Whether the leader's next proposal must be a `clock` command, which corrects the cluster's wall time. The wall time
   * falls behind whenever the lease clock pauses, for example during an election.
   */
  #isOffsetDue = false;
  /** Wall time minus the cluster's lease clock, in ms, as set by the last `clock` command. */
  #offsetMs = 0;
  #checkedAtMs = 0;
  /** The timestamp of this leader's last command, in ms on the cluster's lease clock. 0 before its first command. */
  #stampedMs = 0;
  /** The voters that have replied to this node in the term `#heardTerm`. */
  readonly #voters = new Map<NodeId, Voter>();
  #heardTerm: Term = 0;

  constructor(options: ClusterTimeOptions) {
    this.#options = options;
  }

  /** This node's estimate of the current time on the cluster's lease clock, in ms. Clients get this value. */
  get leaseMs(): number {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm !== 0) return Math.floor(this.#leaseMs);
    const { machine, electionMs } = this.#options;
    const passedMs = this.#toldMs === 0 ? 0 : Math.min(nowMs - this.#toldAtMs, electionMs);
    return Math.max(machine.clockMs, Math.floor(this.#toldMs + passedMs));
  }

  /**
   * Returns when this leader last had contact with a quorum (monotonic clock, in ms). Example with three voters: the
   * followers last replied at 5 and at 9. The leader and one follower are a quorum, so the result is 9.
   */
  quorumAtMs(nowMs = this.#options.clock.monotonicMs()): number {
    const { raft, nodeId } = this.#options;
    return quorumIndex(raft.configuration, (id) =>
      id === nodeId ? nowMs : (this.#voters.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY),
    );
  }

  /**
   * Whether `timeMs` is more than `byMs` ahead of the cluster's lease clock. Compares with the last command's timestamp
   * first, which usually saves reading the clock.
   */
  isAhead(timeMs: number, byMs: number): boolean {
    return timeMs > this.#stampedMs + byMs && timeMs > this.leaseMs + byMs;
  }

  /** The present wall time in milliseconds since 1970, as far as this node knows. */
  get wallMs(): number {
    return this.leaseMs + this.#options.machine.wallOffsetMs;
  }

  /**
   * Sets `timeMs` of an outgoing message: the cluster's lease clock in a heartbeat, and this node's wall clock in a reply
   * to a heartbeat or to a vote request.
   */
  stamp(message: Message): void {
    if (message.kind === "heartbeat") message.timeMs = this.#heartbeatMs();
    else if (message.kind === "heartbeat-reply" || message.kind === "request-vote-reply")
      message.timeMs = this.#ownWallMs;
  }

  /**
   * Records the timestamp of a received Raft message: the lease clock from a leader, or the wall clock from a voter. Also
   * records when each voter last replied.
   */
  heard(message: Message): void {
    const { raft, clock } = this.#options;
    const { from, term } = message;
    if (term !== raft.term) return;
    // There is a new leader, so forget the lease clock time from the old one, which may have run ahead in a partition.
    // Otherwise this node could become leader later, continue from that time, and expire leases too early.
    if (raft.leader === from && term > this.#toldTerm) {
      this.#toldTerm = term;
      this.#toldMs = 0;
    }
    if (message.kind === "heartbeat" && raft.leader === from) {
      if (message.timeMs === undefined || message.timeMs < this.#toldMs) return;
      this.#toldMs = message.timeMs;
      this.#toldAtMs = clock.monotonicMs();
      return;
    }
    const isVote = message.kind === "request-vote-reply" && !message.preVote;
    if (isVote || message.kind === "heartbeat-reply") this.#heardVoter(from, term, message.timeMs);
    else if (message.kind === "append-entries-reply") this.#heardVoter(from, term, undefined);
  }

  /**
   * Call before proposing a command. Updates the lease clock, and proposes a `clock` command if the cluster's wall time
   * needs correcting. Returns false if that proposal fails, or if this node is not a serving leader. The caller must then
   * not propose its command.
   */
  prepare(): boolean {
    this.#follow(this.#options.clock.monotonicMs());
    if (this.#servedTerm === 0) return false;
    if (this.#isOffsetDue) this.#proposeOffset();
    return !this.#isOffsetDue;
  }

  /** Whether this node is a leader that serves requests, and its lease clock is not paused. */
  get isRunning(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    return this.#servedTerm !== 0 && nowMs <= this.#runsUntilMs;
  }

  /** Returns the timestamp for the next command, in ms on the lease clock, and records it as used. Call `prepare` first. */
  nextStampMs(): number {
    this.#stampedMs = Math.floor(this.#leaseMs);
    return this.#stampedMs;
  }

  /** The timestamp that the next command would get, in ms on the cluster's lease clock. Call `prepare` first. */
  get preparedMs(): number {
    return Math.floor(this.#leaseMs);
  }

  /** The wall time at which the next command would be applied, in ms since 1970. Call `prepare` first. */
  get preparedWallMs(): number {
    return this.preparedMs + this.#offsetMs;
  }

  /**
   * Called several times a second. The leader notes when it last made progress in applying entries. It also proposes a
   * `clock` command if the log has been idle for long, or if the cluster's wall time has drifted from the voters' clocks.
   */
  check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm === 0) return;
    const { applied, last } = this.#options.raft.getState();
    if (applied > this.#applied || applied === last.index) this.#progressAtMs = nowMs;
    this.#applied = applied;
    // While the lease clock is paused, an offset is due at every call, and the commands would pile up in the log.
    if (!this.isRunning) return;
    const everyMs = this.#options.machine.leases.size > 0 ? leasedClockEntryEveryMs : clockEntryEveryMs;
    if (this.#isOffsetDue || this.#leaseMs - this.#stampedMs >= everyMs) return this.#proposeOffset();
    if (nowMs - this.#checkedAtMs < wallCheckEveryMs) return;
    this.#checkedAtMs = nowMs;
    if (Math.abs(this.#median(nowMs) - this.#offsetMs) >= wallOffMsMax) this.#proposeOffset();
  }

  /**
   * Returns the lease clock time to send in a heartbeat. Until a new leader serves requests, it repeats the last time that
   * it knows, because the lease clock must not advance during an election.
   */
  #heartbeatMs(): number {
    const { clock, machine, raft } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm === 0) return Math.max(machine.clockMs, this.#toldMs);
    this.#toldTerm = raft.term;
    this.#toldMs = Math.floor(this.#leaseMs);
    this.#toldAtMs = nowMs;
    return this.#toldMs;
  }

  /**
   * This node's wall clock in ms, clamped to the range that a message allows. The minimum is 1, because 0 means "no time".
   */
  get #ownWallMs(): number {
    return Math.min(Math.max(this.#options.clock.wallMs(), 1), commandTimeMsMax);
  }

  /**
   * On a leader that serves requests, advances the lease clock, or starts it if the term is new. On other nodes, marks the
   * clock as stopped. `nowMs` is the monotonic time.
   */
  #follow(nowMs: number): void {
    const { raft, isReady } = this.#options;
    if (!isReady()) this.#servedTerm = 0;
    else if (this.#servedTerm === raft.term) this.#advance(nowMs);
    else this.#serve(nowMs);
  }

  #serve(nowMs: number): void {
    const { raft, machine } = this.#options;
    this.#servedTerm = raft.term;
    this.#stampedMs = 0;
    this.#leaseMs = Math.max(1, machine.clockMs, this.#toldMs);
    this.#atMs = nowMs;
    this.#runsUntilMs = nowMs;
    this.#progressAtMs = nowMs;
    this.#applied = raft.getState().applied;
    this.#isOffsetDue = true;
    this.#offsetMs = machine.wallOffsetMs;
  }

  #advance(nowMs: number): void {
    if (nowMs > this.#runsUntilMs) this.#runsUntilMs = this.#stopsAtMs(nowMs);
    const untilMs = Math.min(nowMs, this.#runsUntilMs);
    this.#leaseMs += Math.max(0, untilMs - this.#atMs);
    if (untilMs < nowMs) this.#isOffsetDue = true;
    this.#atMs = nowMs;
  }

  /**
   * Returns the monotonic time, in ms, at which the lease clock will pause unless the leader gets more replies and
   * applies more entries.
   */
  #stopsAtMs(nowMs: number): number {
    return Math.min(this.quorumAtMs(nowMs), this.#progressAtMs) + this.#options.electionMs;
  }

  #heardVoter(id: NodeId, term: Term, wallMs: number | undefined): void {
    const nowMs = this.#options.clock.monotonicMs();
    // Update the lease clock before recording this reply. The clock must not count time in which the leader had no quorum,
    // and once the reply is recorded, that gap can no longer be detected.
    this.#follow(nowMs);
    if (term !== this.#heardTerm) {
      this.#voters.clear();
      this.#heardTerm = term;
    }
    const voter = this.#voters.get(id);
    if (voter === undefined) this.#voters.set(id, { heardAtMs: nowMs, wallMs, wallAtMs: nowMs });
    else {
      voter.heardAtMs = nowMs;
      if (wallMs === undefined) return;
      voter.wallMs = wallMs;
      voter.wallAtMs = nowMs;
    }
  }

  /** Estimates a voter's current wall clock from its last report. Returns undefined if it has sent none in this term. */
  #wallOf(id: NodeId, nowMs: number): number | undefined {
    if (id === this.#options.nodeId) return this.#ownWallMs;
    const voter = this.#heardTerm === this.#servedTerm ? this.#voters.get(id) : undefined;
    return voter?.wallMs === undefined ? undefined : voter.wallMs + Math.floor(nowMs - voter.wallAtMs);
  }

  /**
   * Computes each voter's offset (its wall clock minus the lease clock), and returns the median. Returns the current
   * `#offsetMs` until a quorum of voters have reported their wall clocks.
   */
  #median(nowMs: number): number {
    const { configuration } = this.#options.raft;
    if (!isQuorum(configuration, (id) => this.#wallOf(id, nowMs) !== undefined)) return this.#offsetMs;
    const leaseMs = Math.floor(this.#leaseMs);
    return medianOffset(configuration, this.#offsetMs, (id) => {
      const wallMs = this.#wallOf(id, nowMs);
      return wallMs === undefined ? undefined : wallMs - leaseMs;
    });
  }

  #proposeOffset(): void {
    const { raft, clock, propose } = this.#options;
    const nowMs = clock.monotonicMs();
    if (!isQuorum(raft.configuration, (id) => this.#wallOf(id, nowMs) !== undefined)) return;
    const offsetMs = this.#median(nowMs);
    const timeMs = Math.floor(this.#leaseMs);
    const writer = new ByteWriter(24);
    const head = { timeMs, session: undefined, ...nobody };
    encodeCommand(writer, { type: "clock", ...head, wallMs: timeMs + offsetMs });
    if (!propose(writer.take()).ok) return;
    this.#isOffsetDue = false;
    this.#offsetMs = offsetMs;
    this.#stampedMs = timeMs;
    this.#checkedAtMs = nowMs;
  }
}
