import { roleRefusalOf } from "../kv/standby/refusal.ts";
import { assert } from "../lib/assert.ts";
import { roundedAge } from "../lib/text.ts";
import type { Replica } from "../replica/replica.ts";
import { transactionCommand } from "../wire/command.ts";
import type { Status } from "../wire/result-status.ts";
import { haltOf } from "../wire/standby/role-record.ts";
import { clusterLogin } from "../wire/users/login.ts";
import { ownSource, type Read } from "./caller.ts";
import { keyProblemOf } from "./command-limits.ts";
import { ReadQueue } from "./read-queue.ts";
import { busyText, freeingSpace, type RequestContext, roleChanged } from "./request-context.ts";
import { openRequestsMax, openRequestsMaxWhenBehind, unansweredReadsMax } from "./service-limits.ts";
import { stranded } from "./watch/watches.ts";
import type { WriteProcessor } from "./write-processor.ts";

type Sources = Pick<
  Replica,
  "clock" | "config" | "driver" | "freshness" | "history" | "machine" | "servedRole" | "space" | "time"
>;

/** A standby that lags more refuses linearizable reads at once, and their callers try again. */
const standbyLagMsMax = 3_000;
/**
 * The longest time, in ms, that a read waits for this follower to apply the log up to the read index. After that, the
 * follower forwards the read to the leader.
 */
const behindMsMax = 200;
/** New reads wait at most this many ms for the leader to answer the previous request for a read index. */
const askedMsMax = 10;

/** A batch of reads that wait until this node has applied `index`. */
interface Behind {
  readonly index: number;
  reads: readonly Read[];
  readonly sinceMs: number;
}

/**
 * Holds each read until this member's state is recent enough, and then hands it to `ReadQueue`. All reads of one event loop
 * iteration share one ReadIndex round.
 */
export class ReadProcessor {
  readonly #replica: Sources;
  readonly #requests: RequestContext;
  readonly #writes: WriteProcessor;
  /**
   * Reads that wait until a quorum has confirmed that this node leads. The reads of one iteration of the event loop form a
   * batch. The key is the number of the batch.
   */
  readonly #unconfirmed = new Map<
    number,
    Pick<Behind, "reads" | "index"> & { readonly hasSource: boolean }
  >();
  /** Reads whose ReadIndex round has not started yet. `iterationBegins` starts one round for all of them. */
  #newReads: Read[] = [];
  /** Reads that wait until this node has applied more of the log, sorted by the index that they wait for. */
  #behind: Behind[] = [];
  readonly ready: ReadQueue;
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

  constructor(replica: Sources, requests: RequestContext, writes: WriteProcessor) {
    this.#replica = replica;
    this.#requests = requests;
    this.#writes = writes;
    this.ready = new ReadQueue(replica, requests);
  }

  get count(): number {
    return this.#waitingReads + this.ready.count + this.ready.asideCount;
  }

