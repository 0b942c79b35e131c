/** The way from the setting `dataDir` to the data folder. */
import type { LogLevel, ServerConfig } from "../../config/config.ts";
import { judgeDirectory } from "../../directory/inspect.ts";
import { createDataFolder, memberLayoutOf } from "../../directory/layout.ts";
import type { Disk } from "../../env/disk/disk.ts";
import type { Env } from "../../env/env.ts";

/** Imports or moves what the directory holds, if that is due. Returns the data folder. Throws a KvraftError. */
export async function prepareDirectory(
  env: Env,
  config: ServerConfig,
  log: (level: LogLevel, line: string) => void,
  signal?: AbortSignal,
): Promise<string> {
  const content = judgeDirectory(env.disk, config);
  if (config.etcd?.importDataDir !== true && (content === "nothing" || content === "flat"))
    return config.dataDir;
  if (content === "flat" || content === "move")
    return (await import("../../directory/flat-move.ts")).moveFlatDirectory(env, config, log);
  if (content === "etcd") await (await import("./etcd-import.ts")).importEtcdData(env, config, log, signal);
  if (content === "import") (await import("./etcd-import.ts")).finishImport(env.disk, config);
  const { db } = memberLayoutOf(config.dataDir);
  createDataFolder(env.disk, db);
  return db;
}

/** Throws FORMAT for a directory that a start would refuse at once. Changes nothing. */
export async function checkDirectory(disk: Disk, config: ServerConfig): Promise<void> {
  if (judgeDirectory(disk, config) === "etcd")
    (await import("./etcd-import.ts")).checkImportable(disk, config);
}
