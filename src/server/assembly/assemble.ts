/** The one place that puts a server together. It loads the code of a port, or of backups, only if the setting is there. */
import type { ServerConfig } from "../../config/config.ts";
import { refuseEtcdFolder } from "../../env/disk/etcd-folder.ts";
import { realEnv } from "../../env/real-env.ts";
import { KvraftError } from "../../lib/error.ts";
import { KVServer, type KVServerOptions } from "../kv-server.ts";
import { ServerSecurity } from "../security/server-security.ts";

/** Resolves when all ports listen. If a part cannot start, stops the others, and rejects with a KvraftError. */
export async function assembleServer(config: ServerConfig, options: KVServerOptions): Promise<KVServer> {
  const { env = realEnv(), log = () => {} } = options;
  const { http, etcd, backup } = config;
  await checkBackups(config);
  if (etcd?.importDataDir) await (await import("../etcd-import.ts")).takeOverEtcdFolder(env, config, log);
  // All code is loaded first, so that the server cannot stop between the starts of its parts.
  const httpPort = http && (await import("./http-port.ts"));
  const etcdPort = etcd && (await import("./etcd-port.ts"));
  const backups = backup && (await import("./backups.ts"));
  const server = KVServer.start(config, { ...options, env });
  try {
    if (http) opening("http.listen", () => httpPort!.openHttpPort(server, { ...config, http }, log, env));
    if (etcd) opening("etcd.listen", () => etcdPort!.openEtcdPort(server, { ...config, etcd }, log, env));
    if (backup) backups!.startBackups(server, backup, log, env);
  } catch (error) {
    await server.stop();
    throw error;
  }
  return server;
}

/** Rejects with a KvraftError if a file or folder of the settings cannot be used. Starts and changes nothing. */
export async function checkServer(
  config: ServerConfig,
  log: NonNullable<KVServerOptions["log"]>,
): Promise<void> {
  const env = realEnv();
  try {
    if (config.etcd?.importDataDir) (await import("../etcd-import.ts")).checkTakeOver(env.disk, config);
    else refuseEtcdFolder(env.disk, config.dataDir, "use");
  } catch (error) {
    // Whoever checks a configuration need not have the rights of the server.
    if (!(error instanceof KvraftError) || error.code === "FORMAT") throw error;
  }
  await checkBackups(config);
  new ServerSecurity(env, config, log).stop();
}

async function checkBackups({ backup, dataDir }: ServerConfig): Promise<void> {
  if (backup === undefined) return;
  (await import("./backups.ts")).checkBackupFolder(backup, dataDir);
  if (backup.ca !== undefined) (await import("../../env/storage/aws-http.ts")).readCas(backup.ca);
}

function opening<Port>(setting: string, open: () => Port): Port {
  try {
    return open();
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    throw new KvraftError(error.code, `${error.message} (the setting ${setting})`);
  }
}