  /** Queues a read, which is answered once this node's state is recent enough. May instead refuse the read at once. */
  read(read: Read): void {
    const { driver, config, clock } = this.#replica;
    if (read.type !== "key" && read.type !== "index")
      read.deadlineMs = clock.monotonicMs() + read.remainingMs;
    const problem =
      this.#requests.authorizer.earlyRefusalOf(read, read) ??
      (read.type === "key" ? keyProblemOf(read.key, config.limits) : undefined);
    if (problem !== undefined) return read.refused(problem.status, problem.text);
    this.#writes.pacer.noteActive(read.source);
    const isReady = this.#hasStateFor(read);
    if (!isReady && !driver.isReady && !this.#mayForward(read))
      return read.refused("ErrWrongLeader", "This node does not lead");
    if (this.#requests.inFlightCount >= config.limits.requestsInFlight)
      return read.refused("ErrBusy", busyText);
    read.memory = read.source.memory.reserve(read.waitingBytes);
    if (isReady) this.ready.add([read]);
    else {
      this.#waitingReads++;
      this.#newReads.push(read);
    }
    driver.schedule();
  }

  /**
   * The backpressure limit: this node stops reading from a connection that has this many unanswered requests. The limit is
   * lower while the node has a backlog of reads.
   */
  get openRequestsMax(): number {
    return this.ready.count > unansweredReadsMax ? openRequestsMaxWhenBehind : openRequestsMax;
  }

  /** Answers the reads that earlier iterations have left over, and starts one ReadIndex round for all new reads. */
  iterationBegins(): void {
    this.#endOverdue();
    this.ready.iterationBegins();
    if (this.ready.count > 0) this.#answerReads();
    if (this.#newReads.length === 0) return;
    const { driver, clock } = this.#replica;
    if (this.#askedUntilMs > 0 && !driver.isReady && clock.monotonicMs() < this.#askedUntilMs) return;
    const reads = this.#newReads;
    this.#newReads = [];
    const { role } = this.#replica.servedRole;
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
    const { driver, space } = this.#replica;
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
    const { machine, driver } = this.#replica;
    const { trouble } = machine.role;
    const halt = haltOf(machine.role);
    if (halt !== undefined) {
      const text = `Only stale reads are possible. ${halt}`;
      for (const read of this.#countAsReady(reads)) this.#refuseRead(read, text, "ErrStandby");
      return;
    }
    // Refuse the reads at once if the standby lags too far. Otherwise the client would time out, and never learn the cause.
    const { ageMs } = this.#requests.standby();
    const behind =
      ageMs !== "unknown" &&
      ageMs > standbyLagMsMax &&
      (trouble?.text ??
        `This standby is ${roundedAge(ageMs)} behind its source ${machine.role.other!.address}`);
    void (behind ? Promise.resolve(behind) : this.#requests.standby().reach()).then((problem) => {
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
    const [role, { revision }] = [this.#replica.servedRole, this.#replica.machine];
    return (
      role.role === "fenced" &&
      read.type === "page" &&
      read.range.revision > 0 &&
      read.range.revision <= revision
    );
  };

  /** Returns the reads that the role lets this cluster answer, and refuses the others. */
  #admitted(reads: readonly Read[], hasSource: boolean): readonly Read[] {
    const role = this.#replica.servedRole;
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
    const { machine, time, driver } = this.#replica;
    assert(driver.isReady, "only a leader that has applied its first entry gives a read its time");
    const hasTtls = machine.firstExpiryMs !== Number.POSITIVE_INFINITY;
    if (!hasTtls && machine.leases.size === 0) return 0;
    if (hasTtls && !time.prepare()) return undefined;
    const { leaseMs } = time;
    for (const read of reads) read.leaseMs = leaseMs;
    return hasTtls ? time.correctedIndex : 0;
  }

  #endOverdue(): void {
    if (!this.ready.hasOverdue || this.#touches > 0 || !this.#replica.driver.isReady) return;
    const ended = (): void => void this.#touches--;
    const proposer = { done: ended, refused: ended, unknown: ended };
    for (
      let touch = this.ready.overdueKeys.takeTransaction();
      touch !== undefined;
      touch = this.ready.overdueKeys.takeTransaction()
    ) {
      this.#touches++;
      this.#writes.start(
        proposer,
        transactionCommand(touch),
        undefined,
        Number.POSITIVE_INFINITY,
        clusterLogin,
      );
    }
  }

  /** Answers the reads whose read index is now applied. */
  iterationEnds(): void {
    const { applied } = this.#replica.driver;
    if (
      this.ready.hasOverdue &&
      this.#touches === 0 &&
      applied.index !== this.#triedIndex &&
      this.#replica.machine.areLeasesWhole
    ) {
      this.#triedIndex = applied.index;
      this.ready.retryOverdue();
      this.#answerReads();
    }
    if (this.#behind.length === 0 || this.#behind[0]!.index > applied.index) return;
    while (this.#behind.length > 0 && this.#behind[0]!.index <= applied.index)
      this.ready.add(this.#countAsReady(this.#behind.shift()!.reads));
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
    if (index > this.#replica.driver.applied.index) return this.#awaitIndex(reads, index);
    this.ready.add(this.#countAsReady(reads));
    this.#answerReads();
  }

  /**
   * Refuses the pending reads, except for two kinds that a follower can also answer:
   *
   * - reads that wait for a read index from another node
   * - reads that have their read index, and wait until this node has applied it (`#behind`)
   */
  lostLeadership(): void {
    const unconfirmed = Array.from(this.#unconfirmed.values(), ({ reads }) => reads);
    const waiting = [...unconfirmed, this.#newReads].map((reads) => this.#countAsReady(reads));
    this.#unconfirmed.clear();
    this.#newReads = [];
    for (const reads of [this.ready.takeAll(), ...waiting]) for (const read of reads) this.#refuseRead(read);
  }

  /** Forwards to the leader each read that has waited more than `behindMsMax` for this node to catch up. */
  tick(nowMs: number): void {
    this.ready.tick();
    for (const behind of this.#behind) if (nowMs - behind.sinceMs > behindMsMax) this.#passOn(behind, nowMs);
    if (this.#behind.length > 0) this.#behind = this.#behind.filter(({ reads }) => reads.length > 0);
    if (!this.ready.hasOverdue) return;
    // Retry the reads that wait for expired keys to be deleted: the keys may have been deleted while such a read was
    // running.
    this.#triedIndex = 0;
    const { isReady } = this.#replica.driver;
    for (const read of this.ready.takeOverdue((read) => (isReady ? read.remainingMs : behindMsMax))) {
      read.memory?.release();
      if (isReady)
        read.refused("ErrBusy", "Many keys have expired, and are being deleted; try again in a moment");
      else this.#requests.forwarder.read(read);
    }
  }

  /**
   * Forwards to the leader the reads that have waited too long for this member to catch up. Retrying them here would never
   * succeed on a member that is always a little behind.
   */
  #passOn(behind: Behind, nowMs: number): void {
    const { isStranded } = this.#replica.freshness;
    const stays = (read: Read): boolean =>
      read.isLocal === true && !isStranded && nowMs - behind.sinceMs < read.remainingMs;
    const late = behind.reads.filter((read) => !stays(read));
    behind.reads = behind.reads.filter(stays);
    for (const read of this.#countAsReady(late)) {
      read.memory?.release();
      // No server repeats a read with this status, and clients go on at another member.
      if (read.isLocal === true && isStranded) read.refused("ErrLevelDB", stranded.text);
      else this.#requests.forwarder.read(read);
    }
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
    if (this.#requests.authorizer.isEnabled && !read.isStale) return false;
    const revision = read.type === "page" || read.type === "query" ? read.range.revision : 0;
    const hasState = revision === 0 ? read.isStale : revision <= this.#replica.machine.revision;
    return hasState && !this.#requests.authorizer.isJoining;
  }

  #mayForward(read: Read): boolean {
    return read.mayForward && this.#requests.forwarder.knowsLeader;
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
    const { clock, driver } = this.#replica;
    this.#askedUntilMs = clock.monotonicMs() + askedMsMax;
    const isOwn = this.#replica.servedRole.role !== "primary" && asked.every(this.#skipsSource);
    this.#requests.forwarder.readIndex((index, text, leaseMs = 0, status) => {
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
    this.#behind.splice(at, 0, { index, reads, sinceMs: this.#replica.clock.monotonicMs() });
    this.#replica.driver.schedule();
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

  /** Answers reads until this iteration of the event loop has no time left for them. The next iteration answers the rest. */
  #answerReads(): void {
    this.ready.answer();
    if (this.ready.count > 0) this.#replica.driver.schedule();
  }

  #refuseRead(read: Read, text = "This node does not lead", status: Status = "ErrWrongLeader"): void {
    read.memory?.release();
    read.refused(status, text);
  }
}
