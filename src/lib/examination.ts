/** Types for the progress and results of read-only integrity checks of files, such as those of `kvraft doctor`. */
import type { ErrorCode } from "./error.ts";

/**
 * A problem that a check has found in a file. `found` and `wanted` are texts for the report: what the check has found,
 * and what it expected. `offset` is the place of the problem in the file, in bytes.
 */
export interface Finding {
  readonly code: ErrorCode;
  readonly file: string;
  readonly offset?: number;
  /** The number of the corrupt block in the file. */
  readonly block?: number;
  /** For a range of corrupt blocks, the number of the last one. The range starts at `block`. */
  readonly lastBlock?: number;
  /** The key of the corrupt record in printable form: quoted text, or hexadecimal with the prefix `0x`. */
  readonly key?: string;
  readonly found: string;
  readonly wanted: string;
}

/** The progress of a file integrity check: `done` of `total` bytes have been examined. */
export interface ExaminationProgress {
  readonly done: number;
  readonly total: number;
}
