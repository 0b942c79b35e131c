import { refuseEtcdFolder } from "../../env/disk/etcd-folder.ts";
import type { EmbeddedEnv } from "../../env/embedded-env.ts";
import { KvraftError } from "../../lib/error.ts";
import { corruption } from "../corruption.ts";
import { manifestName, manifestPath } from "../folder-names.ts";
import { refuseForeignFolder, refuseServerFolder } from "../foreign-folder.ts";
import { beginsAsManifest } from "../manifest.ts";
import { holdsRun } from "../run/own-runs.ts";
import { storeExists } from "../run/run-folder.ts";
import { logFilesIn } from "./log-record.ts";

/** Returns the absolute path of a folder. Throws if the folder belongs to another program or to a server of kvraft. */
export function ownFolder(env: EmbeddedEnv, location: string, action: string): string {
  if (typeof location !== "string" || location === "")
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot ${action} a database: no folder was named; pass its path`,
    );
  const folder = env.absolute(location);
  refuseForeignFolder(env.disk, folder, action);
  refuseServerFolder(env.disk, folder, action);
  refuseEtcdFolder(env.disk, folder, action, manifestName);
  refuseOtherManifest(env, folder, action);
  return folder;
}

/**
 * Throws FORMAT if the folder's MANIFEST belongs to another program. Does nothing if the folder has kvraft's data or log
 * files: an unrecognized MANIFEST is then probably kvraft's own, but damaged.
 */
function refuseOtherManifest(env: EmbeddedEnv, folder: string, action: string): void {
  const { disk } = env;
  if (logFilesIn(disk, folder).length > 0 || holdsRun(env, folder)) return;
  const manifest = disk.read(manifestPath(folder));
  if (manifest === undefined || beginsAsManifest(manifest)) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot ${action} "${folder}": its file MANIFEST belongs to another program; nothing was changed; check the path`,
  );
}

/** Throws CORRUPTION if the folder has log files but no store, so that `open` does not mistake it for an empty folder. */
export function refuseLoneLog({ disk }: EmbeddedEnv, folder: string): void {
  if (logFilesIn(disk, folder).length > 0 && !storeExists(disk, folder))
    throw corruption(`open "${folder}"`, "it holds a log but no MANIFEST");
}
