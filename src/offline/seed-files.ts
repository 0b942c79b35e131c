/**
 * The files of a standby's seed in a data directory. While the mark exists, the store counts only if the identity says so.
 */
import type { Disk } from "../env/disk/disk.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import type { Env } from "../env/env.ts";
import { Store } from "../leveldb/store.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { readIdentity } from "../replica/datadir/identity.ts";
import { clearScratch, keptScratchPaths } from "../replica/datadir/scratch.ts";
import { names } from "./layout.ts";

const markText =
  "This server is copying the source of its standby. If that is interrupted, it begins again.\n";

/** Returns the directory for temporary files. */
export function beginSeed(env: Env, dataDir: string): string {
  settleSeed(env, dataDir);
  replaceFile(env.disk, dataDir, names.seeding, toUtf8(markText));
  env.disk.createFolder(`${dataDir}/${names.scratch}`, "private");
  return `${dataDir}/${names.scratch}`;
}

/**
 * Removes the marker of a running seed. Call it once the identity that records the seed is durable, so that a marker which a
 * power cut brings back does no harm.
 */
export function endSeed(disk: Disk, dataDir: string): void {
  disk.remove(`${dataDir}/${names.seeding}`);
}

/** Removes what an interrupted seed has left. The identity must be durable, as it is in an open `DataDirectory`. */
export function settleSeed(env: Env, dataDir: string): void {
  const { disk } = env;
  clearScratch(disk, dataDir, Object.values(keptScratchPaths));
  if (!disk.exists(`${dataDir}/${names.seeding}`)) return;
  const identity = readIdentity(disk, dataDir);
  if (identity?.state === "alone" && identity.origin === undefined)
    Store.destroy(env, `${dataDir}/${names.store}`);
  endSeed(disk, dataDir);
}
