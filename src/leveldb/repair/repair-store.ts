import { KvraftError } from "../../lib/error.ts";
import { findingsOf } from "../check/check-store.ts";
import { isRunName, manifestName, manifestPath, runName } from "../directory-names.ts";
import { refuseForeignDirectory, refuseServerDirectory } from "../foreign-directory.ts";
import { filesOf, type Manifest, readManifest } from "../manifest.ts";
import type { StoreOptions } from "../options.ts";
import { holdsRun } from "../run/own-runs.ts";
import { type StoreEnv, takeLock } from "../run/run-directory.ts";
import { type StoreSettings, settingsOf } from "../settings.ts";
import { isBadSector } from "./bad-sectors.ts";
import { type LoggedWrite, Rebuild } from "./rebuild.ts";
import { RepairFiles } from "./repair-files.ts";
import { type LostWrites, nothingToRepair, type RepairReport, reportOf } from "./repair-report.ts";

/**
 * The write-ahead log in a store's directory. The code that uses the store (its owner) writes this log, not the store
 * itself.
 */
export interface OwnerLog {
  names(): string[];
  /** Returns the names of the files with bad sectors. */
  unreadableNames(): string[];
  /**
   * Returns the ranges of sequence numbers after `sequence` whose writes are known to be missing from this write-ahead log.
   */
  lostWrites(sequence: number): LostWrites[];
  /** Yields the readable writes after `sequence`, in order. */
  writes(sequence: number): Iterable<LoggedWrite>;
}

const noLog: OwnerLog = {
  names: () => [],
  unreadableNames: () => [],
  lostWrites: () => [],
  writes: () => [],
};

/**
 * Makes a corrupt store usable again with all rows that can be read, and reports what was lost. A store without corruption
 * stays as it is. Replaced files are kept under new names. After a crash or an error, call it again. A repaired store
 * opens only with the option `acceptsRepaired`. `options` say how the new files are written.
 *
 * Throws NOT_FOUND if there is no store, LOCKED if it is open, IDENTITY if it belongs to a server, FORMAT for a store of
 * a newer version or of another program, and NO_SPACE or IO_ERROR if the disk fails.
 */
export function repairStore(
  env: StoreEnv,
  directory: string,
  options: StoreOptions = {},
  log = noLog,
): RepairReport {
  const { disk } = env;
  const settings = settingsOf(options);
  refuseForeignDirectory(disk, directory, "repair");
  refuseServerDirectory(disk, directory, "repair");
  const hasStore = disk.list(directory).includes(manifestName) || holdsRun(env, directory);
  if (!hasStore && log.names().length === 0 && RepairFiles.unfinished(disk, directory) === undefined)
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot repair "${directory}": the database does not exist; check the path`,
    );
  const lock = takeLock(env, directory);
  try {
    RepairFiles.unfinished(disk, directory)?.undo();
    return repair(env, directory, settings, log);
  } catch (error) {
    // Roll the failed repair back to free the space of its files. If that fails, too, the next repair rolls it back.
    try {
      RepairFiles.unfinished(disk, directory)?.undo();
    } catch {}
    throw error;
  } finally {
    lock.release();
  }
}

function repair(env: StoreEnv, directory: string, settings: StoreSettings, log: OwnerLog): RepairReport {
  const { manifest, problems } = examine(env, directory);
  const isManifestLost = manifest === undefined;
  const unreadableLogFiles = log.unreadableNames();
  const takesLog =
    isManifestLost || unreadableLogFiles.length > 0 || log.lostWrites(manifest.sequence).length > 0;
  if (!takesLog && problems.size === 0) return nothingToRepair;
  const runNames = env.disk.list(directory).filter(isRunName);
  const files = RepairFiles.begin(env.disk, directory, manifest?.nextNumber ?? 1);
  const rebuild = new Rebuild(env, directory, settings, files.number + 1);
  if (isManifestLost) rebuild.takeFiles(runNames.map((name) => Number.parseInt(name, 10)));
  else rebuild.takeRuns(manifest, problems);
  const lostWrites = takesLog ? log.lostWrites(rebuild.manifest.sequence) : [];
  // Without MANIFEST, it is unknown which writes reached the table files, so replay the log from its beginning.
  if (takesLog) rebuild.takeWrites(log.writes(manifest?.sequence ?? 0));
  if (isManifestLost) rebuild.keepNewest();
  // List the old files, which `setAside` renames so that they are kept. Otherwise the next `open` would delete each table
  // file that the new MANIFEST does not list. Such a file may still hold rows that this repair could not recover.
  const used = new Set(filesOf(rebuild.manifest).map(({ number }) => runName(number)));
  const replaced = [
    manifestName,
    ...runNames.filter((name) => !used.has(name)),
    ...(takesLog ? log.names() : []),
  ];
  const keptFiles = replaced.map((name) => files.setAside(name));
  const report = reportOf(
    { isManifestLost, damagedFiles: rebuild.damagedFiles, lostWrites, unreadableLogFiles },
    keptFiles,
  );
  files.commit(rebuild.manifest, report.text);
  return report;
}

/** Checks the store. Returns its MANIFEST (undefined if corrupt or missing), and the first problem of each file by path. */
function examine(
  env: StoreEnv,
  directory: string,
): { manifest: Manifest | undefined; problems: Map<string, string> } {
  const problems = new Map<string, string>();
  const findings = findingsOf(env, directory);
  for (const { file, block, found, wanted } of findings.toReversed())
    problems.set(file, block === undefined ? `${found} (wanted: ${wanted})` : `block ${block}: ${found}`);
  const path = manifestPath(directory);
  let manifest: Manifest | undefined;
  let isUnreadable = false;
  try {
    manifest = readManifest(env.disk, directory);
  } catch (error) {
    isUnreadable = isBadSector(error);
    const isDamaged = error instanceof KvraftError && ["CORRUPTION", "NOT_FOUND"].includes(error.code);
    // Rebuild only a corrupt or missing MANIFEST. Rethrow other errors, such as a newer format or a denied permission.
    if (!isUnreadable && !isDamaged) throw error;
  }
  if (isUnreadable !== findings.some(({ file, code }) => file === path && code === "IO_ERROR"))
    throw new KvraftError(
      "IO_ERROR",
      `Cannot repair "${directory}": one of two reads of MANIFEST has failed; check the disk, and call repair again`,
    );
  return { manifest: problems.has(path) ? undefined : manifest, problems };
}
