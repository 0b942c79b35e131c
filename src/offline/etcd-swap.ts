/**
 * Puts a data directory in the place of the files that `etcdutl snapshot restore` has left. An import counts once etcd's
 * file `db` has another name. Until then etcd may run in the directory, so each start imports anew. `member` and `wal` may
 * be mounts, so they keep their names.
 */
import type { ServerConfig } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { isEtcdLogFile } from "../env/disk/etcd-directory.ts";
import { isDirectory, isFile } from "../env/disk/path-kind.ts";
import { renameDurably } from "../env/disk/rename-durably.ts";
import type { Env } from "../env/env.ts";
import { Store } from "../leveldb/store.ts";
import { assert } from "../lib/assert.ts";
import { readIdentity } from "../replica/datadir/identity.ts";
import { memberLayoutOf, names, writeWalNote } from "./layout.ts";
import { removeDurably } from "./node-files.ts";
import { lockDataDirectory } from "./open.ts";

type SwapEnv = Pick<Env, "disk" | "tables" | "workers">;
type SwapConfig = Pick<ServerConfig, "dataDir" | "etcd">;

export interface EtcdImport<Result> {
  /** Throws unless etcd's files are those of a restore that nobody has used. */
  check(): void;
  /** Makes `directory` a prepared data directory. */
  fill(directory: string): Promise<Result>;
}

/** After an error of `check` or `fill`, etcd's files are as they were. */
export async function replaceEtcdFiles<Result>(
  env: SwapEnv,
  config: SwapConfig,
  { check, fill }: EtcdImport<Result>,
): Promise<Result> {
  const { disk } = env;
  const { db, newDb, importMark } = memberLayoutOf(config.dataDir);
  check();
  disk.createFolder(newDb, "private");
  using _lock = lockDataDirectory(disk, newDb);
  let result: Result;
  try {
    // Another process may have finished the import before this one got the lock.
    check();
    removeEarlierImport(env, config.dataDir);
    result = await fill(newDb);
    // etcd may have been started meanwhile.
    check();
  } catch (error) {
    Store.destroy(env, `${newDb}/${names.store}`);
    for (const name of disk.list(newDb)) disk.remove(`${newDb}/${name}`);
    disk.removeFolder?.(newDb);
    throw error;
  }
  assert(readIdentity(disk, newDb)?.state === "prepared", "an import is complete before it counts");
  disk.rename(db, importMark);
  finishImport(disk, config);
  return result;
}

/** Puts a complete import in the place of etcd's files. Each step can be repeated. */
export function finishImport(disk: Disk, { dataDir, etcd }: SwapConfig): void {
  const { snap, wal, db, newDb, importMark, imported } = memberLayoutOf(dataDir);
  assert(!isFile(disk, db), "etcd cannot start once its log is being removed");
  disk.syncFolder(snap);
  if (!isDirectory(disk, db)) renameDurably(disk, newDb, db);
  writeWalNote(disk, wal);
  // These files hold only the list of members, and the WAL would add 64 MB of zeros to each copy of `member`.
  for (const directory of [etcd?.walDir ?? wal, snap].filter((each) => disk.exists(each))) {
    for (const name of disk.list(directory)) if (isEtcdLogFile(name)) disk.remove(`${directory}/${name}`);
    disk.syncFolder(directory);
  }
  renameDurably(disk, importMark, imported);
}

/** Removes what an interrupted import of etcd's data has left, including the files that 0.7.0 put beside `member`. */
function removeEarlierImport(env: SwapEnv, dataDir: string): void {
  const { disk } = env;
  const { importMark, imported } = memberLayoutOf(dataDir);
  if (disk.exists(importMark)) renameDurably(disk, importMark, imported);
  if (disk.exists(`${dataDir}/${names.identity}`)) {
    using _lock = lockDataDirectory(disk, dataDir);
    Store.destroy(env, `${dataDir}/${names.store}`);
    removeDurably(disk, dataDir, [names.store, names.lock]);
  }
  // Remove the identity last: it tells the next start that the other files belong to an unfinished import.
  removeDurably(disk, dataDir, [names.identity]);
}
