import type { BackupSettings } from "../../config/backup-settings.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { roomCheckOf } from "../../env/spool.ts";
import { chooseSpool, clearSpool, type SpoolNeed } from "../../env/spool-folder.ts";
import { openStorage } from "../../env/storage/open-storage.ts";
import type { BackupStorage } from "../../env/storage/storage.ts";
import { inTemporaryFolder } from "../../env/storage/temporary-folder.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/error.ts";
import {
  type BackupName,
  backupsOf,
  compareBackups,
  formatBackupName,
  lastBackupOf,
} from "../backup-name.ts";
import { BackupReader } from "../backup-reader.ts";
import { type SnapshotSource, saveSnapshot } from "../save.ts";
import type { JobResult } from "./backup-schedule.ts";

export interface Job {
  readonly settings: BackupSettings;
  readonly clusterId: string;
  readonly spool: SpoolNeed;
  /** The version of the program. */
  readonly version: string;
  /** The time of the backup, in ms since 1970. */
  readonly nowMs: number;
}

/** What a job needs from its server. */
export interface JobHost {
  /** Opens a snapshot. `check` sees each chunk first, and may throw. */
  open(check: (chunk: Bytes) => void): Promise<SnapshotSource & { readonly revision: number }>;
  /** Says that the job is not stuck. */
  moved(): void;
}

/** A file has this after its name until it is verified, and `.part` after that while it is written. */
const unverified = ".unverified";

/** Makes one backup, unless the storage has a recent one, and then removes old ones. It blocks: see `job-process.ts`. */
export async function runJob(job: Job, host: JobHost): Promise<JobResult> {
  const { settings, clusterId, spool, nowMs } = job;
  const storage = await openStorage(settings.to, settings, host.moved);
  if (storage.folder !== undefined) new BunDisk().createFolder(storage.folder, "private");
  const names = (await storage.list()).map(({ name }) => name);
  const last = lastBackupOf(names, clusterId, nowMs);
  if (last !== undefined && nowMs - last.timeMs < settings.everyMs) return { name: last.name };
  // What killed jobs have left goes first, because it may be the reason why the disk is full.
  clearSpool(spool.dataDir, "upload");
  for (const name of names) if (isLeftOver(name, clusterId)) await storage.remove(name);
  const write = (folder: string) => writeBackup(job, host, storage, folder);
  const { made, bytes } = await (storage.folder === undefined
    ? chooseSpool(spool, "upload").then(({ parent, prefix }) => inTemporaryFolder(write, prefix, parent))
    : write(storage.folder));
  const result = { name: formatBackupName(made), bytes };
  try {
    const older = backupsOf(names, clusterId).filter((each) => compareBackups(each, made) < 0);
    for (const { name } of older.slice(0, Math.max(0, older.length + 1 - settings.keep))) {
      await storage.remove(name);
      host.moved();
    }
    return result;
  } catch (error) {
    return { ...result, warning: messageOf(error) };
  }
}

function isLeftOver(name: string, clusterId: string): boolean {
  const ending = [unverified, `${unverified}.part`].find((each) => name.endsWith(each));
  return ending !== undefined && backupsOf([name.slice(0, -ending.length)], clusterId).length > 0;
}

async function writeBackup(
  { clusterId, version, nowMs }: Job,
  host: JobHost,
  storage: BackupStorage,
  folder: string,
): Promise<{ made: BackupName; bytes: number }> {
  const disk = new BunDisk();
  const checkRoom = roomCheckOf(folder);
  const source = await host.open((chunk) => checkRoom(chunk.length));
  const made = { clusterId, timeMs: nowMs, revision: source.revision };
  const name = formatBackupName(made);
  const path = `${folder}/${name}${unverified}`;
  await saveSnapshot(path, async () => source, {
    createdAt: new Date(nowMs).toISOString(),
    version,
    progress: () => {},
  });
  try {
    const reader = new BackupReader(path);
    try {
      for (const _ of reader.check()) host.moved();
    } finally {
      reader.close();
    }
    const file = disk.open(path, "read");
    const bytes = file.size();
    file.close();
    await storage.put(path, name);
    return { made, bytes };
  } finally {
    disk.remove(path);
  }
}
