import type { DiskStatus, FileSystemStatus } from "../../api/status.ts";
import type { ServerConfig } from "../../config/config.ts";
import type { FileSystemSpace } from "../../env/disk/file-systems.ts";
import type { Env } from "../../env/env.ts";
import type { KeyRange } from "../../kv/key-range.ts";
import { expiryPrefix, userKey, userKeysEnd } from "../../kv/keys.ts";
import { approximateSize } from "../../leveldb/properties.ts";
import type { Run } from "../../leveldb/run/run.ts";
import { deletionBytesOf, mergeBytesOf } from "../../leveldb/space-needs.ts";
import { KvraftError } from "../../lib/error.ts";
import type { Entry } from "../../raft/types.ts";
import { defaultLogOptions } from "../../raftlog/log-options.ts";
import {
  type Budget,
  budgetOf,
  fileBytesOn,
  heldBytesOn,
  isTightBudget,
  memtableBytesOn,
  reserveFileBytesOn,
  type Sharer,
  type SpaceUsage,
  segmentBytesOn,
  shareOf,
} from "./budget.ts";
import type { MemberParts } from "./member-parts.ts";
import { ReserveFile, reserveNames } from "./reserve-file.ts";

export interface DiskSpaceOptions {
  readonly env: Env;
  readonly config: ServerConfig;
  readonly replica: MemberParts & { readonly clusterSpace: { sharersOf(id: string): Sharer[] } };
  /** Called when the member's disk has become full. Deletes the old files that a rejoin has set aside. */
  readonly becameFull: () => void;
}

/** When a write fits on the disk. "soon" means after the log is compacted, so the client should retry. */
export type SpaceVerdict = "now" | "soon" | "never";

interface FileSystem {
  readonly holds: Budget["holds"];
  readonly path: string;
  readonly id: string;
  space: FileSystemSpace;
  /** The size of the log when the last measurement began. */
  logBytes: number;
  isMeasuring: boolean;
  /** How many measurements have ended. */
  count: number;
}

/** With this much headroom, or while nothing is written, free space is measured only once in `restMs`. */
const plentyBytes = 4 * 1024 ** 3;
const restMs = 1_000;
/** A member that is short of space for this long counts as full, whatever it still hopes to free. */
const shortMsMax = 5_000;
/** The log counts as stuck after it has waited for this long. */
const waitMsMax = 1_000;
/** What the log and the store add to each command. */
const commandOverheadBytes = 64;
/** The expiry of a key writes the key's name this many times: in a tombstone, in an event, and in the expiry index. */
const namesPerExpiry = 3;
const expiryIndex = { start: Uint8Array.of(expiryPrefix), limit: Uint8Array.of(expiryPrefix + 1) };

/**
 * The one owner of a member's free disk space. It measures the file systems of the store and the log beside the event loop,
 * and whatever grows asks it first: a request pays only a subtraction. As space runs out, the member becomes
 *
 * - tight: it keeps its log short, and merges early;
 * - short: views that pin merged files give way, and new data waits until the log is cut;
 * - full: it takes no new data. Deletions, compaction, renewals and elections go on from the reserve.
 */
