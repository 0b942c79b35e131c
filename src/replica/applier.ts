/**
 * Applies the committed entries to the state machine, seals the memtables, and holds writers back while the store is behind.
 *
 * An entry passes four marks: it is committed, applied to the memtable, sealed with that memtable, and flushed. The log may
 * drop only flushed entries, and a start replays all others. Applying takes only a share of each iteration, and slows down
 * while the store is behind, so heartbeats go on whatever the commands cost.
 *
 * The invariants, which the simulator also checks after each iteration:
 *
 * 1. Entries are applied in order, each once, and their terms never fall.
 * 2. flushed <= sealed <= applied.
 * 3. A memtable is sealed only between two revisions, so MANIFEST names only whole states. A long command spills instead.
 * 4. No entry is applied while a snapshot replaces the state, and a snapshot never takes the state back.
 */

import type { Clock } from "../env/clock.ts";
import { shareMs, TimeShare } from "../env/scheduler.ts";
import type { Result } from "../kv/result.ts";
import type { StateMachine } from "../kv/state-machine.ts";
import type { Store } from "../leveldb/store.ts";
import { assert } from "../lib/assert.ts";
import { isCorruption } from "../lib/corrupt-file.ts";
import type { KvraftError } from "../lib/error.ts";
import type { Raft } from "../raft/raft.ts";
import type { Configuration, Entry, EntryId, Index } from "../raft/types.ts";
import { entryOverheadBytes } from "../raftlog/records.ts";
import type { DriverMeter } from "./driver-meter.ts";

export interface ApplierOptions {
  readonly clock: Clock;
  readonly raft: Raft;
  readonly machine: StateMachine;
  readonly store: Store;
  readonly tickMs: number;
  /**
   * The applier flushes the memtable after it has applied this many bytes of entries, even if the memtable is not full. The
   * Raft log can be compacted only after a flush. Some commands, such as deletes of missing keys, make the log grow but
   * never fill the memtable. The value may change while the applier runs.
   */
  readonly unsealedBytesMax: number;
}

/** The driver, as the applier sees it. */
interface ApplierOwner extends Record<"isStopped" | "isRetired" | "isReady", () => boolean> {
  schedule(): void;
  guard(run: () => void): void;
  /** Called after each entry. Only a command has a result. */
  applied(entry: Entry, result: Result | undefined): void;
  damaged(error: KvraftError): boolean;
}

/**
 * The applier applies entries in batches of at most this many bytes. Between batches, it checks whether it has used up its
 * time for this iteration of the event loop (`shareMs.apply`).
 */
const applySliceBytesMax = 128 * 1024;
/**
 * Before a memtable flush, the applier saves the changed client sessions to the store. It saves about this many per step, so
 * that it does not block the event loop for long.
 */
const saveSliceSessions = 512;
/**
 * Before a memtable flush, the applier saves the changed client sessions. During that time, it applies at most this many
 * bytes of log entries per step. Each applied entry may change another session, so without this limit the saving might never
 * finish.
 */
const savingSliceBytesMax = 16 * 1024;
/**
 * When the store's flushes or merges fall behind, `Store.pressure` rises from 0 towards 1. The applier then applies fewer
 * entries: at most `(1 - pressure) * pressedTickBytesMax` bytes per tick.
 */
const pressedTickBytesMax = 512 * 1024;
/**
 * Every `writeRateTicks` ticks, the applier counts the entries that it applied in that time. With `fewEntriesMax` or fewer,
 * the load is low, and the store releases its spare memory.
 */
const writeRateTicks = 200;
const fewEntriesMax = 200;

