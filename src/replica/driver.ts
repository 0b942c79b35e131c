/**
 * Connects the Raft core to the disk, the network and the clock. Each event (a tick, a message, a request, a finished
 * write) only schedules `#drain`, which runs once at the end of the event loop iteration:
 *
 *     send messages --> start a log write, if none runs --> apply committed entries --> answer reads --> send replies
 *
 * So the events of one iteration are one batch, and the commands that arrive during a write share the next one. Messages
 * leave first, so that the followers write while the leader does. No request gets a promise or a closure.
 *
 * An entry passes four marks: it is committed, applied to the memtable, sealed with that memtable, and flushed. The log may
 * drop only flushed entries, and a start replays all others. Applying takes only a share of each iteration, and slows down
 * while the store is behind, so heartbeats go on whatever the commands cost.
 *
 * The invariants, which this file asserts:
 *
 * 1. Entries are applied in order, each once, and their terms never fall.
 * 2. flushed <= sealed <= applied.
 * 3. A memtable is sealed only between two revisions, so MANIFEST names only whole states. A long command spills instead.
 * 4. No entry is applied while a snapshot replaces the state, and a snapshot never takes the state back.
 */

import type { Clock, Timer } from "../env/clock.ts";
import { shareMs, TimeShare } from "../env/scheduler.ts";
import type { Result } from "../kv/result.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Store } from "../leveldb/store.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import { isCorruption } from "../lib/corrupt-file.ts";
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
import { entryOverheadBytes } from "../raftlog/records.ts";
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
  /** Called after the state machine has applied the command in the log entry `id`. */
  applied(id: EntryId, result: Result): void;
  /** Called when Raft has switched to a new membership configuration, which may not be committed yet. */
  configured(): void;
  /** Called after a committed configuration entry (a change of the members) was applied. */
  configurationApplied(): void;
  /** Called after each log entry is applied, with the index of that entry. */
  reached(index: Index): void;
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
export type Results = Pick<DriverOwner, "applied">;

/**
 * The service that answers requests. Its `iterationBegins` is called before that of `DriverOwner`, and its `iterationEnds`
 * after.
 */
export interface Answerer extends Pick<DriverOwner, "iterationBegins" | "iterationEnds"> {
  /**
   * Called when the reads that were registered with `readIndex(context)` may be answered: the log is now applied up to their
   * read index.
   */
  readable(context: number): void;
  /** Called when a resting node has woken. Other periodic work that is nearly due can share this wake. */
  woke(): void;
}

export interface DriverOptions {
  readonly clock: Clock;
  readonly raft: Raft;
  readonly persister: Persister;
  readonly machine: StateMachine;
  readonly store: Store;
  readonly compaction: LogCompaction;
  readonly tickMs: number;
  /** An idle node wakes only once for this many ticks; see `Ticker`. */
  readonly restTicks: number;
  readonly heartbeatMs: number;
  /** A node that avoids leading campaigns only after it has known no leader for this many ms. */
  readonly leaderlessMsMax: number;
  /**
   * The driver flushes the memtable after it has applied this many bytes of entries, even if the memtable is not full. The
   * Raft log can be compacted only after a flush. Some commands, such as deletes of missing keys, make the log grow but
   * never fill the memtable. The value may change while the driver runs.
   */
  readonly unsealedBytesMax: number;
  /** Whether the log lacks the space for further commands. A leader that proposes none can go on serving reads. */
  readonly cannotAppend: () => boolean;
}

/**
 * The driver applies entries in batches of at most this many bytes. Between batches, it checks whether it has used up its
 * time for this iteration of the event loop (`shareMs.apply`).
 */
const applySliceBytesMax = 128 * 1024;
/**
 * A follower's watches wait for the new commit index. If no AppendEntries message carries that index to the follower within
 * this many ms, the leader sends a heartbeat.
 */
const announceMs = 2;
/**
 * When `announceMs` passes with no new entry, writes seem to be rare, so the leader announces the commits of the next this
 * many entries at once. Always doing so would cost a tenth more CPU time under back-to-back writes.
 */
