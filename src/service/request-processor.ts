import type { Limits } from "../config/config.ts";
import type { Clock } from "../env/clock.ts";
import { decodeCommand, type LogCommand, levelOf, transactionCommand } from "../kv/command.ts";
import { nobody, type SessionStamp, writeHead } from "../kv/command-head.ts";
import type { RenewCommand } from "../kv/commands/renew.ts";
import type { TransactionCommand } from "../kv/commands/transaction.ts";
import { overdueLevel, wideLevel } from "../kv/feature-level.ts";
import type { Result } from "../kv/result.ts";
import type { Status } from "../kv/result-status.ts";
import type { SessionVerdict } from "../kv/session-table.ts";
import { haltOf, needsPrimary, roleRefusalOf } from "../kv/standby/refusal.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import { isReadOnly } from "../kv/transaction/transaction.ts";
import { resultForRetry } from "../kv/users/apply-check.ts";
import { clusterLogin, type Login } from "../kv/users/login.ts";
import type { Dialect } from "../lib/advice.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, ownedBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { roundedAge } from "../lib/text.ts";
import type { EntryId } from "../raft/types.ts";
import type { ClusterTime } from "../replica/cluster-time.ts";
import type { Driver } from "../replica/driver.ts";
import type { Expiry } from "../replica/expiry.ts";
import type { FeatureLevelRaiser } from "../replica/feature-level-raiser.ts";
import type { Freshness } from "../replica/freshness.ts";
import type { RevisionsInUse } from "../replica/history/revisions-in-use.ts";
import type { Quota } from "../replica/quota.ts";
import { bornAheadMsMax } from "../replica/replica-limits.ts";
import type { ClusterSpace } from "../replica/space/cluster-space.ts";
import type { DiskSpace } from "../replica/space/disk-space.ts";
import type { AuditLog } from "./access/audit-log.ts";
import { Authorizer } from "./access/authorizer.ts";
import { type AfterBarrier, ReadBarrier } from "./access/read-barrier.ts";
import { type Caller, ownSource, type Proposer, type Read, type Source } from "./caller.ts";
import { type KeyCommand, keyProblemOf, type Problem, sizeProblemOf } from "./command-limits.ts";
import type { Forwarding } from "./forwarding.ts";
import { LargeWrites } from "./large-writes.ts";
import { LeaseAdmission, type LeaseAdmissionOptions } from "./lease-admission.ts";
import { deletedRangesOf, longestNameOf, nameBytesOf, workOf } from "./needs-space.ts";
import { ReadQueue } from "./read-queue.ts";
import { RenewalBatch } from "./renewal-batch.ts";
import { RenewalForecast } from "./renewal-forecast.ts";
import { openRequestsMax, openRequestsMaxWhenBehind, unansweredReadsMax } from "./service-limits.ts";
import { TransactionRequest } from "./transaction-request.ts";
import { type Waiter, Waiters } from "./waiters.ts";
import { stranded, Watches } from "./watch/watches.ts";

/** A standby that lags more refuses linearizable reads at once, and their callers try again. */
const standbyLagMsMax = 3_000;

export interface RequestProcessorOptions {
  readonly clock: Clock;
  readonly dialect?: Dialect | undefined;
  readonly machine: StateMachine;
  readonly driver: Pick<
    Driver,
    | "isReady"
    | "commitIndex"
    | "applied"
    | "readIndex"
    | "propose"
    | "schedule"
    | "isRetired"
    | "isUnderPressure"
  >;
  readonly time: Pick<
    ClusterTime,
    "prepare" | "isAhead" | "nextStampMs" | "leaseMs" | "wallMs" | "correctedIndex"
  >;
  readonly expiry: Pick<Expiry, "proposeIfDue" | "commandProposed">;
  readonly level: Pick<FeatureLevelRaiser, "refusalOf">;
  readonly freshness: Pick<Freshness, "ageMs">;
  /** See `Freshness.isStranded`. */
  readonly isStranded: () => boolean;
  readonly revisionsInUse: Pick<RevisionsInUse, "note">;
  readonly memberMemory: LeaseAdmissionOptions["memberMemory"];
  readonly forwarder: Forwarding;
  /** See `Standby.reach`. */
  readonly reachSource: () => Promise<string | undefined>;
  /** See `Standby.writeRefusal`. */
  readonly writeRefusal: () => Problem | undefined;
  readonly audit?: AuditLog | undefined;
  /**
   * Whether this node is a new server that is still applying the log entries from before it joined. Its users and roles are
   * then outdated. See `Authorizer.isJoining`.
   */
  readonly isJoining: () => boolean;
  readonly quota: Pick<Quota, "isExceeded" | "problem">;
  readonly space: Pick<DiskSpace, "admit" | "limitsDeletions" | "cannotAppend">;
  readonly clusterSpace: Pick<ClusterSpace, "refusalOf">;
  /** The limits on requests. Their values may change while the server runs. */
  readonly limits: Pick<Limits, "keyBytes" | "valueBytes" | "requestsInFlight">;
}