export class Applier {
  readonly #options: ApplierOptions;
  readonly #driver: ApplierOwner;
  readonly #meter: DriverMeter;
  readonly #applyTime: TimeShare;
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
  #snapshotIndex = 0;
  /** While this is true, a snapshot is replacing the state, and no entry may be applied. */
  #isInstalling = false;
  /** The last log index that the store has flushed to its files, or is flushing now. */
  #sealedIndex: number;
  /** Whether `sealUpTo` has requested a memtable flush that has not started yet. */
  #isSealAsked = false;
  /** The total size in bytes of the entries that were applied to the current memtable. */
  #unsealedBytes = 0;
  /**
   * The size, in bytes, of the entries applied since the last tick. While the store signals backpressure, the applier uses
   * this count to limit how much it applies per tick.
   */
  #pressedBytes = 0;
  /** Whether `applyCommitted` has run since the last `checkStore`. */
  #hasTried = false;
  /**
   * These two fields detect a stalled store. `#hasWaited` is true if, since the last tick, committed entries had to wait for
   * the store. `#storeSteps` is the number of work steps and cold reads that the store had finished at the last tick. The
   * store is stalled if entries had to wait and it has finished no further step.
   */
  #hasWaited = false;
  #storeSteps = 0;
  /** The ticks since the last check of the write rate. `#writeRateIndex` is the applied index at that time. */
  #writeRateTicks = 0;
  #writeRateIndex = 0;

  constructor(options: ApplierOptions, meter: DriverMeter, driver: ApplierOwner) {
    this.#options = options;
    this.#driver = driver;
    this.#meter = meter;
    this.#applyTime = new TimeShare(options.clock, shareMs.apply);
    this.#appliedIndex = options.store.applied.index;
    this.#appliedTerm = options.store.applied.term;
    this.#sealedIndex = this.#appliedIndex;
  }

