import type { CheckedBackup } from "../../../src/backup/backup-reader.ts";
import { restoredRevision, restoredState } from "../../../src/backup/restored-state.ts";
import { Store } from "../../../src/leveldb/store.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import { restoredEntry } from "../../../src/replica/datadir/data-directory.ts";
import { unstartedIdentity, writeIdentity } from "../../../src/replica/datadir/identity.ts";
import { bornAheadMsMax } from "../../../src/replica/replica-limits.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";

/** Founders whose directories were prepared from a backup, and mistakes that people make with them. */
export interface RestoredFounders {
  /** The founder that was forgotten. It starts with an empty directory, and a person notices this later. */
  readonly forgotten: number | undefined;
  readonly seenAfterMs: number;
}

/** A backup without keys. It brings only the log index, the revision and the time. */
const backup: CheckedBackup = {
  clusterId: "00000000000000b0",
  index: 40,
  term: 3,
  level: 1,
  revision: 100,
  clockMs: 1_000_000,
  keys: 0,
  bytes: 0,
  createdAt: "2026-11-25T08:00:00.000Z",
  version: "sim",
  checksum: "5a".repeat(32),
};

/** The place in the log where a restored cluster begins. */
export const restoredBase = {
  revision: restoredRevision(backup),
  entry: restoredEntry,
  leaseMs: backup.clockMs + bornAheadMsMax + 1,
};

/**
 * Returns the files of a prepared directory, as the restore command makes them. The files are made at once, because no
 * time passes before a world begins.
 */
export function preparedFiles(dataDir: string, place: number, servers: string): Map<string, Bytes> {
  const disk = new CrashDisk();
  const tables = new MemoryTables(disk);
  const workers = new MemoryWorkers({ disk, tables });
  disk.createFolder(dataDir);
  const store = Store.open({ disk, tables, workers }, `${dataDir}/store`, { createIfMissing: true });
  let isInstalled = false;
  const install = store.beginInstall({
    consumed: () => {},
    installed: () => {
      isInstalled = true;
    },
    refused: (error) => {
      throw error;
    },
  });
  for (const rows of restoredState(backup, [])) install.add(rows);
  install.finish({ sequence: restoredBase.revision, applied: restoredEntry });
  workers.settle();
  if (!isInstalled) throw new Error("the store was not prepared");
  store.close();
  writeIdentity(
    disk,
    dataDir,
    unstartedIdentity("prepared", place, {
      checksum: backup.checksum,
      servers,
      level: 1,
    }),
  );
  const directories = [dataDir, `${dataDir}/store`];
  const paths = directories.flatMap((directory) =>
    disk.list(directory).map((name) => `${directory}/${name}`),
  );
  return new Map(paths.filter((path) => !path.endsWith("LOCK")).map((path) => [path, disk.read(path)!]));
}
