/**
 * Connects the Raft core to the disk, the network and the clock. Each event (a tick, a message, a request, a finished
 * write) only schedules `#drain`, which runs once at the end of the event loop iteration:
 *
 *     send messages --> start a log write, if none runs --> apply committed entries --> answer reads --> send replies
 *
 * So the events of one iteration are one batch, and the commands that arrive during a write share the next one. Messages
 * leave first, so that the followers write while the leader does. No request gets a promise or a closure.
 */

import type { Timer } from "../env/clock.ts";
import type { Result } from "../kv/result.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { KvraftError, messageOf } from "../lib/error.ts";
import type { InvalidMessage } from "../raft/message-check.ts";
import type { Raft } from "../raft/raft.ts";
import type { ChangeResult, StartResult } from "../raft/raft-options.ts";
import type {
  Configuration,
  Entry,
  EntryId,
  Index,
  NodeId,
  RaftMessage,
  ReadIndexState,
  Write,
} from "../raft/types.ts";
import type { Persister } from "../raftlog/persister.ts";
import { minClusterLevel } from "../wire/feature-level.ts";
import { Applier, type ApplierOptions } from "./applier.ts";
import { DriverMeter } from "./driver-meter.ts";
import type { LogCompaction } from "./log-compaction.ts";
import { Ticker } from "./ticker.ts";

/**
 * The replica, as the driver sees it. `iterationBegins` and `iterationEnds` may call back into the driver, for example to
 * propose commands.
 */
export interface DriverOwner {
  /** Sends a message now. Returns false when that is not possible. */
  send(message: RaftMessage): boolean;
  /** Called after each log entry is applied. Only a command has a result. */
  applied(entry: Entry, result: Result | undefined): void;
  /** Called when Raft has switched to a new membership configuration, which may not be committed yet. */
  configured(): void;
  /** Called when the leader `from` no longer has the log entries that this node needs. This node must fetch a snapshot. */
  snapshotOffered(from: NodeId): void;
  /** Called when this node has lost the leadership. Its pending proposals and reads may never get a result. */
  lostLeadership(): void;
  /**
   * Called at the start of the driver's work in each iteration of the event loop. Commands proposed from this callback are
   * still processed in the same iteration.
   */
  iterationBegins(): void;
  /** Whether `iterationBegins` has work to do within this many ms. */
  isDueWithin(ms: number): boolean;
  /** Called after the last `send` of this iteration of the event loop. The owner should flush its connections now. */
  messagesSent(): void;
  /** The driver has finished its work in this iteration of the event loop. The replies to clients may be sent now. */
  iterationEnds(): void;
  /** Applying an entry has met corruption in the store. Returns whether the node goes on: see `Driver.retire`. */
  damaged(error: KvraftError): boolean;
  /** The driver has stopped because of this error. */
  failed(error: KvraftError): void;
}

/** Gets the result of each applied command. That is the key-value service, in which the proposers wait. */
export interface Results {
  applied(entry: Entry, result: Result): void;
}

/**
 * The service that answers requests. Its `iterationBegins` is called before that of `DriverOwner`, and its `iterationEnds`
 * after.
 */
export interface RequestHandler extends Pick<DriverOwner, "iterationBegins" | "iterationEnds"> {
  /**
   * Called when the reads that were registered with `readIndex(context)` may be answered: the log is now applied up to their
   * read index.
   */
  readable(context: number): void;
  /** Called when a resting node has woken. Other periodic work that is nearly due can share this wake. */
  woke(): void;
}

export interface DriverOptions extends ApplierOptions {
  readonly persister: Persister;
  readonly compaction: LogCompaction;
  /** An idle node wakes only once for this many ticks; see `Ticker`. */
  readonly restTicks: number;
  readonly heartbeatMs: number;
  /** Whether the cluster can go on without this node's full disk. A store that waits for space is then no stall. */
  readonly avoidsLeading?: () => boolean;
  /** Whether the log lacks the space for further commands. A leader that proposes none can go on serving reads. */
  readonly cannotAppend: () => boolean;
}

/**
 * A follower's watches wait for the new commit index. If no AppendEntries message carries that index to the follower within
 * this many ms, the leader sends a heartbeat.
 */
const announceMs = 2;
/**
 * When `announceMs` passes with no new entry, writes seem to be rare, so the leader announces the commits of the next
 * entries at once. Always doing so would cost a tenth more CPU time under back-to-back writes. The number of those entries
 * doubles with each wait that was in vain, up to this limit, and is halved with each other wait.
 */
const loneEntriesMax = 32;