/** A batch of reads that wait until this node has applied `index`. */
interface Behind {
  readonly index: number;
  reads: readonly Read[];
  readonly sinceMs: number;
}

/**
 * Answers the requests of clients that read, write or watch keys. Does not depend on the network protocol.
 *
 * - The leader proposes commands. It answers reads after a quorum has confirmed that it still leads.
 * - A follower refuses commands and reads with ErrWrongLeader, unless the request has the option `mayForward`.
 * - With `mayForward`, a follower forwards a command to the leader, but answers a read itself. It first asks the leader for
 *   a read index, and applies the log up to that index.
 * - A transaction that cannot write is a read.
 * - Two kinds of reads need no leader: a stale read, and a read at a revision that this member has already reached.
 *
 * All reads of one turn of the event loop share one ReadIndex round. The service spends only a few ms of each turn on
 * answering reads.
 */
export class RequestProcessor {
  readonly watches: Watches;
  readonly authorizer: Authorizer;
  readonly #options: RequestProcessorOptions;
  readonly #waiters = new Waiters<Proposer>();
  /**
   * Reads that wait until a quorum has confirmed that this node leads. The reads of one turn of the event loop form a batch.
   * The key is the number of the batch.
   */
  readonly #unconfirmed = new Map<
    number,
    Pick<Behind, "reads" | "index"> & { readonly hasSource: boolean }
  >();
  /** Reads whose ReadIndex round has not started yet. `turnBegins` starts one round for all of them. */
  #newReads: Read[] = [];
  /** Reads that wait until this node has applied more of the log, sorted by the index that they wait for. */
  #behind: Behind[] = [];
  readonly #ready: ReadQueue;
  readonly #forecast: RenewalForecast;
  readonly #large: LargeWrites;
  readonly #leases: LeaseAdmission;
  /** The applied index at which the overdue reads were tried last. */
  #triedIndex = 0;
  /**
   * The number of commands in flight that delete expired keys for waiting reads. The reads are retried when it falls to 0.
   */
  #touches = 0;
  #batchNumber = 0;
  /** While this follower awaits a read index, new reads are held until this time, to share the next request. Otherwise 0. */
  #askedUntilMs = 0;
  /** The number of reads that wait for their ReadIndex round, or for this node to apply the resulting index. */
  #waitingReads = 0;
  /** The renewals of leases that have arrived in this turn of the event loop, and are not proposed yet. */
  #renewals: RenewalBatch | undefined;
  /** The number of lease renewal requests that are not answered yet. */
  #waitingRenewals = 0;
  /** The last entry of this leader that makes the cluster a primary. */
  #promotionIndex = 0;
  #barrier: ReadBarrier | undefined;

  constructor(options: RequestProcessorOptions) {
    this.#options = options;
    const authorizer = new Authorizer(options.machine.users, options.audit, options.isJoining);
    this.authorizer = authorizer;
    this.#forecast = new RenewalForecast(options.machine);
    this.#large = new LargeWrites(options.clock, options.driver);
    this.#leases = new LeaseAdmission(options);
    this.#ready = new ReadQueue({ ...options, authorizer });
    this.watches = new Watches({ ...options, authorizer, afterBarrier: (run) => this.afterBarrier(run) });
  }

