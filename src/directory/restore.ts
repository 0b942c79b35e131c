/**
 * Restores a backup into the data folder of one server, before the first start of the server. Afterwards the folder
 * contains a store with the state of the backup, and the addresses of the servers that will form the new cluster.
 *
 * The folder has no node id and belongs to no cluster yet. The servers form the cluster when all of them have started
 * (server/start/formation.ts). The identity file of the folder contains the state `restoring` during the restore, and
 * `prepared` afterwards.
 */

import type { CheckedBackup } from "../backup/backup-reader.ts";
import { restoredRevision, restoredState } from "../backup/restored-state.ts";
import type { SavedRow } from "../backup/state-row.ts";
import type { ServerConfig } from "../config/config.ts";
import type { DiskLock } from "../env/disk/disk.ts";
import { refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import { namesIn } from "../env/disk/names-in.ts";
import type { Env } from "../env/env.ts";
import { allowFilesOf, checkFeatureLevel, supportedLevel } from "../kv/feature-level.ts";
import { stateRetention } from "../kv/history/state-retention.ts";
import { Store } from "../leveldb/store.ts";
import { formatAddresses } from "../lib/address.ts";
import type { Bytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import { restoredEntry } from "../replica/folder/data-folder.ts";
import { type Origin, readIdentity, unstartedIdentity, writeIdentity } from "../replica/folder/identity.ts";
import { setForceSpent, spentName } from "./forced-swap.ts";
import { learnerFolder, removeMark, voterFolder } from "./set-aside.ts";

type RestoreEnv = Pick<Env, "disk" | "tables" | "workers">;

export interface RestoreOptions {
  readonly env: RestoreEnv;
  /** The configuration of the server. Its `dataDir` is the folder to prepare. */
  readonly config: ServerConfig;
  readonly progress: (progress: ExaminationProgress) => void;
  /** Backups with a higher feature level than this are refused. Only tests set it. Default: `supportedLevel`. */
  readonly level?: number;
}

/** Backpressure: the restore pauses while more than this many bytes of rows are queued for the store's worker thread. */
const waitingBytesMax = 16 * 1024 * 1024;
/**
 * A data folder that contains only these names is treated as empty:
 *
 * - `LOCK` and `identity.new`: left by a restore that was interrupted early
 * - `lost+found`: present if the data folder is the root of a file system
 * - `member`: the file that keeps etcd out
 */
const namesBefore: readonly string[] = ["LOCK", "identity.new", "lost+found", "member"];
/** What a server has made that has only waited for a cluster. The folders that it has set aside stay. */
const namesOfWaiting: readonly string[] = [
  "identity",
  "boots",
  "admitted",
  "rejoin",
  spentName,
  voterFolder,
  learnerFolder,
];

/** Throws EXISTS when the folder contains data. The files of an interrupted restore do not count as data. */
export function checkRestorable({ disk }: RestoreEnv, folder: string): void {
  refuseEtcdFolder(disk, folder, "restore into");
  const names = namesIn(folder).filter((name) => !namesBefore.includes(name));
  if (names.length === 0 || isInterrupted({ disk }, folder)) return;
  // Setting aside leaves the folders `log` and `store` empty.
  const isUnused = (name: string) =>
    namesOfWaiting.includes(name) ||
    (["log", "store"].includes(name) && namesIn(`${folder}/${name}`).length === 0);
  if (names.every(isUnused) && hasOnlyWaited({ disk }, folder)) return;
  throw new KvraftError(
    "EXISTS",
    `Cannot restore into "${folder}": the folder is not empty; move what is there away, or name another one by ` +
      "--data-dir. One server of a cluster that lives is never restored: empty its folder and start it with --join",
  );
}

/**
 * Writes a verified backup into the data folder, replacing any interrupted restore there. When everything is durable,
 * returns the revision at which the new cluster starts. Throws LEVEL if the backup needs a newer build.
 */
export async function restore(
  checked: CheckedBackup,
  rows: Iterable<SavedRow>,
  options: RestoreOptions,
): Promise<number> {
  const { env, config } = options;
  const { dataDir, me, servers } = config;
  checkFeatureLevel("the backup", checked.level, options.level ?? supportedLevel);
  const revision = restoredRevision(checked);
  env.disk.createFolder(dataDir, "private");
  const lock = lockForRestore(env, dataDir);
  try {
    checkUnused(env, dataDir);
    removeMark(env.disk, dataDir);
    setForceSpent(env.disk, dataDir, false);
    const origin = { checksum: checked.checksum, servers: formatAddresses(servers), level: checked.level };
    await prepareFolder(checked, rows, { revision, place: me, origin }, options);
    return revision;
  } finally {
    lock.release();
  }
}

/** Replaces the store and the identity of a folder that the caller has locked. */
export async function prepareFolder(
  checked: CheckedBackup,
  rows: Iterable<SavedRow>,
  { revision, place, origin }: { readonly revision: number; readonly place: number; readonly origin: Origin },
  options: RestoreOptions,
): Promise<void> {
  const [{ env }, { dataDir }] = [options, options.config];
  writeIdentity(env.disk, dataDir, unstartedIdentity("restoring", place, origin));
  Store.destroy(env, `${dataDir}/store`);
  await makeStore(`${dataDir}/store`, restoredState(checked, rows, revision), revision, checked, options);
  writeIdentity(env.disk, dataDir, unstartedIdentity("prepared", place, origin));
}

function lockForRestore({ disk }: RestoreEnv, folder: string): DiskLock {
  const lock = disk.lock(`${folder}/LOCK`);
  if (lock !== undefined) return lock;
  throw new KvraftError(
    "LOCKED",
    `Cannot restore into "${folder}": another process uses the folder; stop the server first`,
  );
}

/** Throws EXISTS if another process has put data into the folder since `checkRestorable` accepted it. */
function checkUnused(env: RestoreEnv, folder: string): void {
  const isNew = readIdentity(env.disk, folder) === undefined && env.disk.list(`${folder}/store`).length === 0;
  if (isNew || isInterrupted(env, folder) || hasOnlyWaited(env, folder)) return;
  throw new KvraftError(
    "EXISTS",
    `Cannot restore into "${folder}": another process has just made a folder there`,
  );
}

function hasOnlyWaited({ disk }: Pick<Env, "disk">, folder: string): boolean {
  const identity = readIdentity(disk, folder);
  return identity?.state === "alone" && identity.origin === undefined;
}

function isInterrupted({ disk }: Pick<Env, "disk">, folder: string): boolean {
  return readIdentity(disk, folder)?.state === "restoring";
}

async function makeStore(
  folder: string,
  chunks: Iterable<Bytes>,
  revision: number,
  { bytes, level }: CheckedBackup,
  { env, progress }: RestoreOptions,
): Promise<void> {
  const outcome = Promise.withResolvers<void>();
  // The store's worker may reject this promise before it is awaited. An unhandled rejection would crash the process.
  outcome.promise.catch(() => {});
  const store = Store.open(env, folder, {
    ...stateRetention,
    createIfMissing: true,
    failed: outcome.reject,
  });
  try {
    allowFilesOf(level, store);
    let [waiting, done] = [0, 0];
    let consumed = Promise.withResolvers<void>();
    const install = store.beginInstall({
      consumed: (count) => {
        waiting -= count;
        done += count;
        consumed.resolve();
      },
      installed: outcome.resolve,
      refused: outcome.reject,
    });
    for (const chunk of chunks) {
      waiting += chunk.length;
      install.add(chunk);
      progress({ done: Math.min(done, bytes), total: bytes });
      while (waiting > waitingBytesMax) {
        await Promise.race([consumed.promise, outcome.promise]);
        consumed = Promise.withResolvers<void>();
      }
    }
    install.finish({ sequence: revision, applied: restoredEntry });
    await outcome.promise;
  } finally {
    store.close();
  }
}