export class Driver {
  readonly meter: DriverMeter;
  readonly applier: Applier;
  readonly #options: DriverOptions;
  readonly #owner: DriverOwner;
  readonly #raft: Raft;
  readonly #ticker: Ticker;
  #results!: Results;
  #handler!: RequestHandler;
  #announcement: Timer | undefined;
  /** Runs while a resting leader has unconfirmed reads. */
  #lateReads: Timer | undefined;
  /** Up to this log index, the leader announces each commit to the followers at once; see `loneEntriesMax`. */
  #loneUpTo: Index = 0;
  #loneEntries = loneEntriesMax;
  #isScheduled = false;
  #isStopped = false;
  #mustEndSegment = false;
  #isRetired = false;
  /** The term in which this node was the leader at the last `#checkRole`, or 0 if it was not the leader. */
  #ledTerm = 0;
  /**
   * The last term in which this node was ready to lead. A new leader is ready, and serves requests, once it has applied the
   * first entry of its own term.
   */
  #readyTerm = 0;
  /** Linearizable reads that a quorum has confirmed, and that wait for their read index to be applied. Sorted by index. */
  #unreadable: ReadIndexState[] = [];
  /** The last Raft configuration that the driver has seen. Used to detect a change of the members. */
  #configuration: Configuration;

