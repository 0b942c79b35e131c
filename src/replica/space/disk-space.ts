import type { DiskStatus, FileSystemStatus } from "../../api/status.ts";
import type { FileSystemSpace } from "../../env/disk/file-systems.ts";
import type { Env } from "../../env/env.ts";
import { tombstoneBytesMaxOf } from "../../leveldb/space-needs.ts";
import type { Entry } from "../../raft/types.ts";
import { defaultLogOptions } from "../../raftlog/log-options.ts";
import { changesKeys } from "../../wire/command.ts";
import type { Work } from "../../wire/work.ts";
import type { UsedParts } from "../member-parts.ts";
import * as sizes from "./budget.ts";
import type { PeerDisks } from "./peer-disks.ts";
import { PendingWrites } from "./pending-writes.ts";
import { ReserveFiles } from "./reserve-file.ts";
import { type Measurement, SpaceLedger, type SpaceVerdict, shortMsMax } from "./space-rules.ts";
import { heldBytesOn, shareOf } from "./standing.ts";
import { edgeCopies, UsageGauge } from "./usage-gauge.ts";

interface Neighbours
  extends UsedParts<
    "env" | "clock" | "config" | "scope" | "store" | "persister" | "machine" | "raft" | "driver" | "peers"
  > {
  readonly peerDisks: PeerDisks;
  readonly smallerVoters: { readonly areNeeded: boolean };
  readonly late: () => { readonly quota: { readonly hasGarbage: boolean } };
}

interface FileSystem {
  readonly holds: FileSystemStatus["holds"];
  readonly path: string;
  readonly id: string;
  space: FileSystemSpace;
  /** The size of the log when the last measurement began. */
  logBytes: number;
  isMeasuring: boolean;
  /** How many measurements have ended. */
  count: number;
}

/** What a command writes to the store, but not to the log. */
export interface StoredBytes {
  /** The values that its puts keep. */
  readonly keptBytes: number;
  /** The tombstones of its ranges. Undefined if they were not looked up, because `fitsAnyDeletion`. */
  readonly tombstoneBytes: number | undefined;
}

/** Far from the limit, or while nothing is written, free space is measured only once in `idleMeasureMs`. */
export const idleMeasureMs = 1_000;
/** What the log and the store add to each command. */
const commandOverheadBytes = 64;

/**
 * The one owner of a member's free disk space. It measures the file systems of the store and the log beside the event loop,
 * and obeys what space-rules.ts makes of them. Whatever grows asks it first.
 */
export class DiskSpace {
  /** Set if the last snapshot download ran out of space: the snapshot's size, and the free space when the download began. */
  lackedSnapshot: { readonly bytes: number; readonly freeBytes: number } | undefined;
  readonly #replica: Neighbours;
  /** Deletes the old files that a rejoin has set aside. */
  readonly #becameFull: () => void;
  /** The file systems of the store and the log, the store's first. Empty if the OS does not report free space. */
  readonly #fileSystems: readonly FileSystem[];
  readonly #gauge: UsageGauge;
  readonly #reserves: ReserveFiles;
  readonly #ledger: SpaceLedger;
  #budgets: readonly sizes.Budget[] = [];
  readonly #pending = new PendingWrites();
  /** What a deletion of all keys would cost at most, also of those that are not applied or flushed yet. */
  #deletionCostMax = 0;
  #fileBytes = Infinity;
  #hadReserveAtMs = -Infinity;
  #isReserveTaken = false;
  #measured: { readonly atMs: number; readonly lastBatch?: number; readonly runs?: unknown } = { atMs: 0 };

  /** Requires the replica's store, log, state machine and driver. Blocks for the first measurement. */
  constructor(replica: Neighbours, becameFull: () => void) {
    this.#replica = replica;
    this.#becameFull = becameFull;
    const { env, config } = replica;
    this.#fileSystems = fileSystemsOf(env, config.dataDir, replica.persister.bytes);
    this.#gauge = new UsageGauge(replica);
    this.#reserves = new ReserveFiles(env.disk, config.dataDir, replica.persister);
    replica.persister.waitsOnFullDisk = true;
    this.#ledger = new SpaceLedger(this.#measurement(true));
    this.#obey();
  }

  get isMeasured(): boolean {
    return this.#fileSystems.length > 0;
  }

  get isTight(): boolean {
    return this.#ledger.state.level !== "ample";
  }

  get isShort(): boolean {
    return this.shortSinceMs !== undefined;
  }

  get shortSinceMs(): number | undefined {
    return this.#ledger.state.shortSinceMs;
  }

  get isFull(): boolean {
    return this.#ledger.state.level === "full";
  }

