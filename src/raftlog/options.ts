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
   * The maximum bytes of zeros that one preallocation step writes. Large steps can delay log appends; small steps need more
   * syncs. Measured append latency: p90 is 0.36 ms with 256 KiB and 0.15 ms with 1 MiB, and 4 MiB worsens p99.
   */
  readonly fillBytes: number;
  /**
   * The size of the cache of the newest log entries, in bytes, including object overhead. Followers and the state machine
   * nearly always need these entries. Older entries are read from the files.
   */
  readonly tailBytesMax: number;
  /**
   * `saveRaftState` splits a write of more bytes than this into several batches, and each batch is synced before the next
   * one is written. Small batches block the event loop only for a short time. They also make it cheap to read one old
   * entry, because a read checks the whole batch.
   */
  readonly batchBytesMax: number;
  /**
   * The maximum number of segment files kept open for reading old entries. A few are enough, because a lagging follower is
   * served from one file after the other.
   */
  readonly openSegmentsMax: number;
  /**
   * Detects a log that was restored from an old copy or has lost its newest files: opening fails if the sequence number of
   * its last write is below this. The value comes from the file `admitted`, outside the log. 0 disables the check.
   */
  readonly batchMin: number;
  /**
   * If set, `Persister.open` drops old segments whose entries are already in the store (the database of the node). It
   * does so before it writes anything, because the disk may be full.
   */
  readonly stored?: StoredPart;
}

/** How far the store has durably applied the log, and how much of the log to keep when compacting it at startup. */
export interface StoredPart {
  /** The last log entry that the store has durably applied. */
  readonly applied: EntryId;
  /** How much of the end of the log compaction keeps for lagging followers; see `Keep`. */
  readonly tailEntries: number;
  readonly tailBytes: number;
}

export const defaultLogOptions: LogOptions = {
  segmentBytesMax: 64 * 1024 * 1024,
  aheadBytes: 4 * 1024 * 1024,
  fillBytes: 1024 * 1024,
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
