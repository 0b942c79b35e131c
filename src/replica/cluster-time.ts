import { ByteWriter } from "../lib/codec.ts";
import { isQuorum, quorumIndex } from "../raft/quorum.ts";
import type { NodeId, RaftMessage, Term } from "../raft/types.ts";
import { encodeCommand } from "../wire/command.ts";
import { nobody } from "../wire/command-head.ts";
import { commandTimeMsMax } from "../wire/state-limits.ts";
import { medianOffset } from "./median-offset.ts";
import type { UsedParts } from "./member-parts.ts";
import type { DiskSpace } from "./space/disk-space.ts";
import { VoterClocks } from "./voter-clocks.ts";

/**
 * The interval, in ms, at which an idle leader writes the time to the Raft log. If all nodes restart, the clock by which
 * leases expire jumps back to the last time in the log. Writing the time periodically keeps this jump small.
 */
const clockEntryEveryMs = 60_000;
/**
 * While leases exist, an idle leader writes the time to the Raft log at this interval, in ms, instead of
 * `clockEntryEveryMs`. If all nodes restart, the lease clock jumps back to the last time in the log. So a restart extends
 * each lease by at most this interval.
 */
const leasedClockEntryEveryMs = 5_000;
/** How often to check whether the cluster's wall time agrees with the voters' wall clocks, in ms. */
const wallCheckEveryMs = 1_000;
/**
 * The leader corrects the cluster's wall time when it differs by this many ms or more from the median of the voters' wall
 * clocks.
 */
const wallOffMsMax = 100;
/**
 * The number of durable writes that applying an entry may have to wait for: the one in flight, the entry's own, and one as a
 * margin.
 */
const applyWrites = 3;

interface Neighbours extends UsedParts<"clock" | "config" | "identity" | "machine" | "raft" | "driver"> {
  readonly space: Pick<DiskSpace, "cannotAppend">;
  readonly writeMs: () => number;
}

/**
 * Keeps the two clocks that all members share: lease time and wall time.
 *
 * **Lease time** is the clock by which leases expire. It advances with the leader's monotonic clock, in milliseconds. The
 * leader sends it in commands and heartbeats. A new leader first applies its whole log, and then continues from the highest
 * lease time that it knows. Lease time stops while no leader can commit and apply entries, because no client can renew a
 * lease then.
 *
 * **Wall time** is lease time plus an offset in the replicated state. Only clock commands change the offset. They choose it
 * so that wall time matches the median of the voters' wall clocks. Example: the wall clocks of three voters are ahead of
 * lease time by 5 s, 6 s and 900 s. Then the offset becomes 6 s, and the wrong clock has almost no effect.
 */
export class ClusterTime {
  readonly #replica: Neighbours;
  /** The current term if this node is the leader and is ready for requests. Otherwise 0. */
  #servedTerm: Term = 0;
  /**
   * `#leaseMs` is the time on the cluster's lease clock when this node last updated that clock. `#atMs` is the same moment
   * on this node's monotonic clock. Both are valid only while this node leads and serves requests.
   */
  #leaseMs = 0;
  #atMs = 0;
  /**
   * The cached result of `#stopsAtMs`: the earliest time at which the lease clock may have to pause (monotonic clock, in
   * ms).
   */
  #runsUntilMs = 0;
  /**
   * `#progressAtMs` is the last time at which this leader applied entries or had none to apply (monotonic clock, in ms). The
   * lease clock pauses when this time is more than an election timeout in the past.
   * `#applied` is the applied index at the last call of `tick`. The next call compares with it to see whether entries were
   * applied.
   */
  #progressAtMs = 0;
  #applied = 0;
  /** When the transfer of the leadership that is under way began (monotonic clock, in ms). */
  #transferAtMs = Number.POSITIVE_INFINITY;
  /**
   * The latest known time of the lease clock. The leader sends this time in each heartbeat, so that the next leader can
   * continue from it.
   *
   * - `#toldMs`: the highest time that this node has sent or received in a heartbeat of the term `#toldTerm`, in ms
   * - `#toldAtMs`: when this node sent or received that time, in ms on the local monotonic clock
   */
  #toldMs = 0;
  #toldAtMs = 0;
  #toldTerm: Term = 0;
  /**
   * True if the cluster's wall clock has paused, for example during an election, and so may be behind the real time. Before
   * any other command, the leader must then propose a `clock` command, which corrects that clock's offset.
   */
  #isOffsetDue = false;
  /** Wall time minus the cluster's lease clock, in ms, as set by the last `clock` command. */
  #offsetMs = 0;
  #checkedAtMs = 0;
  #correctedIndex = 0;
  /** The timestamp of the last command that this leader proposed, in ms on the lease clock. 0 if there is none. */
  #stampedMs = 0;
  /** When each voter has last replied to this node in the term of `#voterClocks` (monotonic clock, in ms). */
  readonly #heardAtMs = new Map<NodeId, number>();
  #voterClocks = new VoterClocks(0);
  /** The lease time that the last tick saw, and since when it has had this value. */
  #advanced: { readonly leaseMs: number; readonly atMs: number };

