/** The arithmetic of disk space: how the free space of one file system is divided, and how large files may be on it. */
import type { FileSystemStatus } from "../../api/status.ts";

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
/** A row takes this many times its size in a table file, because pages are not full. */
const flushFactor = 1.25;
/**
 * The number of segments that a fully compacted log still occupies: the newest, the one before it, and preallocated zeros.
 */
const lastingSegments = 3;

/** What a member holds, and what it has promised to write. */
export interface SpaceUsage {
  readonly logBytes: number;
  /**
   * The sizes of the store's live files (`storeBytes`), of merged files that readers still pin (`pinnedBytes`), and of new
   * files that are not in MANIFEST yet (`preparedBytes`).
   */
  readonly storeBytes: number;
  readonly pinnedBytes: number;
  readonly preparedBytes: number;
  /** Commands that are proposed, and are not in the log yet. */
  readonly unloggedBytes: number;
  /** Commands and rows that are in the log, and not in the store's files yet. */
  readonly unflushedBytes: number;
  /** The free space that the store needs for merges and deletions; see leveldb/space-needs.ts. */
  readonly mergeBytes: number;
  readonly unbegunMergeBytes: number;
  readonly deletionBytes: number;
  /** The bytes that the expiry of all keys with a lease or a TTL would write. Expiry can be neither refused nor split up. */
  readonly expiryBytes: number;
}

export interface Budget {
  readonly holds: FileSystemStatus["holds"];
  /** This member's share of the free space. */
  readonly freeBytes: number;
  readonly offeredBytes: number;
  readonly reservedBytes: number;
  /** The part of the reserve for renewals, elections and small files. */
  readonly workingBytes: number;
  /** The space that one byte of a command takes until its log segment is dropped. */
  readonly costPerByte: number;
  /** The space for new data now. It is negative while the reserve is in use. */
  readonly headroomBytes: number;
  /** What `headroomBytes` will be once the log is compacted and readers have released the files that they pin. */
  readonly settledBytes: number;
  /** The space that deletions may use: the free space, less what the merge that follows them needs. */
  readonly deletableBytes: number;
  /**
   * The space that any log entry may use: the free space, less what a flush needs. Without a flush, the log could never
   * shrink.
   */
  readonly appendableBytes: number;
}

/** Another member that writes to the same file system. */
export interface Sharer {
  readonly heldBytes: number;
  /** Whether it has applied entries that this member has not. */
  readonly isAhead: boolean;
}

/** Returns what a member's log and live table files take on one of its file systems. */
export function heldBytesOn(
  holds: Budget["holds"],
  usage: Pick<SpaceUsage, "logBytes" | "storeBytes">,
): number {
  return (holds === "store" ? 0 : usage.logBytes) + (holds === "log" ? 0 : usage.storeBytes);
}

/**
 * Returns a member's share of the free space. Members on one file system write the same bytes, so they get equal shares.
 * What a member that is ahead holds beyond this one counts as drawn in advance. Otherwise a lagging member could lack the
 * space to catch up, while the others keep their logs until it has.
 */
export function shareOf(freeBytes: number, heldBytes: number, sharers: readonly Sharer[]): number {
  let drawnBytes = 0;
  for (const sharer of sharers) if (sharer.isAhead) drawnBytes += Math.max(0, sharer.heldBytes - heldBytes);
  return Math.min(freeBytes, Math.floor((freeBytes + drawnBytes) / (1 + sharers.length)));
}

export function budgetOf(holds: Budget["holds"], freeBytes: number, usage: SpaceUsage): Budget {
  const [log, store] = [Number(holds !== "store"), Number(holds !== "log")];
  const { logBytes, storeBytes, pinnedBytes, preparedBytes, unloggedBytes, unflushedBytes } = usage;
  const offeredBytes = freeBytes + log * logBytes + store * (storeBytes + pinnedBytes + preparedBytes);
  const workingBytes = within(offeredBytes / (holds === "log" ? 16 : 64), 64 * kibibyte, 256 * mebibyte);
  const deletionBytes = Math.max(usage.expiryBytes, Math.min(usage.deletionBytes, offeredBytes / 32));
  const reservedBytes = workingBytes + store * (usage.mergeBytes + deletionBytes);
  const costPerByte = log + store * flushFactor;
  const appendableBytes = freeBytes - store * Math.max(0, flushFactor * unflushedBytes - preparedBytes);
  const unpromisedBytes = appendableBytes - costPerByte * unloggedBytes;
  const passingLogBytes = Math.max(
    0,
    logBytes + unloggedBytes - lastingSegments * segmentBytesOn(offeredBytes),
  );
  const headroomBytes = unpromisedBytes - reservedBytes;
  return {
    holds,
    freeBytes,
    offeredBytes,
    reservedBytes,
    workingBytes,
    costPerByte,
    headroomBytes,
    settledBytes: headroomBytes + log * passingLogBytes + store * pinnedBytes,
    deletableBytes: unpromisedBytes - store * usage.unbegunMergeBytes,
    appendableBytes,
  };
}

/** Whether the member should keep its log short and merge early, to put off refusing writes. */
export function isTightBudget({ headroomBytes, offeredBytes }: Budget): boolean {
  return headroomBytes < Math.min(offeredBytes / 8, 1024 * mebibyte);
}

/**
 * Returns the largest log segment for a disk that offers this much space. This size and the next two cap the settings, so
 * that the reserve shrinks with the disk.
 */
export function segmentBytesOn(offeredBytes: number): number {
  return within(offeredBytes / 128, 64 * kibibyte, 1024 * mebibyte);
}

export function memtableBytesOn(offeredBytes: number): number {
  return Math.max(offeredBytes / 32, 128 * kibibyte);
}

/** Returns the largest table file for a disk that offers this much space: a power of two, so that it seldom changes. */
export function fileBytesOn(offeredBytes: number): number {
  return 2 ** Math.floor(Math.log2(within(offeredBytes / 384, 32 * kibibyte, 8 * mebibyte)));
}

export function reserveFileBytesOn(totalBytes: number): number {
  return within(totalBytes / 128, 16 * kibibyte, 2 * mebibyte);
}

function within(bytes: number, least: number, most: number): number {
  return Math.floor(Math.min(Math.max(bytes, least), most));
}
