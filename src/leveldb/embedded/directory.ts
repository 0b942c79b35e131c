import { refuseEtcdDirectory } from "../../env/disk/etcd-directory.ts";
import type { EmbeddedEnv } from "../../env/embedded-env.ts";
import { KvraftError } from "../../lib/error.ts";
import { corruption } from "../corruption.ts";
import { manifestName, manifestPath } from "../directory-names.ts";
import { refuseForeignDirectory, refuseServerDirectory } from "../foreign-directory.ts";
import { beginsAsManifest } from "../manifest.ts";
import { holdsRun } from "../run/own-runs.ts";
import { storeExists } from "../run/run-directory.ts";
import { logFilesIn } from "./log-record.ts";

/** Returns the absolute path of a directory. Throws if the directory belongs to another program or to a server of kvraft. */
export function ownDirectory(env: EmbeddedEnv, location: string, action: string): string {
  if (typeof location !== "string" || location === "")
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot ${action} a database: no directory was named; pass its path`,
    );
  const directory = env.absolute(location);
  refuseForeignDirectory(env.disk, directory, action);
  refuseServerDirectory(env.disk, directory, action);
  refuseEtcdDirectory(env.disk, directory, action, manifestName);
  refuseOtherManifest(env, directory, action);
  return directory;
}

/**
 * Throws FORMAT if the directory's MANIFEST belongs to another program. Does nothing if the directory has kvraft's data or
 * log files: an unrecognized MANIFEST is then probably kvraft's own, but corrupt.
 */
function refuseOtherManifest(env: EmbeddedEnv, directory: string, action: string): void {
  const { disk } = env;
  if (logFilesIn(disk, directory).length > 0 || holdsRun(env, directory)) return;
  const manifest = disk.read(manifestPath(directory));
  if (manifest === undefined || beginsAsManifest(manifest)) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot ${action} "${directory}": its file MANIFEST belongs to another program; nothing was changed; check the path`,
  );
}

/**
 * Throws CORRUPTION if the directory has log files but no store, so that `open` does not mistake it for an empty directory.
 */
export function refuseLoneLog({ disk }: EmbeddedEnv, directory: string): void {
  if (logFilesIn(disk, directory).length > 0 && !storeExists(disk, directory))
    throw corruption(`open "${directory}"`, "it holds a log but no MANIFEST");
}