  constructor(replica: Neighbours) {
    this.#replica = replica;
    this.#advanced = { leaseMs: 0, atMs: replica.clock.monotonicMs() };
  }

  /**
   * An estimate of the current time on the lease clock, in ms. Leases expire by this clock. The server reports this estimate
   * to clients.
   */
  get leaseMs(): number {
    const nowMs = this.#replica.clock.monotonicMs();
    this.#follow(nowMs);
    if (this.#servedTerm !== 0) return Math.floor(this.#leaseMs);
    const { machine, config } = this.#replica;
    const passedMs = this.#toldMs === 0 ? 0 : Math.min(nowMs - this.#toldAtMs, config.timings.electionMaxMs);
    return Math.max(machine.clockMs, Math.floor(this.#toldMs + passedMs));
  }

  /**
   * Returns when this leader last had contact with a quorum (monotonic clock, in ms). Example with three voters: the
   * followers last replied at 5 and at 9. The leader and one follower are a quorum, so the result is 9.
   */
  quorumAtMs(nowMs = this.#replica.clock.monotonicMs()): number {
    const [{ raft }, { nodeId }] = [this.#replica, this.#replica.identity];
    return quorumIndex(raft.configuration, (id) =>
      id === nodeId ? nowMs : (this.#heardAtMs.get(id) ?? Number.NEGATIVE_INFINITY),
    );
  }

  /**
   * Whether `timeMs` is more than `byMs` ahead of the lease clock. The first comparison is only a fast path that usually
   * avoids reading the clock: `#stampedMs` is the timestamp of this leader's last command.
   */
  isAhead(timeMs: number, byMs: number): boolean {
    return timeMs > this.#stampedMs + byMs && timeMs > this.leaseMs + byMs;
  }

  /** The present wall time in milliseconds since 1970, as far as this node knows. */
  get wallMs(): number {
    return this.leaseMs + this.#replica.machine.wallOffsetMs;
  }

  /**
   * Sets `timeMs` of an outgoing Raft message.
   * - A heartbeat carries the time on the lease clock (by which leases expire), so that the next leader can continue from
   *   that time.
   * - A reply to a heartbeat or to a vote request carries this node's wall-clock time. The leader uses the median of these
   *   times.
   */
  stamp(message: RaftMessage): void {
    if (message.kind === "heartbeat") {
      const nowMs = this.#replica.clock.monotonicMs();
      message.timeMs = this.#heartbeatMs(nowMs);
      this.#clocksOf(message.term).asked(message.context, nowMs);
    } else if (message.kind === "request-vote" && !message.preVote)
      this.#clocksOf(message.term).asked(0, this.#replica.clock.monotonicMs());
    else if (message.kind === "heartbeat-reply" || message.kind === "request-vote-reply")
      message.timeMs = this.#ownWallMs;
  }

  /**
   * Records the time that a received Raft message carries:
   * - A leader's heartbeat has the time of the cluster's lease clock. This node needs it if it becomes the next leader.
   * - A voter's reply can have the voter's wall time. This node also records when the reply arrived.
   */
  heard(message: RaftMessage): void {
    const { raft, clock } = this.#replica;
    const { from, term } = message;
    if (term !== raft.term) return;
    // There is a new leader, so forget the time from the old leader's heartbeats (`#toldMs`). That time may be too high if
    // the old leader was cut off from the majority. If this node later became leader and used it, leases would expire early.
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
    const round = message.kind === "heartbeat-reply" ? message.context : 0;
    if (isVote || message.kind === "heartbeat-reply") this.#heardVoter(from, term, round, message.timeMs);
    else if (message.kind === "append-entries-reply") this.#heardVoter(from, term, round, undefined);
  }

  /**
   * Brings the cluster's clocks up to date for the next command. Call this before each proposal, and propose only if it
   * returns true.
   *
   * If the cluster's wall time needs a correction, this method proposes a `clock` command. Returns false if that proposal
   * fails, or if this node is not a leader that serves requests.
   */
  prepare(): boolean {
    this.#follow(this.#replica.clock.monotonicMs());
    if (this.#servedTerm === 0) return false;
    if (this.#isOffsetDue) this.#proposeOffset();
    return !this.#isOffsetDue;
  }

  /**
   * Whether the lease clock (by which leases expire) is running on this node. It runs only on a leader that serves requests.
   * It pauses while the leader cannot commit or apply entries, because clients cannot renew their leases then.
   */
  get isRunning(): boolean {
    const nowMs = this.#replica.clock.monotonicMs();
    this.#follow(nowMs);
    return this.#servedTerm !== 0 && nowMs <= this.#runsUntilMs;
  }

  /** For how long lease time has stood still, in ms. So every member knows since when no leader could commit. */
  get stalledMs(): number {
    return this.#replica.clock.monotonicMs() - this.#advanced.atMs;
  }

  /** Whether no leader could commit for `diskStall`, as on full disks. */
  get isStalled(): boolean {
    return this.stalledMs >= this.#replica.config.timings.diskStallMs;
  }

  /**
   * Returns the timestamp for the next command, in ms on the cluster's lease clock. Also remembers the timestamp, so that
   * `tick` can tell how long ago this leader last proposed a command. Call `prepare` first.
   */
  nextStampMs(): number {
    this.#stampedMs = Math.floor(this.#leaseMs);
    return this.#stampedMs;
  }

  /**
   * The timestamp for the next command, in ms on the lease clock (by which leases expire). Call `prepare` first, to bring
   * the value up to date.
   */
  get preparedMs(): number {
    return Math.floor(this.#leaseMs);
  }

  /**
   * The log index of the last correction of the wall time. Until that entry is applied, the state machine's wall time may be
   * far behind. Call `prepare` first.
   */
  get correctedIndex(): number {
    return this.#correctedIndex;
  }

  /** The cluster's wall time for the next command, in ms since 1970. Call `prepare` first to update it. */
  get preparedWallMs(): number {
    return this.preparedMs + this.#offsetMs;
  }

  /**
   * Called several times a second. Except for `stalledMs`, it acts only on a leader.
   *
   * Records whether the leader is still applying entries. If the leader is stuck, the lease clock pauses.
   *
   * Also proposes a `clock` command, which puts the current time into the Raft log, in these cases:
   *
   * - The leader is new, or the lease clock has resumed after a pause.
   * - No log entry has recorded the time for a long while.
   * - The cluster's wall time differs too much from the voters' clocks.
   */
  tick(): void {
    const nowMs = this.#replica.clock.monotonicMs();
    this.#follow(nowMs);
    const leaseMs = this.#servedTerm === 0 ? this.#toldMs : this.#leaseMs;
    if (leaseMs !== this.#advanced.leaseMs) this.#advanced = { leaseMs, atMs: nowMs };
    if (this.#servedTerm === 0) return;
    const { applied, last } = this.#replica.raft.getState();
    if (this.#replica.space.cannotAppend) this.#runsUntilMs = Number.NEGATIVE_INFINITY;
    else if (applied > this.#applied || applied === last.index) this.#progressAtMs = nowMs;
    this.#applied = applied;
    this.#transferAtMs = this.#replica.raft.isTransferring
      ? Math.min(this.#transferAtMs, nowMs)
      : Number.POSITIVE_INFINITY;
    // Propose no `clock` command while the lease clock is paused. The cluster's wall time is the lease clock plus an offset,
    // so it is paused too, and falls behind real time. A `clock` command would correct the offset, but the wall time would
    // fall behind again, and the code below would keep adding such commands to the log.
    if (!this.isRunning) return;
    const everyMs = this.#replica.machine.leases.size > 0 ? leasedClockEntryEveryMs : clockEntryEveryMs;
    if (this.#isOffsetDue || this.#leaseMs - this.#stampedMs >= everyMs) return this.#proposeOffset();
    if (nowMs - this.#checkedAtMs < wallCheckEveryMs) return;
    this.#checkedAtMs = nowMs;
    if (Math.abs(this.#median(nowMs) - this.#offsetMs) >= wallOffMsMax) this.#proposeOffset();
  }

  /**
   * Returns the lease time for the next heartbeat, in ms. Until a new leader serves requests, clients cannot renew their
   * leases. So the lease clock stands still until then, and this method returns the last known lease time.
   */
  #heartbeatMs(nowMs: number): number {
    const { machine, raft } = this.#replica;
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
    return Math.min(Math.max(this.#replica.clock.wallMs(), 1), commandTimeMsMax);
  }

  /**
   * Updates the cluster's lease clock. `nowMs` is the current monotonic time. Only a leader that serves requests advances
   * the lease clock. A new leader continues from the last lease time that it knows.
   */
  #follow(nowMs: number): void {
    const { raft, driver } = this.#replica;
    if (!driver.isReady) this.#servedTerm = 0;
    else if (this.#servedTerm === raft.term) this.#advance(nowMs);
    else this.#serve(nowMs);
  }

  #serve(nowMs: number): void {
    const { raft, machine } = this.#replica;
    this.#servedTerm = raft.term;
    this.#stampedMs = 0;
    this.#leaseMs = Math.max(1, machine.clockMs, this.#toldMs);
    this.#atMs = nowMs;
    this.#runsUntilMs = nowMs;
    this.#progressAtMs = nowMs;
    this.#transferAtMs = Number.POSITIVE_INFINITY;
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
   * Returns when the lease clock must pause, in monotonic ms. That is one election timeout after the earliest of these:
   * - the leader's last contact with a quorum
   * - the start of a transfer of the leadership
   * - the last time that the leader applied an entry, or had none to apply. Slow disks get more time for this.
   */
  #stopsAtMs(nowMs: number): number {
    const { config, writeMs, space } = this.#replica;
    const electionMs = config.timings.electionMaxMs;
    if (space.cannotAppend) return Number.NEGATIVE_INFINITY;
    const applyMs = Math.max(electionMs, applyWrites * writeMs());
    return Math.min(
      this.quorumAtMs(nowMs) + electionMs,
      this.#transferAtMs + electionMs,
      this.#progressAtMs + applyMs,
    );
  }

  #heardVoter(id: NodeId, term: Term, round: number, wallMs: number | undefined): void {
    const nowMs = this.#replica.clock.monotonicMs();
    // Update the lease clock before recording this reply. The clock must not count a period in which the leader had no
    // quorum. `#follow` finds such a period from the time of each voter's last reply, and recording this reply overwrites
    // one of those times.
    this.#follow(nowMs);
    const clocks = this.#clocksOf(term);
    this.#heardAtMs.set(id, nowMs);
    if (wallMs !== undefined) clocks.answered(id, round, wallMs, nowMs, this.#ownWallMs);
  }

  /** Forgets the voters of an earlier term. */
  #clocksOf(term: Term): VoterClocks {
    if (term > this.#voterClocks.term) {
      this.#heardAtMs.clear();
      this.#voterClocks = new VoterClocks(term);
    }
    return this.#voterClocks;
  }

  /** Estimates a voter's wall clock. Returns undefined if the voter has reported no value in this term. */
  #wallOf(id: NodeId, nowMs: number): number | undefined {
    if (id === this.#replica.identity.nodeId) return this.#ownWallMs;
    return this.#voterClocks.term === this.#servedTerm ? this.#voterClocks.wallMsOf(id, nowMs) : undefined;
  }

  /**
   * Returns the median, over all voters, of the voter's wall clock minus the cluster's lease clock, in ms. Until a quorum
   * has reported its wall clocks, returns the current offset, `#offsetMs`.
   */
  #median(nowMs: number): number {
    const { configuration } = this.#replica.raft;
    if (!isQuorum(configuration, (id) => this.#wallOf(id, nowMs) !== undefined)) return this.#offsetMs;
    const leaseMs = Math.floor(this.#leaseMs);
    return medianOffset(configuration, this.#offsetMs, (id) => {
      const wallMs = this.#wallOf(id, nowMs);
      return wallMs === undefined ? undefined : wallMs - leaseMs;
    });
  }

  /** Appends a `clock` command if possible. It changes no data, so it can test whether the voters' disks work. */
  probe(): void {
    if (this.isRunning && this.prepare()) this.#proposeOffset();
  }

  #proposeOffset(): void {
    const { raft, clock, driver } = this.#replica;
    const nowMs = clock.monotonicMs();
    if (!isQuorum(raft.configuration, (id) => this.#wallOf(id, nowMs) !== undefined)) return;
    const offsetMs = this.#median(nowMs);
    const timeMs = Math.floor(this.#leaseMs);
    const writer = new ByteWriter(24);
    const head = { timeMs, session: undefined, ...nobody };
    encodeCommand(writer, { type: "clock", ...head, wallMs: timeMs + offsetMs });
    // The command may use the reserve of the proposal limit, because renewals wait while a clock correction is due.
    const started = driver.propose(writer.take(), true);
    if (!started.ok) return;
    if (this.#isOffsetDue || offsetMs - this.#offsetMs >= wallOffMsMax) this.#correctedIndex = started.index;
    this.#isOffsetDue = false;
    this.#offsetMs = offsetMs;
    this.#stampedMs = timeMs;
    this.#checkedAtMs = nowMs;
  }
}
