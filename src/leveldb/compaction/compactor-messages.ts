import type { ErrorCode, Explanation } from "../../lib/error.ts";
import type { InstallOrder, InstallReport } from "../install/install-messages.ts";
import type { Applied, Manifest, RunState, TableFile } from "../manifest.ts";
import type { MemtableParts } from "../memtable/memtable.ts";
import type { Retention } from "../retention.ts";
import type { TableLayout } from "../run/table-layout.ts";
import type { CompactedRange } from "./compacted-range.ts";
import type { GarbageTolerance } from "./merge-policy.ts";
import type { RationedWork, SpaceAllowance } from "./space-ration.ts";

/** Options of the worker: the thread that writes and merges the files of a store (compactor.ts). */
export interface CompactorOptions extends Retention {
  /** The worker finishes a table file once the file reaches this many bytes. Large merges use a higher limit. */
  readonly tableBytesMax: number;
  /** If there are more runs (sorted sets of rows on disk) than this, the worker merges some of them. */
  readonly runsMax: number;
  readonly layout: TableLayout;
}

/** A message from the store to its worker thread. It may contain only plain data and shared memory. */
export type CompactorOrder =
  /**
   * The first message to the worker. From now on only the worker changes the directory. `manifest` is the current MANIFEST.
   */
  | {
      readonly kind: "begin";
      readonly directory: string;
      /** The `Disk.fileId` of the file LOCK when the store was opened. */
      readonly lockId: string | undefined;
      readonly manifest: Manifest;
      readonly options: CompactorOptions;
      /** It cannot come in a later message, because the worker may begin a merge before it reads that. */
      readonly allowance?: SpaceAllowance | undefined;
    }
  /**
   * Write a sealed (immutable) memtable to disk as a new run. `sequence` and `applied` are the store's last sequence
   * number and last applied log entry at the time of sealing. Without `applied` the memtable is a spill (`Store.spill`).
   */
  | {
      readonly kind: "flush";
      readonly parts: MemtableParts;
      readonly sequence: number;
      readonly applied: Applied | undefined;
      /**
       * The oldest sequence number at which the store can still be read. The worker may drop versions that were
       * overwritten at or before that number.
       */
      readonly historyFloor: number;
    }
  /** Remove a file that is not listed in MANIFEST and has no readers left. */
  | { readonly kind: "remove"; readonly number: number }
  /** Merge all rows of the range into one run. The worker answers with "compacted". */
  | { readonly kind: "compact"; readonly range: CompactedRange }
  /** Merge the run with this id and all newer ones, because scans pass many hidden rows there. */
  | { readonly kind: "merge"; readonly oldest: number }
  /** Says how much garbage may stay. */
  | { readonly kind: "garbage"; readonly tolerance: GarbageTolerance }
  /** Write files with this layout from now on. */
  | { readonly kind: "layout"; readonly layout: TableLayout }
  /** Also wakes a worker that waits for space. */
  | { readonly kind: "space"; readonly allowance: SpaceAllowance }
  | ({ readonly kind: "install" } & InstallOrder);

/** Cumulative statistics of flushes and merges since the worker thread started. */
export interface CompactorWork {
  readonly flushes: number;
  readonly merges: number;
  readonly flushMs: number;
  readonly mergeMs: number;
  readonly flushedBytes: number;
  readonly mergeReadBytes: number;
  readonly mergeWrittenBytes: number;
  readonly installedBytes: number;
}

export const noWork: CompactorWork = {
  flushes: 0,
  merges: 0,
  flushMs: 0,
  mergeMs: 0,
  flushedBytes: 0,
  mergeReadBytes: 0,
  mergeWrittenBytes: 0,
  installedBytes: 0,
};

/** A report from the worker to its store. */
export type CompactorReport =
  /**
   * The worker has completed a new file, which MANIFEST does not list yet. The store opens the file now, so that it need not
   * open many files at once later.
   */
  | { readonly kind: "built"; readonly file: TableFile }
  /**
   * The worker has written a new MANIFEST. All files that it lists are durable.
   *
   * - `isFlush`: true if the oldest immutable memtable was flushed. The store then drops that memtable.
   * - `install`: set if an `Install` has replaced all files with the state of another store. The value is its
   *   `Install.number`. The store then drops all immutable memtables.
   */
  | {
      readonly kind: "installed";
      readonly manifest: Manifest;
      readonly isFlush: boolean;
      readonly install: number | undefined;
      readonly work: CompactorWork;
      /** Estimated size of all files divided by the size of the live data. At 1.5, a third of the bytes is garbage. */
      readonly spaceRatio: number;
      /** Size of the data that the unfinished merges still have to read, in bytes. */
      readonly mergeDebtBytes: number;
    }
  /** The oldest immutable memtable was a spill, and is this run now. MANIFEST will list it with the next flush. */
  | { readonly kind: "spilled"; readonly run: RunState }
  | { readonly kind: "compacted" }
  /** Work has run out of space, and will be tried again. No MANIFEST will list the built files `unneeded`. */
  | {
      readonly kind: "no space";
      readonly work: RationedWork | undefined;
      readonly unneeded: readonly number[];
    }
  | ({ readonly kind: "install" } & InstallReport)
  /** A line for the log of the server. */
  | { readonly kind: "line"; readonly text: string; readonly isRoutine?: boolean }
  /** The worker has failed. It does no further work, because it no longer knows what is on the disk. */
  | {
      readonly kind: "failed";
      readonly code: ErrorCode;
      readonly explanation: Explanation;
      readonly isUnreadable: boolean;
    };