  get holdsUpChanges(): boolean {
    return this.#ledger.holdsUpChanges;
  }

  /** Whether the log can take no more than an election needs. */
  get cannotAppend(): boolean {
    return this.#ledger.state.limits.upkeep <= 0;
  }

  /** This member's share of the free space on the file system of its store, and on that of its log. */
  get freeBytes(): number {
    return this.#budgets[0]?.freeBytes ?? Infinity;
  }

  get logFreeBytes(): number {
    return this.#budgets.at(-1)?.freeBytes ?? Infinity;
  }

  /** The memtable is flushed after this many bytes of entries at the latest. */
  get memtableBytesMax(): number {
    return sizes.memtableBytesOn(
      Math.min(this.#budgets[0]?.offeredBytes ?? Infinity, this.#budgets[1]?.offeredBytes ?? Infinity),
    );
  }

  /** Whether the log should keep no tail for lagging followers. */
  get wantsShortLog(): boolean {
    return this.isTight && this.#replica.persister.bytes > 2 * this.#segmentBytes;
  }

  /** Whether `admit` needs `StoredBytes`, which take reads to find. */
  get needsStoredBytes(): boolean {
    return !this.#hasPlenty || this.#replica.smallerVoters.areNeeded;
  }

  /** Whether a deletion of all keys would leave space for the writes that follow it. */
  get fitsAnyDeletion(): boolean {
    const { smallerVoters, peerDisks: peers } = this.#replica;
    // The space of other voters is known only from their reports.
    if (smallerVoters.areNeeded || peers.leastOfFull.deletableBytes < Infinity) return false;
    return this.#budgets.every(
      ({ headroomBytes, offeredBytes, costPerByte }) =>
        headroomBytes - offeredBytes / 16 > costPerByte * this.#deletionCostMax,
    );
  }