  get applied(): EntryId {
    return { index: this.#appliedIndex, term: this.#appliedTerm };
  }

  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** Where the last snapshot ends that this process has installed, or 0. Each later entry was applied here. */
  get snapshotIndex(): Index {
    return this.#snapshotIndex;
  }

  get isInstalling(): boolean {
    return this.#isInstalling;
  }

  /** Whether some entries of a batch are not applied yet. */
  get isWithinBatch(): boolean {
    return this.#taken.length > 0;
  }

  /** Lets the applier use the bytes of a further tick while the store is behind. */
  renewBudget(): void {
    this.#pressedBytes = 0;
  }

  /** Requests a background flush of the memtable, unless the entries up to `index` are already flushed or being flushed. */
  sealUpTo(index: Index): void {
    if (this.#isInstalling || this.#sealedIndex >= index) return;
    this.#isSealAsked = true;
    this.#driver.schedule();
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
    if (this.#driver.isStopped() || this.#isInstalling || index <= takenIndex) return false;
    this.#isInstalling = true;
    return true;
  }

  /** Resumes applying entries after `beginInstall`, when the snapshot turned out to be corrupted. The state is unchanged. */
  abandonInstall(): void {
    this.#isInstalling = false;
    this.#driver.schedule();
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
    this.#driver.guard(() => {
      machine.reload(index);
      this.#taken = [];
      this.#next = 0;
      this.#isUnfinished = false;
      this.#meter.commandEnded();
      this.#isInstalling = false;
      this.#appliedIndex = index;
      this.#appliedTerm = term;
      this.#snapshotIndex = index;
      this.#sealedIndex = index;
      this.#isSealAsked = false;
      this.#unsealedBytes = 0;
      this.#options.raft.installSnapshot({ index, term }, configuration);
    });
    this.#driver.schedule();
  }

  /** Whether the store's flushes or merges are behind, so that entries are applied more slowly. */
  get isUnderPressure(): boolean {
    return this.#options.store.pressure > 0;
  }

  /** Flushes the applied state to disk at a clean shutdown, so that the next start need not replay those entries. */
  flushStore(): void {
    // If a snapshot is being installed, skip the flush. This is safe: the snapshot replaces the whole state atomically.
    if (this.#isInstalling || this.#driver.isRetired()) return;
    this.#options.store.flushSealed();
    if (this.#appliedIndex === this.#sealedIndex || this.#options.machine.isWriting) return;
    this.#sealStore();
    this.#options.store.flushSealed();
  }

  /**
   * Tells Raft whether the store is stuck, because then this node must not lead. "Stuck" means that since the last check,
   * the applier had to wait for the store, and the store's background work made no progress. A store that
   * `isExcused` is not expected to make any.
   */
  checkStore(isExcused: boolean): void {
    // The applier notices a stalled store only when it tries to apply entries. If it has not tried since the last tick, it
    // has nothing to report.
    if (!this.#hasTried && !isExcused) return;
    this.#hasTried = false;
    const { store, machine, tickMs } = this.#options;
    const storeSteps = store.workerSlices + machine.waits.count;
    const isHeldUp = !isExcused && this.#hasWaited && storeSteps === this.#storeSteps;
    this.#storeSteps = storeSteps;
    this.#hasWaited = false;
    this.#options.raft.reportStore(isHeldUp);
    this.#meter.storeHeldUpMs = isHeldUp ? this.#meter.storeHeldUpMs + tickMs : 0;
  }

  /**
   * Applies committed entries for about `shareMs.apply`, and starts a memtable flush when one is due. Returns false if
   * work remains for the next iteration of the event loop.
   */
  applyCommitted(): boolean {
    this.#hasTried = true;
    if (this.#driver.isRetired()) return true;
    try {
      return this.#applyForIteration();
    } catch (error) {
      if (isCorruption(error) && this.#driver.damaged(error)) return true;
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
      if (!this.#hasEntries) return !isSaving;
      // Keep this line after the call of `#sealStore`, which replaces a full memtable with an empty one. While the memtable
      // is still full, `#applyBytesMax` may return 0.
      const bytesMax = Math.min(this.#applyBytesMax(), isSaving ? savingSliceBytesMax : applySliceBytesMax);
      if (bytesMax === 0) this.#noticeWaiting();
      appliedCount = bytesMax === 0 ? 0 : this.#applySome(bytesMax);
      if (appliedCount === 0 && (bytesMax === 0 || !this.#isUnfinished)) return !isSaving;
      if (!this.#applyTime.hasTime()) return false;
    }
  }

  get #hasEntries(): boolean {
    return this.#taken.length > 0 || this.#options.raft.hasCommitted;
  }

  /**
   * Returns how many bytes of entries may be applied now. The limit shrinks as the store's background work falls behind,
   * and is 0 while a snapshot is being installed or a command waits for the disk.
   */
  #applyBytesMax(): number {
    if (this.#isInstalling || this.#driver.isRetired() || this.#options.machine.waits.isWaiting) return 0;
    const { store, machine } = this.#options;
    // A large command waits only for its spills. No merge takes them, so the pressure could not fall before its end.
    if (machine.isWriting) return store.isAtLimit ? 0 : Number.POSITIVE_INFINITY;
    // On a full disk no flush will lower the pressure, and reads wait for the entries that this leader has proposed.
    if (store.waitsForSpace.size > 0 && this.#driver.isReady() && !store.mustPause)
      return Number.POSITIVE_INFINITY;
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
    // Read the entries under `guard`: corruption found here is in the log, and must not be reported as that of the store.
    if (this.#taken.length === 0)
      this.#driver.guard(() => (this.#taken = this.#options.raft.takeCommitted(bytesMax)));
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
      if (this.#isUnfinished) this.#meter.commandPaused();
      else this.#meter.commandEnded();
      if (result === undefined) return false;
    } else if (kind === "config") machine.applyConfiguration(index, data);
    else machine.applyNoop(index);
    this.#appliedIndex = index;
    this.#appliedTerm = entry.term;
    this.#pressedBytes += data.length;
    this.#unsealedBytes += data.length + entryOverheadBytes;
    this.#driver.applied(entry, result);
    return true;
  }

  #noticeWaiting(): void {
    const { commit, durable } = this.#options.raft.getState();
    this.#hasWaited ||= this.#appliedIndex < Math.min(commit, durable);
  }

  /** Call this at each tick. */
  checkWriteRate(): void {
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
    if (
      machine.isWriting &&
      !this.#isInstalling &&
      !this.#driver.isStopped() &&
      store.isAtLimit &&
      store.canSeal
    )
      store.spill();
  }

  get #isSealDue(): boolean {
    const { store, machine, unsealedBytesMax } = this.#options;
    if (machine.isWriting || this.#driver.isRetired() || this.#driver.isStopped()) return false;
    return (store.isFull || this.#unsealedBytes >= unsealedBytesMax || this.#isSealAsked) && store.canSeal;
  }
}
