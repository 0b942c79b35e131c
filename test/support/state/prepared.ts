import type { CheckedBackup } from "../../../src/backup/backup-reader.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import type { Disk } from "../../../src/env/disk/disk.ts";
import type { BackupRow } from "../../../src/env/tables/sqlite-backup.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { restore } from "../../../src/offline/restore.ts";
import { supportedLevel } from "../../../src/wire/feature-level.ts";
import { MemoryTables } from "../simulated/memory-tables.ts";
import { MemoryWorkers } from "../simulated/memory-workers.ts";
import { origin } from "./directories.ts";

/** Returns a backup of ten keys, without a file. Another letter gives another backup. */
export function backupOf(letter: string): { readonly checked: CheckedBackup; readonly rows: BackupRow[] } {
  const rows = Array.from({ length: 10 }, (_, at) => ({
    key: toUtf8(`${letter}${at}`),
    value: toUtf8(`value ${at}`),
    created: at + 1,
    modified: at + 1,
    count: 1,
  }));
  const checksum = letter.repeat(64);
  return {
    checked: { ...origin, level: 1, revision: 100, clockMs: 1_000_000, keys: 10, bytes: 100, checksum },
    rows,
  };
}

/** Runs a restore on the disk of a test. */
export function prepare(
  disk: Disk,
  config: ServerConfig,
  { checked, rows }: ReturnType<typeof backupOf> = backupOf("a"),
  level = supportedLevel,
): Promise<number> {
  const tables = new MemoryTables(disk);
  const workers = new MemoryWorkers({ disk, tables }, (run) => void setImmediate(run));
  return restore(checked, rows, { env: { disk, tables, workers }, config, level, progress: () => {} });
}