  get lackingBytes(): number {
    return Math.max(...this.#budgets.map(({ lackingBytes }) => lackingBytes));
  }

  /** The file system with the least space for new data. */
  get scarcest(): FileSystemStatus | undefined {
    return this.status.fileSystems.toSorted((a, b) => a.writableBytes - b.writableBytes)[0];
  }

  get status(): DiskStatus {
    const { persister, store } = this.#replica;
    const { fileBytes, pinnedBytes } = store.state.runs;
    const { isStuck, limits } = this.#ledger.state;
    const fileSystems = this.#budgets.map((budget, at) => statusOf(this.#fileSystems[at]!, budget));
    return {
      fileSystems,
      logBytes: persister.bytes,
      storeBytes: fileBytes + this.#gauge.manifestBytes,
      pinnedBytes,
      ...(this.isFull && { isFull: true }),
      ...(this.isFull && this.isMeasured && { deletableBytes: Math.floor(limits.deletion) }),
      ...(this.#isReserveTaken && { missingBytes: this.lackingBytes }),
      ...(isStuck && { waits: store.waitsForSpace.has("flush") && !this.cannotAppend ? "store" : "log" }),
    };
  }

  /** Takes the space for a command that is about to be proposed. */
  admit(work: Work, bytes: number, nameBytes = 0, longestName = 0, stored?: StoredBytes): SpaceVerdict {
    // The longer a name is, the more often it is the first or last one of a file.
    const edgeBytes = edgeCopies * nameBytes * Math.min(1, longestName / this.#fileBytes);
    const costPerByte = this.#budgets[0]?.costPerByte ?? 1;
    const moreBytes = nameBytes + this.#costOfStoring(stored?.keptBytes ?? 0);
    const deletionCost = this.#costOfStoring(stored?.tombstoneBytes ?? 0);
    const verdict = this.#ledger.admit(
      work,
      bytes + commandOverheadBytes + moreBytes + deletionCost + edgeBytes / costPerByte,
    );
    if (verdict !== "now") return verdict;
    this.#pending.add(moreBytes, stored && stored.tombstoneBytes === undefined ? Infinity : deletionCost);
    this.#gauge.newEdgeBytes += edgeBytes;
    return verdict;
  }

  /** Converts bytes of rows to the ledger's unit, the bytes of commands. */
  #costOfStoring(bytes: number): number {
    return (sizes.tombstoneFactor * bytes) / (this.#budgets[0]?.costPerByte ?? 1);
  }

  admitFromSource(bytes: number): SpaceVerdict {
    return this.#ledger.follow(bytes + commandOverheadBytes);
  }

  /** Returns how many of the leader's entries a follower takes now. The leader sends the rest again, as after a loss. */
  countAcceptable(entries: readonly Entry[]): number {
    let count = 0;
    for (const { kind, data } of entries) {
      if (!this.#ledger.accept(data.length + commandOverheadBytes, kind === "command" && changesKeys(data)))
        break;
      count++;
    }
    return count;
  }

  tick(): void {
    const { persister, store } = this.#replica;
    const nowMs = this.#replica.clock.monotonicMs();
    const [{ atMs, lastBatch, runs }, files] = [this.#measured, store.state.runs];
    const hasLogged = persister.lastBatch !== lastBatch && !this.#ledger.isFarFromLimit;
    const hasWritten = hasLogged || files.runs !== runs || files.preparedBytes > 0;
    const isUrgent = this.isShort || this.#ledger.state.wantedBytes > 0 || this.isWaiting;
    if (nowMs - atMs < idleMeasureMs && !isUrgent && (!hasWritten || this.#hasPlenty)) return;
    this.#measured = { atMs: nowMs, lastBatch: persister.lastBatch, runs: files.runs };
    this.#measure();
  }

  /** Yields until `freeBytes` shows a measurement that has begun after this call. */
  *measureAgain(): Generator<undefined, void, undefined> {
    const [system] = this.#fileSystems;
    if (system === undefined) return;
    for (const count = system.count + (system.isMeasuring ? 2 : 1); system.count < count; yield)
      this.#measure();
  }

  #measure(): void {
    const { env, persister, scope } = this.#replica;
    if (!this.isMeasured) return this.#judge();
    for (const system of this.#fileSystems) {
      if (system.isMeasuring) continue;
      system.isMeasuring = true;
      const logBytes = persister.bytes;
      env.fileSystems!.measure(system.path, (space) => {
        system.isMeasuring = false;
        system.count++;
        if (space !== undefined) Object.assign(system, { space, logBytes });
        if (!scope.isClosed) this.#judge();
      });
    }
  }

  #judge(): void {
    const { raft, machine, persister, late } = this.#replica;
    const wasFull = this.isFull;
    this.#ledger.judge(
      this.#measurement(late().quota.hasGarbage),
      !raft.isLeader || machine.role.role === "following",
    );
    if (this.isFull && !wasFull) this.#becameFull();
    this.#obey();
    if (this.isShort) this.#freeSpace();
    persister.retry();
  }

  #measurement(hasGarbage: boolean): Measurement {
    const { clock, persister, store, driver, raft } = this.#replica;
    const { peerDisks: peers } = this.#replica;
    const usage = this.#gauge.usageAt(this.#fileSystems[0]?.space.freeBytes ?? Infinity);
    let appendableBytes = Infinity;
    this.#budgets = this.#fileSystems.map((system) => {
      const { holds, id, space, logBytes } = system;
      const grownBytes = holds === "store" ? 0 : Math.max(0, usage.logBytes - logBytes);
      const sharedBytes = shareOf(space.freeBytes, heldBytesOn(holds, usage), peers.sharersOf(id));
      const freeBytes = Math.max(0, sharedBytes - grownBytes);
      const electionBytes = sizes.spareSegmentBytesOn(space.totalBytes) / 32;
      appendableBytes = freeBytes + persister.heldBytes - usage.unloggedBytes - electionBytes;
      const otherOffers = peers.offersBeside(system);
      return sizes.budgetOf({ holds, freeBytes: space.lacksInodes ? 0 : freeBytes, otherOffers }, usage);
    });
    const { applied, deletableBytes } = peers.leastOfFull;
    const rowBytes = usage.storeBytes + usage.unflushedBytes + usage.unloggedBytes;
    this.#deletionCostMax = this.#costOfStoring(tombstoneBytesMaxOf(rowBytes));
    // A command counts until this member and all full voters have applied it.
    const pendingBytes = this.#pending.settle(
      Math.min(driver.applied.index, applied),
      raft.lastIndex,
      this.#deletionCostMax,
    );
    // An entry that could be applied only after a flush would hold up all reads.
    const needsFlush = store.waitsForSpace.size > 0 && store.pressure === 1;
    const hasWork = store.isSealed || store.isCompacting || store.state.runs.manifest.merges.length > 0;
    const isStoreBusy = hasWork && store.waitsForSpace.size === 0;
    this.#judgeReserve(isStoreBusy, clock.monotonicMs());
    const canMerge = store.waitsForSpace.size === 0 && !driver.isRetired;
    return {
      nowMs: clock.monotonicMs(),
      budgets: this.#budgets,
      appendableBytes: persister.waitsForSpace || needsFlush ? 0 : appendableBytes,
      isWaiting: this.isWaiting,
      isStoreBusy,
      mayReclaim: canMerge && (hasGarbage || driver.applied.index < raft.commitIndex),
      pendingBytes,
      othersDeletableBytes: raft.isLeader ? deletableBytes : Infinity,
    };
  }

  /** Whether a write has really found no space, whatever the file system reports. */
  get isWaiting(): boolean {
    const { persister, store } = this.#replica;
    return persister.waitsForSpace || store.waitsForSpace.has("flush") || this.#reserves.isRefused;
  }

  #judgeReserve(isStoreBusy: boolean, nowMs: number): void {
    const lacking = this.#budgets.filter(({ isReserveTaken }) => isReserveTaken);
    if (lacking.length === 0) [this.#isReserveTaken, this.#hadReserveAtMs] = [false, nowMs];
    // The unfinished files of a flush or a merge look like those of another program.
    if (isStoreBusy) return;
    // The need of a merge is an upper bound that jumps with each flush, so a small lack counts only if it lasts.
    const hasLasted = nowMs - this.#hadReserveAtMs >= shortMsMax;
    this.#isReserveTaken ||= lacking.some((each) => hasLasted || each.freeBytes < each.reservedBytes / 2);
  }

  get #hasPlenty(): boolean {
    return this.#budgets.every(({ headroomBytes }) => headroomBytes > sizes.plentyBytes);
  }

  get #segmentBytes(): number {
    const offeredBytes = this.#budgets.at(-1)?.offeredBytes ?? Infinity;
    return Math.min(this.#replica.config.limits.segmentBytes, sizes.segmentBytesOn(offeredBytes));
  }

  /** Tells the log and the store what they may use, and keeps the reserve files. */
  #obey(): void {
    const { persister, store, raft } = this.#replica;
    const [ofStore, ofLog] = [this.#budgets[0], this.#budgets.at(-1)];
    const { freeBytes = Infinity, unitBytes = 0, offeredBytes } = ofStore ?? {};
    this.#fileBytes = offeredBytes === undefined ? Infinity : sizes.fileBytesOn(offeredBytes);
    store.allowSpace({
      // The store may use the free space except for a part that is kept for MANIFEST and the log.
      bytes: this.#hasPlenty ? Infinity : freeBytes - Math.min(unitBytes, freeBytes / 4),
      fileBytes: this.#fileBytes,
      isTight: this.isTight,
    });
    if (ofStore === undefined || ofLog === undefined) return;
    raft.reportLowSpace(!this.#hasPlenty);
    persister.resize({
      segmentBytesMax: this.#segmentBytes,
      // A restart rewrites the log's last batch, so a batch must fit into the reserved space.
      batchBytesMax: Math.min(defaultLogOptions.batchBytesMax, sizes.segmentBytesOn(ofLog.offeredBytes)),
      aheadBytes: this.isFull ? 0 : defaultLogOptions.aheadBytes,
    });
    const spaces = this.#fileSystems.map(({ space }) => space);
    if (this.cannotAppend || store.waitsForSpace.has("flush")) this.#reserves.running.release();
    else this.#reserves.keep(this.#budgets, spaces);
  }

  #freeSpace(): void {
    const { persister, store, driver, machine } = this.#replica;
    if (driver.isRetired || store.failure !== undefined) return;
    if (store.state.runs.pinnedBytes > 0) machine.evictFeeds();
    const isWorthIt = persister.bytesAfter(store.applied.index) > this.#segmentBytes;
    if (isWorthIt && !store.isSealed) driver.applier.sealUpTo(driver.applied.index);
  }
}

function statusOf({ holds, id, space }: FileSystem, budget: sizes.Budget): FileSystemStatus {
  const { totalBytes, freeBytes, rootBytes = 0, lacksInodes } = space;
  return {
    ...{ holds, id, totalBytes, freeBytes: freeBytes - rootBytes, offeredBytes: budget.offeredBytes },
    reservedBytes: Math.ceil(budget.reservedBytes),
    writableBytes: Math.floor(budget.headroomBytes + budget.passingBytes),
    ...(rootBytes > 0 && { rootBytes }),
    ...(lacksInodes && { lacksInodes }),
  };
}

function fileSystemsOf({ fileSystems }: Env, dataDir: string, logBytes: number): FileSystem[] {
  const [store, log] = (["store", "log"] as const).map((holds): FileSystem | undefined => {
    const path = `${dataDir}/${holds}`;
    const [id, space] = [fileSystems?.idOf(path), fileSystems?.spaceOf(path)];
    return id === undefined || space === undefined
      ? undefined
      : { holds, path, id, space, logBytes, isMeasuring: false, count: 0 };
  });
  if (store === undefined || log === undefined) return [];
  return store.id === log.id ? [{ ...store, holds: "data" }] : [store, log];
}
