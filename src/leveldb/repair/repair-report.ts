import { type Bytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";

/**
 * A key range in which a repair could not recover all rows. Both ends are included, and undefined means no limit. A key
 * in this range may now be missing, have an older value, or exist although it was deleted.
 */
export interface LostKeys {
  readonly first: Bytes | undefined;
  readonly last: Bytes | undefined;
}

/** A corrupt or missing file, and how many of its rows (puts and deletions) the repair could read. */
export interface DamagedFile {
  readonly name: string;
  readonly problem: string;
  readonly rowsRead: number;
  /**
   * Number of unreadable rows. Undefined if the file's row count is unknown, because both its footer and MANIFEST are lost.
   */
  readonly rowsLost: number | undefined;
  readonly lostKeys: readonly LostKeys[];
}

/** An inclusive range of sequence numbers that is missing from the write-ahead log. The affected keys are unknown. */
export interface LostWrites {
  readonly first: number;
  readonly last: number;
}

/**
 * The data that a repair could not recover. If MANIFEST and the log were intact, only keys in the `lostKeys`
 * ranges of `damagedFiles` are affected.
 */
export interface Losses {
  /** Whether MANIFEST was corrupt or missing. If so, the repair cannot detect whether whole table files are missing. */
  readonly isManifestLost: boolean;
  readonly damagedFiles: readonly DamagedFile[];
  readonly lostWrites: readonly LostWrites[];
  /** The write-ahead log files with bad sectors. If the end of the log is unreadable, `lostWrites` may be incomplete. */
  readonly unreadableLogFiles: readonly string[];
}

export interface RepairReport extends Losses {
  /** False if the repair has found no corruption, and has changed nothing. */
  readonly isChanged: boolean;
  /**
   * When the repair replaces a file, it keeps the original, unchanged, under a new name. This field lists those new names.
   * The store ignores these files.
   */
  readonly keptFiles: readonly string[];
  /** The human-readable report. A repair that changes the store also saves it in the store's directory. */
  readonly text: string;
}

export const nothingToRepair: RepairReport = {
  isChanged: false,
  isManifestLost: false,
  damagedFiles: [],
  lostWrites: [],
  unreadableLogFiles: [],
  keptFiles: [],
  text: "The database has no corruption. Nothing was changed.\n",
};

export function reportOf(losses: Losses, keptFiles: readonly string[]): RepairReport {
  const lines = losses.damagedFiles.flatMap(linesOfFile);
  if (losses.damagedFiles.some(({ lostKeys }) => lostKeys.length > 0))
    lines.push("An affected key may be missing, have an older value, or exist although it was deleted.");
  if (losses.isManifestLost)
    lines.push(
      "MANIFEST was corrupt or missing. Each key now has the newest value that was found in any file.",
      "  Nothing tells whether whole files were missing, and a left-over file may have brought deleted keys back.",
    );
  for (const { first, last } of losses.lostWrites)
    lines.push(`The log lacks ${first === last ? `write ${first}` : `the writes ${first} to ${last}`}.`);
  if (losses.lostWrites.length > 0)
    lines.push("  Their keys are unknown. All other writes of the log were applied.");
  if (losses.isManifestLost && losses.lostWrites.length > 0)
    lines.push(
      "  Writes before the start of the log may be no loss: a compaction leaves no trace of deleted keys.",
    );
  for (const name of losses.unreadableLogFiles)
    lines.push(`${name}: the disk cannot read a part of it. The last writes may be lost.`);
  lines.push("The replaced files were kept. Remove them when you need them no more:");
  for (const name of keptFiles) lines.push(`  ${name}`);
  return { ...losses, isChanged: true, keptFiles, text: `${lines.join("\n")}\n` };
}

function linesOfFile({ name, problem, rowsRead, rowsLost, lostKeys }: DamagedFile): string[] {
  return [
    `${name}: ${problem}. Rows read: ${rowsRead}. Rows lost: ${rowsLost ?? "unknown"}.`,
    ...lostKeys.map(
      ({ first, last }) =>
        `  Affected keys: from ${first ? wholeKey(first) : "the first key"} to ${last ? wholeKey(last) : "the last key"}.`,
    ),
  ];
}

/** Formats a key as quoted text or hexadecimal. Never truncates it, because the report must give exact key ranges. */
function wholeKey(key: Bytes): string {
  const text = fromUtf8Strict(key);
  return text === undefined || /\p{C}/u.test(text) ? `0x${toHex(key)}` : JSON.stringify(text);
}
