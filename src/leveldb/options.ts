import { assert } from "../lib/assert.ts";
import type { KvraftError } from "../lib/error.ts";
import type { View } from "./read/view.ts";
import type { DroppedRows, VersionedRange } from "./retention.ts";
import type { Compression } from "./run/table-layout.ts";

export interface LevelDBOptions {
  /** Creates the store if it does not exist. Default: false. */
  readonly createIfMissing?: boolean;
  /** Throws EXISTS if the store exists. Default: false. */
  readonly errorIfExists?: boolean;
  /**
   * Whether `open` reads and checks every row, so that it finds damage at once. Otherwise the read that needs a damaged
   * block finds the damage. Default: false.
   */
  readonly paranoidChecks?: boolean | undefined;
  /**
   * Whether a store may be opened that a repair has changed. Such a store may lack writes from before `applied`, so a
   * member of a cluster must never use it. Default: false.
   */
  readonly acceptsRepaired?: boolean;
  /** How the blocks of new files are made smaller. The store reads files of all kinds. Default: "none". */
  readonly compression?: Compression | undefined;
  /** The level of zstd, from 1 (fastest) to 22 (smallest). Default: 1. */
  readonly compressionLevel?: number | undefined;
  /**
   * Size of a block in new files, in bytes after compression, from 1 KiB to 1 MiB. A read of one key reads one block.
   * Powers of two waste the least space. Default: 4 KiB.
   */
  readonly blockBytes?: number | undefined;
  /**
   * Size of the Bloom filter of new files, in bits for each key, from 0 (no filter) to 64. Default: 10, with which a
   * file is searched in vain for about 1 % of the keys that it lacks.
   */
  readonly filterBitsPerKey?: number | undefined;
  /**
   * Size of the memtable (the newest writes, in memory) at which `isFull` becomes true, in bytes. Default: 16 MiB.
   */
  readonly memtableBytesMax?: number | undefined;
  /** Largest size of the cache for blocks that were read from files, in bytes. Default: 8 MiB. */
  readonly cacheBytesMax?: number | undefined;
  /**
   * When a new file has this many bytes, the store completes it and continues in the next file. For large amounts of
   * data the store uses a higher limit, so that there are not too many files.
   *
   * A merge writes one file at a time, and removes old files as soon as all their rows are copied. So it needs temporary
   * disk space for only a few files. Default: an eighth of `memtableBytesMax`, but at most 8 MiB.
   */
  readonly tableBytesMax?: number | undefined;
  /**
   * Wanted number of runs (sorted sets of rows on disk). If there are more, the worker merges some of them, because a
   * read may have to search every run. Default: 16.
   */
  readonly runsMax?: number | undefined;
  /**
   * The keys that can be read in the past. Their old versions stay while a read at the history floor (the oldest
   * sequence number that can be read) or above can see them. `raiseHistoryFloor` raises the floor. Default: no keys, and
   * only the present state can be read.
   *
   * A store must always be opened with the same range. If it is opened without a range and then written, its past is
   * lost: the history floor becomes the present.
   */
  readonly versioned?: VersionedRange | undefined;
  /**
   * Rows that become useless as the history floor rises. The store drops them at any time after the floor has passed the
   * sequence number at which they were written. Requires keys outside of `versioned`. Default: none.
   */
  readonly dropped?: DroppedRows | undefined;
  /**
   * Whether the store flushes without calls of `seal` and `flush`, for an owner without a log. The worker then writes
   * each full memtable to disk, and `close` flushes the rest. Writes wait when they come faster than the worker can
   * store them. A crash loses the writes since the last flush. Default: false.
   */
  readonly autoFlush?: boolean;
  /**
   * Called with the last durable sequence number when the folder is locked, and before `open` removes left-over files. The
   * owner throws if its log does not continue this state.
   */
  readonly checkLog?: (sequence: number) => void;
  /** Called each time a sealed memtable has become durable, after `applied` has changed. */
  readonly flushed?: () => void;
  /** Called with each message for the operator. A message is one line. */
  readonly report?: (line: string) => void;
  /**
   * Called once when the worker thread has failed. After that no write becomes durable, and `seal` and `flush` throw
   * this error.
   */
  readonly failed?: (error: KvraftError) => void;
}

export interface ReadOptions {
  /** Reads the state of this snapshot instead of the present state. */
  readonly snapshot?: Snapshot;
  /**
   * Reads the state right after the write with this sequence number. Throws COMPACTED when that state is no longer
   * kept, and INVALID_ARGUMENT when the number is larger than the last one. In a state before the present one, an
   * iterator shows only the keys of the range `versioned`, and a read of another key throws COMPACTED.
   */
  readonly sequence?: number;
  /** Whether blocks that are read from files go into the cache. Default: true for one key, false for an iterator. */
  readonly fillCache?: boolean | undefined;
  /** Has no effect, because the store checks the checksum of every block that it reads from a file. */
  readonly verifyChecksums?: boolean | undefined;
}

export interface IteratorOptions extends ReadOptions {
  /**
   * Whether the iterator also shows deleted keys. If not, one call of `next()` may have to skip many deleted keys,
   * which takes time. Deleted keys that a merge has already removed are never shown. Default: false.
   */
  readonly showsDeletions?: boolean;
  /**
   * Whether the memory of keys and values is used again after `close`. If so, the caller must not keep them longer, and
   * long scans cause less garbage. Default: false.
   */
  readonly reusesMemory?: boolean;
}

/**
 * An immutable state of the store, made by `getSnapshot`. Pass it to a read in `ReadOptions`. Any number of snapshots
 * may exist.
 */
export class Snapshot {
  /** The sequence number of the last write that the snapshot includes. */
  readonly sequence: number;
  /** The memory and the files that the snapshot reads. Only the store that made the snapshot uses this field. */
  readonly view: View;

  constructor(view: View) {
    this.sequence = view.sequence;
    this.view = view;
  }
}

/** Returns the view of the snapshot that `options` names; undefined if it names none. */
export function viewOf(options: ReadOptions | undefined): View | undefined {
  const view = options?.snapshot?.view;
  assert(view === undefined || !view.isReleased, "a snapshot is read before it is released");
  return view;
}
