import type { Result } from "../kv/result.ts";
import type { SessionVerdict } from "../kv/session-table.ts";
import { roleRefusalOf } from "../kv/standby/refusal.ts";
import { resultForRetry } from "../kv/users/apply-check.ts";
import { assert } from "../lib/assert.ts";
import { type Bytes, ownedBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { Entry } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import { bornAheadMsMax } from "../replica/replica-limits.ts";
import { levelOf } from "../wire/command.ts";
import type { KeyCommand } from "../wire/command-facts.ts";
import { needsPrimary, workOf } from "../wire/command-facts.ts";
import { nobody, type SessionStamp, writeHead } from "../wire/command-head.ts";
import { isTagged } from "../wire/command-tag.ts";
import type { RenewCommand } from "../wire/commands/renew.ts";
import type { TransactionCommand } from "../wire/commands/transaction.ts";
import { tagLevel } from "../wire/feature-level.ts";
import type { LogCommand } from "../wire/log-command.ts";
import { isReadOnly } from "../wire/transaction/transaction.ts";
import { clusterLogin, type Login } from "../wire/users/login.ts";
import { operationsOf } from "../wire/work.ts";
import { accessProblemOf } from "./access/access-rules.ts";
import type { Caller, Proposer } from "./caller.ts";
import { ClosedAttempts } from "./closed-attempts.ts";
import { type Problem, sizeProblemOf } from "./command-limits.ts";
import { idempotencyProblemOf, isRepeat } from "./idempotency-admission.ts";
import { LeaseAdmission } from "./lease-admission.ts";
import { RecentResults } from "./recent-results.ts";
import { RenewalBatch } from "./renewal-batch.ts";
import { RenewalForecast } from "./renewal-forecast.ts";
import { busyText, type RequestContext, roleChanged } from "./request-context.ts";
import { SpaceAdmission } from "./space-admission.ts";
import { type Waiter, Waiters } from "./waiters.ts";
import { WritePacer } from "./write-pacer.ts";

type Sources = Pick<
  Replica,
  | "clock"
  | "clusterSpace"
  | "config"
  | "driver"
  | "expiry"
  | "levelRaiser"
  | "log"
  | "machine"
  | "memberMemory"
  | "members"
  | "quota"
  | "raft"
  | "servedRole"
  | "space"
  | "store"
  | "time"
>;

const leaderBusyText = "The leader transfers its leadership, or too many writes wait; try again in a moment";

/** Checks the commands of clients, proposes them, and answers each when its entry is applied. */
export class WriteProcessor {
  readonly #replica: Sources;
  readonly #requests: RequestContext;
  readonly #waiters = new Waiters<Proposer>();
  readonly #forecast: RenewalForecast;
  readonly pacer: WritePacer;
  readonly closedAttempts: ClosedAttempts;
  readonly #leases: LeaseAdmission;
  readonly #space: SpaceAdmission;
  readonly #recent: RecentResults;
  /** The renewals of leases that have arrived in this iteration of the event loop, and are not proposed yet. */
  #renewals: RenewalBatch | undefined;
  /** The number of lease renewal requests that are not answered yet. */
  #waitingRenewals = 0;
  /** The last entry of this leader that makes the cluster a primary. */
  #promotionIndex = 0;

  constructor(replica: Sources, requests: RequestContext) {
    this.#replica = replica;
    this.#requests = requests;
    this.#forecast = new RenewalForecast(replica.machine);
    this.pacer = new WritePacer(replica.clock, replica.driver, this.#write.bind(this));
    this.closedAttempts = new ClosedAttempts(replica);
    this.#space = new SpaceAdmission(replica);
    this.#leases = new LeaseAdmission(replica);
    this.#recent = new RecentResults(replica.machine);
  }

  get count(): number {
    return this.#waiters.count + this.#waitingRenewals;
  }

  propose(caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    if (command.type === "renew") this.#write(caller, command, bytes, chunk);
    else this.pacer.add(caller, command, bytes, chunk);
  }

  #write(caller: Caller, command: KeyCommand, bytes: Bytes, chunk: Bytes): void {
    const { driver, clock } = this.#replica;
    if (!driver.isReady) {
      const early = this.#requests.authorizer.earlyRefusalOf(caller, command);
      if (early !== undefined) return caller.refused(early.status, early.text);
      if (caller.mayForward && !this.#hasRoomFor(command)) return caller.refused("ErrBusy", busyText);
      const survivesLeader = command.session !== undefined || command.type === "renew" || isTagged(bytes);
      return this.#requests.forwarder.propose(caller, bytes, chunk, command.session, survivesLeader);
    }
    if (isTagged(bytes) && this.#refusesTag(caller, bytes)) return;
    const deadlineMs = clock.monotonicMs() + caller.remainingMs;
    const { session } = command;
    const { login } = caller;
    if (this.#requests.authorizer.isEnabled && !this.#requests.authorizer.rightsOf(login).is("user"))
      return this.#turnAway(caller, command);
    // Check for a duplicate first: a retry of an applied command must get its original result, even if a limit would refuse
    // the command now.
    if (session !== undefined && this.#isDecided(caller, command, session)) return;
    if (!this.#hasRoomFor(command)) return caller.refused("ErrBusy", busyText);
    if (session !== undefined && this.#waiters.join(session, caller, deadlineMs, login?.principal)) return;
    const principal = login?.principal ?? nobody.principal;
    const problem =
      this.#requests.authorizer.refusalOf(caller, command) ??
      this.#revocationProblemOf(caller, command) ??
      this.#roleProblemOf(command, login) ??
      accessProblemOf(this.#replica, command, login) ??
      this.#problemOf(command, bytes.length) ??
      (isRepeat(this.#replica, command, principal) ? undefined : this.#growthProblemOf(command, principal)) ??
      this.#space.problemOf(command, bytes.length);
    if (problem !== undefined) return caller.refused(problem.status, problem.text);
    if (command.type === "renew") return this.#renew(caller, command);
    // A revocation must not overtake the renewals that have arrived before it.
    if (command.type === "transaction" && command.transaction.ifTrue[0]?.type === "revoke")
      this.#startRenewals();
    const index = this.start(caller, ownedBytes(bytes, chunk), session, deadlineMs, login);
    if (index === undefined) return;
    this.#forecast.commandProposed(index, command);
    this.#leases.proposed(index, command);
    this.#space.proposed(index, bytes.length);
    if (command.type === "role" && command.record.role === "primary") this.#promotionIndex = index;
  }

  #refusesTag(caller: Caller, bytes: Bytes): boolean {
    const refusal = this.closedAttempts.refusalOf(bytes);
    if (refusal !== undefined) caller.refused("ErrWrongLeader", refusal);
    // A follower may have applied the new level before this leader.
    else if (this.#replica.machine.featureLevel < tagLevel)
      caller.refused("ErrBusy", "The upgrade is being finalized");
    else return false;
    return true;
  }

  #revocationProblemOf(caller: Caller, command: LogCommand): Problem | undefined {
    const { authorizer } = this.#requests;
    // The rights come first, so that the transactions of writers are not searched.
    if (command.type !== "transaction" || authorizer.rightsOf(caller.login).mayWriteAny) return undefined;
    const revokes = operationsOf(command.transaction).some(({ type }) => type === "revoke");
    return revokes ? authorizer.readerRefusalOf(caller, command, "revoke a lease") : undefined;
  }

  #roleProblemOf(command: LogCommand, login: Login | undefined): Problem | undefined {
    const { servedRole, driver } = this.#replica;
    if (!needsPrimary(command, login?.principal, servedRole)) return undefined;
    // `writeRefusal` exempts a renewal, whose delay could lose its lease, and a purge, which changes no key.
    if (servedRole.role === "primary")
      return command.type === "renew" || command.type === "purge"
        ? undefined
        : this.#requests.standby().writeRefusal;
    // A follower may have applied the promotion before this leader, and sends writes from then on.
    return driver.applied.index < this.#promotionIndex ? roleChanged : roleRefusalOf(servedRole);
  }

  /**
   * Whether a transaction can be answered as a read, without a log entry. One with a session number must be logged, or the
   * session would have a gap. One that exceeds a limit takes the write path, where the leader refuses it.
   */
  isRead(command: TransactionCommand, bytes: Bytes): boolean {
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
    const { status, text } = this.#requests.authorizer.refusalOf(caller, command)!;
    caller.refused(status, text);
  }

  #renew(caller: Caller, { session, renewals }: RenewCommand): void {
    if (session !== undefined || renewals.length !== 1)
      return caller.refused("NoKeyValue", "Cannot renew the leases: wanted one list of ids, and no session");
    const renewal = renewals[0]!;
    if (this.#renewals?.hasRoomFor(renewal.ids) === false) this.#startRenewals();
    this.#renewals ??= new RenewalBatch(this.#renewalsAnswered);
    this.#renewals.add(caller, renewal);
    this.#waitingRenewals++;
    this.#replica.driver.schedule();
  }

  readonly #renewalsAnswered = (): void => {
    this.#waitingRenewals--;
    assert(this.#waitingRenewals >= 0, "a renewal is answered once");
  };

  #startRenewals(): void {
    const batch = this.#renewals;
    if (batch === undefined) return;
    this.#renewals = undefined;
    const { clock, time } = this.#replica;
    const deadlineMs = clock.monotonicMs() + batch.remainingMs;
    const index = this.start(batch, batch.command(), undefined, deadlineMs, clusterLogin, true);
    if (index !== undefined) this.#forecast.renewalsProposed(index, batch, time.nextStampMs());
  }

  /**
   * Writes the current lease time and the sender's identity into the header of the encoded command `owned`, and proposes the
   * command. If keys or leases have expired, first proposes a command that deletes them. Returns the index of the entry,
   * or undefined after a refusal.
   */
  start(
    caller: Proposer,
    owned: Bytes,
    session: SessionStamp | undefined,
    deadlineMs: number,
    login: Login | undefined,
    mayUseReserve = false,
  ): number | undefined {
    const { driver, expiry } = this.#replica;
    if (!this.#replica.time.prepare()) return void caller.refused("ErrBusy", busyText);
    expiry.proposeIfDue();
    writeHead(owned, this.#replica.time.nextStampMs(), this.#requests.authorizer.authorOf(login));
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

  /**
   * Called when the log entry `id` is applied. Answers the requests that were proposed at that log index. A request that was
   * proposed in the entry's term gets `result`. A request from another term gets "outcome unknown", because another leader
   * has overwritten its entry.
   */
  applied(id: Entry, result: Result): void {
    this.#recent.applied(id.data, result);
    const chain = this.#waiters.take(id.index);
    for (let waiter: Waiter<Proposer> | undefined = chain; waiter !== undefined; waiter = waiter.next) {
      if (waiter.reply === undefined) continue;
      if (waiter.term !== id.term)
        waiter.reply.unknown("An entry of another leader has replaced the command in the log");
      else this.answer(waiter.reply, result);
    }
  }

  /** Gives the proposer the result of its entry, which this member has just applied. */
  answer(proposer: Proposer, result: Result): void {
    if (result.status !== "ErrFenced" && result.status !== "ErrStandby") proposer.done(result);
    else proposer.refused(result.status, roleRefusalOf(this.#replica.machine.role).text);
  }

  /**
   * Replies to `caller` at once if the command was already applied, or if its session has ended or is invalid. Returns true
   * after such a reply; the command must then not be proposed.
   */
  #isDecided(caller: Caller, command: LogCommand, session: SessionStamp): boolean {
    // Reject a session whose creation time (`bornMs`) is in the future. Only the leader checks this. A follower's copy of
    // the cluster's clock may be behind, so a follower could reject a valid session.
    if (this.#replica.time.isAhead(session.bornMs, bornAheadMsMax)) {
      const text = `The session ${session.name} is born in the future; open another one`;
      caller.refused("ErrSessionEnded", text);
      return true;
    }
    const verdict = this.#verdictOn(caller, session);
    if (verdict instanceof KvraftError) caller.refused("ErrBusy", verdict.message);
    else if (verdict.kind === "duplicate")
      caller.done(
        resultForRetry(
          this.#recent.complete(session, verdict.result),
          command,
          this.#requests.authorizer.rightsOf(caller.login),
          this.#replica.machine.featureLevel,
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
      return this.#replica.machine.admit(session, login?.principal ?? nobody.principal);
    } catch (error) {
      if (error instanceof KvraftError) return error;
      throw error;
    }
  }

  /** Returns why the command must be refused if it is too large, or needs a higher feature level than the cluster has. */
  #problemOf(command: KeyCommand, bytes: number): Problem | undefined {
    const { machine, levelRaiser, config } = this.#replica;
    const wanted = levelOf(command);
    if (wanted > machine.featureLevel) return levelRaiser.refusalOf(wanted);
    return sizeProblemOf(command, bytes, config.limits);
  }

  /** Returns why the command must be refused if it adds more than the quota or the members' memory allows. */
  #growthProblemOf(command: KeyCommand, principal: number): Problem | undefined {
    const { quota, time } = this.#replica;
    if (quota.isExceeded && workOf(command, time.wallMs) === "data")
      return { status: "ErrQuota", text: quota.problem };
    return this.#leases.problemOf(command) ?? idempotencyProblemOf(this.#replica, command, principal);
  }

  /**
   * Whether the limit of requests in flight admits the command. Renewals get twice the limit, so that a backlog expires no
   * lease.
   */
  #hasRoomFor({ type }: KeyCommand): boolean {
    return (
      this.#requests.inFlightCount < (type === "renew" ? 2 : 1) * this.#replica.config.limits.requestsInFlight
    );
  }

  /** Proposes the pending lease renewals as one command. */
  iterationBegins(): void {
    this.#startRenewals();
    this.pacer.iterationBegins();
  }

  iterationEnds(): void {
    const { driver } = this.#replica;
    if (!this.#forecast.isIdle && driver.isReady)
      this.#forecast.advance(driver.applied.index, driver.commitIndex);
  }

  /** A proposed command may still commit, so its client gets the answer "outcome unknown". */
  lostLeadership(): void {
    for (const caller of this.pacer.takeAll()) caller.refused("ErrWrongLeader", "This node does not lead");
    this.#renewals?.refused("ErrWrongLeader", "This node does not lead any more");
    this.#renewals = undefined;
    this.#forecast.lostLeadership();
    this.#leases.lostLeadership();
    this.#space.lostLeadership();
    this.#promotionIndex = 0;
    for (const chain of this.#waiters.takeAll())
      for (let waiter: Waiter<Proposer> | undefined = chain; waiter !== undefined; waiter = waiter.next)
        waiter.reply?.unknown("This node lost the leadership before the outcome was known");
  }

  tick(nowMs: number): void {
    this.pacer.tick(nowMs);
    this.#recent.tick(nowMs);
    for (const caller of this.#waiters.takeExpired(nowMs))
      caller.unknown("The command was proposed, and its outcome was not known in time");
  }
}
