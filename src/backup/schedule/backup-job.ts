import { BunDisk } from "../../env/disk/bun-disk.ts";
import { roomCheckOf } from "../../env/spool.ts";
import { chooseSpool, clearSpool } from "../../env/spool-directory.ts";
import { type BackupStorage, unverifiedEnding } from "../../env/storage/storage.ts";
import { inTemporaryDirectory } from "../../env/storage/temporary-directory.ts";
import type { Bytes } from "../../lib/bytes.ts";
import {
  type ClusterName,
  clusterKeyOf,
  clusterPrefix,
  formatBackupName,
  parseBackupName,
} from "../backup-name.ts";
import { BackupReader } from "../backup-reader.ts";
import { type SnapshotSource, saveSnapshot } from "../save.ts";
import type { ChainTip, Seal } from "./chain-writer.ts";
import type { JobSetup, OpenJobStorage } from "./job-storage.ts";

export interface BackupOrder extends Seal {
  readonly cluster: ClusterName;
}

export type BackupResult = ChainTip;

export interface DatedSnapshot extends SnapshotSource {
  readonly revision: number;
  /** A wall time just after the snapshot was taken, so that the snapshot has no write after this time. */
  readonly timeMs: number;
}

/** What a job needs from its process. */
export interface JobHost {
  readonly openStorage: OpenJobStorage;
  /** Reports progress, so that the server does not take the job for stuck. */
  moved(): void;
}

export interface BackupHost extends JobHost {
  /** Opens a snapshot. `check` is called with each chunk before the chunk is used, and may throw. */
  openSnapshot(check: (chunk: Bytes) => void): Promise<DatedSnapshot>;
}

/** Makes one full backup. The work blocks the event loop, so it runs in a helper process: see `job-process.ts`. */
export async function runBackup(
  setup: JobSetup,
  order: BackupOrder,
  host: BackupHost,
): Promise<BackupResult> {
  // Remove the leftovers of killed jobs first, because they may be the reason why the disk is full.
  clearSpool(setup.spool.dataDir, "upload");
  const { parent, prefix } = await chooseSpool(setup.spool, "upload");
  const storage = await host.openStorage({ publicKey: order.publicKey });
  if (storage.directory !== undefined)
    for (const { name } of await storage.list(clusterPrefix(order.cluster), (name) =>
      isLeftOver(name, order.cluster),
    ))
      await storage.remove(name);
  const write = (directory: string) => writeBackup(setup, order, host, storage, directory);
  if (storage.directory !== undefined && order.publicKey === undefined) return write(storage.directory);
  return inTemporaryDirectory(write, prefix, parent);
}

/** Whether `name` is an unverified backup of this cluster. Such a file also ends in `.part` while it is being written. */
function isLeftOver(name: string, cluster: ClusterName): boolean {
  const [, full = ""] = /^(.*\.kvraft)(?:\.[0-9a-f]{8})?\.unverified(?:\.part)?$/.exec(name) ?? [];
  const origin = parseBackupName(full);
  return origin !== undefined && clusterKeyOf(origin) === clusterKeyOf(cluster);
}

async function writeBackup(
  { version }: JobSetup,
  { cluster, writer, publicKey }: BackupOrder,
  host: BackupHost,
  storage: BackupStorage,
  directory: string,
): Promise<BackupResult> {
  const disk = new BunDisk();
  const checkRoom = roomCheckOf(directory);
  // The encrypted file needs as much space as the plain file, either in the same directory or in the backup storage.
  const isBeside = publicKey !== undefined && storage.directory === undefined;
  const checkStorage =
    publicKey !== undefined && storage.directory !== undefined ? roomCheckOf(storage.directory) : undefined;
  const source = await host.openSnapshot(({ length }) => {
    checkRoom(isBeside ? 2 * length : length);
    checkStorage?.(length);
  });
  const { revision, timeMs } = source;
  const name = formatBackupName({ ...cluster, timeMs, revision });
  const path = `${directory}/${name}${unverifiedEnding}`;
  const createdAt = new Date(timeMs).toISOString();
  await saveSnapshot(path, async () => source, {
    createdAt,
    version,
    writer,
    progress: () => {},
  });
  try {
    const checksum = verify(path, host);
    const bytes = await storage.put(path, name);
    const full = parseBackupName(name)!;
    const writerNumber = writer?.number ?? 0;
    return { full, name, chain: checksum, checksum, number: 0, revision, bytes, writerNumber };
  } finally {
    disk.remove(path);
  }
}

/** Reads the whole file, and returns its checksum. */
function verify(path: string, host: JobHost): string {
  const reader = new BackupReader(path);
  try {
    return toEnd(reader.check(), host.moved).checksum;
  } finally {
    reader.close();
  }
}

/** Runs an iterator to its end without yielding to the event loop, and calls `stepped` after each step. */
export function toEnd<Result>(steps: Iterator<unknown, Result>, stepped: () => void): Result {
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    stepped();
  }
}
