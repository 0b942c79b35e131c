import type { BackupFields } from "../env/sqlite-backup.ts";
import { KvraftError } from "../lib/error.ts";

/** The format of a backup without leases and times to live, which older builds read, too; and the format with them. */
const plainFormat = 2;
const lifetimesFormat = 3;

/** The description of a backup, which the file itself contains (FORMAT.md). */
export interface Backup {
  readonly clusterId: string;
  /** The index and the term of the last log entry in the state. */
  readonly index: number;
  readonly term: number;
  /** The level of the state: a number that says which commands and formats the cluster may use (kv/DESIGN.md). */
  readonly level: number;
  readonly revision: number;
  /**
   * The lease time of the last command in the state, in ms. Lease time is a clock of the cluster. It runs only while a
   * leader works, and never goes back.
   */
  readonly clockMs: number;
  readonly keys: number;
  /** The bytes of all keys and values together. */
  readonly bytes: number;
  /** The number of leases, and of keys with a time to live. Both are absent in format 2, which has neither. */
  readonly leases?: number;
  readonly expiringKeys?: number;
  /** The time as text, for example 2026-11-25T08:00:00.000Z. */
  readonly createdAt: string;
  /** The version of the program that wrote the backup. */
  readonly version: string;
}

const textNames = ["clusterId", "createdAt", "version"] as const;
const numberNames = ["index", "term", "level", "revision", "clockMs", "keys", "bytes"] as const;

/** Returns all fields except the checksum, sorted by name. The checksum covers the fields in this order. */
export function fieldsOf(backup: Backup): BackupFields {
  const fields = new Map<string, string | number>([["format", plainFormat]]);
  const { leases, expiringKeys = 0 } = backup;
  if (leases !== undefined)
    fields.set("format", lifetimesFormat).set("leases", leases).set("expiringKeys", expiringKeys);
  for (const name of [...textNames, ...numberNames]) fields.set(name, backup[name]);
  return new Map([...fields].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * Returns the description that the fields contain. Throws FORMAT for another format, and CORRUPTION when a field is
 * missing or has the wrong type.
 */
export function backupOf(path: string, fields: ReadonlyMap<string, unknown>): Backup {
  const format = fields.get("format");
  if (format !== plainFormat && format !== lifetimesFormat && typeof format === "number")
    throw new KvraftError(
      "FORMAT",
      `Cannot read the backup "${path}": it has format ${format}, ${plainFormat} and ${lifetimesFormat} are known; ` +
        "use the build that wrote it",
    );
  if (format === undefined) throw damagedBackup(path, "it says nothing of a format");
  const text = (name: (typeof textNames)[number]): string => {
    const value = fields.get(name);
    if (typeof value === "string") return value;
    throw damagedBackup(path, `its ${name} is ${shown(value)}, wanted a text`);
  };
  const number = (name: keyof Backup): number => {
    const value = fields.get(name);
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
    throw damagedBackup(path, `its ${name} is ${shown(value)}, wanted a whole number`);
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

export function damagedBackup(path: string, why: string): KvraftError {
  return new KvraftError(
    "CORRUPTION",
    `Cannot use the backup "${path}": ${why}; it is damaged, use another one`,
  );
}

function shown(value: unknown): string {
  return value === undefined ? "missing" : JSON.stringify(String(value).slice(0, 60));
}
