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
import { mainPortProtocolsOf } from "../config/main-port.ts";
import { parseServerConfig } from "../config/server-config.ts";
import { homeDirectory, readConfigFile } from "../env/disk/read-config-file.ts";
import { memoryLimit } from "../env/memory-limit.ts";
import { realEnv } from "../env/real-env.ts";
import { warn } from "../env/warn.ts";
import { envOf } from "../leveldb/embedded/open-options.ts";
import { KvraftError } from "../lib/error.ts";
import { checkWorkingDirectory } from "../offline/working-directory.ts";
import { assembleServer } from "./assembly/assemble.ts";
import type { KVServer, KVServerOptions } from "./kv-server.ts";

export type { KVServer };

const optionalParts = ["http", "etcd", "backup"] as const;

/**
 * Starts a server with the configuration file that `kvraft server` takes. Environment variables do not change the
 * configuration. Resolves when the server listens, and rejects with a KvraftError when it cannot start.
 *
 * The settings `http`, `etcd` and `backup` count only if the option of the same name is true. Without the option, `http`
 * and `etcd` cause a warning, and `backup` is refused. The main port of a secure server speaks HTTP and etcd's API unless
 * that option is false, that setting is ignored, or the setting `protocols` omits it.
 *
 * The server shares the event loop with the program. While the program blocks the loop, the server does not answer.
 */
export async function startKVServer(
  path: string,
  options: Pick<KVServerOptions, "log" | "join"> & {
    readonly [Part in (typeof optionalParts)[number]]?: boolean;
  } = {},
): Promise<KVServer> {
  const given = new GivenSettings({}, new Map(), "", homeDirectory(), memoryLimit());
  const { config, warnings } = parseServerConfig(readConfigFile(path, configBytesMax), path, given);
  // The main port must not speak a protocol whose settings are ignored.
  const offered = mainPortProtocolsOf(config);
  const wanted = offered.filter((name) => options[name] ?? config[name] === undefined);
  const obeyed = {
    ...config,
    ...(wanted.length < offered.length && { protocols: ["native" as const, ...wanted] }),
  };
  const onMainPort: readonly string[] = mainPortProtocolsOf(obeyed);
  for (const part of optionalParts) {
    if (options[part] === true && config[part] === undefined && !onMainPort.includes(part))
      warnings.push(`${path}: {${part}: true} starts nothing, because the file has no setting ${part}`);
    if (options[part] === true || config[part] === undefined) continue;
    delete obeyed[part];
    // A port that is not opened is noticed at once, and missing backups only when they are needed.
    if (options[part] === undefined && part === "backup")
      throw new KvraftError(
        "CONFIG",
        `Cannot start the server: ${path} has the setting backup; pass {backup: true} to startKVServer to make the ` +
          "backups, or {backup: false} to make none",
      );
    if (options[part] === undefined)
      warnings.push(`${path}: ${part} is ignored; pass {${part}: true} to startKVServer to use it`);
  }
  warnings.push(...(await checkWorkingDirectory({ path }, config)));
  for (const warning of warnings)
    if (options.log === undefined) warn("KVRAFT_CONFIG", warning);
    else options.log("warn", warning);
  // Use the worker threads of the embedded database: they do the same work, and do not keep the process alive.
  const { workers } = envOf({});
  return assembleServer(obeyed, { ...options, env: { ...realEnv(), workers } });
}
