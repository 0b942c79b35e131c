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
  type ClusterName,
  compareMoments,
  formatBackupName,
  lastBackupOf,
} from "../backup-name.ts";
import { BackupReader } from "../backup-reader.ts";
import { chainPrefix, parseIncrementName } from "../chain/increment-name.ts";
import { type SnapshotSource, saveSnapshot } from "../save.ts";
import type { JobResult } from "./backup-schedule.ts";
import type { ChainTip } from "./chain-writer.ts";

export interface Job extends ClusterName {
  readonly settings: BackupSettings;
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
  /**
   * If present, the backup is made although there is a recent one. It writes the first increment before old backups are
   * removed, and resolves with the problem if it cannot.
   */
  readonly beginChain?: ((tip: ChainTip) => Promise<string | undefined>) | undefined;
}

/** A file has this after its name until it is verified, and `.part` after that while it is written. */
const unverified = ".unverified";

/** Makes one backup, unless the storage has a recent one, and then removes old ones. It blocks: see `job-process.ts`. */
export async function runJob(job: Job, host: JobHost): Promise<JobResult> {
  const { settings, spool, nowMs } = job;
  const storage = await openJobStorage(settings, host.moved);
  const names = (await storage.list()).map(({ name }) => name);
  const last = lastBackupOf(names, job, nowMs);
  const hasRecent = last !== undefined && nowMs - last.timeMs < settings.everyMs;
  if (hasRecent && host.beginChain === undefined) return { name: last.name };
  // What killed jobs have left goes first, because it may be the reason why the disk is full.
  clearSpool(spool.dataDir, "upload");
  for (const name of names) if (isLeftOver(name, job)) await storage.remove(name);
  const write = (folder: string) => writeBackup(job, host, storage, folder);
  const { made, bytes, checksum } = await (storage.folder === undefined
    ? chooseSpool(spool, "upload").then(({ parent, prefix }) => inTemporaryFolder(write, prefix, parent))
    : write(storage.folder));
  const result = { name: formatBackupName(made), bytes };
  const older = backupsOf(names, job).filter((each) => compareMoments(each, made) < 0);
  const rotate = async (keep: number): Promise<void> => {
    for (const full of older.slice(0, Math.max(0, older.length + 1 - keep)))
      await removeChain(storage, full, host);
  };
  const problem = await host.beginChain?.({
    full: made,
    chain: checksum,
    checksum,
    number: 0,
    revision: made.revision,
  });
  if (problem !== undefined) {
    // Repeated attempts must neither fill the storage nor push out old backups. The chain before may still be in use.
    await (hasRecent ? removeChain(storage, made, host) : rotate(Math.max(2, settings.keep))).catch(() => {});
    throw new Error(problem);
  }
  try {
    await rotate(settings.keep);
    return result;
  } catch (error) {
    return { ...result, warning: messageOf(error) };
  }
}

/** Opens the storage of the automatic backups. A folder is made if it is missing. */
export async function openJobStorage(settings: BackupSettings, moved: () => void): Promise<BackupStorage> {
  const storage = await openStorage(settings.to, settings, moved);
  if (storage.folder !== undefined) new BunDisk().createFolder(storage.folder, "private");
  return storage;
}

/** Removes a chain from its end, so that an interrupted removal leaves a shorter chain, which the next job finds. */
async function removeChain(storage: BackupStorage, full: BackupName, host: JobHost): Promise<void> {
  const increments = (await storage.list(chainPrefix(full)))
    .map(({ name }) => name)
    .filter((name) => parseIncrementName(name.replace(/\.part$/, "")) !== undefined);
  for (const name of [...increments.sort().reverse(), formatBackupName(full)]) {
    await storage.remove(name);
    host.moved();
  }
}

function isLeftOver(name: string, cluster: ClusterName): boolean {
  const ending = [unverified, `${unverified}.part`].find((each) => name.endsWith(each));
  return ending !== undefined && backupsOf([name.slice(0, -ending.length)], cluster).length > 0;
}

async function writeBackup(
  { clusterId, incarnation, version, nowMs }: Job,
  host: JobHost,
  storage: BackupStorage,
  folder: string,
): Promise<{ made: BackupName; bytes: number; checksum: string }> {
  const disk = new BunDisk();
  const checkRoom = roomCheckOf(folder);
  const source = await host.open((chunk) => checkRoom(chunk.length));
  const made = { clusterId, incarnation, timeMs: nowMs, revision: source.revision };
  const name = formatBackupName(made);
  const path = `${folder}/${name}${unverified}`;
  await saveSnapshot(path, async () => source, {
    createdAt: new Date(nowMs).toISOString(),
    version,
    progress: () => {},
  });
  try {
    const checksum = verify(path, host);
    const file = disk.open(path, "read");
    const bytes = file.size();
    file.close();
    await storage.put(path, name);
    return { made, bytes, checksum };
  } finally {
    disk.remove(path);
  }
}

/** Reads the whole file, and returns its checksum. */
function verify(path: string, host: JobHost): string {
  const reader = new BackupReader(path);
  try {
    for (const steps = reader.check(); ; host.moved()) {
      const step = steps.next();
      if (step.done) return step.value.checksum;
    }
  } finally {
    reader.close();
  }
}
