import { advice, joined } from "../lib/advice.ts";
import { type ErrorCode, type Explanation, explanationOf, KvraftError } from "../lib/error.ts";

/** Where a log file is corrupt or unusable, with what was expected and found there. `kvraft doctor` prints this. */
interface LogPlace {
  readonly path: string;
  readonly offset: number;
  readonly wanted: string;
  readonly found: string;
}

/** Thrown when the Raft log is corrupt, has an unknown format, or belongs to another node. */
export class LogError extends KvraftError {
  readonly place: LogPlace;

  constructor(code: ErrorCode, message: string | Explanation, place: LogPlace) {
    super(code, message);
    this.place = place;
  }
}

/** A batch has found no space. The log is as it was before, so the batch may be written again. */
export class UnwrittenBatch extends KvraftError {
  /** The error of the disk. */
  readonly original: KvraftError;

  constructor(original: KvraftError, bytes: number) {
    const remedy = `free at least ${bytes} bytes on that disk, or enlarge it; never remove files from the data directory`;
    super("NO_SPACE", { ...explanationOf(original), advice: remedy }, { cause: original });
    this.original = original;
  }
}

/** Returns the error for a log that has lost synced writes: it ends at batch `lastBatch`, but once reached `batchMin`. */
export function setBackError(directory: string, batchMin: number, lastBatch: number): LogError {
  const wanted = `batch ${batchMin}, which was written and synced`;
  const found = lastBatch === 0 ? "no batch" : `its end after batch ${lastBatch}`;
  return new LogError(
    "CORRUPTION",
    {
      action: "use the Raft log",
      problem:
        `"${directory}" was reverted to an earlier state, or has lost its end: wanted ${wanted}, found ${found}. The node ` +
        "would forget writes that it acknowledged. Nothing was changed",
      advice: joined("put the newest files back, or ", advice.replaceNode),
    },
    { path: directory, offset: 0, wanted, found },
  );
}

/**
 * Returns the error for a corrupt log. kvraft never truncates or repairs such a log by itself, because the unreadable part
 * may hold acknowledged entries.
 */
export function corruptionError(path: string, offset: number, expected: string, found: string): LogError {
  return new LogError(
    "CORRUPTION",
    {
      action: "read the Raft log",
      problem: `"${path}" is corrupt at byte ${offset}: expected ${expected}, found ${found}; nothing was changed`,
      advice: advice.replaceNode,
    },
    { path, offset, wanted: expected, found },
  );
}
