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
 * An idle leader writes the cluster's time to the log at this interval, in ms. If all nodes restart, the clock for leases
 * jumps back to the last time in the log. This interval limits the jump.
 */
const clockEntryEveryMs = 60_000;
/**
 * While leases exist, an idle leader writes the time of the lease clock to the log at this interval, in ms. If all nodes
 * restart, the clock goes back to the last logged time. That extends a lease by at most this interval.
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
   * The election timeout, in ms. The leader pauses the clock by which leases expire in two cases:
   * - No quorum has replied for this long.
   * - Entries are waiting, but the leader has applied none for this long.
   */
  readonly electionMs: number;
}

/**
 * The leader's record of one voter in the current term. `heardAtMs` is when the voter's last reply arrived. `heardAtMs` and
 * `wallAtMs` use the leader's monotonic clock.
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
   * The time on the cluster's lease clock, in ms, at the local monotonic time `#atMs`. Valid only while this node leads and
   * serves requests.
   */
  #leaseMs = 0;
  #atMs = 0;
  /** The cached result of `#stopsAtMs`. The lease clock does not pause before this monotonic time, in ms. */
  #runsUntilMs = 0;
  /**
   * The last time (monotonic clock, in ms) at which `check` found newly applied entries, or nothing left to apply. When this
   * time is `electionMs` old, the clock for leases pauses. `#applied` is the applied index at the last `check`.
   */
  #progressAtMs = 0;
  #applied = 0;
  /**
   * Heartbeats carry the time of the cluster's lease clock. If this node becomes the leader, it continues that clock from
   * `#toldMs` or later.
   *
   * - `#toldMs`: the highest time in a heartbeat that this node has sent or received in the term `#toldTerm`, in ms
   * - `#toldAtMs`: when this node sent or received that heartbeat, in monotonic ms
   */
  #toldMs = 0;
  #toldAtMs = 0;
  #toldTerm: Term = 0;
  /**
   * Whether the leader must propose a `clock` command before any other command. The cluster's time stops during an election,
   * for example. Its wall time is then behind the real time, and the `clock` command corrects it.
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
   * Sets `timeMs` of an outgoing message. A heartbeat carries the time of the cluster's lease clock. A reply to a heartbeat
   * or to a vote request carries the time of this node's wall clock.
   */
  stamp(message: Message): void {
    if (message.kind === "heartbeat") message.timeMs = this.#heartbeatMs();
    else if (message.kind === "heartbeat-reply" || message.kind === "request-vote-reply")
      message.timeMs = this.#ownWallMs;
  }

  /**
   * Records the time that a received Raft message carries. A leader sends the cluster's clock for leases, and a voter sends
   * its own wall clock. For a voter's reply, also records when the reply arrived.
   */
  heard(message: Message): void {
    const { raft, clock } = this.#options;
    const { from, term } = message;
    if (term !== raft.term) return;
    // There is a new leader, so forget the time that the old leader sent. In a partition, the old leader's lease clock may
    // have run ahead. If this node later became leader and continued from that time, leases would expire too early.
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
   * Call before proposing a command, and propose only if the result is true.
   *
   * Updates the lease clock. If the cluster's wall time needs a correction, proposes a `clock` command. Returns false if
   * that proposal fails, or if this node is not a leader that is ready for requests.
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

  /** Returns and remembers the next command's timestamp, in ms on the clock that expires leases. Call `prepare` first. */
  nextStampMs(): number {
    this.#stampedMs = Math.floor(this.#leaseMs);
    return this.#stampedMs;
  }

  /** The timestamp that the next command would get, in ms on the cluster's lease clock. Call `prepare` first. */
  get preparedMs(): number {
    return Math.floor(this.#leaseMs);
  }

  /** The cluster's wall time for the next command, in ms since 1970. Call `prepare` first to update the clock. */
  get preparedWallMs(): number {
    return this.preparedMs + this.#offsetMs;
  }

  /**
   * Called several times a second. The leader checks that it still applies entries. It also writes the current time to the
   * log if the log has been idle for long, or if the cluster's wall time differs too much from the voters' clocks.
   */
  check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm === 0) return;
    const { applied, last } = this.#options.raft.getState();
    if (applied > this.#applied || applied === last.index) this.#progressAtMs = nowMs;
    this.#applied = applied;
    // While the lease clock is paused, the cluster's wall time keeps falling behind. Do not correct it yet: every call would
    // add another `clock` command to the log.
    if (!this.isRunning) return;
    const everyMs = this.#options.machine.leases.size > 0 ? leasedClockEntryEveryMs : clockEntryEveryMs;
    if (this.#isOffsetDue || this.#leaseMs - this.#stampedMs >= everyMs) return this.#proposeOffset();
    if (nowMs - this.#checkedAtMs < wallCheckEveryMs) return;
    this.#checkedAtMs = nowMs;
    if (Math.abs(this.#median(nowMs) - this.#offsetMs) >= wallOffMsMax) this.#proposeOffset();
  }

  /**
   * Returns the time for a heartbeat, read from the clock by which leases expire. That clock must not advance during an
   * election. So a new leader repeats the last known time until it begins to serve requests.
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
   * The lease clock pauses if the leader hears from no quorum, or makes no progress in applying entries, for one election
   * timeout. Returns the monotonic time, in ms, at which that would happen.
   */
  #stopsAtMs(nowMs: number): number {
    return Math.min(this.quorumAtMs(nowMs), this.#progressAtMs) + this.#options.electionMs;
  }

  #heardVoter(id: NodeId, term: Term, wallMs: number | undefined): void {
    const nowMs = this.#options.clock.monotonicMs();
    // The lease clock must not count time in which the leader had no quorum. The leader detects such a gap from the time of
    // each voter's last reply. So update the clock first, before this reply overwrites that time.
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

  /** Estimates a voter's wall clock from the time that it last reported. Undefined if this term has no such report. */
  #wallOf(id: NodeId, nowMs: number): number | undefined {
    if (id === this.#options.nodeId) return this.#ownWallMs;
    const voter = this.#heardTerm === this.#servedTerm ? this.#voters.get(id) : undefined;
    return voter?.wallMs === undefined ? undefined : voter.wallMs + Math.floor(nowMs - voter.wallAtMs);
  }

  /**
   * Each voter has an offset: its wall clock minus the cluster's lease clock. Returns the median of these offsets. If no
   * quorum has reported its wall clocks yet, returns the current `#offsetMs`.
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
