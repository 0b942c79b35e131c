import type { Disk } from "../../env/disk/disk.ts";
import type { WorkerEnv } from "../../env/workers.ts";
import { KvraftError } from "../../lib/error.ts";
import { lockPath } from "../directory-names.ts";

/**
 * Throws IO_ERROR unless the file LOCK in `directory` is still the file that the store has locked. `lockId` is the
 * `Disk.fileId` of that file when the store was opened.
 */
export function checkOwnDirectory(disk: Disk, directory: string, lockId: string | undefined): void {
  if (disk.fileId?.(lockPath(directory)) === lockId) return;
  throw new KvraftError(
    "IO_ERROR",
    `Cannot write to "${directory}": the directory or its file LOCK was removed, moved or replaced while the store ` +
      "was open. " +
      "If the directory was moved, put it back. Then start the server or open the store again",
  );
}

/**
 * Returns an environment that calls `check` before each call that can change a file. These calls find a file by its
 * path. Without the check, they would corrupt another store that has taken over the path.
 */
export function checkedEnv(env: WorkerEnv, check: () => void): WorkerEnv {
  const { disk, tables } = env;
  const checked =
    <Args extends unknown[], Result>(call: (...args: Args) => Result) =>
    (...args: Args): Result => {
      check();
      return call(...args);
    };
  return {
    monotonicMs: () => env.monotonicMs(),
    sleep: (ms) => env.sleep(ms),
    disk: {
      createFolder: checked(disk.createFolder.bind(disk)),
      open: checked(disk.open.bind(disk)),
      rename: checked(disk.rename.bind(disk)),
      remove: checked(disk.remove.bind(disk)),
      lock: checked(disk.lock.bind(disk)),
      list: disk.list.bind(disk),
      listFolders: (path) => disk.listFolders(path),
      exists: disk.exists.bind(disk),
      read: disk.read.bind(disk),
      syncFolder: disk.syncFolder.bind(disk),
    },
    tables: {
      cold: env.tables.cold,
      begin: checked(tables.begin.bind(tables)),
      open: tables.open.bind(tables),
      salvage: tables.salvage.bind(tables),
    },
  };
}
