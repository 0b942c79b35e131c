import { realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { ServerConfig } from "../../config/config.ts";
import { KvraftError } from "../../lib/error.ts";
import type { ServerSource } from "./server-file.ts";

/**
 * A relative `dataDir` begins at the working directory. If data lies beside the configuration instead, the same file was
 * started from there before, so this throws a KvraftError (CONFIG) rather than let a second, empty database begin. If both
 * directories have data, nothing tells which one is meant, and the result is a warning.
 */
export async function checkWorkingDirectory(
  { path, generate }: ServerSource,
  { dataDir }: ServerConfig,
): Promise<string[]> {
  if (path === undefined || generate !== undefined) return [];
  const [used, beside] = [resolve(dataDir), resolve(dirname(path), dataDir)];
  if (used === beside) return [];
  const { BunDisk } = await import("../../env/disk/bun-disk.ts");
  const { holdsData } = await import("../../offline/layout.ts");
  const disk = new BunDisk();
  if (!holdsData(disk, beside)) return [];
  const [usedText, besideText] = [JSON.stringify(used), JSON.stringify(beside)];
  const advice = `To use the other data, set dataDir: ${besideText}. To use this directory, set dataDir: ${usedText}`;
  const cause =
    "but another one exists beside the configuration. A relative dataDir depends on the working directory";
  if (!holdsData(disk, used))
    throw new KvraftError(
      "CONFIG",
      `Cannot start: the data directory ${usedText} has no data, ${cause}. ${advice}`,
    );
  if (realpathSync(used) === realpathSync(beside)) return [];
  return [`The data directory ${usedText} is in use, ${cause}. ${advice}`];
}