  constructor(options: DriverOptions, owner: DriverOwner) {
    this.#options = options;
    this.#owner = owner;
    this.#raft = options.raft;
    this.meter = new DriverMeter(options.clock, options.raft);
    this.applier = new Applier(options, this.meter, {
      isStopped: () => this.#isStopped,
      isRetired: () => this.#isRetired,
      isReady: () => this.isReady,
      schedule: () => this.schedule(),
      guard: (run) => this.#guard(run),
      applied: (entry, result) => this.#applied(entry, result),
      damaged: (error) => owner.damaged(error),
    });
    this.#configuration = options.raft.configuration;
    options.machine.waits.resume = () => this.schedule();
    this.#ticker = new Ticker({
      clock: options.clock,
      tickMs: options.tickMs,
      restTicks: options.restTicks,
      isBusy: () => this.#raft.isBusy,
      expectsHeartbeats: () =>
        this.#raft.leader !== undefined &&
        !this.#raft.isLeader &&
        options.heartbeatMs <= options.restTicks * options.tickMs,
      woke: (lateMs) => {
        this.meter.woke(lateMs);
        if (this.isResting) this.#handler.woke();
      },
      overslept: (ticks) => this.#raft.overslept(ticks),
      tick: (count) => this.#tick(count),
    });
    this.schedule();
  }

  /**
   * Sets the receiver of command results and the service that answers requests. Both need the driver, so the constructor
   * cannot take them. Call this in the event loop iteration that creates the driver.
   */
  serve(results: Results, handler: RequestHandler): void {
    this.#results = results;
    this.#handler = handler;
  }

  get applied(): EntryId {
    return this.applier.applied;
  }

  get commitIndex(): Index {
    return this.#raft.commitIndex;
  }

  /** Whether this node leads and has applied every entry that earlier leaders may have committed. */
  get hasTakenOver(): boolean {
    return this.#raft.isLeader && this.#readyTerm === this.#raft.term && !this.#isRetired;
  }

  /** Whether this node serves as the leader. The data of an old release must first be raised to `minClusterLevel`. */
  get isReady(): boolean {
    return this.hasTakenOver && this.#options.machine.featureLevel >= minClusterLevel;
  }

  /** Passes a received message to Raft. Returns an error if the message violates the protocol. */
  step(message: RaftMessage): InvalidMessage | undefined {
    if (this.#isStopped) return undefined;
    if (message.term !== this.#raft.term || !isRoutine(message)) this.#ticker.wake();
    else if (message.from === this.#raft.leader) this.#ticker.heardLeader();
    // A tick may have met an error of the disk.
    if (this.#isStopped) return undefined;
    let problem: InvalidMessage | undefined;
    this.#guard(() => {
      problem = this.#raft.step(message);
    });
    if (message.kind !== "append-entries-reply" || this.#hasWork) this.schedule();
    return problem;
  }

  /**
   * Proposes a command, and wakes the driver only if Raft accepts it. A caller may retry a refused command each time the
   * driver runs. If a refusal also woke the driver, that would be a busy loop.
   */
  propose(command: Bytes, mayUseReserve = false): StartResult {
    if (this.#raft.isLeader && this.#options.cannotAppend())
      return { ok: false, reason: "busy", leader: this.#raft.leader };
    const result = this.#raft.propose(command, mayUseReserve);
    if (result.ok) this.schedule();
    return result;
  }

  /**
   * Proposes a membership change. `data` is the encoded new configuration. Wakes the driver only if Raft accepts the change.
   * A caller may retry a refused change each time the driver runs, so waking the driver after a refusal would cause a busy
   * loop.
   */
  changeConfiguration(data: Bytes): ChangeResult {
    const result = this.#raft.changeConfiguration(data);
    if (result.ok) this.schedule();
    return result;
  }

  transferLeadership(to?: NodeId): boolean {
    this.schedule();
    return this.#raft.transferLeadership(to);
  }

  reportGone(id: NodeId): void {
    this.#raft.reportGone(id);
    this.#ticker.wake();
  }

  readIndex(context: number): boolean {
    return this.#raft.readIndex(context).ok;
  }

  /**
   * Schedules one call of `#drain`, which does the driver's work. The call happens after all input of this event loop
   * iteration has been handled.
   */
  schedule(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.#options.clock.soon(this.#drain);
  }

  /**
   * Retires the node: it stops using its corrupt store. The node still keeps its log and votes, so that the cluster keeps
   * its quorum.
   */
  retire(): void {
    this.#isRetired = true;
    this.meter.commandEnded();
  }

  get isRetired(): boolean {
    return this.#isRetired;
  }

  /** Stops the driver at once. The disk may still finish a write that is under way. */
  stop(): void {
    this.#isStopped = true;
    this.#ticker.stop();
    this.#lateReads?.cancel();
    this.#announcement?.cancel();
  }

  get isResting(): boolean {
    return this.#ticker.isResting;
  }

  /** The last time at which this process was certainly running, and not suspended; see `Ticker.workedAtMs`. */
  get workedAtMs(): number {
    return this.#ticker.workedAtMs;
  }

  readonly #drain = (): void => {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    this.#guard(() => {
      this.#handler.iterationBegins();
      this.#owner.iterationBegins();
      this.#checkRole();
      this.#checkConfiguration();
      this.#sendMessages();
      this.#startWrite();
      const { applier } = this;
      const before = applier.appliedIndex;
      this.meter.applyBegins();
      if (!applier.applyCommitted()) this.schedule();
      if (applier.appliedIndex !== before) this.meter.applyEnded(applier.appliedIndex - before);
      this.#answerReads();
      this.#owner.iterationEnds();
      this.#handler.iterationEnds();
      if (this.#needsEachTick) this.#ticker.wake();
      this.#timeReads();
    });
  };

  /** A read that a paused follower holds up must not wait for the end of the rest. A cancelled timer costs no wake. */
  #timeReads(): void {
    if (this.isResting && this.#raft.hasReads && !this.#isStopped)
      this.#lateReads ??= this.#options.clock.after(this.#options.tickMs, this.#askAllForReads);
    else {
      this.#lateReads?.cancel();
      this.#lateReads = undefined;
    }
  }

  readonly #askAllForReads = (): void => {
    this.#lateReads = undefined;
    this.#raft.askAllForReads();
    this.schedule();
  };

  get #needsEachTick(): boolean {
    const { raft, tickMs, restTicks } = this.#options;
    if (raft.leader === undefined || raft.isTransferring) return true;
    if (this.applier.isInstalling || this.#isRetired || this.applier.isWithinBatch) return true;
    // Ticks measure the writes of a slow disk, and pace the entries for a store that is behind.
    if (raft.isBusy && (raft.writeTicks > 1 || this.applier.isUnderPressure)) return true;
    return this.#owner.isDueWithin(restTicks * tickMs);
  }

  #tick(count: number): void {
    this.applier.renewBudget();
    this.#guard(() => {
      for (let done = 0; done < count; done++) {
        this.applier.checkStore(this.#isRetired || this.#options.avoidsLeading?.() === true);
        this.#raft.reportFullDisk(this.#options.persister.waitsForSpace);
        this.#raft.tick();
        this.applier.checkWriteRate();
        // A retired node (one with a corrupt store) keeps its whole log: it sends no snapshot, so a lagging voter can catch
        // up with it only from the log.
        if (!this.applier.isInstalling && !this.#isRetired) this.#options.compaction.tick();
      }
      this.#evictEntries();
    });
    this.schedule();
  }

  /**
   * Evicts entries from the log's cache once they are applied and sent to the followers. Evicting early saves time, because
   * the garbage collector frees short-lived objects much faster than long-lived ones.
   */
  #evictEntries(): void {
    let index = this.applier.appliedIndex;
    for (const { state, next } of this.#raft.progress.values())
      if (state === "replicate") index = Math.min(index, next - 1);
    this.#options.persister.evict(index);
  }

  #checkRole(): void {
    const term = this.#raft.isLeader ? this.#raft.term : 0;
    if (term === this.#ledTerm) return;
    if (this.#ledTerm !== 0) {
      this.#unreadable = [];
      this.#owner.lostLeadership();
    }
    this.#ledTerm = term;
  }

  #checkConfiguration(): void {
    if (this.#raft.configuration === this.#configuration) return;
    this.#configuration = this.#raft.configuration;
    this.#owner.configured();
  }

  #sendMessages(): void {
    if (this.applier.appliedIndex < this.#loneUpTo) this.#raft.announceCommit();
    for (const message of this.#raft.takeMessages())
      if (!this.#owner.send(message) && message.kind === "append-entries")
        this.#raft.reportUnreachable(message.to);
    this.#owner.messagesSent();
    if (this.#raft.owesCommit) this.#announcement ??= this.#options.clock.after(announceMs, this.#announce);
    else if (this.#announcement !== undefined) {
      this.#announcement.cancel();
      this.#announcement = undefined;
      this.#loneEntries = Math.ceil(this.#loneEntries / 2);
    }
    const offeredBy = this.#raft.takeSnapshotOffer();
    if (offeredBy !== undefined) this.#owner.snapshotOffered(offeredBy);
  }

  readonly #announce = (): void => {
    this.#announcement = undefined;
    if (!this.#raft.owesCommit) return;
    this.#loneUpTo = this.commitIndex + this.#loneEntries;
    this.#loneEntries = Math.min(2 * this.#loneEntries, loneEntriesMax);
    this.schedule();
  };

  /** Lets the log begin a new segment before its next write. */
  endSegment(): void {
    this.#mustEndSegment = true;
    this.schedule();
  }

  #startWrite(): void {
    const { persister } = this.#options;
    if (persister.isSaving) return;
    if (this.#mustEndSegment) {
      this.#mustEndSegment = false;
      this.meter.writeBegins([]);
      return persister.endSegment((error) => this.#wrote(undefined, error));
    }
    const write = this.#raft.takeWrite();
    if (write === undefined) return;
    this.meter.writeBegins(write.entries);
    this.#options.persister.saveRaftState(write, (error) => this.#wrote(write, error));
  }

  /**
   * Called when a write to the Raft log has finished. A failed write leaves the file in an unknown state, so the node
   * stops.
   */
  #wrote(write: Write | undefined, error: Error | undefined): void {
    if (this.#isStopped) return;
    if (error !== undefined) return this.#fail(error);
    this.meter.writeEnded();
    if (write !== undefined) this.#guard(() => this.#raft.wrote(write.id));
    if (this.#mustEndSegment || this.#hasWork) this.schedule();
  }

  /** A leader hears of each copy of an entry, but only one of the copies commits it. The others need no `#drain`. */
  get #hasWork(): boolean {
    return this.#raft.hasOutput || (this.#announcement === undefined && this.#raft.owesCommit);
  }

  #applied(entry: Entry, result: Result | undefined): void {
    if (entry.kind === "noop" && this.#raft.isLeader && entry.term === this.#raft.term)
      this.#readyTerm = entry.term;
    this.#owner.applied(entry, result);
    if (result !== undefined) this.#results.applied(entry, result);
  }

  #answerReads(): void {
    for (const read of this.#raft.takeReads()) {
      assert(
        read.index >= (this.#unreadable.at(-1)?.index ?? 0),
        "the indexes of confirmed reads never fall",
      );
      this.#unreadable.push(read);
    }
    while (this.#unreadable.length > 0 && this.#unreadable[0]!.index <= this.applier.appliedIndex)
      this.#handler.readable(this.#unreadable.shift()!.context);
  }

  /**
   * Calls `run`. Stops the node after an error of the disk or the store. Other exceptions are bugs, and are not caught.
   */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#fail(error);
    }
  }

  #fail(error: Error): void {
    this.stop();
    const cause = error instanceof KvraftError ? error : new KvraftError("IO_ERROR", messageOf(error));
    this.#owner.failed(cause);
  }
}

/** Whether members send such a message while they are in step. */
function isRoutine(message: RaftMessage): boolean {
  if (message.kind === "append-entries-reply") return message.accepted;
  return (
    message.kind === "append-entries" || message.kind === "heartbeat" || message.kind === "heartbeat-reply"
  );
}
