/** The way from the setting `dataDir` to the data directory. */
import type { ServerConfig } from "../../config/config.ts";
import type { Disk } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";
import { createDataDirectory } from "../../offline/layout.ts";
import { findDirectory } from "../../offline/open.ts";
import type { KVServerOptions } from "../kv-server.ts";
import { rehearseStart } from "./preflight.ts";

/** Imports or moves what the directory holds, if that is due. Returns the data directory. Throws a KvraftError. */
export async function prepareDirectory(
  env: Env,
  config: ServerConfig,
  log: NonNullable<KVServerOptions["log"]>,
  signal?: AbortSignal,
): Promise<string> {
  const { kind, directory } = findDirectory(env.disk, config.dataDir, "use", config.etcd);
  if (kind === "moving" || (directory === config.dataDir && config.etcd?.importDataDir === true)) {
    const { moveFlatDirectory } = await import("../../offline/flat-move.ts");
    return moveFlatDirectory(env, config, log, () => rehearseStart(env, config));
  }
  if (kind === "etcd") await (await import("./etcd-import.ts")).importEtcdData(env, config, log, signal);
  if (kind === "importing") (await import("../../offline/etcd-swap.ts")).finishImport(env.disk, config);
  if (directory !== config.dataDir) createDataDirectory(env.disk, directory);
  return directory;
}

/** Throws a KvraftError for a directory that a start would refuse at once. Changes nothing. */
export async function checkDirectory(disk: Disk, config: ServerConfig): Promise<void> {
  if (findDirectory(disk, config.dataDir, "use", config.etcd).kind === "etcd")
    (await import("./etcd-import.ts")).checkImportable(disk, config);
}