const loneEntries = 32;
/**
 * Before a memtable flush, the driver saves the changed client sessions to the store. It saves about this many per step, so
 * that it does not block the event loop for long.
 */
const saveSliceSessions = 512;
/**
 * Before a memtable flush, the driver saves the changed client sessions. During that time, it applies at most this many
 * bytes of log entries per step. Each applied entry may change another session, so without this limit the saving might never
 * finish.
 */
const savingSliceBytesMax = 16 * 1024;
/**
 * When the store's flushes or merges fall behind, `Store.pressure` rises from 0 towards 1. The driver then applies fewer
 * entries: at most `(1 - pressure) * pressedTickBytesMax` bytes per tick.
 */
const pressedTickBytesMax = 512 * 1024;
/**
 * Every `writeRateTicks` ticks, the driver counts the entries that it applied in that time. With `fewEntriesMax` or fewer,
 * the load is low, and the store releases its spare memory.
 */
const writeRateTicks = 200;
const fewEntriesMax = 200;

export class Driver {
  readonly meter: DriverMeter;
  /** While this is true, the node hands its leadership over, and campaigns only if nobody else leads. */
  avoidsLeading = false;
  readonly #options: DriverOptions;
  readonly #applyTime: TimeShare;
  readonly #owner: DriverOwner;
  readonly #raft: Raft;
  readonly #ticker: Ticker;
  #results!: Results;
  #answerer!: Answerer;
  #announcement: Timer | undefined;
  /** Runs while a resting leader has unconfirmed reads. */
  #lateReads: Timer | undefined;
  /** Up to this log index, the leader announces each commit to the followers at once; see `loneEntries`. */
  #loneUpTo: Index = 0;
  #isScheduled = false;
  #isStopped = false;
  #mustEndSegment = false;
  #isRetired = false;
  /** For how long a node that avoids leading has known no leader. */
  #leaderlessMs = 0;
  /**
   * `#taken` is the batch of committed entries that is being applied. `#next` is the position of its first unapplied
   * entry.
   */
  #taken: readonly Entry[] = [];
  #next = 0;
  /** Whether the entry at `#next` is only partly applied. A command with much work is applied in several steps. */
  #isUnfinished = false;
  /** The last entry that the state machine has applied. */
  #appliedIndex: number;
  #appliedTerm: number;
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
  /** While this is true, a snapshot is replacing the state, and no entry may be applied. */
  #isInstalling = false;
  /** The last log index that the store has flushed to its files, or is flushing now. */
  #sealedIndex: number;
  /** Whether `sealUpTo` has requested a memtable flush that has not started yet. */
  #isSealAsked = false;
  /** The total size in bytes of the entries that were applied to the current memtable. */
  #unsealedBytes = 0;
  /**
   * The size, in bytes, of the entries applied since the last tick. While the store signals backpressure, the driver uses
   * this count to limit how much it applies per tick.
   */
  #pressedBytes = 0;
  /** Whether `#drain`, which applies committed entries, has run since the last tick of the driver's timer. */
  #hasDrained = false;
  /**
   * These two fields detect a stalled store. `#hasWaited` is true if, since the last tick, committed entries had to wait for
   * the store. `#storeSteps` is the number of work steps and cold reads that the store had finished at the last tick. The
   * store is stalled if entries had to wait and it has finished no further step.
   */
  #hasWaited = false;
  #storeSteps = 0;
  /** The ticks since the last `#checkWriteRate`. `#writeRateIndex` is the applied index at that time. */
  #writeRateTicks = 0;
  #writeRateIndex = 0;

