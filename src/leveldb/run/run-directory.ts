import type { Clock } from "../../env/clock.ts";
import type { Disk, DiskLock } from "../../env/disk/disk.ts";
import { withFile } from "../../env/disk/with-file.ts";
import type { Tables } from "../../env/tables/tables.ts";
import type { Workers } from "../../env/workers.ts";
import { mayLackLocks } from "../../lib/advice.ts";
import { assert } from "../../lib/assert.ts";
import { corruptFile } from "../../lib/corrupt-file.ts";
import { KvraftError } from "../../lib/error.ts";
import { corruption } from "../corruption.ts";
import { isRunName, lockPath, manifestPath, manifestTemporaryPath, runPath } from "../directory-names.ts";
import {
  emptyManifest,
  filesOf,
  type Manifest,
  type RunState,
  readManifest,
  type TableFile,
  writeManifest,
} from "../manifest.ts";
import { BlockCache } from "./block-cache.ts";
import { orphansOf, ownRunNames } from "./own-runs.ts";
import { Run } from "./run.ts";
import { type DamageListener, Table } from "./table.ts";

export interface StoreEnv {
  readonly disk: Disk;
  readonly tables: Tables;
  readonly workers: Workers;
  /** With a clock, the store waits if no descriptor is free to open a new file for reads. Without one, it fails. */
  readonly clock?: Clock;
}

/**
 * Whether the directory contains a store. Throws CORRUPTION if it has `.run` files but no MANIFEST: creating a new store
 * there would delete those files and their data.
 */
export function storeExists(disk: Disk, directory: string): boolean {
  if (disk.exists(manifestPath(directory))) return true;
  const run = disk.list(directory).find(isRunName);
  if (run === undefined) return false;
  throw corruption(`open "${directory}"`, `it holds runs ("${run}") but no MANIFEST`);
}

/** Locks the directory. Throws LOCKED if it is locked already. */
export function takeLock(env: StoreEnv, directory: string): DiskLock {
  const lock = env.disk.lock(lockPath(directory));
  if (lock === undefined)
    throw new KvraftError(
      "LOCKED",
      `Cannot open "${directory}": the directory is locked by another process, or open in this one; ` +
        `close it there first. ${mayLackLocks}`,
    );
  return lock;
}

/** Creates an empty store in a directory that has none. The store is durable when the call returns. */
export function createStore(disk: Disk, directory: string): void {
  writeManifest(disk, directory, emptyManifest);
}

/**
 * Keeps the table files of a store open for reads. The worker thread writes the files and MANIFEST; this class opens and
 * closes files as the worker reports changes. A file stays open while MANIFEST lists it or a reader uses it.
 */
export class RunDirectory {
  /** The size of all files that MANIFEST names, in bytes. */
  fileBytes = 0;
  /** The size of the files that MANIFEST has dropped, and that views keep on the disk. */
  pinnedBytes = 0;
  /** Hears of the corruption in all files that have been opened. */
  onDamage: DamageListener | undefined;
  readonly #tables: Tables;
  readonly #directory: string;
  readonly #cache: BlockCache;
  readonly #unneeded: (number: number) => void;
  readonly #open = new Map<number, Table>();
  #manifest: Manifest = emptyManifest;
  #runs: readonly Run[] = [];
  /** How many of the newest runs are spills, which MANIFEST does not name yet. */
  #spillCount = 0;

  /**
   * Opens all files of a store, and removes files that a crash has left over. If `open` throws CORRUPTION or FORMAT, no file
   * was removed. Later, whenever the store no longer needs a file, `unneeded` is called with that file's number.
   *
   * Also syncs the directory. The previous process may have renamed a new MANIFEST into place, and died before it synced the
   * directory. A power cut could then bring the older MANIFEST back, which could lose data in two ways:
   *
   * - The older MANIFEST may not list the newest run, while the log entries with that run's writes are already deleted.
   * - The older MANIFEST may list runs that this call has removed as leftovers.
   */
  static open(
    env: StoreEnv,
    directory: string,
    cache: BlockCache,
    report: (line: string) => void,
    unneeded: (number: number) => void,
  ): RunDirectory {
    const manifest = readManifest(env.disk, directory);
    // Check that every file listed in MANIFEST exists, before `removeOrphans` deletes the unlisted files.
    for (const file of filesOf(manifest)) checkFile(env.disk, directory, file);
    const runs = new RunDirectory(env.tables, directory, cache, unneeded);
    try {
      runs.follow(manifest);
      env.disk.syncFolder(directory);
      removeOrphans(env.disk, directory, manifest, report);
    } catch (error) {
      runs.close();
      throw error;
    }
    return runs;
  }

  private constructor(
    tables: Tables,
    directory: string,
    cache: BlockCache,
    unneeded: (number: number) => void,
  ) {
    this.#tables = tables;
    this.#directory = directory;
    this.#cache = cache;
    this.#unneeded = unneeded;
  }

  get manifest(): Manifest {
    return this.#manifest;
  }

  /** All runs, newest first. */
  get runs(): readonly Run[] {
    return this.#runs;
  }

  /** The runs that MANIFEST names, newest first. */
  get durableRuns(): readonly Run[] {
    return this.#runs.slice(this.#spillCount);
  }

  get spillCount(): number {
    return this.#spillCount;
  }

