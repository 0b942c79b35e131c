import { assert } from "../lib/assert.ts";
import type { KvraftError } from "../lib/error.ts";
import type { View } from "./read/view.ts";
import type { DroppedRows, VersionedRange } from "./retention.ts";
import type { Compression } from "./run/table-layout.ts";

export interface StoreOptions {
  /** Creates the store if it does not exist. Default: false. */
  readonly createIfMissing?: boolean;
  /** If true, `open` throws EXISTS when the store already exists. Default: false. */
  readonly errorIfExists?: boolean;
  /**
   * Whether `open` reads and checks every row, so that it finds corruption at once. If false, a corrupt block is detected
   * only when it is read. Default: false.
   */
  readonly paranoidChecks?: boolean | undefined;
  /**
   * Whether to open a store that `repairStore` has changed. Such a store may have lost durable writes, so a cluster
   * member must never use it. Default: false.
   */
  readonly acceptsRepaired?: boolean;
  /** Whether flushes and merges that find no space wait for `allowSpace`. Otherwise they fail the store. Default: false. */
  readonly waitsOnFullDisk?: boolean;
  /** The block compression for new files. Existing files are readable with any setting. Default: "none". */
  readonly compression?: Compression | undefined;
  /** The level of zstd, from 1 (fastest) to 22 (smallest). Default: 1. */
  readonly compressionLevel?: number | undefined;
  /**
   * Size of a block in new files, in bytes after compression, from 1 KiB to 1 MiB. A read of one key reads one block.
   * Powers of two waste the least space. Default: 4 KiB.
   */
  readonly blockBytes?: number | undefined;
  /**
   * Bloom filter bits per key in new files, from 0 (no filter) to 64. Default: 10, which gives about 1 % false positives.
   */
  readonly filterBitsPerKey?: number | undefined;
  /**
   * Size of the memtable (the newest writes, in memory) at which `isFull` becomes true, in bytes. Default: 16 MiB.
   */
  readonly memtableBytesMax?: number | undefined;
  /**
   * The memtable's size limit while the store is small, in bytes. A low limit saves memory. As the store grows, the limit
   * rises to `memtableBytesMax`. While an older memtable is being flushed, the limit is always `memtableBytesMax`. Default:
   * `memtableBytesMax`.
   */
  readonly memtableBytesMin?: number | undefined;
  /** Largest size of the cache for blocks that were read from files, in bytes. Default: 8 MiB. */
  readonly cacheBytesMax?: number | undefined;
  /**
   * Target size of a table file, in bytes. Default: an eighth of `memtableBytesMax`, but at most 8 MiB. To keep the number
   * of files low, the store exceeds this size in a large merge, and when it receives a large copy of another store
   * (`beginInstall`).
   *
   * A merge writes one file at a time, and removes old files as soon as all their rows are copied. So it needs temporary
   * disk space for only a few files.
   */
  readonly tableBytesMax?: number | undefined;
  /**
   * Target number of runs (sorted sets of rows on disk). If there are more, the worker merges some of them, because a
   * read may have to search every run. Default: 16.
   */
  readonly runsMax?: number | undefined;
  /**
   * The key range that supports historical reads (`ReadOptions.sequence`). Old versions of these keys are kept until
   * `raiseHistoryFloor` discards them. Default: no keys.
   *
   * Always open a store with the same range. Writing to a store that was opened without this option discards all its
   * history.
   */
  readonly versioned?: VersionedRange | undefined;
  /**
   * The key prefix of temporary rows. The store may drop such a row once its sequence number is below `historyFloor`, the
   * oldest readable sequence number. The prefix must be outside the key range of the option `versioned`. Default: none.
   */
  readonly dropped?: DroppedRows | undefined;
  /**
   * Whether the store flushes automatically. Meant for callers that keep no write-ahead log. If true, the worker writes
   * each full memtable to disk, and `close` flushes the rest. Writes wait when they come faster than the worker can
   * store them. A crash loses the writes since the last flush. Default: false.
   */
  readonly autoFlush?: boolean;
  /**
   * Lets the caller check that its write-ahead log continues from `sequence`, the number of the store's last durable write.
   * Throw to abort `open`. Called after `open` locks the directory, and before it removes leftover files.
   */
  readonly checkLog?: (sequence: number) => void;
  /** Called each time the flush of a memtable is durable. The store's `applied` is already updated at that time. */
  readonly flushed?: () => void;
  /**
   * Called when any read of the open store meets corruption (see `isCorruption`). The read throws the error that it returns.
   * Corruption that the worker meets goes to `failed`.
   */
  readonly damaged?: (error: KvraftError) => KvraftError;
  /** Called with each message for the operator, which is one line. `isRoutine` marks the report of a merge. */
  readonly report?: (line: string, isRoutine?: boolean) => void;
  /**
   * Called once with the error when the worker thread fails. After that no write becomes durable, and `seal` and `flush`
   * throw the same error.
   */
  readonly failed?: (error: KvraftError) => void;
}