  constructor(options: DriverOptions, owner: DriverOwner) {
    this.#options = options;
    this.#owner = owner;
    this.#applyTime = new TimeShare(options.clock, shareMs.apply);
    this.#raft = options.raft;
    this.meter = new DriverMeter(options.clock, options.raft);
    this.#appliedIndex = options.store.applied.index;
    this.#appliedTerm = options.store.applied.term;
    this.#sealedIndex = this.#appliedIndex;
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
        this.meter.loopDelay.add(lateMs);
        if (this.isResting) this.#answerer.woke();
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
  serve(results: Results, answerer: Answerer): void {
    this.#results = results;
    this.#answerer = answerer;
  }

  get applied(): EntryId {
    return { index: this.#appliedIndex, term: this.#appliedTerm };
  }

  get commitIndex(): Index {
    return this.#raft.getState().commit;
  }

  /** Whether this node leads and has applied every entry that earlier leaders may have committed. */
  get isReady(): boolean {
    return this.#raft.isLeader && this.#readyTerm === this.#raft.term && !this.#isRetired;
  }

  get isInstalling(): boolean {
    return this.#isInstalling;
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
    this.schedule();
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

  /** Requests a background flush of the memtable, unless the entries up to `index` are already flushed or being flushed. */
  sealUpTo(index: Index): void {
    if (this.#isInstalling || this.#sealedIndex >= index) return;
    this.#isSealAsked = true;
    this.schedule();
  }

  /**
   * Pauses applying entries, so that a snapshot that ends at `index` can replace the state. Call `installed` or
   * `abandonInstall` to resume.
   *
   * Returns false and does nothing if entry `index` is applied or about to be applied, if another snapshot is being
   * installed, or if the driver has stopped.
   */
  beginInstall(index: number): boolean {
    const takenIndex = this.#appliedIndex + this.#taken.length - this.#next;
    if (this.#isStopped || this.#isInstalling || index <= takenIndex) return false;
    this.#isInstalling = true;
    return true;
  }

  /** Resumes applying entries after `beginInstall`, when the snapshot turned out to be corrupted. The state is unchanged. */
  abandonInstall(): void {
    this.#isInstalling = false;
    this.schedule();
  }

  /**
   * Call after `beginInstall`, when the store holds the snapshot durably. Reloads the state machine, reports the snapshot
   * to Raft, and resumes applying entries.
   */
  installed(configuration: Configuration): void {
    const { store, machine } = this.#options;
    const { index, term } = store.applied;
    assert(this.#isInstalling, "applying stops before a snapshot replaces the state");
    assert(index > this.#appliedIndex, "a snapshot never takes the state back");
    this.#guard(() => {
      machine.reload(index);
      this.#taken = [];
      this.#next = 0;
      this.#isUnfinished = false;
      this.meter.commandEnded();
      this.#isInstalling = false;
      this.#appliedIndex = index;
      this.#appliedTerm = term;
      this.#sealedIndex = index;
      this.#isSealAsked = false;
      this.#unsealedBytes = 0;
      this.#raft.installSnapshot({ index, term }, configuration);
    });
    this.schedule();
  }

  readIndex(context: number): boolean {
    return this.#raft.readIndex(context).ok;
  }

  reportUnreachable(id: Parameters<Raft["reportUnreachable"]>[0]): void {
    this.#raft.reportUnreachable(id);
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
   * its quorum. It leads only if nobody else does, because its log may be the longest, and then transfers the leadership.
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

  /** Whether the store's flushes or merges are behind, so that entries are applied more slowly. */
  get isUnderPressure(): boolean {
    return this.#options.store.pressure > 0;
  }

  get isResting(): boolean {
    return this.#ticker.isResting;
  }

  /** The last time at which this process was certainly running, and not suspended; see `Ticker.workedAtMs`. */
  get workedAtMs(): number {
    return this.#ticker.workedAtMs;
  }

  /** Flushes the applied state to disk at a clean shutdown, so that the next start need not replay those entries. */
  flushStore(): void {
    // If a snapshot is being installed, skip the flush. This is safe: the snapshot replaces the whole state atomically.
    if (this.#isInstalling || this.#isRetired) return;
    this.#options.store.flushSealed();
    if (this.#appliedIndex === this.#sealedIndex || this.#options.machine.isWriting) return;
    this.#sealStore();
    this.#options.store.flushSealed();
  }

  readonly #drain = (): void => {
    this.#isScheduled = false;
    this.#hasDrained = true;
    if (this.#isStopped) return;
    this.#guard(() => {
      this.#answerer.iterationBegins();
      this.#owner.iterationBegins();
      this.#checkRole();
      this.#checkConfiguration();
      this.#sendMessages();
      this.#startWrite();
      const appliedIndex = this.#appliedIndex;
      this.meter.applyBegins();
      if (!this.#applyCommitted()) this.schedule();
      if (this.#appliedIndex !== appliedIndex) this.meter.applyEnded(this.#appliedIndex - appliedIndex);
      this.#answerReads();
      this.#owner.iterationEnds();
      this.#answerer.iterationEnds();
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
    if (this.#isInstalling || this.#isRetired || this.#taken.length > 0) return true;
    // Ticks measure the writes of a slow disk, and pace the entries for a store that is behind.
    if (raft.isBusy && (raft.writeTicks > 1 || this.isUnderPressure)) return true;
    return this.#owner.isDueWithin(restTicks * tickMs);
  }

  #tick(count: number): void {
    this.#pressedBytes = 0;
    this.#guard(() => {
      for (let done = 0; done < count; done++) {
        if (this.#isRetired || this.avoidsLeading) this.#avoidLeading();
        else this.#checkStore();
        this.#raft.reportFullDisk(this.#options.persister.waitsForSpace);
        this.#raft.tick();
        this.#checkWriteRate();
        // A retired node (one with a corrupt store) keeps its whole log: it sends no snapshot, so a lagging voter can catch
        // up with it only from the log.
        if (!this.#isInstalling && !this.#isRetired) this.#options.compaction.tick();
      }
      this.#evictEntries();
    });
    this.schedule();
  }

  #avoidLeading(): void {
    const { raft, tickMs, leaderlessMsMax } = this.#options;
    this.meter.storeHeldUpMs = 0;
    // Retired members must take turns, because only one's log may reach back to a lagging voter. A leader that steps down
    // knows so before the others do, and without a further delay it would win every election.
    const delayMs = this.#isRetired && raft.isLeader ? leaderlessMsMax / 2 : 0;
    this.#leaderlessMs = raft.leader === undefined ? this.#leaderlessMs + tickMs : -delayMs;
    raft.reportStore(this.#leaderlessMs < leaderlessMsMax);
    if (raft.isLeader && !raft.isTransferring) raft.transferLeadership();
  }

  /**
   * Tells Raft whether the store is stuck, because then this node must not lead. "Stuck" means that since the last check,
   * the driver had to wait for the store, and the store's background work made no progress.
   */
  #checkStore(): void {
    // The driver notices a stalled store only when it tries to apply entries. If it has not tried since the last tick, it
    // has nothing to report.
    if (!this.#hasDrained) return;
    this.#hasDrained = false;
    const { store, machine, tickMs } = this.#options;
    const storeSteps = store.workerSlices + machine.waits.count;
    const isHeldUp = this.#hasWaited && storeSteps === this.#storeSteps;
    this.#storeSteps = storeSteps;
    this.#hasWaited = false;
    this.#raft.reportStore(isHeldUp);
    this.meter.storeHeldUpMs = isHeldUp ? this.meter.storeHeldUpMs + tickMs : 0;
  }

  /**
   * Evicts entries from the log's cache once they are applied and sent to the followers. Evicting early saves time, because
   * the garbage collector frees short-lived objects much faster than long-lived ones.
   */
  #evictEntries(): void {
    let index = this.#appliedIndex;
    for (const { state, next } of this.#raft.progress.values())
      if (state === "replicate") index = Math.min(index, next - 1);
    this.#options.persister.evict(index);
  }

  #noticeWaiting(): void {
    const { commit, durable } = this.#raft.getState();
    this.#hasWaited ||= this.#appliedIndex < Math.min(commit, durable);
  }

  #checkWriteRate(): void {
    if (this.#isInstalling) return;
    if (++this.#writeRateTicks < writeRateTicks) return;
    if (this.#appliedIndex - this.#writeRateIndex <= fewEntriesMax) this.#options.store.releaseMemory();
    this.#writeRateTicks = 0;
    this.#writeRateIndex = this.#appliedIndex;
  }

  /**
   * Starts a memtable flush. The flush must include the changes to client sessions, which the state machine keeps in its own
   * memory. So this method first writes up to `sessionsMax` changed sessions to the store. If more remain, it returns false
   * and starts no flush.
   */
  #sealStore(sessionsMax = Number.POSITIVE_INFINITY): boolean {
    assert(!this.#options.machine.isWriting, "MANIFEST names only whole states");
    assert(this.#options.store.applied.index <= this.#sealedIndex, "only sealed entries are flushed");
    assert(this.#sealedIndex <= this.#appliedIndex, "only applied entries are sealed");
    if (!this.#options.machine.save(sessionsMax)) return false;
    this.#options.store.seal(this.applied);
    this.#sealedIndex = this.#appliedIndex;
    this.#isSealAsked = false;
    this.#unsealedBytes = 0;
    return true;
  }

  #spillIfDue(): void {
    const { store, machine } = this.#options;
    if (machine.isWriting && !this.#isInstalling && !this.#isStopped && store.isAtLimit && store.canSeal)
      store.spill();
  }

  get #isSealDue(): boolean {
    const { store, machine, unsealedBytesMax } = this.#options;
    if (machine.isWriting || this.#isRetired || this.#isStopped) return false;
    return (store.isFull || this.#unsealedBytes >= unsealedBytesMax || this.#isSealAsked) && store.canSeal;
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
    if (this.#appliedIndex < this.#loneUpTo) this.#raft.announceCommit();
    for (const message of this.#raft.takeMessages())
      if (!this.#owner.send(message) && message.kind === "append-entries")
        this.#raft.reportUnreachable(message.to);
    this.#owner.messagesSent();
    if (this.#raft.owesCommit) this.#announcement ??= this.#options.clock.after(announceMs, this.#announce);
    else {
      this.#announcement?.cancel();
      this.#announcement = undefined;
    }
    const offeredBy = this.#raft.takeSnapshotOffer();
    if (offeredBy !== undefined) this.#owner.snapshotOffered(offeredBy);
  }

  readonly #announce = (): void => {
    this.#announcement = undefined;
    if (!this.#raft.owesCommit) return;
    this.#loneUpTo = this.commitIndex + loneEntries;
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
    this.schedule();
  }

  /**
   * Applies committed entries for about `shareMs.apply`, and starts a memtable flush when one is due. Returns false if
   * work remains for the next iteration of the event loop.
   */
  #applyCommitted(): boolean {
    if (this.#isRetired) return true;
    try {
      return this.#applyForIteration();
    } catch (error) {
      if (isCorruption(error) && this.#owner.damaged(error)) return true;
      throw error;
    }
  }

  #applyForIteration(): boolean {
    if (this.#options.machine.isLoading && !this.#isInstalling) {
      this.#options.machine.continueLoading();
      return false;
    }
    this.#applyTime.reset();
    let appliedCount = 0;
    for (;;) {
      let isSaving = false;
      if (!this.#isInstalling && this.#isSealDue) {
        // A memtable flush can start only after all changed client sessions are written to the store. Meanwhile this loop
        // keeps applying entries, and each entry may change one more session. So write two extra sessions for each entry
        // just applied. The number of unwritten sessions then shrinks.
        const isSealed = this.#sealStore(saveSliceSessions + 2 * appliedCount);
        isSaving = !isSealed;
      }
      this.#spillIfDue();
      // Keep this line after the call of `#sealStore`, which replaces a full memtable with an empty one. While the memtable
      // is still full, `#applyBytesMax` may return 0.
      const bytesMax = Math.min(this.#applyBytesMax(), isSaving ? savingSliceBytesMax : applySliceBytesMax);
      if (bytesMax === 0) this.#noticeWaiting();
      appliedCount = bytesMax === 0 ? 0 : this.#applySome(bytesMax);
      if (appliedCount === 0 && (bytesMax === 0 || !this.#isUnfinished)) return !isSaving;
      if (!this.#applyTime.hasTime()) return false;
    }
  }

  /**
   * Returns how many bytes of entries may be applied now. The limit shrinks as the store's background work falls behind,
   * and is 0 while a snapshot is being installed or a command waits for the disk.
   */
  #applyBytesMax(): number {
    if (this.#isInstalling || this.#isRetired || this.#options.machine.waits.isWaiting) return 0;
    const { store, machine } = this.#options;
    // A large command waits only for its spills. No merge takes them, so the pressure could not fall before its end.
    if (machine.isWriting) return store.isAtLimit ? 0 : Number.POSITIVE_INFINITY;
    // On a full disk no flush will lower the pressure, and reads wait for the entries that this leader has proposed.
    if (store.waitsForSpace.size > 0 && this.isReady && !store.mustPause) return Number.POSITIVE_INFINITY;
    const { pressure } = store;
    if (pressure === 0) return Number.POSITIVE_INFINITY;
    // Round down: the result is used as a byte count for reading the log.
    return Math.max(0, Math.floor((1 - pressure) * pressedTickBytesMax) - this.#pressedBytes);
  }

  /**
   * Applies up to `bytesMax` bytes of committed entries. Returns the number of entries that it completed.
   * A long command can pause before it is complete. This method then returns, and the next call continues that command.
   */
  #applySome(bytesMax: number): number {
    // Read the entries under `#guard`: corruption found here is in the log, and must not be reported as that of the store.
    if (this.#taken.length === 0) this.#guard(() => (this.#taken = this.#raft.takeCommitted(bytesMax)));
    const first = this.#next;
    while (this.#next < this.#taken.length && this.#apply(this.#taken[this.#next]!)) this.#next++;
    const count = this.#next - first;
    if (this.#next === this.#taken.length) {
      this.#taken = [];
      this.#next = 0;
    }
    return count;
  }

  /** Applies an entry. Returns false if its command needs more steps: then call again with the same entry. */
  #apply(entry: Entry): boolean {
    const { machine } = this.#options;
    const { kind, index, data } = entry;
    assert(index === this.#appliedIndex + 1, "entries are applied in order, without a gap");
    assert(entry.term >= this.#appliedTerm, "the terms of applied entries never fall");
    assert(!this.#isInstalling, "no entry is applied while a snapshot replaces the state");
    let result: Result | undefined;
    if (kind === "command") {
      result = this.#isUnfinished ? machine.continueCommand() : machine.applyCommand(index, data);
      this.#isUnfinished = result === undefined;
      if (this.#isUnfinished) this.meter.commandPaused();
      else this.meter.commandEnded();
      if (result === undefined) return false;
    } else if (kind === "config") machine.applyConfiguration(index, data);
    else machine.applyNoop(index);
    this.#appliedIndex = index;
    this.#appliedTerm = entry.term;
    this.#pressedBytes += data.length;
    this.#unsealedBytes += data.length + entryOverheadBytes;
    if (result !== undefined) {
      this.#owner.applied(entry, result);
      this.#results.applied(entry, result);
    } else if (kind === "config") this.#owner.configurationApplied();
    else if (this.#raft.isLeader && entry.term === this.#raft.term) this.#readyTerm = entry.term;
    this.#owner.reached(index);
    return true;
  }

  #answerReads(): void {
    for (const read of this.#raft.takeReads()) this.#unreadable.push(read);
    while (this.#unreadable.length > 0 && this.#unreadable[0]!.index <= this.#appliedIndex)
      this.#answerer.readable(this.#unreadable.shift()!.context);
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
