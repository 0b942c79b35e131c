import type { BackupFields } from "../env/tables/sqlite-backup.ts";
import type { StandbyMeta } from "../kv/meta.ts";
import { KvraftError } from "../lib/error.ts";
import { abridged } from "../lib/text.ts";
import type { LastEvent } from "./last-events.ts";

/**
 * Format numbers of a backup file. Format 3 adds leases, times to live, and user accounts with their roles. A backup that
 * has none of these is written in format 2, so that older releases can read it.
 */
const plainFormat = 2;
const lifetimesFormat = 3;

/** The metadata that a backup file stores about itself (FORMAT.md). */
export interface Backup {
  readonly clusterId: string;
  /** The index and term of the last Raft log entry whose changes the backup includes. */
  readonly index: number;
  readonly term: number;
  /** The cluster's feature level, which says which commands and formats it may use (kv/DESIGN.md). */
  readonly level: number;
  readonly revision: number;
  /**
   * The cluster's lease clock at the last applied command, in ms. This clock runs only while there is a leader, and never
   * goes back.
   */
  readonly clockMs: number;
  readonly keys: number;
  /** The bytes of all keys and values together. */
  readonly bytes: number;
  /** `leases` counts the leases, and `expiringKeys` the keys with a time to live. Backup format 2 has neither field. */
  readonly leases?: number;
  readonly expiringKeys?: number;
  /** When the backup was made, for example 2026-11-25T08:00:00.000Z. */
  readonly createdAt: string;
  /** The version of the program that wrote the backup. */
  readonly version: string;
  /**
   * Returns the events of `revision`, or none if they are unknown. They come from the live state; a backup file does not
   * store them.
   */
  readonly lastEvents?: () => Iterable<LastEvent>;
  /** The cluster's standby role. Only a quorum recovery sets it; a backup file never stores it. */
  readonly standby?: StandbyMeta | undefined;
}

const textNames = ["clusterId", "createdAt", "version"] as const;
const numberNames = ["index", "term", "level", "revision", "clockMs", "keys", "bytes"] as const;

/**
 * Returns a backup's metadata as name-value pairs, sorted by name as the checksum requires. The `checksum` field itself
 * is not included.
 */
export function fieldsOf(backup: Backup): BackupFields {
  const fields = new Map<string, string | number>([["format", plainFormat]]);
  const { leases, expiringKeys = 0 } = backup;
  if (leases !== undefined)
    fields.set("format", lifetimesFormat).set("leases", leases).set("expiringKeys", expiringKeys);
  for (const name of [...textNames, ...numberNames]) fields.set(name, backup[name]);
  return new Map([...fields].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * Parses the metadata fields of a backup file. Throws FORMAT for an unknown format, and CORRUPTION when a field is
 * missing or has the wrong type.
 */
export function backupOf(path: string, fields: ReadonlyMap<string, unknown>): Backup {
  const format = fields.get("format");
  if (format !== plainFormat && format !== lifetimesFormat && typeof format === "number")
    throw new KvraftError(
      "FORMAT",
      `Cannot read the backup "${path}": it has format ${format}, but this kvraft reads 1 to ${lifetimesFormat}; ` +
        "use the build that wrote it",
    );
  if (typeof format !== "number") throw corruptBackup(path, "it says nothing of a format");
  const text = (name: (typeof textNames)[number]): string => {
    const value = fields.get(name);
    if (typeof value === "string") return value;
    throw corruptBackup(path, `its ${name} is ${shown(value)}, wanted a text`);
  };
  const number = (name: keyof Backup): number => {
    const value = fields.get(name);
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
    throw corruptBackup(path, `its ${name} is ${shown(value)}, wanted a whole number`);
  };
  return {
    clusterId: text("clusterId"),
    index: number("index"),
    term: number("term"),
    level: number("level"),
    revision: number("revision"),
    clockMs: number("clockMs"),
    keys: number("keys"),
    bytes: number("bytes"),
    ...(format === lifetimesFormat && { leases: number("leases"), expiringKeys: number("expiringKeys") }),
    createdAt: text("createdAt"),
    version: text("version"),
  };
}

export function corruptBackup(path: string, why: string): KvraftError {
  return new KvraftError(
    "CORRUPTION",
    `Cannot use the backup "${path}": ${why}; it is corrupt, use another one`,
  );
}

function shown(value: unknown): string {
  return value === undefined ? "missing" : JSON.stringify(abridged(String(value)));
}
