/** The way from the setting `dataDir` to the data folder. */
import type { ServerConfig } from "../../config/config.ts";
import type { Disk } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";
import { createDataFolder } from "../../offline/layout.ts";
import { findFolder } from "../../offline/open.ts";
import type { KVServerOptions } from "../kv-server.ts";
import { rehearseStart } from "./rehearsal.ts";

/** Imports or moves what the directory holds, if that is due. Returns the data folder. Throws a KvraftError. */
export async function prepareDirectory(
  env: Env,
  config: ServerConfig,
  log: NonNullable<KVServerOptions["log"]>,
  signal?: AbortSignal,
): Promise<string> {
  const { kind, folder } = findFolder(env.disk, config.dataDir, "use", config.etcd);
  if (kind === "moving" || (folder === config.dataDir && config.etcd?.importDataDir === true)) {
    const { moveFlatDirectory } = await import("../../offline/flat-move.ts");
    return moveFlatDirectory(env, config, log, () => rehearseStart(env, config));
  }
  if (kind === "etcd") await (await import("./etcd-import.ts")).importEtcdData(env, config, log, signal);
  if (kind === "importing") (await import("../../offline/etcd-swap.ts")).finishImport(env.disk, config);
  if (folder !== config.dataDir) createDataFolder(env.disk, folder);
  return folder;
}

/** Throws a KvraftError for a directory that a start would refuse at once. Changes nothing. */
export async function checkDirectory(disk: Disk, config: ServerConfig): Promise<void> {
  if (findFolder(disk, config.dataDir, "use", config.etcd).kind === "etcd")
    (await import("./etcd-import.ts")).checkImportable(disk, config);
}
