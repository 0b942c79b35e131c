import type { TableSyncs } from "../../env/tables/tables.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { Applied, TableFile } from "../manifest.ts";

/**
 * Describes the state that an install puts in place. An install replaces the whole state of a store with the state of
 * another store. The rows of the new state are sent separately, in chunks.
 */
export interface InstallState {
  /** The sequence number of the last write in the data being installed. */
  readonly sequence: number;
  /** The last Raft log entry whose writes are included in the data being installed. */
  readonly applied: Applied;
  /**
   * The oldest sequence number at which the installed data can be read (`DurableScan.historyFloor`). The default is
   * `sequence`, which means that the data has no old versions.
   */
  readonly historyFloor?: number | undefined;
}

/**
 * A message from the store to its worker about an install, which replaces the whole state of the store. The field
 * `install` identifies the install, so that the worker can ignore messages that arrive after it has ended.
 */
export type InstallOrder =
  | { readonly step: "begin"; readonly install: number; readonly syncs: TableSyncs }
  | { readonly step: "add"; readonly install: number; readonly rows: Bytes }
  | ({ readonly step: "finish"; readonly install: number } & InstallState)
  | { readonly step: "abandon"; readonly install: number };

/**
 * The worker's report on the progress or failure of an install (the replacement of the store's whole state). Success has a
 * separate message: `installed` in compactor-messages.ts.
 */
export type InstallReport = { readonly install: number } & (
  | { readonly step: "taken"; readonly bytes: number }
  /** The worker has finished writing a table file. MANIFEST will list the file if the install succeeds. */
  | { readonly step: "built"; readonly file: TableFile }
  /** The rows are corrupt, or have no space. The install has ended, and the store is unchanged. */
  | { readonly step: "refused"; readonly why: string; readonly lacksSpace: boolean }
);
