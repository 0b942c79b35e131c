/**
 * A server inside a program, importable as `kvraft/server` on Bun.
 *
 * @example
 * const server = await startKVServer("config/server1.yml");
 * await server.stop();
 *
 * @module
 */
import { configBytesMax } from "../config/config.ts";
import { GivenSettings } from "../config/given-settings.ts";
import { parseServerConfig } from "../config/server-config.ts";
import { envOf } from "../embedded/open-options.ts";
import { homeFolder, readConfigFile } from "../env/disk/read-config-file.ts";
import { realEnv } from "../env/real-env.ts";
import { KVServer, type KVServerOptions } from "./kv-server.ts";

export type { KVServer };

/**
 * Starts a server with the configuration file that `kvraft server` takes. Environment variables do not change the
 * configuration. Resolves when the server listens, and rejects with a KvraftError when it cannot start.
 *
 * The server shares the event loop with the program. While the program blocks the loop, the server does not answer.
 */
export async function startKVServer(
  path: string,
  options: Pick<KVServerOptions, "log" | "join"> = {},
): Promise<KVServer> {
  const given = new GivenSettings({}, new Map(), "", homeFolder());
  const { config, warnings } = parseServerConfig(readConfigFile(path, configBytesMax), path, given);
  const { http, etcd, backup, ...obeyed } = config;
  if (http !== undefined) warnings.push(`${path}: http is ignored; only "kvraft server" serves HTTP`);
  if (etcd !== undefined) warnings.push(`${path}: etcd is ignored; only "kvraft server" serves etcd's API`);
  if (backup !== undefined) warnings.push(`${path}: backup is ignored; only "kvraft server" makes backups`);
  for (const warning of warnings) options.log?.("warn", warning);
  // Replace the worker threads of `realEnv` with those of the embedded database (`envOf`), which do the same work. The
  // threads of `realEnv` cannot be used here: they run main.ts, which is not in the npm package.
  const { workers } = envOf({});
  return KVServer.start(obeyed, { ...options, env: { ...realEnv(), workers } });
}