  /** The size of the complete files that MANIFEST does not name yet. */
  get preparedBytes(): number {
    let bytes = -this.fileBytes;
    for (const { file } of this.#open.values()) bytes += file.bytes;
    return Math.max(0, bytes);
  }

  /** Memory that the open files use for filters and indexes, in bytes. */
  get residentBytes(): number {
    let bytes = 0;
    for (const table of this.#open.values()) bytes += table.residentBytes;
    return bytes;
  }

  /**
   * Opens a new table file that MANIFEST does not list yet. If the file is never added to MANIFEST, `forget` or `replace`
   * closes it.
   */
  prepare(file: TableFile): void {
    this.#openTable(file);
  }

  /** Lets reads see the run of a spill. Requires that `prepare` has opened its files. */
  addSpill(state: RunState): void {
    if (state.parts.length === 0) return;
    this.#runs = [this.#runOf(state), ...this.#runs];
    this.#spillCount++;
  }

  /**
   * Opens the files that a new MANIFEST names, and releases the files that it no longer names. A released file stays
   * open while a reader still uses it. `endsSpills` is false after a merge, which leaves the spills as they are.
   */
  follow(manifest: Manifest, endsSpills = true): void {
    const present = new Map(filesOf(manifest).map((file) => [file.number, file]));
    const before = filesOf(this.#manifest);
    for (const file of present.values()) if (!this.#open.has(file.number)) this.#openTable(file);
    this.#manifest = manifest;
    this.fileBytes = filesOf(manifest).reduce((sum, { bytes }) => sum + bytes, 0);
    if (endsSpills) this.#spillCount = 0;
    this.#runs = [
      ...this.#runs.slice(0, this.#spillCount),
      ...manifest.runs.map((state) => this.#runOf(state)),
    ];
    // Release only files that the previous MANIFEST listed. Files opened early by `prepare` must stay open, because a
    // later MANIFEST will list them.
    for (const { number } of before) {
      const table = this.#open.get(number);
      if (present.has(number) || table === undefined) continue;
      this.#open.delete(number);
      table.isObsolete = true;
      this.pinnedBytes += table.file.bytes;
      table.release();
    }
  }

  /**
   * Switches to `manifest` after an install has replaced the store's whole content. Unlike `follow`, it also closes the
   * files of unfinished flushes and merges, which are now useless.
   */
  replace(manifest: Manifest): void {
    this.follow(manifest);
    const named = new Set(filesOf(manifest).map((file) => file.number));
    this.forget([...this.#open.keys()].filter((number) => !named.has(number)));
  }

  /** Closes the files with these numbers. Use it for files that `prepare` has opened, but that will never enter MANIFEST. */
  forget(numbers: Iterable<number>): void {
    for (const number of numbers) {
      const table = this.#open.get(number);
      this.#open.delete(number);
      table?.release();
    }
  }

  close(): void {
    this.#runs = [];
    const tables = [...this.#open.values()];
    for (const table of tables) table.release();
    this.#open.clear();
  }

  #openTable(file: TableFile): void {
    const released = (table: Table): void => {
      if (table.isObsolete) this.pinnedBytes -= file.bytes;
      if (this.#open.get(file.number) !== table) this.#unneeded(file.number);
    };
    const table = new Table(this.#tables, this.#directory, file, this.#cache, released);
    table.onDamage = (error) => this.onDamage?.(error) ?? error;
    this.#open.set(file.number, table);
  }

  #runOf(state: RunState): Run {
    return new Run(state, (number) => this.#tableOf(number));
  }

  #tableOf(number: number): Table {
    const table = this.#open.get(number);
    assert(table !== undefined, "every file that MANIFEST names is open");
    return table;
  }
}

function checkFile(disk: Disk, directory: string, file: TableFile): void {
  const path = runPath(directory, file.number);
  if (!disk.exists(path)) throw corruption(`open run "${path}"`, "it is missing, and MANIFEST names it");
  const bytes = withFile(disk, path, (file) => file.size());
  const found = `it has ${bytes} bytes, MANIFEST names ${file.bytes}`;
  if (bytes !== file.bytes) throw corruptFile(`open run "${path}"`, found);
}

function removeOrphans(
  disk: Disk,
  directory: string,
  manifest: Manifest,
  report: (line: string) => void,
): void {
  for (const name of orphansOf(disk, directory, manifest)) {
    disk.remove(`${directory}/${name}`);
    report(`Removed "${directory}/${name}": a crash has left it unfinished or unneeded`);
  }
  disk.remove(manifestTemporaryPath(directory));
}

/**
 * Removes the files that a crash left in a store's directory. This lets a server free space on a full disk before it calls
 * `Store.open`.
 *
 * Does nothing if there is no store. If the store is corrupt, removes nothing and throws as `Store.open` does.
 */
export function removeStoreLeftovers(env: StoreEnv, directory: string, report: (line: string) => void): void {
  if (!env.disk.exists(manifestPath(directory))) return;
  const orphans = orphansOf(env.disk, directory, readManifest(env.disk, directory));
  if (!env.disk.exists(manifestTemporaryPath(directory)) && orphans.length === 0) return;
  const lock = takeLock(env, directory);
  try {
    RunDirectory.open(env, directory, new BlockCache(0), report, () => {}).close();
  } finally {
    lock.release();
  }
}

/**
 * Removes a store's files, and keeps all other files. Removes MANIFEST last. Otherwise a crash could leave table files
 * without a MANIFEST, and the store would look corrupt.
 */
export function removeStore(env: StoreEnv, directory: string): void {
  const { disk } = env;
  const runs = ownRunNames(env, directory);
  for (const name of runs) disk.remove(`${directory}/${name}`);
  if (runs.length > 0) disk.syncFolder(directory);
  disk.remove(manifestTemporaryPath(directory));
  disk.remove(manifestPath(directory));
  disk.syncFolder(directory);
}