export interface StoreReadOptions {
  /** Reads the state of this snapshot instead of the present state. */
  readonly snapshot?: StoreSnapshot;
  /**
   * Reads the state right after the write with this sequence number. Throws COMPACTED when that state is no longer kept, and
   * INVALID_ARGUMENT when no such write exists yet.
   *
   * The store keeps past states only for the keys in the range `versioned` (an option of the store). When you read a past
   * state, an iterator skips the keys outside that range, and `get` throws COMPACTED for them.
   */
  readonly sequence?: number;
  /** Whether blocks that are read from files go into the cache. Default: true for one key, false for an iterator. */
  readonly fillCache?: boolean | undefined;
  /** Has no effect, because the store checks the checksum of every block that it reads from a file. */
  readonly verifyChecksums?: boolean | undefined;
}

export interface IteratorOptions extends StoreReadOptions {
  /**
   * Limits the iterator to this key range, which saves block reads. If `sequence` selects a past state, this option is
   * ignored: the iterator then covers the range for which the store keeps old versions (`Retention.versioned`).
   */
  readonly range?: VersionedRange;
  /**
   * Whether the iterator also stops at some of the deleted keys whose tombstones still exist. This bounds the time of one
   * `next()`, which otherwise may have to skip many tombstones. Default: false.
   */
  readonly showsDeletions?: boolean;
  /** Whether the caller needs no values. Then the iterator reads no large ones, and shows none. Default: false. */
  readonly readsHeads?: boolean;
  /**
   * Whether the iterator reads only what it shows: few keys that are newer than `sequence`, and a very large value only
   * when it is asked for. Then `hasNewer` tells nothing, and `row` may throw a ColdRead. Default: false.
   */
  readonly isLazy?: boolean;
  /**
   * Whether the iterator's buffers are recycled on `close`, which reduces garbage collection. If so, the keys and values
   * that it returned are invalid after `close`. Default: false.
   */
  readonly reusesMemory?: boolean;
}

/**
 * An immutable state of the store, made by `getSnapshot`. Pass it to a read in `StoreReadOptions`. Any number of snapshots
 * may exist.
 */
export class StoreSnapshot {
  /** The sequence number of the last write that the snapshot includes. */
  readonly sequence: number;
  /** The memory and the files that the snapshot reads. Only the store that made the snapshot uses this field. */
  readonly view: View;
  /** The value of `Gaps.changes` when the snapshot was made. */
  readonly changes: number;
  /** The snapshot keeps the history from here on, whatever the store discards later. */
  readonly historyFloor: number;

  constructor(view: View, changes: number, historyFloor: number) {
    this.historyFloor = historyFloor;
    this.changes = changes;
    this.sequence = view.sequence;
    this.view = view;
  }
}

/** Returns the `View` of `options.snapshot`, or undefined if no snapshot is given. */
export function viewOf(options: StoreReadOptions | undefined): View | undefined {
  const view = options?.snapshot?.view;
  assert(view === undefined || !view.isReleased, "a snapshot is read before it is released");
  return view;
}
