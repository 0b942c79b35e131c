import type { EntryId } from "../raft/types.ts";

/** The limits of a Raft log on the disk and in memory. All sizes are in bytes. */
export interface LogOptions {
  /**
   * The maximum size of a segment file, in bytes. A write that does not fit starts a new file; only a single oversized
   * write can exceed the limit. Smaller files free disk space sooner, but each new file costs two syncs.
   */
  readonly segmentBytesMax: number;
  /**
   * How many bytes to preallocate after the end of the log by writing zeros; 0 for none. Overwriting zeros does not change
   * the file size, so the sync writes no metadata. Measured for a 16 KiB append: 0.12 ms instead of 0.20 ms.
   */
  readonly aheadBytes: number;
  /**
   * The maximum number of zero bytes that the log writes in one step when it preallocates file space. Large steps can delay
   * log appends. Small steps need more syncs.
   */
  readonly fillBytes: number;
  /**
   * The size of the cache of the newest log entries, in bytes, including object overhead. Followers and the state machine
   * nearly always need these entries. Older entries are read from the files.
   */
  readonly tailBytesMax: number;
  /**
   * The size limit, in bytes, of one batch (a checksummed, synced write). `saveRaftState` splits a larger save into several
   * batches. Small batches block the event loop only briefly. They also make reading one old entry cheap, because a read
   * verifies the checksum of the whole batch.
   */
  readonly batchBytesMax: number;
  /**
   * The maximum number of segment files kept open for reading old entries. A few are enough, because a lagging follower is
   * served from one file after the other.
   */
  readonly openSegmentsMax: number;
  /**
   * The log must contain the batch (log write) with this number, because that batch is known to be synced. If the log ends
   * earlier, opening fails: the log is an old copy or has lost its newest files. 0 turns this check off.
   *
   * The node keeps this number outside the log, in the file `admitted`.
   */
  readonly batchMin: number;
  /**
   * If set, `Persister.open` deletes old segments whose entries the node's store has already applied and synced. It deletes
   * them before it writes anything, to make room in case the disk is full.
   */
  readonly stored?: StoredPart;
}

/** Tells `Persister.open` which old log entries it may drop because the store no longer needs them. */
export interface StoredPart {
  /** The last log entry whose changes the store has synced to disk. */
  readonly applied: EntryId;
  /**
   * How many of the newest entries to keep for lagging followers. Fewer are kept if they take more than `tailBytes`. See
   * `Keep`.
   */
  readonly tailEntries: number;
  readonly tailBytes: number;
}

export const defaultLogOptions: LogOptions = {
  segmentBytesMax: 64 * 1024 * 1024,
  aheadBytes: 4 * 1024 * 1024,
  fillBytes: 256 * 1024,
  tailBytesMax: 8 * 1024 * 1024,
  batchBytesMax: 4 * 1024 * 1024,
  openSegmentsMax: 4,
  batchMin: 0,
};

/** The cluster and the node that own a log. Each id has 16 hexadecimal digits. */
export interface LogOwner {
  readonly clusterId: string;
  readonly nodeId: string;
}
