/** Finds the configuration of a secure server for a command. The parser is loaded only if a file may be one. */
import { type Address, placeOf } from "../address/address.ts";
import { configBytesMax, type ServerConfig } from "../config/config.ts";
import { KvraftError } from "../lib/error.ts";
import { configText } from "./config-text.ts";
import type { Context } from "./context.ts";
import type { KeyHolder } from "./key-holder.ts";

export interface SecureServer {
  readonly servers: readonly Address[];
  readonly source: string;
  readonly backupKeyFile: string | undefined;
  /** Reads the keys. If that fails, throws a KvraftError, or returns undefined with `isOptional`. */
  keyHolder(isOptional: boolean): KeyHolder | undefined;
}

/** Where `init` and the packages put a server's configuration. */
export const usualPaths: readonly string[] = ["kvraft.yml", "/etc/kvraft/kvraft.yml"];

/** Returns the server of the file that --config names, if it is secure. */
export async function namedSecureServer(context: Context, path: string): Promise<SecureServer | undefined> {
  const config = await secureConfigAt(context, path);
  return config && serverOf(config, path);
}

/**
 * Returns the secure server that runs on this machine, from its file or its variables. With `wanted`, it must list all of
 * these servers.
 */
export async function ownSecureServer(
  context: Context,
  wanted: readonly Address[] = [],
): Promise<SecureServer | undefined> {
  for (const path of [...usualPaths, ...(context.environment["KVRAFT_SERVERS"] ? [undefined] : [])]) {
    // Nobody has named the file, so it must not stop a command that is meant for other servers.
    const config = await secureConfigAt(context, path).catch(ignoreKvraftError);
    if (config === undefined) continue;
    if (path !== undefined && !(await import("./key-holder.ts")).isOwnServerFile(path, config)) continue;
    const places = config.servers.map(placeOf);
    if (wanted.every((address) => places.includes(placeOf(address))))
      return serverOf(config, path ?? "KVRAFT_SERVERS");
  }
  return undefined;
}

async function secureConfigAt(context: Context, path: string | undefined): Promise<ServerConfig | undefined> {
  const content = path === undefined ? undefined : await context.readFile(path, configBytesMax);
  if (path !== undefined && content === undefined) return undefined;
  const text = content && configText(content, path!);
  if (!context.environment["KVRAFT_SECURE"] && !/\bsecure["']?\s*:/.test(text ?? "")) return undefined;
  return (await import("./key-holder.ts")).secureConfigOf(context, text, path ?? "the environment");
}

async function serverOf(config: ServerConfig, source: string): Promise<SecureServer> {
  const { keyHolderOf } = await import("./key-holder.ts");
  return {
    servers: config.servers.map(({ host, port }) => ({ host, port })),
    source,
    backupKeyFile: config.backup?.keyFile,
    keyHolder(isOptional) {
      try {
        return keyHolderOf(config);
      } catch (error) {
        if (!isOptional) throw error;
        return ignoreKvraftError(error);
      }
    },
  };
}

function ignoreKvraftError(error: unknown): undefined {
  if (!(error instanceof KvraftError)) throw error;
}
