import {
  type BackupName,
  formatBackupName,
  formatNameTime,
  parseBackupName,
  parseNameTime,
} from "../backup-name.ts";

/**
 * The name of an increment (FORMAT.md). It has all that is needed to list chains, to find gaps and to plan a restore, so
 * that no file must be downloaded for that. A restore believes only the content.
 */
export interface IncrementName {
  /** The full backup with which the chain begins. */
  readonly full: BackupName;
  /** The place in the chain, from 1. */
  readonly number: number;
  /** The chain has the changes up to this time, in ms since 1970, and up to this revision. */
  readonly timeMs: number;
  readonly revision: number;
  /** The `shortChecksum` of the previous file of the chain. */
  readonly previous: string;
  /** The `shortChecksum` of this file. */
  readonly checksum: string;
}

export const incrementEnding = ".kvraft-log";

const pattern = /^([^.]+)\.(\d{8,12})-([\dT.]+Z)-r(\d{1,16})-([0-9a-f]{8})-([0-9a-f]{8})\.kvraft-log$/;

export function shortChecksum(checksum: string): string {
  return checksum.slice(0, 8);
}

/** Returns how the names of all files of a chain begin, also that of its full backup. */
export function chainPrefix(full: BackupName): string {
  return formatBackupName(full).replace(/kvraft$/, "");
}

export function formatIncrementName({
  full,
  number,
  timeMs,
  revision,
  previous,
  checksum,
}: IncrementName): string {
  const parts = [`${number}`.padStart(8, "0"), formatNameTime(timeMs), `r${revision}`, previous, checksum];
  return chainPrefix(full) + parts.join("-") + incrementEnding;
}

export function parseIncrementName(name: string): IncrementName | undefined {
  const [, stem, number, time = "", revision, previous = "", checksum = ""] = pattern.exec(name) ?? [];
  const [full, timeMs] = [parseBackupName(`${stem}.kvraft`), parseNameTime(time)];
  if (full === undefined || timeMs === undefined) return undefined;
  return { full, number: Number(number), timeMs, revision: Number(revision), previous, checksum };
}
