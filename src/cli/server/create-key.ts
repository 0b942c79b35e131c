/** `server --create-key`, with which one command starts a secure container. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { Logger, ServerConfig } from "../../config/config.ts";
import { BunDisk } from "../../env/disk/bun-disk.ts";
import { KvraftError } from "../../lib/error.ts";
import { holdsData } from "../../offline/layout.ts";
import { newClusterKey } from "../cert/key.ts";
import { writeNewFile } from "../output/new-file.ts";

/** Throws a KvraftError (CONFIG) if the key is missing, and other servers or applications may depend on it. */
export async function createMissingKey(
  { clusterKey, servers, dataDir }: ServerConfig,
  log: Logger,
): Promise<void> {
  const refusal = (why: string) => new KvraftError("CONFIG", `Cannot create the cluster key: ${why}`);
  const [path] = clusterKey ?? [];
  if (path === undefined)
    throw refusal("the setting clusterKey is missing; set it to the path of the new file");
  if (existsSync(path)) return;
  if (servers.length > 1)
    throw refusal(
      'all servers need the same key; run "kvraft cert key" once, and copy the file to each of them',
    );
  if (holdsData(new BunDisk(), dataDir))
    throw refusal(
      "this server has data, and a new key would make the URLs of its applications invalid; " +
        'put its key file back, or make another with "kvraft cert key"',
    );
  await writeNewFile(path, newClusterKey(), 0o600);
  log("info", `wrote the new cluster key ${JSON.stringify(resolve(path))}; keep a copy in a safe place`);
}
