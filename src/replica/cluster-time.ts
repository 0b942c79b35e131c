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
 * Commands carry lease time, the clock of the cluster, into the log. When there are no commands, the leader writes one
 * only for this purpose after this many milliseconds. Otherwise lease time could fall far back when all nodes restart.
 */
const clockEntryEveryMs = 60_000;
/** The same while leases exist. A restart of all nodes lengthens a lease by at most this much lease time. */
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
   * Lease time, the clock of the cluster, stops when the leader has heard no quorum for this many milliseconds, or when
   * entries have waited that long and none was committed.
   */
  readonly electionMs: number;
}

/**
 * The clock of a voter, as the leader has heard it in this term. `heardAtMs` and `wallAtMs` are times of this node's
 * monotonic clock.
 */
interface Voter {
  heardAtMs: number;
  /**
   * The last time that the voter has sent from its wall clock (`wallMs`, in ms since 1970), and when this message
   * arrived (`wallAtMs`). `wallMs` is undefined before such a message.
   */
  wallMs: number | undefined;
  wallAtMs: number;
}

/**
 * The two times of a cluster.
 *
 * **Lease time** counts the milliseconds of the leader's monotonic clock. Commands and heartbeats carry it. A new
 * leader has applied the whole log before it serves, and continues from the highest lease time that it knows. Lease
 * time stops while there is no leader, and while the leader cannot commit, because no client can renew a lease then.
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
   * The value of lease time (the clock of the cluster), in ms, when the monotonic clock showed `#atMs`. Only valid
   * while this node serves as the leader.
   */
  #leaseMs = 0;
  #atMs = 0;
  /**
   * Lease time, the clock of the cluster, certainly runs until this time of the monotonic clock. After it, `#advance` has
   * to check whether lease time has stopped.
   */
  #runsUntilMs = 0;
  /**
   * When `check` last saw that commits make progress (monotonic clock, in ms): there was a new commit, or no entry
   * waited for one. `#commit` is the commit index that it saw last.
   */
  #progressAtMs = 0;
  #commit = 0;
  /**
   * The highest lease time (the clock of the cluster, in ms) that a heartbeat of the leader of `#toldTerm` has carried,
   * and the time of this node's monotonic clock at that heartbeat. This node may have been that leader.
   */
  #toldMs = 0;
  #toldAtMs = 0;
  #toldTerm: Term = 0;
  /**
   * Whether the leader must propose a clock command before any other command. A clock command sets how far wall time is
   * ahead of lease time, the clock of the cluster. One is due when this node begins to serve as the leader, and after
   * lease time has stopped for a while.
   */
  #isOffsetDue = false;
  /**
   * How far wall time is ahead of lease time (the clock of the cluster), in ms, according to the last command that has
   * set this difference.
   */
  #offsetMs = 0;
  #checkedAtMs = 0;
  /**
   * The lease time (the clock of the cluster, in ms) in the last command of this leader. 0 before its first command.
   */
  #stampedMs = 0;
  /** The voters that have answered in the term `#heardTerm`. */
  readonly #voters = new Map<NodeId, Voter>();
  #heardTerm: Term = 0;

  constructor(options: ClusterTimeOptions) {
    this.#options = options;
  }

  /** The present lease time (the clock of the cluster) in ms, as far as this node knows. Clients get this value. */
  get leaseMs(): number {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm !== 0) return Math.floor(this.#leaseMs);
    const { machine, electionMs } = this.#options;
    const passedMs = this.#toldMs === 0 ? 0 : Math.min(nowMs - this.#toldAtMs, electionMs);
    return Math.max(machine.clockMs, Math.floor(this.#toldMs + passedMs));
  }

  /**
   * Returns the time (monotonic clock, in ms) at which this leader last heard a quorum. Example: a leader has heard the
   * two other voters at 5 and at 9. The result is 9, because the leader itself counts too.
   */
  quorumAtMs(nowMs = this.#options.clock.monotonicMs()): number {
    const { raft, nodeId } = this.#options;
    return quorumIndex(raft.configuration, (id) =>
      id === nodeId ? nowMs : (this.#voters.get(id)?.heardAtMs ?? Number.NEGATIVE_INFINITY),
    );
  }

  /**
   * Whether `timeMs` is more than `byMs` ahead of lease time, the clock of the cluster. This is called often, so it
   * first compares with the lease time in the last command. Usually it then need not read the clock.
   */
  isAhead(timeMs: number, byMs: number): boolean {
    return timeMs > this.#stampedMs + byMs && timeMs > this.leaseMs + byMs;
  }

  /** The present wall time in milliseconds since 1970, as far as this node knows. */
  get wallMs(): number {
    return this.leaseMs + this.#options.machine.wallOffsetMs;
  }

  /**
   * Writes the time into a message that is about to leave. Heartbeats carry lease time, the clock of the cluster. Votes
   * and heartbeat replies carry the wall clock of this node.
   */
  stamp(message: Message): void {
    if (message.kind === "heartbeat") message.timeMs = this.#heartbeatMs();
    else if (message.kind === "heartbeat-reply" || message.kind === "request-vote-reply")
      message.timeMs = this.#ownWallMs;
  }

  /**
   * Notes the time in a message that the Raft core has accepted. The leader sends lease time, the clock of the cluster.
   * A voter sends the time of its wall clock. Also notes when each voter was last heard.
   */
  heard(message: Message): void {
    const { raft, clock } = this.#options;
    const { from, term } = message;
    if (term !== raft.term) return;
    // A leader that was cut off may have told a later time than its successor continues from. If this node led next and
    // began at that time, the leases that the successor has renewed would end early.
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
   * Call this before each command that the leader proposes. If a clock command is due, this proposes it first. Returns
   * false when no command may be proposed now: the clock command is not possible yet, or this node does not serve as
   * the leader.
   */
  prepare(): boolean {
    this.#follow(this.#options.clock.monotonicMs());
    if (this.#servedTerm === 0) return false;
    if (this.#isOffsetDue) this.#proposeOffset();
    return !this.#isOffsetDue;
  }

  /**
   * Returns the lease time (the clock of the cluster) for the next command. Call `prepare` first, because it brings
   * lease time up to date.
   */
  nextStampMs(): number {
    this.#stampedMs = Math.floor(this.#leaseMs);
    return this.#stampedMs;
  }

  /** The lease time that the next command would carry, in ms. Call `prepare` first. */
  get preparedMs(): number {
    return Math.floor(this.#leaseMs);
  }

  /** The wall time at which the next command would be applied, in ms since 1970. Call `prepare` first. */
  get preparedWallMs(): number {
    return this.preparedMs + this.#offsetMs;
  }

  /**
   * Does the regular work of the leader. Stops lease time, the clock of the cluster, while the leader cannot commit.
   * Writes lease time into an idle log. Corrects wall time when it is wrong. Called several times a second.
   */
  check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm === 0) return;
    const { commit, last } = this.#options.raft.getState();
    if (commit > this.#commit || commit === last.index) this.#progressAtMs = nowMs;
    this.#commit = commit;
    const everyMs = this.#options.machine.leases.size > 0 ? leasedClockEntryEveryMs : clockEntryEveryMs;
    if (this.#isOffsetDue || this.#leaseMs - this.#stampedMs >= everyMs) return this.#proposeOffset();
    if (nowMs - this.#checkedAtMs < wallCheckEveryMs) return;
    this.#checkedAtMs = nowMs;
    if (Math.abs(this.#median(nowMs) - this.#offsetMs) >= wallOffMsMax) this.#proposeOffset();
  }

  /**
   * Returns the lease time for a heartbeat. A leader that does not serve yet tells the time from which it will continue.
   * It must not add the time of the election, because a follower may continue from this heartbeat.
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
   * The wall clock of this node, as messages carry it. It is at least 1, because 0 in a message means that there is no
   * time.
   */
  get #ownWallMs(): number {
    return Math.min(Math.max(this.#options.clock.wallMs(), 1), commandTimeMsMax);
  }

  /**
   * Brings `#leaseMs` up to date, and notes whether this node serves as the leader. `nowMs` is the present time of the
   * monotonic clock.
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
    this.#commit = raft.getState().commit;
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
   * Returns when lease time, the clock of the cluster, stops if the leader hears no voter and commits nothing from now
   * on. The result is a time of the monotonic clock, in ms.
   */
  #stopsAtMs(nowMs: number): number {
    return Math.min(this.quorumAtMs(nowMs), this.#progressAtMs) + this.#options.electionMs;
  }

  #heardVoter(id: NodeId, term: Term, wallMs: number | undefined): void {
    const nowMs = this.#options.clock.monotonicMs();
    // Lease time, the clock of the cluster, stops while the leader hears no quorum. This message may end such a
    // silence. Therefore lease time is brought up to date before the message is noted. Otherwise it would also have run
    // during the silence.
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

  /**
   * Returns what the wall clock of a voter shows now, computed from its last message. Returns undefined when the voter
   * has not told its wall clock in this term.
   */
  #wallOf(id: NodeId, nowMs: number): number | undefined {
    if (id === this.#options.nodeId) return this.#ownWallMs;
    const voter = this.#heardTerm === this.#servedTerm ? this.#voters.get(id) : undefined;
    return voter?.wallMs === undefined ? undefined : voter.wallMs + Math.floor(nowMs - voter.wallAtMs);
  }

  /**
   * Returns the median of how far the wall clocks of the voters are ahead of lease time, the clock of the cluster.
   * Returns the present value, `#offsetMs`, while fewer voters than a quorum have told their wall clocks.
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
