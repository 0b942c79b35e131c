/**
 * Restores a backup into the data directory of one server, before the first start of the server. Afterwards the directory
 * contains a store with the state of the backup, and the addresses of the servers that will form the new cluster.
 *
 * The directory has no node id and belongs to no cluster yet. The servers form the cluster when all of them have started
 * (server/start/formation.ts). The identity file of the directory contains the state `restoring` during the restore, and
 * `prepared` afterwards.
 */

import { formatAddresses } from "../address/address.ts";
import type { CheckedBackup } from "../backup/backup-reader.ts";
import { restoredRevision, restoredState } from "../backup/restored-state.ts";
import type { SavedRow } from "../backup/state-row.ts";
import type { ServerConfig } from "../config/config.ts";
import type { Env } from "../env/env.ts";
import { allowFilesOf } from "../kv/commands/feature-level.ts";
import { stateRetention } from "../kv/history/state-retention.ts";
import type { InstallHooks } from "../leveldb/install/install.ts";
import { Store } from "../leveldb/store.ts";
import { assert } from "../lib/assert.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ExaminationProgress } from "../lib/examination.ts";
import { restoredEntry } from "../replica/datadir/data-directory.ts";
import { type Origin, unstartedIdentity, writeIdentity } from "../replica/datadir/identity.ts";
import { checkFeatureLevel, supportedLevel } from "../wire/feature-level.ts";
import { names, namesWithRole } from "./layout.ts";
import { openDirectory } from "./open.ts";

type RestoreEnv = Pick<Env, "disk" | "tables" | "workers">;

export interface RestoreOptions {
  readonly env: RestoreEnv;
  /** The configuration of the server. Its `dataDir` is the directory to prepare. */
  readonly config: ServerConfig;
  readonly progress: (progress: ExaminationProgress) => void;
  /** Backups with a higher feature level than this are refused. Only tests set it. Default: `supportedLevel`. */
  readonly level?: number;
}

/** Backpressure: the restore pauses while more than this many bytes of rows are queued for the store's worker thread. */
const waitingBytesMax = 16 * 1024 * 1024;

/**
 * Writes a verified backup into the directory, in place of an earlier one on which no server has started. When all is
 * durable, returns the revision at which the new cluster starts. Throws LEVEL if the backup needs a newer build.
 */
export async function restore(
  checked: CheckedBackup,
  rows: Iterable<SavedRow>,
  options: RestoreOptions,
): Promise<number> {
  const { env, config } = options;
  const { me, servers } = config;
  checkFeatureLevel("the backup", checked.level, options.level ?? supportedLevel);
  const revision = restoredRevision(checked);
  using opened = openDirectory(env.disk, config.dataDir, "restore into");
  const dataDir = opened.state.directory;
  // The marks were meant for the earlier content. The first write of the identity makes their removal durable.
  for (const name of namesWithRole("mark")) env.disk.remove(`${dataDir}/${name}`);
  const origin = { checksum: checked.checksum, servers: formatAddresses(servers), level: checked.level };
  await restoreIntoDirectory(
    checked,
    rows,
    { revision, place: me, origin },
    { ...options, config: { ...config, dataDir } },
  );
  return revision;
}

interface Preparation {
  readonly revision: number;
  readonly place: number;
  readonly origin: Origin;
  /** Returns the value for `origin.checksum`, if that is known only after the last row was written. */
  readonly lateChecksum?: () => string;
}

/** Replaces the store and the identity of a directory that the caller has locked. */
export async function restoreIntoDirectory(
  checked: CheckedBackup,
  rows: Iterable<SavedRow>,
  { revision, place, origin, lateChecksum }: Preparation,
  options: RestoreOptions,
): Promise<void> {
  const [{ env }, { dataDir }] = [options, options.config];
  assert(
    env.disk.list(`${dataDir}/${names.log}`).length === 0,
    "a directory with a log is never prepared anew",
  );
  writeIdentity(env.disk, dataDir, unstartedIdentity("restoring", place, origin));
  Store.destroy(env, `${dataDir}/store`);
  await installState(`${dataDir}/store`, restoredState(checked, rows, revision), revision, checked, options);
  const checksum = lateChecksum?.() ?? origin.checksum;
  writeIdentity(env.disk, dataDir, unstartedIdentity("prepared", place, { ...origin, checksum }));
}

/** Makes a store with these rows, for a cluster that is yet to be formed. */
export async function installState(
  directory: string,
  chunks: Iterable<Bytes> | AsyncIterable<Bytes>,
  revision: number,
  { bytes, level }: Pick<CheckedBackup, "bytes" | "level">,
  { env, progress }: Pick<RestoreOptions, "env" | "progress">,
): Promise<void> {
  const outcome = Promise.withResolvers<void>();
  // The store's worker may reject this promise before it is awaited. An unhandled rejection would crash the process.
  outcome.promise.catch(() => {});
  const store = Store.open(env, directory, {
    ...stateRetention,
    createIfMissing: true,
    failed: outcome.reject,
  });
  try {
    allowFilesOf(level, store);
    let [waiting, done] = [0, 0];
    let consumed = Promise.withResolvers<void>();
    const hooks: InstallHooks = {
      consumed: (count) => {
        waiting -= count;
        done += count;
        consumed.resolve();
      },
      installed: outcome.resolve,
      refused: outcome.reject,
    };
    const install = store.beginInstall(hooks, "at the end");
    for await (const chunk of chunks) {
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
