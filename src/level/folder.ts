import type { EmbeddedEnv } from "../env/embedded-env.ts";
import { corruption } from "../leveldb/corruption.ts";
import { refuseForeignFolder, refuseServerFolder } from "../leveldb/foreign-folder.ts";
import { storeExists } from "../leveldb/run/run-folder.ts";
import { KvraftError } from "../lib/error.ts";
import { logFilesIn } from "./log-record.ts";

/** Returns the absolute path of a folder. Throws if the folder belongs to Google's LevelDB or to a server of kvraft. */
export function ownFolder(env: EmbeddedEnv, location: string, action: string): string {
  if (typeof location !== "string" || location === "")
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot ${action} a database: no folder was named; pass its path`,
    );
  const folder = env.absolute(location);
  refuseForeignFolder(env.disk, folder, action);
  refuseServerFolder(env.disk, folder, action);
  return folder;
}

/** Throws CORRUPTION if only the log of a database is left. An open must not take such a folder for an empty one. */
export function refuseLoneLog({ disk }: EmbeddedEnv, folder: string): void {
  if (logFilesIn(disk, folder).length > 0 && !storeExists(disk, folder))
    throw corruption(`open "${folder}"`, "it holds a log but no MANIFEST");
}