export class DiskSpace {
  isTight = false;
  isShort = false;
  isFull = false;
  /** Whether the log has waited for space for a while. */
  cannotAppend = false;
  /** The memtable is flushed after this many bytes of entries at the latest. */
  memtableBytesMax = Number.POSITIVE_INFINITY;
  /** Set if the last snapshot download ran out of space: the snapshot's size, and the free space when the download began. */
  lackedSnapshot: { readonly bytes: number; readonly freeBytes: number } | undefined;
  readonly #options: DiskSpaceOptions;
  /** The file systems of the store and the log, the store's first. Empty if the OS does not report free space. */
  readonly #fileSystems: readonly FileSystem[];
  readonly #reserves: Record<keyof typeof reserveNames, ReserveFile> | undefined;
  #budgets: readonly Budget[] = [];
  #needs: Pick<SpaceUsage, "mergeBytes" | "unbegunMergeBytes" | "deletionBytes"> & {
    readonly runs?: readonly Run[];
  } = {
    mergeBytes: 0,
    unbegunMergeBytes: 0,
    deletionBytes: 0,
  };
  /** The size of the expiry index in the files. */
  #expiryIndex: { readonly runs?: readonly Run[]; readonly bytes: number } = { bytes: 0 };
  /** The parts of `Budget` that are left since the last measurement, in bytes of commands. */
  #headroom = Number.POSITIVE_INFINITY;
  #settled = Number.POSITIVE_INFINITY;
  #deletable = Number.POSITIVE_INFINITY;
  #appendable = Number.POSITIVE_INFINITY;
  /** The size of the last write that did not fit. The member frees space until such a write does. */
  #wanted = 0;
  /**
   * The bytes that deletions and the log may still use beyond their budgets, so that locks can be released and leaders
   * elected.
   */
  #deletionGrace = 0;
  #appendGrace = 0;
  /** What a follower may still take beyond its budget in this second. */
  #ration = { bytes: 0, sinceMs: Number.NEGATIVE_INFINITY };
  /**
   * The bytes of entries that a follower has accepted since its last log write began (`#receivedBytes`), and for that write.
   */
  #receivedBytes = 0;
  #savingBytes = 0;
  #compactRevision = 0;
  #segmentBytes: number;
  #measured: { readonly atMs: number; readonly lastBatch: number; readonly runs?: readonly Run[] } = {
    atMs: 0,
    lastBatch: 0,
  };
  #shortSinceMs: number | undefined;
  #waitsSinceMs: number | undefined;
  #allowed = { bytes: Number.POSITIVE_INFINITY, fileBytes: Number.POSITIVE_INFINITY, isTight: false };

  /** Requires the replica's store, log, state machine and driver. Blocks for the first measurement. */
  constructor(options: DiskSpaceOptions) {
    const { env, config, replica } = options;
    this.#options = options;
    this.#segmentBytes = config.limits.segmentBytes;
    this.#fileSystems = fileSystemsOf(env, config.dataDir, replica.log.bytes);
    replica.log.mayGrow = (bytes) => this.#mayAppend(bytes);
    replica.store.allowSpace(this.#allowed);
    if (!this.isMeasured) return;
    const reserveOf = (name: string): ReserveFile => new ReserveFile(env.disk, `${config.dataDir}/${name}`);
    this.#reserves = { start: reserveOf(reserveNames.start), running: reserveOf(reserveNames.running) };
    this.#appendGrace = this.#deletionGrace = this.#reserveFileBytes;
    this.#judge();
  }

  get isMeasured(): boolean {
    return this.#fileSystems.length > 0;
  }

  /** This member's share of the free space on the file system of its store, and on that of its log. */
  get freeBytes(): number {
    return this.#budgets[0]?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  get logFreeBytes(): number {
    return this.#budgets.at(-1)?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Whether the log should keep no tail for lagging followers. */
  get wantsShortLog(): boolean {
    return this.isTight && this.#options.replica.log.bytes > 2 * this.#segmentBytes;
  }

  /** Whether a deletion may be too large for its budget, so that `admitsDeletion` must be asked. */
  get limitsDeletions(): boolean {
    return this.#deletable < this.#needs.deletionBytes + this.#reserveFileBytes;
  }

  /** The file system with the least space for new data. */
  get scarcest(): FileSystemStatus | undefined {
    return this.#statuses.toSorted((a, b) => a.writableBytes - b.writableBytes)[0];
  }

  get status(): DiskStatus {
    const { log, store } = this.#options.replica;
    const { fileBytes: storeBytes, pinnedBytes } = store.state.runs;
    const waits = this.cannotAppend ? "log" : store.waitsForSpace.size > 0 ? "store" : undefined;
    const { isFull } = this;
    return {
      fileSystems: this.#statuses,
      logBytes: log.bytes,
      storeBytes,
      pinnedBytes,
      ...(isFull && { isFull }),
      ...(waits !== undefined && { waits }),
    };
  }

  /** Takes the space for a command of this size from the headroom. Returns false if it does not fit now. */
  take(bytes: number): boolean {
    const cost = bytes + commandOverheadBytes;
    if (cost > this.#headroom) return false;
    this.#headroom -= cost;
    this.#deletable -= cost;
    return true;
  }

  /** Like `take`, but if the command does not fit, the member frees space for it. */
  admit(bytes: number): SpaceVerdict {
    if (this.take(bytes)) return "now";
    if (this.isFull) return "never";
    const cost = bytes + commandOverheadBytes;
    // Remember how much space to free, but cap it for a write that can never fit, or the member would refuse all other
    // writes.
    this.#wanted = Math.max(this.#wanted, cost <= this.#settled ? cost : Math.min(cost, this.#wantedMax));
    if (cost > this.#settled) return "never";
    // A smaller write must not overtake this one.
    this.#headroom = 0;
    return "soon";
  }

  /**
   * Takes space from the reserve for a command that deletes `ranges`, or that a standby must apply. Returns false if that
   * would leave no space for the merge that frees it again. Reads the indexes of files.
   */
  takeFromReserve(bytes: number, ranges: readonly KeyRange[] = []): boolean {
    const cost =
      bytes + commandOverheadBytes + this.#tombstoneBytesOf(ranges) / (this.#budgets[0]?.costPerByte ?? 1);
    if (cost > Math.max(this.#deletable, this.#deletionGrace)) return false;
    if (cost > this.#deletable) this.#deletionGrace -= cost;
    this.#deletable -= cost;
    this.#headroom -= cost;
    return true;
  }

  /**
   * Returns how many of the leader's entries a follower takes now. A backlog may not fit at once, although it does piece by
   * piece, when each piece is flushed and dropped from the log. The leader sends the rest again, as after a lost message.
   */
  countAcceptable(entries: readonly Entry[]): number {
    for (const [at, { data }] of entries.entries()) {
      const cost = data.length + commandOverheadBytes;
      // Accept at most half of the space per log write. The write cannot be undone, and other programs may take space
      // meanwhile.
      if (this.#receivedBytes > Math.max(this.#deletable / 2, this.#reserveFileBytes)) return at;
      if (cost > this.#deletable && !this.#takeRation(cost)) return at;
      this.#deletable -= cost;
      this.#headroom -= cost;
      this.#receivedBytes += cost;
    }
    return entries.length;
  }

  tick(): void {
    const { env, replica } = this.#options;
    const { log, store, machine } = replica;
    const waits = log.waitsForSpace || store.waitsForSpace.size > 0;
    if (!this.isMeasured && !waits && !this.isFull) return;
    const nowMs = env.clock.monotonicMs();
    this.#waitsSinceMs = log.waitsForSpace ? (this.#waitsSinceMs ?? nowMs) : undefined;
    this.cannotAppend = nowMs - (this.#waitsSinceMs ?? nowMs) >= waitMsMax;
    const [{ atMs, lastBatch, runs }, folder] = [this.#measured, store.state.runs];
    const hasWritten = log.lastBatch !== lastBatch || folder.runs !== runs || folder.preparedBytes > 0;
    const hasPlenty = this.#budgets.every(({ headroomBytes }) => headroomBytes > plentyBytes);
    if (nowMs - atMs >= restMs || waits || this.isShort || this.#wanted > 0 || (hasWritten && !hasPlenty)) {
      this.#measured = { atMs: nowMs, lastBatch: log.lastBatch, runs: folder.runs };
      this.#measure();
    }
    if (machine.compactRevision !== this.#compactRevision) this.#deletionGrace = this.#reserveFileBytes;
    this.#compactRevision = machine.compactRevision;
    this.#keepReserveFiles();
    if (this.isShort) this.#freeSpace();
  }

  /** Yields until `freeBytes` shows a measurement that has begun after this call. */
  *measureAgain(): Generator<undefined, void, undefined> {
    const [system] = this.#fileSystems;
    if (system === undefined) return;
    for (const count = system.count + (system.isMeasuring ? 2 : 1); system.count < count; yield)
      this.#measure();
  }

  /**
   * Takes `cost` from a small periodic allowance, by which a full follower still gets deletions and the entries before them.
   */
  #takeRation(cost: number): boolean {
    const { env, replica } = this.#options;
    const nowMs = env.clock.monotonicMs();
    if (nowMs - this.#ration.sinceMs >= restMs && !replica.log.waitsForSpace)
      this.#ration = { bytes: this.#reserveFileBytes, sinceMs: nowMs };
    this.#wanted = Math.max(this.#wanted, Math.min(cost, this.#wantedMax));
    if (this.#ration.bytes <= 0) return false;
    this.#ration.bytes -= cost;
    return true;
  }

  #measure(): void {
    const { env, replica } = this.#options;
    if (!this.isMeasured) return this.#judge();
    for (const system of this.#fileSystems) {
      if (system.isMeasuring) continue;
      system.isMeasuring = true;
      const logBytes = replica.log.bytes;
      env.fileSystems!.measure(system.path, (space) => {
        system.isMeasuring = false;
        system.count++;
        if (space !== undefined) Object.assign(system, { space, logBytes });
        if (!replica.jobs.isClosed) this.#judge();
      });
    }
  }

  #judge(): void {
    const { env, replica, becameFull } = this.#options;
    if (!replica.log.isSaving) this.#receivedBytes = this.#savingBytes = 0;
    const usage = this.#usage;
    const budgets = this.#fileSystems.map((system) =>
      budgetOf(system.holds, this.#shareOf(system, usage), usage),
    );
    const least = (bytesOf: (budget: Budget) => number): number =>
      Math.min(...budgets.map((budget) => bytesOf(budget) / budget.costPerByte));
    this.#budgets = budgets;
    this.#headroom = least(({ headroomBytes }) => headroomBytes);
    this.#settled = least(({ settledBytes }) => settledBytes);
    this.#deletable = least(({ deletableBytes }) => deletableBytes);
    // A log with a file system of its own takes no space from the flush.
    this.#appendable = budgets.length === 1 ? least(({ appendableBytes }) => appendableBytes) : Infinity;
    const wasFull = this.isFull;
    this.#judgeFullness(
      least(({ headroomBytes, workingBytes }) => headroomBytes - workingBytes) >= 0,
      env.clock.monotonicMs(),
    );
    this.isTight = this.isShort || budgets.some(isTightBudget);
    if (this.isFull) this.#headroom = 0;
    if (!this.isShort) this.#appendGrace = this.#deletionGrace = this.#reserveFileBytes;
    if (this.isMeasured) this.#resize();
    if (this.isFull && !wasFull) becameFull();
    this.#allowStore();
    replica.log.retry();
  }

  /** A full member needs a margin before it takes writes again, so that it does not change its mind with each write. */
  #judgeFullness(hasMargin: boolean, nowMs: number): void {
    // A disk may refuse writes although it reports free space, for example at a quota of the user.
    const isStuck = this.cannotAppend || this.#options.replica.store.waitsForSpace.has("flush");
    const lacksSpace = this.#headroom < this.#wanted || (this.isFull && !hasMargin);
    this.#shortSinceMs = lacksSpace ? (this.#shortSinceMs ?? nowMs) : undefined;
    const isLasting =
      this.#settled < Math.min(this.#wanted, this.#wantedMax) ||
      nowMs - (this.#shortSinceMs ?? nowMs) >= shortMsMax;
    this.isFull = isStuck || (lacksSpace && (this.isFull || isLasting));
    this.isShort = lacksSpace || isStuck;
    if (!lacksSpace) this.#wanted = 0;
    else if (this.isFull) this.#wanted = Math.min(this.#wanted, this.#wantedMax);
  }

  get #wantedMax(): number {
    return Math.min(...this.#budgets.map(({ offeredBytes }) => offeredBytes)) / 32;
  }

  get #usage(): SpaceUsage {
    const { log, store, driver, raft } = this.#options.replica;
    const { runs: folder, memtableBytes, sealedBytes } = store.state;
    const { runs, fileBytes: storeBytes, pinnedBytes, preparedBytes } = folder;
    if (this.#needs.runs !== runs) {
      const [mergeBytes, unbegunMergeBytes] = [mergeBytesOf(runs), mergeBytesOf(runs, false)];
      this.#needs = { runs, mergeBytes, unbegunMergeBytes, deletionBytes: deletionBytesOf(runs) };
    }
    const { index } = driver.applied;
    const unappliedBytes = index < log.lastIndex ? log.bytesAfter(index) : 0;
    return {
      ...this.#needs,
      expiryBytes: this.#expiryBytes,
      logBytes: log.bytes,
      storeBytes,
      pinnedBytes,
      preparedBytes,
      unloggedBytes: Math.max(
        this.#receivedBytes + this.#savingBytes,
        raft.uncommittedBytes - unappliedBytes,
      ),
      // A retired member flushes nothing.
      unflushedBytes: driver.isRetired ? 0 : memtableBytes + sealedBytes + unappliedBytes,
    };
  }

  get #expiryBytes(): number {
    const { store, machine } = this.#options.replica;
    const { runs, fileBytes } = store.state.runs;
    // Measuring the index may read from the disk, so it waits until the result could matter.
    const mayMatter =
      this.#fileSystems[0] !== undefined && this.#fileSystems[0].space.freeBytes < 16 * fileBytes;
    if (machine.firstExpiryMs === Number.POSITIVE_INFINITY || !mayMatter) this.#expiryIndex = { bytes: 0 };
    else if (this.#expiryIndex.runs !== runs)
      this.#expiryIndex = { runs, bytes: orZeroIfDamaged(() => approximateSize(runs, expiryIndex)) };
    return namesPerExpiry * (this.#expiryIndex.bytes + machine.leases.attachedBytes);
  }

  #shareOf({ holds, id, space, logBytes }: FileSystem, usage: SpaceUsage): number {
    if (space.lacksInodes) return 0;
    const grownBytes = holds === "store" ? 0 : Math.max(0, usage.logBytes - logBytes);
    const sharers = this.#options.replica.clusterSpace.sharersOf(id);
    return Math.max(0, shareOf(space.freeBytes, heldBytesOn(holds, usage), sharers) - grownBytes);
  }

  #resize(): void {
    const { config, replica } = this.#options;
    const offers = this.#budgets.map(({ offeredBytes }) => offeredBytes);
    this.memtableBytesMax = memtableBytesOn(Math.min(...offers));
    this.#segmentBytes = Math.min(config.limits.segmentBytes, segmentBytesOn(offers.at(-1)!));
    replica.log.resize({
      segmentBytesMax: this.#segmentBytes,
      // A restart rewrites the log's last batch, so a batch must fit into the reserved space.
      batchBytesMax: Math.min(defaultLogOptions.batchBytesMax, segmentBytesOn(offers.at(-1)!)),
      aheadBytes: this.isFull ? 0 : defaultLogOptions.aheadBytes,
    });
  }

  #allowStore(): void {
    const { store } = this.#options.replica;
    const [budget] = this.#budgets;
    const hasPlenty = budget === undefined || budget.headroomBytes > plentyBytes;
    const allowed = {
      // The store may use the free space except for a part that is kept for MANIFEST and the log.
      bytes: hasPlenty
        ? Infinity
        : budget.freeBytes - Math.min(budget.workingBytes / 2, budget.freeBytes / 4),
      fileBytes: budget === undefined ? Infinity : fileBytesOn(budget.offeredBytes),
      isTight: this.isTight,
    };
    const { bytes, fileBytes, isTight } = this.#allowed;
    const isSame = allowed.bytes === bytes && allowed.fileBytes === fileBytes && allowed.isTight === isTight;
    // Resend a finite allowance even if it is unchanged: the store's worker subtracts all that it wrote since the last one.
    if (!isSame || !hasPlenty || store.waitsForSpace.size > 0) store.allowSpace(allowed);
    this.#allowed = allowed;
  }

  #mayAppend(bytes: number): boolean {
    if (bytes > Math.max(this.#appendable, this.#appendGrace)) return false;
    if (bytes > this.#appendable) this.#appendGrace -= bytes;
    this.#appendable -= bytes;
    [this.#savingBytes, this.#receivedBytes] = [this.#receivedBytes, 0];
    return true;
  }

  #freeSpace(): void {
    const { log, store, driver, machine } = this.#options.replica;
    if (driver.isRetired || store.failure !== undefined) return;
    if (store.state.runs.pinnedBytes > 0) machine.evictFeeds();
    const isWorthIt = log.bytesAfter(store.applied.index) > this.#segmentBytes;
    if (isWorthIt && !store.isSealed) driver.sealUpTo(driver.applied.index);
  }

  get #reserveFileBytes(): number {
    return reserveFileBytesOn(this.#fileSystems[0]?.space.totalBytes ?? 0);
  }

  #keepReserveFiles(): void {
    const { log, store } = this.#options.replica;
    const [reserves, bytes] = [this.#reserves, this.#reserveFileBytes];
    if (reserves === undefined) return;
    if (log.waitsForSpace || store.waitsForSpace.has("flush")) return reserves.running.release();
    if (this.#budgets[0]!.appendableBytes >= 1.5 * bytes) reserves.start.ensure(bytes);
    if (!this.isShort && this.#budgets[0]!.headroomBytes >= 4 * bytes) reserves.running.ensure(bytes);
  }

  #tombstoneBytesOf(ranges: readonly KeyRange[]): number {
    const { runs } = this.#options.replica.store.state.runs;
    const bytesOf = ({ start, end }: KeyRange): number =>
      deletionBytesOf(runs, { start: userKey(start), limit: end === undefined ? userKeysEnd : userKey(end) });
    return orZeroIfDamaged(() => ranges.reduce((sum, range) => sum + bytesOf(range), 0));
  }

  get #statuses(): FileSystemStatus[] {
    return this.#budgets.map(({ holds, offeredBytes, reservedBytes, settledBytes }, at) => {
      const { id, space } = this.#fileSystems[at]!;
      const { totalBytes, freeBytes, lacksInodes } = space;
      const figures = {
        offeredBytes,
        reservedBytes: Math.ceil(reservedBytes),
        writableBytes: Math.floor(settledBytes),
      };
      return { holds, id, totalBytes, freeBytes, ...figures, ...(lacksInodes && { lacksInodes }) };
    });
  }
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

/** Returns the estimate, or 0 if a file is corrupt. The next command that reads that file reports the corruption. */
function orZeroIfDamaged(estimate: () => number): number {
  try {
    return estimate();
  } catch (error) {
    if (error instanceof KvraftError) return 0;
    throw error;
  }
}
