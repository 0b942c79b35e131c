/** Locks, creates and checks a store's folder for `Store.open`, and removes the store's files for `Store.destroy`. */
import type { DiskLock } from "../env/disk/disk.ts";
import { KvraftError } from "../lib/error.ts";
import { findingsOf } from "./check/check-store.ts";
import { corruption } from "./corruption.ts";
import { lockPath } from "./folder-names.ts";
import { refuseForeignFolder } from "./foreign-folder.ts";
import { readManifest } from "./manifest.ts";
import type { StoreOptions } from "./options.ts";
import { isRepairName, RepairFiles } from "./repair/repair-files.ts";
import { createStore, removeStore, type StoreEnv, storeExists, takeLock } from "./run/run-folder.ts";

/**
 * Locks the folder, creates or checks the store as `options` ask, and then calls `open` with the lock. Releases the lock if
 * anything throws. `Store.open` lists the errors.
 */
export function openFolder<Store>(
  env: StoreEnv,
  folder: string,
  options: StoreOptions,
  open: (lock: DiskLock) => Store,
): Store {
  refuseForeignFolder(env.disk, folder, "open");
  const exists = storeExists(env.disk, folder);
  if (!exists && options.createIfMissing !== true)
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot open "${folder}": the database does not exist (createIfMissing is false)`,
    );
  if (exists && options.errorIfExists === true)
    throw new KvraftError("EXISTS", `Cannot open "${folder}": the database exists (errorIfExists is true)`);
  env.disk.createFolder(folder);
  const lock = takeLock(env, folder);
  try {
    if (RepairFiles.unfinished(env.disk, folder) !== undefined)
      throw corruption(`open "${folder}"`, "a repair was interrupted");
    if (!storeExists(env.disk, folder)) createStore(env.disk, folder);
    const { isRepaired, sequence } = readManifest(env.disk, folder);
    if (isRepaired === true && options.acceptsRepaired !== true)
      throw corruption(
        `open "${folder}"`,
        "the store was repaired, so it may lack writes that were confirmed",
      );
    if (options.paranoidChecks === true) checkEverything(env, folder);
    options.checkLog?.(sequence);
    return open(lock);
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** Implements `Store.destroy`. `removeOwnersFiles` lets the caller delete its own files while the folder is locked. */
export function destroyFolder(env: StoreEnv, folder: string, removeOwnersFiles?: () => void): void {
  if (env.disk.list(folder).length === 0) return;
  refuseForeignFolder(env.disk, folder, "destroy");
  const lock = takeLock(env, folder);
  try {
    RepairFiles.unfinished(env.disk, folder)?.undo();
    for (const name of env.disk.list(folder).filter(isRepairName)) env.disk.remove(`${folder}/${name}`);
    removeOwnersFiles?.();
    removeStore(env, folder);
  } finally {
    lock.release();
  }
  env.disk.remove(lockPath(folder));
}

/** Reads and verifies all rows of the store. Throws a KvraftError for the first problem that it finds. */
function checkEverything(env: StoreEnv, folder: string): void {
  const [finding] = findingsOf(env, folder);
  if (finding === undefined) return;
  const { code, file, block, found, wanted } = finding;
  const problem = `${block === undefined ? "" : `block ${block}: `}${found} (wanted: ${wanted})`;
  if (code === "CORRUPTION") throw corruption(`open "${file}"`, problem);
  throw new KvraftError(code, `Cannot open "${file}": ${problem}`);
}
