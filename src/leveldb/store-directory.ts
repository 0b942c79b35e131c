/** Locks, creates and checks a store's directory for `Store.open`, and removes the store's files for `Store.destroy`. */
import type { DiskLock } from "../env/disk/disk.ts";
import { KvraftError } from "../lib/error.ts";
import { findingsOf } from "./check/check-store.ts";
import { corruption } from "./corruption.ts";
import { lockPath } from "./directory-names.ts";
import { refuseForeignDirectory } from "./foreign-directory.ts";
import { readManifest } from "./manifest.ts";
import type { StoreOptions } from "./options.ts";
import { isRepairName, RepairFiles } from "./repair/repair-files.ts";
import { createStore, removeStore, type StoreEnv, storeExists, takeLock } from "./run/run-directory.ts";

/**
 * Locks the directory, creates or checks the store as `options` ask, and then calls `open` with the lock. Releases the lock
 * if anything throws. `Store.open` lists the errors.
 */
export function openStoreDirectory<Store>(
  env: StoreEnv,
  directory: string,
  options: StoreOptions,
  open: (lock: DiskLock) => Store,
): Store {
  refuseForeignDirectory(env.disk, directory, "open");
  const exists = storeExists(env.disk, directory);
  if (!exists && options.createIfMissing !== true)
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot open "${directory}": the database does not exist (createIfMissing is false)`,
    );
  if (exists && options.errorIfExists === true)
    throw new KvraftError(
      "EXISTS",
      `Cannot open "${directory}": the database exists (errorIfExists is true)`,
    );
  env.disk.createFolder(directory);
  const lock = takeLock(env, directory);
  try {
    if (RepairFiles.unfinished(env.disk, directory) !== undefined)
      throw corruption(`open "${directory}"`, "a repair was interrupted");
    if (!storeExists(env.disk, directory)) createStore(env.disk, directory);
    const { isRepaired, sequence } = readManifest(env.disk, directory);
    if (isRepaired === true && options.acceptsRepaired !== true)
      throw corruption(
        `open "${directory}"`,
        "the store was repaired, so it may lack writes that were confirmed",
      );
    if (options.paranoidChecks === true) checkEverything(env, directory);
    options.checkLog?.(sequence);
    return open(lock);
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** Implements `Store.destroy`. `removeOwnersFiles` lets the caller delete its own files while the directory is locked. */
export function destroyDirectory(env: StoreEnv, directory: string, removeOwnersFiles?: () => void): void {
  if (env.disk.list(directory).length === 0) return;
  refuseForeignDirectory(env.disk, directory, "destroy");
  const lock = takeLock(env, directory);
  try {
    RepairFiles.unfinished(env.disk, directory)?.undo();
    for (const name of env.disk.list(directory).filter(isRepairName)) env.disk.remove(`${directory}/${name}`);
    removeOwnersFiles?.();
    removeStore(env, directory);
  } finally {
    lock.release();
  }
  env.disk.remove(lockPath(directory));
}

/** Reads and verifies all rows of the store. Throws a KvraftError for the first problem that it finds. */
function checkEverything(env: StoreEnv, directory: string): void {
  const [finding] = findingsOf(env, directory);
  if (finding === undefined) return;
  const { code, file, block, found, wanted } = finding;
  const problem = `${block === undefined ? "" : `block ${block}: `}${found} (wanted: ${wanted})`;
  if (code === "CORRUPTION") throw corruption(`open "${file}"`, problem);
  throw new KvraftError(code, `Cannot open "${file}": ${problem}`);
}
