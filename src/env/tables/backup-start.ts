/** Reads the metadata of a backup from its first bytes, so that a large file need not be downloaded for it. */
import { Database, SQLiteError } from "bun:sqlite";
import type { Bytes } from "../../lib/bytes.ts";

/** The number of SQLite pages that are needed: the schema, the root of the table `kv`, and the table `backup`. */
const pages = 3;
export const backupStartBytes = pages * 16_384;

/** Places in the first page of an SQLite file (https://www.sqlite.org/fileformat2.html, 1.3 and 1.6). */
const [pageBytesAt, pageCountAt, schemaRowsAt] = [16, 28, 103];

export interface BackupStart {
  readonly fields: Map<string, unknown>;
  /** The size that the whole file must have. */
  readonly bytes: number;
}

/** Returns undefined if these are not the first bytes of a backup as kvraft writes it. */
export function readBackupStart(start: Bytes): BackupStart | undefined {
  const copy = Buffer.from(start.subarray(0, backupStartBytes));
  if (copy.length < schemaRowsAt + 2) return undefined;
  const pageBytes = copy.readUInt16BE(pageBytesAt);
  const bytes = pageBytes * copy.readUInt32BE(pageCountAt);
  if (pageBytes === 0 || copy.length < pages * pageBytes) return undefined;
  // SQLite refuses a truncated file, so patch the copy's header to list only these pages and the first two tables.
  copy.writeUInt32BE(pages, pageCountAt);
  copy.writeUInt16BE(2, schemaRowsAt);
  try {
    using database = Database.deserialize(copy.subarray(0, pages * pageBytes), true);
    using tables = database.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = 'backup'");
    if (tables.get() === null) return undefined;
    using rows = database.prepare<{ name: unknown; value: unknown }, []>("SELECT name, value FROM backup");
    return { fields: new Map(rows.all().map(({ name, value }) => [String(name), value])), bytes };
  } catch (error) {
    if (error instanceof SQLiteError) return undefined;
    throw error;
  }
}
