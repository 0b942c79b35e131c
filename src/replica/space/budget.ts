/** The arithmetic of disk space: how the free space of one file system is divided, and how large files may be on it. */
import type { FileSystemStatus } from "../../api/status.ts";
import { assert } from "../../lib/assert.ts";

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;
/** With this much headroom, a member measures seldom, and does not look up what a command will write. */
export const plentyBytes = 4096 * mebibyte;
/** A row takes this many times its size in a table file, because pages are not full. */
const flushFactor = 1.25;
/** A tombstone takes as much, and the part of the reserve for a merge grows with the store. */
export const tombstoneFactor = 1.3;
/** A fully compacted log still occupies this many segments: the newest, the one before it, and preallocated zeros. */
const lastingSegments = 3;

/** What a member holds, and what it has promised to write. */
export interface SpaceUsage {
  readonly logBytes: number;
  /** The setting `limits.segmentBytes`. */
  readonly segmentBytesMax: number;
  /** The store's live files, the merged files that readers still pin, and the new files that MANIFEST does not list yet. */
  readonly storeBytes: number;
  readonly pinnedBytes: number;
  readonly preparedBytes: number;
  /** Entries that are accepted, and are not in the log yet. */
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

/** A member's share of one file system. */
export interface Share {
  readonly holds: FileSystemStatus["holds"];
  readonly freeBytes: number;
  /** What the other voters' disks offer. */
  readonly otherOffers: readonly number[];
}

export interface Budget extends Share {
  readonly offeredBytes: number;
  readonly reservedBytes: number;
  /** The size of the small parts of the reserve. */
  readonly unitBytes: number;
  /** The space that one byte of a command takes until its log segment is dropped. */
  readonly costPerByte: number;
  /** The space for new data now. It is negative while the reserve is in use. */
  readonly headroomBytes: number;
  /** What comes free once the log is compacted and readers have released the files that they pin. */
  readonly passingBytes: number;
  /** How much of the reserve deletions may spend. */
  readonly deletionBytes: number;
  /** Whether even a merge no longer fits, which only another program or release can cause. */
  readonly isReserveTaken: boolean;
  /** How much free space would restore the reserve, whose parts grow with the space. */
  readonly lackingBytes: number;
}

/**
 * Divides a share. The reserve is a sum, and each kind of work spends only its own part, so that no order of work can
 * take the space of the merge that frees space again. The parts, in the order in which they are spent: deletions, the
 * grace of small deletions, a unit for compaction and small files, expiry, the log, and one merge step.
 */
export function budgetOf(share: Share, usage: SpaceUsage): Budget {
  const { holds, freeBytes, otherOffers } = share;
  const [log, store] = [Number(holds !== "store"), Number(holds !== "log")];
  const { logBytes, storeBytes, pinnedBytes, preparedBytes, unloggedBytes, unflushedBytes } = usage;
  const offeredBytes = freeBytes + log * logBytes + store * (storeBytes + pinnedBytes + preparedBytes);
  const unitBytes = unitBytesOn(offeredBytes);
  const costPerByte = log + store * flushFactor;
  const flushBytes = store * Math.max(0, flushFactor * unflushedBytes - preparedBytes);
  const unpromisedBytes = freeBytes - flushBytes - costPerByte * unloggedBytes;
  const lastingBytes = lastingSegments * Math.min(usage.segmentBytesMax, segmentBytesOn(offeredBytes));
  const logExcessBytes = log * (logBytes + unloggedBytes - lastingBytes);
  // The log shrinks only after a flush.
  const passingBytes = (flushBytes > freeBytes ? 0 : Math.max(0, logExcessBytes)) + store * pinnedBytes;
  const deletionBytes = within(store * usage.deletionBytes, unitBytes, 4 * unitBytes);
  // Voters hold the same data, so disks that count as equal stay in step only if each budgets by the smallest.
  const unequalBytes = offeredBytes - Math.min(offeredBytes, ...otherOffers.filter(isEqualTo(offeredBytes)));
  const reservedBytes =
    deletionBytes +
    graceBytesOf(unitBytes) +
    unitBytes +
    store * (usage.expiryBytes + usage.mergeBytes) +
    Math.max(0, -logExcessBytes) +
    unequalBytes;
  assert(usage.unbegunMergeBytes <= usage.mergeBytes, "a merge that has begun needs no more than a new one");
  assert(
    reservedBytes >= deletionBytes + store * usage.mergeBytes,
    "deletions cannot spend the merge's space",
  );
  return {
    ...share,
    offeredBytes,
    reservedBytes,
    unitBytes,
    costPerByte,
    headroomBytes: unpromisedBytes - reservedBytes,
    passingBytes,
    // A merge that has begun has taken a part of its space already.
    deletionBytes: deletionBytes + store * (usage.mergeBytes - usage.unbegunMergeBytes),
    lackingBytes: Math.ceil(1.1 * Math.max(0, reservedBytes - unpromisedBytes - passingBytes) + unitBytes),
    isReserveTaken: unpromisedBytes + passingBytes < store * usage.unbegunMergeBytes + unitBytes / 4,
  };
}

/** Whether a disk offers at least nine tenths of `offeredBytes`, and so does not count as smaller. */
export function isEqualTo(offeredBytes: number): (otherBytes: number) => boolean {
  return (otherBytes) => otherBytes >= 0.9 * offeredBytes;
}

export function unitBytesOn(offeredBytes: number): number {
  return within(offeredBytes / 128, 32 * kibibyte, 128 * mebibyte);
}

/** Returns what small deletions may spend once beyond their part. It must fit into a memtable that cannot be flushed. */
export function graceBytesOf(unitBytes: number): number {
  return Math.min(unitBytes, 2 * mebibyte);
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

export function spareSegmentBytesOn(totalBytes: number): number {
  return within(totalBytes / 100, 64 * kibibyte, 8 * mebibyte);
}

function within(bytes: number, least: number, most: number): number {
  return Math.floor(Math.min(Math.max(bytes, least), most));
}
