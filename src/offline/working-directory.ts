import { meaningsOf } from "../env/disk/relative-paths.ts";
import { KvraftError } from "../lib/error.ts";

/**
 * A relative `dataDir` begins at the working directory. If data lies beside the configuration instead, the same file was
 * started from there before, so this throws a KvraftError (CONFIG) rather than let a second, empty database begin. If both
 * directories have data, nothing tells which one is meant, and the result is a warning. `action` follows "Cannot".
 */
export async function checkWorkingDirectory(
  { path, generate }: { readonly path?: string | undefined; readonly generate?: unknown },
  { dataDir }: { readonly dataDir: string },
  action = "start",
): Promise<string[]> {
  if (path === undefined || generate !== undefined) return [];
  const { used, others } = meaningsOf(dataDir, path);
  if (others.length === 0) return [];
  const { BunDisk } = await import("../env/disk/bun-disk.ts");
  const { holdsData } = await import("./layout.ts");
  const disk = new BunDisk();
  const beside = others.find((other) => {
    try {
      return holdsData(disk, other);
    } catch {
      // Another user's closed directory may have data, and this server needs no access to it.
      return true;
    }
  });
  if (beside === undefined) return [];
  const [usedText, besideText] = [JSON.stringify(used), JSON.stringify(beside)];
  const advice = `To use the other data, set dataDir: ${besideText}. To use this directory, set dataDir: ${usedText}`;
  const cause =
    "but another one exists beside the configuration. A relative dataDir depends on the working directory";
  if (!holdsData(disk, used))
    throw new KvraftError(
      "CONFIG",
      `Cannot ${action}: the data directory ${usedText} has no data, ${cause}. ${advice}`,
    );
  return [`The data directory ${usedText} is in use, ${cause}. ${advice}`];
}