  /**
   * Proposes a client's command, and answers when it is applied. A node that does not lead forwards the command if
   * `caller.mayForward` is set, and otherwise refuses it.
   *
   * `bytes` is the encoded command, a view into the receive buffer `chunk`. If `chunk` is much larger, the command is
   * copied, so that the log entry does not keep the whole buffer in memory.
   */
  propose(caller: Caller, command: LogCommand, bytes: Bytes, chunk: Bytes): void {
    if (!isForClients(command))
      return caller.refused("NoKeyValue", `Clients cannot propose a ${command.type} command`);
    if (command.type === "transaction" && this.#isRead(command, bytes))
      return this.read(new TransactionRequest(caller, command, bytes, chunk));
    if (command.type !== "renew" && this.#large.mustPace(caller.source, bytes.length))
      this.#pace(caller, command, bytes, chunk);
    else this.#write(caller, command, bytes, chunk);
  }

  #pace(caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    // A decoded command points into its bytes, so decode it again if the bytes had to be copied.
    const owned = ownedBytes(bytes, chunk);
    const kept = owned === bytes ? command : (decodeCommand(owned) as KeyCommand);
    this.#large.add(caller, owned.length, (paced) => this.#write(paced, kept, owned, owned));
  }

  #write(caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    const { driver, clock, forwarder } = this.#options;
    if (!driver.isReady) {
      const early = this.authorizer.earlyRefusalOf(caller, command);
      if (early !== undefined) return caller.refused(early.status, early.text);
      if (caller.mayForward && !this.#hasRoomFor(command)) return caller.refused("ErrBusy", busyText);
      return forwarder.propose(caller, bytes, chunk);
    }
    const deadlineMs = clock.monotonicMs() + caller.remainingMs;
    const { session } = command;
    const { login } = caller;
    if (this.authorizer.isEnabled && !this.authorizer.rightsOf(login).is("user"))
      return this.#turnAway(caller, command);
    // Check for a duplicate first: a retry of an applied command must get its original result, even if a limit would refuse
    // the command now.
    if (session !== undefined && this.#isDecided(caller, command, session)) return;
    if (!this.#hasRoomFor(command)) return caller.refused("ErrBusy", busyText);
    if (session !== undefined && this.#waiters.join(session, caller, deadlineMs, login?.principal)) return;
    const problem =
      this.authorizer.refusalOf(caller, command) ??
      this.#roleProblemOf(command, login) ??
      this.#problemOf(command, bytes.length) ??
      this.#leases.problemOf(command) ??
      this.#spaceProblemOf(command, bytes.length);
    if (problem !== undefined) return caller.refused(problem.status, problem.text);
    if (command.type === "renew") return this.#renew(caller, command);
    // A revocation must not overtake the renewals that have arrived before it.
    if (command.type === "transaction" && command.transaction.ifTrue[0]?.type === "revoke")
      this.#startRenewals();
    const index = this.#start(caller, ownedBytes(bytes, chunk), session, deadlineMs, login);
    if (index === undefined) return;
    this.#forecast.commandProposed(index, command);
    this.#leases.proposed(index, command);
    if (command.type === "role" && command.record.role === "primary") this.#promotionIndex = index;
  }

  #roleProblemOf(command: LogCommand, login: Login | undefined): Problem | undefined {
    const { machine, driver, writeRefusal } = this.#options;
    if (!needsPrimary(command, login?.principal)) return undefined;
    // Lease renewals are exempt from `writeRefusal`, because a delayed renewal could lose its lease.
    if (machine.role.role === "primary") return command.type === "renew" ? undefined : writeRefusal();
    // A follower may have applied the promotion before this leader, and sends writes from then on.
    return driver.applied.index < this.#promotionIndex ? roleChanged : roleRefusalOf(machine.role);
  }

  /**
   * Whether a transaction can be answered as a read, without a log entry. One with a session number must be logged, or the
   * session would have a gap. One that exceeds a limit takes the write path, where the leader refuses it.
   */
  #isRead(command: TransactionCommand, bytes: Bytes): boolean {
    return (
      command.session === undefined &&
      isReadOnly(command.transaction) &&
      this.#problemOf(command, bytes.length) === undefined
    );
  }

  /**
   * Refuses a command whose sender has no valid login.
   *
   * Exception: a retry of an applied command gets the original result, if that result contains no data. For example, an
   * anonymous client enables authentication, and the reply is lost. Its retry has no login, but must still report success.
   */
  #turnAway(caller: Caller, command: LogCommand): void {
    const earlier = command.session && this.#verdictOn(caller, command.session);
    if (earlier instanceof KvraftError) return caller.refused("ErrBusy", earlier.message);
    if (earlier?.kind === "duplicate" && earlier.result.payload.length === 0)
      return caller.done(earlier.result);
    const { status, text } = this.authorizer.refusalOf(caller, command)!;
    caller.refused(status, text);
  }

  /** Calls `run(true)` once this node has caught up with the leader, or `run(false)` if that fails. See `ReadBarrier`. */
  afterBarrier(run: AfterBarrier): void {
    this.#barrier ??= new ReadBarrier();
    this.#barrier.waiting.push(run);
    this.#options.driver.schedule();
  }

  #renew(caller: Caller, { session, renewals }: RenewCommand): void {
    if (session !== undefined || renewals.length !== 1)
      return caller.refused("NoKeyValue", "Cannot renew the leases: wanted one list of ids, and no session");
    const renewal = renewals[0]!;
    if (this.#renewals?.hasRoomFor(renewal.ids) === false) this.#startRenewals();
    this.#renewals ??= new RenewalBatch(this.#renewalsAnswered);
    this.#renewals.add(caller, renewal);
    this.#waitingRenewals++;
    this.#options.driver.schedule();
  }

  readonly #renewalsAnswered = (): void => {
    this.#waitingRenewals--;
    assert(this.#waitingRenewals >= 0, "a renewal is answered once");
  };

  #startRenewals(): void {
    const batch = this.#renewals;
    if (batch === undefined) return;
    this.#renewals = undefined;
    const { clock, time } = this.#options;
    const deadlineMs = clock.monotonicMs() + batch.remainingMs;
    const index = this.#start(batch, batch.command(), undefined, deadlineMs, clusterLogin, true);
    if (index !== undefined) this.#forecast.renewalsProposed(index, batch, time.nextStampMs());
  }

  /**
   * Writes the current lease time and the sender's identity into the header of the encoded command `owned`, and proposes the
   * command. If keys or leases have expired, first proposes a command that deletes them. Returns the index of the entry,
   * or undefined after a refusal.
   */
  #start(
    caller: Proposer,
    owned: Bytes,
    session: SessionStamp | undefined,
    deadlineMs: number,
    login: Login | undefined,
    mayUseReserve = false,
  ): number | undefined {
    const { driver, expiry } = this.#options;
    if (!this.#options.time.prepare()) return void caller.refused("ErrBusy", busyText);
    expiry.proposeIfDue();
    writeHead(owned, this.#options.time.nextStampMs(), this.authorizer.authorOf(login));
    const started = driver.propose(owned, mayUseReserve);
    assert(
      !started.ok || driver.applied.index < started.index,
      "a request waits before its entry is applied",
    );
    if (started.ok) {
      expiry.commandProposed();
      this.#waiters.add(started.index, started.term, session, caller, deadlineMs, login?.principal);
    } else if (started.reason === "busy") caller.refused("ErrBusy", leaderBusyText);
    else caller.refused("ErrWrongLeader", "This node does not lead any more");
    return started.ok ? started.index : undefined;
  }

  /** Queues a read, which is answered once this node's state is recent enough. May instead refuse the read at once. */
  read(read: Read): void {
    const { driver, limits, clock } = this.#options;
    if (read.type !== "key" && read.type !== "index")
      read.deadlineMs = clock.monotonicMs() + read.remainingMs;
    const problem =
      this.authorizer.earlyRefusalOf(read, read) ??
      (read.type === "key" ? keyProblemOf(read.key, limits) : undefined);
    if (problem !== undefined) return read.refused(problem.status, problem.text);
    this.#large.noteSmall(read.source);
    const isReady = this.#hasStateFor(read);
    if (!isReady && !driver.isReady && !this.#mayForward(read))
      return read.refused("ErrWrongLeader", "This node does not lead");
    if (this.#isFull) return read.refused("ErrBusy", busyText);
    read.memory = read.source.memory.reserve(read.waitingBytes);
    if (isReady) this.#ready.add([read]);
    else {
      this.#waitingReads++;
      this.#newReads.push(read);
    }
    driver.schedule();
  }

  /**
   * Called when the log entry `id` is applied. Answers the requests that were proposed at that log index. A request that was
   * proposed in the entry's term gets `result`. A request from another term gets "outcome unknown", because another leader
   * has overwritten its entry.
   */
  applied(id: EntryId, result: Result): void {
    const chain = this.#waiters.take(id.index);
    for (let waiter: Waiter<Proposer> | undefined = chain; waiter !== undefined; waiter = waiter.next) {
      if (waiter.reply === undefined) continue;
      if (waiter.term !== id.term)
        waiter.reply.unknown("An entry of another leader has replaced the command in the log");
      else if (result.status !== "ErrFenced" && result.status !== "ErrStandby") waiter.reply.done(result);
      else waiter.reply.refused(result.status, roleRefusalOf(this.#options.machine.role).text);
    }
  }

  /**
   * The backpressure limit: this node stops reading from a connection that has this many unanswered requests. The limit is
   * lower while the node has a backlog of reads.
   */
  get openRequestsMax(): number {
    return this.#ready.count > unansweredReadsMax ? openRequestsMaxWhenBehind : openRequestsMax;
  }

  /** The number of reads that could be answered now, and wait only because this turn of the event loop has no time left. */
  get unansweredCount(): number {
    return this.#ready.count;
  }

  /**
   * Called at the start of each turn of the event loop. Proposes the pending lease renewals as one command, and answers
   * reads left over from earlier turns. Then starts one ReadIndex round for all new reads.
   */
  turnBegins(): void {
    const barrier = this.#barrier;
    this.#barrier = undefined;
    if (barrier !== undefined) this.read(barrier);
    this.#startRenewals();
    this.#large.turnBegins();
    this.#endOverdue();
    this.#ready.turnBegins();
    if (this.#ready.count > 0) this.#answerReads();
    if (this.#newReads.length === 0) return;
    const { driver, clock } = this.#options;
    if (this.#askedUntilMs > 0 && !driver.isReady && clock.monotonicMs() < this.#askedUntilMs) return;
    const reads = this.#newReads;
    this.#newReads = [];
    const { role } = this.#options.machine.role;
    if (role === "primary") return this.#confirm(reads, false);
    const [own, others] = [reads.filter(this.#skipsSource), reads.filter((read) => !this.#skipsSource(read))];
    if (own.length > 0) this.#confirm(own, false);
    if (others.length === 0) return;
    if (role === "following" && driver.isReady) this.#reachSource(others);
    else this.#confirm(others, false);
  }

  /**
   * Gets a read index for `reads`. `hasSource` says that this standby has all writes that its primary had when they arrived.
   */
  #confirm(reads: readonly Read[], hasSource: boolean): void {
    const { driver, space } = this.#options;
    if (!driver.isReady) return this.#askLeader(reads);
    const [batch, index] = [++this.#batchNumber, this.#giveTime(reads)];
    if (index !== undefined && driver.readIndex(batch))
      this.#unconfirmed.set(batch, { reads, index, hasSource });
    else if (space.cannotAppend)
      for (const read of this.#countAsReady(reads))
        this.#refuseRead(read, freeingSpace.text, freeingSpace.status);
    else this.#askLeader(reads);
  }

  /**
   * On a standby, catches up with the primary, and then gets a read index for `reads`. The read index comes second, because
   * it reveals a promotion that this leader has missed.
   */
  #reachSource(reads: readonly Read[]): void {
    const { machine, driver, reachSource } = this.#options;
    const { trouble } = machine.role;
    const halt = haltOf(machine.role);
    if (halt !== undefined) {
      const text = `Only stale reads are possible. ${halt}`;
      for (const read of this.#countAsReady(reads)) this.#refuseRead(read, text, "ErrStandby");
      return;
    }
    // Refuse the reads at once if the standby lags too far. Otherwise the client would time out, and never learn the cause.
    const { ageMs } = this.#options.freshness;
    const behind =
      ageMs !== "unknown" &&
      ageMs > standbyLagMsMax &&
      (trouble?.text ??
        `This standby is ${roundedAge(ageMs)} behind its source ${machine.role.other!.address}`);
    void (behind ? Promise.resolve(behind) : reachSource()).then((problem) => {
      driver.schedule();
      if (problem === undefined || machine.role.role === "primary")
        return this.#confirm(reads, problem === undefined);
      for (const read of this.#countAsReady(reads))
        this.#refuseRead(read, `${problem}; use a stale read (--stale) for the local copy`, "ErrBusy");
    });
  }

  /** A fenced cluster still answers for its past revisions, so that its last writes can be exported. */
  readonly #skipsSource = (read: Read): boolean => {
    if (read.source === ownSource || read.skipsSource === true) return true;
    const { role, revision } = this.#options.machine;
    return (
      role.role === "fenced" &&
      read.type === "page" &&
      read.range.revision > 0 &&
      read.range.revision <= revision
    );
  };

  /** Returns the reads that the role lets this cluster answer, and refuses the others. */
  #admitted(reads: readonly Read[], hasSource: boolean): readonly Read[] {
    const { role } = this.#options.machine;
    if (role.role === "primary" || (role.role === "following" && hasSource)) return reads;
    const { status, text } = role.role === "fenced" ? roleRefusalOf(role) : roleChanged;
    for (const read of this.#countAsReady(reads.filter((read) => !this.#skipsSource(read))))
      this.#refuseRead(read, text, status);
    return reads.filter(this.#skipsSource);
  }

  /**
   * Gives the leader's lease time to the reads of a batch, if anything in the state can expire. Returns the log index from
   * which on the state knows the wall time of that lease time, or undefined if the leader cannot correct its clock now.
   */
  #giveTime(reads: readonly Read[]): number | undefined {
    const { machine, time, driver } = this.#options;
    assert(driver.isReady, "only a leader that has applied its first entry gives a read its time");
    const hasTtls = machine.firstExpiryMs !== Number.POSITIVE_INFINITY;
    if (machine.featureLevel < overdueLevel || (!hasTtls && machine.leases.size === 0)) return 0;
    if (hasTtls && !time.prepare()) return undefined;
    const { leaseMs } = time;
    for (const read of reads) read.leaseMs = leaseMs;
    return hasTtls ? time.correctedIndex : 0;
  }

  #endOverdue(): void {
    if (!this.#ready.hasOverdue || this.#touches > 0 || !this.#options.driver.isReady) return;
    const ended = (): void => void this.#touches--;
    const proposer = { done: ended, refused: ended, unknown: ended };
    for (
      let touch = this.#ready.overdueKeys.takeTransaction();
      touch !== undefined;
      touch = this.#ready.overdueKeys.takeTransaction()
    ) {
      this.#touches++;
      this.#start(proposer, transactionCommand(touch), undefined, Number.POSITIVE_INFINITY, clusterLogin);
    }
  }

  /**
   * Called at the end of each event loop turn. Sends watch events, and answers the reads whose read index is now applied.
   */
  turnEnds(): void {
    this.watches.turnEnds();
    const { driver } = this.#options;
    const { applied } = driver;
    if (!this.#forecast.isIdle && driver.isReady) this.#forecast.advance(applied.index, driver.commitIndex);
    if (
      this.#ready.hasOverdue &&
      this.#touches === 0 &&
      applied.index !== this.#triedIndex &&
      this.#options.machine.areLeasesWhole
    ) {
      this.#triedIndex = applied.index;
      this.#ready.retryOverdue();
      this.#answerReads();
    }
    if (this.#behind.length === 0 || this.#behind[0]!.index > applied.index) return;
    while (this.#behind.length > 0 && this.#behind[0]!.index <= applied.index)
      this.#ready.add(this.#countAsReady(this.#behind.shift()!.reads));
    this.#answerReads();
  }

  /**
   * Answers a batch of reads. Called when a quorum has confirmed that this node leads, and this node has applied all entries
   * that the reads must see.
   */
  readable(batch: number): void {
    const confirmed = this.#unconfirmed.get(batch);
    if (confirmed === undefined) return;
    this.#unconfirmed.delete(batch);
    const [{ index }, reads] = [confirmed, this.#admitted(confirmed.reads, confirmed.hasSource)];
    if (index > this.#options.driver.applied.index) return this.#awaitIndex(reads, index);
    this.#ready.add(this.#countAsReady(reads));
    this.#answerReads();
  }

  /** Resumes the reads and watches of a connection that was paused by backpressure. Called when its send buffer drains. */
  hasRoomAgain(source: Source): void {
    this.#ready.hasRoomAgain(source);
    this.watches.hasRoomAgain(source);
    if (this.#ready.count > 0) this.#options.driver.schedule();
  }

  /** Drops the reads and the watches of a closed connection. */
  left(source: Source): void {
    this.#ready.left(source);
    this.watches.left(source);
  }

  /**
   * Called when this node loses the leadership or stops. A proposed command may still commit, so its client gets the answer
   * "outcome unknown". Pending reads are refused, except for two kinds that a follower can also answer:
   *
   * - reads that wait for a read index from another node
   * - reads that have their read index, and wait until this node has applied it (`#behind`)
   */
  lostLeadership(): void {
    for (const caller of this.#large.takeAll()) caller.refused("ErrWrongLeader", "This node does not lead");
    this.#renewals?.refused("ErrWrongLeader", "This node does not lead any more");
    this.#renewals = undefined;
    this.#forecast.lostLeadership();
    this.#leases.lostLeadership();
    this.#promotionIndex = 0;
    for (const chain of this.#waiters.takeAll())
      for (let waiter: Waiter<Proposer> | undefined = chain; waiter !== undefined; waiter = waiter.next)
        waiter.reply?.unknown("This node lost the leadership before the outcome was known");
    const unconfirmed = Array.from(this.#unconfirmed.values(), ({ reads }) => reads);
    const waiting = [...unconfirmed, this.#newReads].map((reads) => this.#countAsReady(reads));
    this.#unconfirmed.clear();
    this.#newReads = [];
    for (const reads of [this.#ready.takeAll(), ...waiting]) for (const read of reads) this.#refuseRead(read);
  }

  stop(): void {
    this.watches.stop();
    this.lostLeadership();
  }

  /**
   * Handles timeouts; called periodically. If a command is past its deadline, replies that the outcome is unknown. If a read
   * has waited more than `behindMsMax` for this node to catch up, forwards it to the leader.
   */
  tick(): void {
    this.watches.tick();
    const nowMs = this.#options.clock.monotonicMs();
    this.#large.tick(nowMs);
    for (const caller of this.#waiters.takeExpired(nowMs))
      caller.unknown("The command was proposed, and its outcome was not known in time");
    for (const behind of this.#behind) if (nowMs - behind.sinceMs > behindMsMax) this.#passOn(behind, nowMs);
    if (this.#behind.length > 0) this.#behind = this.#behind.filter(({ reads }) => reads.length > 0);
    if (!this.#ready.hasOverdue) return;
    // Retry the reads that wait for expired keys to be deleted: the keys may have been deleted while such a read was
    // running.
    this.#triedIndex = 0;
    const { isReady } = this.#options.driver;
    for (const read of this.#ready.takeOverdue((read) => (isReady ? read.remainingMs : behindMsMax))) {
      read.memory?.release();
      if (isReady)
        read.refused("ErrBusy", "Many keys have expired, and are being deleted; try again in a moment");
      else this.#options.forwarder.read(read);
    }
  }

  /**
   * Forwards to the leader the reads that have waited too long for this member to catch up. Retrying them here would never
   * succeed on a member that is always a little behind.
   */
  #passOn(behind: Behind, nowMs: number): void {
    const { isStranded, forwarder } = this.#options;
    const stays = (read: Read): boolean =>
      read.isLocal === true && !isStranded() && nowMs - behind.sinceMs < read.remainingMs;
    const late = behind.reads.filter((read) => !stays(read));
    behind.reads = behind.reads.filter(stays);
    for (const read of this.#countAsReady(late)) {
      read.memory?.release();
      // No server repeats a read with this status, and clients go on at another member.
      if (read.isLocal === true && isStranded()) read.refused("ErrLevelDB", stranded.text);
      else forwarder.read(read);
    }
  }

  /**
   * Replies to `caller` at once if the command was already applied, or if its session has ended or is invalid. Returns true
   * after such a reply; the command must then not be proposed.
   */
  #isDecided(caller: Caller, command: LogCommand, session: SessionStamp): boolean {
    // Reject a session whose creation time (`bornMs`) is in the future. Only the leader checks this. A follower's copy of
    // the cluster's clock may be behind, so a follower could reject a valid session.
    if (this.#options.time.isAhead(session.bornMs, bornAheadMsMax)) {
      const text = `The session ${session.name} is born in the future; open another one`;
      caller.refused("ErrSessionEnded", text);
      return true;
    }
    const verdict = this.#verdictOn(caller, session);
    if (verdict instanceof KvraftError) caller.refused("ErrBusy", verdict.message);
    else if (verdict.kind === "duplicate")
      caller.done(
        resultForRetry(
          verdict.result,
          command,
          this.authorizer.rightsOf(caller.login),
          this.#options.machine.featureLevel,
        ),
      );
    else if (verdict.kind === "refuse" && verdict.status === "ErrSessionEnded")
      caller.refused("ErrSessionEnded", `The session ${session.name} has ended; open another one`);
    else return false;
    return true;
  }

  /**
   * The result for a retry may be in a file, whose error is returned. The command was applied then, so the client must try
   * again instead of failing. A leader with a corrupt file hands over its leadership meanwhile.
   */
  #verdictOn({ login }: Caller, session: SessionStamp): SessionVerdict | KvraftError {
    try {
      return this.#options.machine.admit(session, login?.principal ?? nobody.principal);
    } catch (error) {
      if (error instanceof KvraftError) return error;
      throw error;
    }
  }

  /**
   * Returns why the command must be refused: it is too large, or needs more space or a higher feature level than the
   * cluster has. Returns undefined if it may be proposed.
   */
  #problemOf(command: KeyCommand, bytes: number): Problem | undefined {
    const { machine, level, limits, quota } = this.#options;
    const wanted = levelOf(command);
    if (wanted > machine.featureLevel) {
      const problem = level.refusalOf(wanted);
      // For a transaction that needs `wideLevel`, answer ErrLevel at once. The client then falls back to an older form,
      // instead of waiting for an absent member.
      return command.type === "transaction" && wanted === wideLevel
        ? { ...problem, status: "ErrLevel" }
        : problem;
    }
    if (quota.isExceeded && workOf(command, this.#options.time.wallMs) === "data")
      return { status: "ErrQuota", text: quota.problem };
    return sizeProblemOf(command, bytes, limits);
  }

  /** Takes the disk space for a command that is about to be proposed, or returns why there is none. */
  #spaceProblemOf(command: KeyCommand, bytes: number): Problem | undefined {
    const { space, time, clusterSpace } = this.#options;
    const work = workOf(command, time.wallMs);
    const ranges = space.limitsDeletions ? deletedRangesOf(command) : undefined;
    const verdict = space.admit(work, bytes, nameBytesOf(command), longestNameOf(command), ranges);
    if (verdict === "now") return undefined;
    const text = clusterSpace.refusalOf(work, verdict);
    return text === undefined ? freeingSpace : { status: "ErrQuota", text };
  }

  /**
   * Whether this node may answer `read` from its own state at once, without a ReadIndex round. This is possible only for a
   * stale read of the current state, or for a read at a given revision that this node has already applied.
   */
  #hasStateFor(read: Read): boolean {
    // The answer to a query names the present revision, also if its rows are those of an old one.
    if (read.type === "query" && !read.isStale) return false;
    // With authentication enabled, only a stale read may skip ReadIndex. Other reads need up-to-date permissions: the user
    // may have just lost one, and this node may not have applied that change yet.
    if (this.authorizer.isEnabled && !read.isStale) return false;
    const revision = read.type === "page" || read.type === "query" ? read.range.revision : 0;
    const hasState = revision === 0 ? read.isStale : revision <= this.#options.machine.revision;
    return hasState && !this.authorizer.isJoining;
  }

  #mayForward(read: Read): boolean {
    return read.mayForward && this.#options.forwarder.knowsLeader;
  }

  /**
   * Asks the leader for one read index for these reads. This node answers them after it has applied the log up to that
   * index. A read is refused instead if its request does not allow forwarding, or if no leader is known.
   */
  #askLeader(reads: readonly Read[]): void {
    const asked: Read[] = [];
    for (const read of reads) {
      if (this.#mayForward(read)) asked.push(read);
      else {
        this.#waitingReads--;
        this.#refuseRead(read);
      }
    }
    if (asked.length === 0) return;
    const { clock, forwarder, driver } = this.#options;
    this.#askedUntilMs = clock.monotonicMs() + askedMsMax;
    const isOwn = this.#options.machine.role.role !== "primary" && asked.every(this.#skipsSource);
    forwarder.readIndex((index, text, leaseMs = 0, status) => {
      this.#askedUntilMs = 0;
      if (this.#newReads.length > 0) driver.schedule();
      if (index !== undefined) return this.#confirmed(asked, index, leaseMs);
      const isFinal = status === "ErrFenced" || status === "ErrStandby";
      for (const read of this.#countAsReady(asked))
        this.#refuseRead(read, text, isFinal && !this.#skipsSource(read) ? status : undefined);
    }, isOwn);
  }

  #confirmed(reads: readonly Read[], index: number, leaseMs: number): void {
    for (const read of reads) read.leaseMs = leaseMs;
    this.#awaitIndex(reads, index);
  }

  #awaitIndex(reads: readonly Read[], index: number): void {
    const at = this.#behind.findLastIndex((behind) => behind.index <= index) + 1;
    this.#behind.splice(at, 0, { index, reads, sinceMs: this.#options.clock.monotonicMs() });
    this.#options.driver.schedule();
  }

  /**
   * Subtracts the number of `reads` from the counter `#waitingReads`, and returns `reads`. Call this whenever reads stop
   * waiting for their read index, also when they have failed.
   */
  #countAsReady(reads: readonly Read[]): readonly Read[] {
    this.#waitingReads -= reads.length;
    assert(this.#waitingReads >= 0, "a read leaves the wait for its read index once");
    return reads;
  }

  /** Answers reads until this turn of the event loop has no time left for them. The next turn answers the rest. */
  #answerReads(): void {
    this.#ready.answer();
    if (this.#ready.count > 0) this.#options.driver.schedule();
  }

  #refuseRead(read: Read, text = "This node does not lead", status: Status = "ErrWrongLeader"): void {
    read.memory?.release();
    read.refused(status, text);
  }

  /**
   * Whether the limit of requests in flight admits the command. Renewals get twice the limit, so that a backlog expires no
   * lease.
   */
  #hasRoomFor({ type }: KeyCommand): boolean {
    return this.inFlightCount < (type === "renew" ? 2 : 1) * this.#options.limits.requestsInFlight;
  }

  get #isFull(): boolean {
    return this.inFlightCount >= this.#options.limits.requestsInFlight;
  }

  /** The number of requests that wait for their answer. */
  get inFlightCount(): number {
    const { forwarder } = this.#options;
    const reads = this.#waitingReads + this.#ready.count + this.#ready.asideCount;
    return this.#waiters.count + this.#waitingRenewals + reads + forwarder.count;
  }
}

const busyText = "Too many requests wait already; try again in a moment";
const leaderBusyText = "The leader transfers its leadership, or too many writes wait; try again in a moment";
/**
 * The longest time, in ms, that a read waits for this follower to apply the log up to the read index. After that, the
 * follower forwards the read to the leader.
 */
const behindMsMax = 200;
/** New reads wait at most this many ms for the leader to answer the previous request for a read index. */
const askedMsMax = 10;

const clientCommands: ReadonlySet<LogCommand["type"]> = new Set<KeyCommand["type"]>([
  ...([
    "put",
    "delete",
    "transaction",
    "compact",
    "renew",
    "users",
    "backups",
    "role",
    "follow",
    "test",
  ] as const),
]);

const freeingSpace: Problem = {
  status: "ErrBusy",
  text: "The leader waits for disk space; try again in a moment",
};
const roleChanged: Problem = {
  status: "ErrBusy",
  text: "The role of the cluster has just changed; try again",
};

function isForClients(command: LogCommand): command is KeyCommand {
  return clientCommands.has(command.type);
}
