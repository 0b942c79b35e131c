/** Finds the configuration of a secure server for a command. The parser is loaded only if a file may be one. */
import { type Address, placeOf } from "../address/address.ts";
import { configBytesMax, type ServerConfig } from "../config/config.ts";
import { isClosedDirectory } from "../env/disk/read-given-file.ts";
import { KvraftError } from "../lib/error.ts";
import { configText } from "./config-text.ts";
import type { Context } from "./context.ts";
import type { KeyHolder } from "./key-holder.ts";

export interface SecureServer {
  readonly servers: readonly Address[];
  readonly source: string;
  readonly backupKeyFile: string | undefined;
  /** Reads the keys. If that fails, throws a KvraftError, unless neither the keys nor their file were named. */
  keyHolder(): KeyHolder | undefined;
}

export const localPath = "kvraft.yml";
export const localClientPath = "kvraft.client.yml";
/** Where `init` and the packages put a server's configuration. */
export const usualPaths: readonly string[] = [localPath, "/etc/kvraft/kvraft.yml"];

/** Returns the server of the file that --config names, if it is secure. */
export async function namedSecureServer(context: Context, path: string): Promise<SecureServer | undefined> {
  const content = await context.readFile(path, configBytesMax);
  const config = content && (await secureConfigIn(context, configText(content, path), path));
  return config && serverOf(config, path, false);
}

/**
 * Returns the secure server that runs on this machine, from its file or its variables. With `wanted`, it must list all of
 * these servers, so a configuration that cannot be used is passed over. Otherwise the next one could be that of another
 * cluster, and a KvraftError is thrown.
 */
export async function ownSecureServer(
  context: Context,
  wanted?: readonly Address[],
): Promise<SecureServer | undefined> {
  const variable = context.environment["KVRAFT_SERVERS"];
  const areServersNamed = wanted !== undefined || Boolean(variable);
  let unusable: KvraftError | undefined;
  let hasOpenFile = false;
  for (const path of [...usualPaths, ...(variable === undefined ? [] : [undefined])]) {
    const found = await ownConfigAt(context, path);
    const source = path ?? "KVRAFT_SERVERS";
    if (found === "open") hasOpenFile ||= path === localPath;
    else if (found instanceof KvraftError) {
      unusable ??= found;
      if (!areServersNamed) break;
    } else if (found !== undefined) {
      if (hasOpenFile && !areServersNamed)
        throw unusableFileError(localPath, `it is not that of a secure server, and ${source} is`);
      const places = found.servers.map(placeOf);
      if (wanted?.every((address) => places.includes(placeOf(address))) !== false)
        return serverOf(found, source, path !== undefined && wanted !== undefined);
    }
  }
  if (unusable !== undefined && wanted === undefined) throw unusable;
  return undefined;
}

/**
 * Compares `chosen`, which nobody has named, with the working directory. Throws a KvraftError (USAGE) if that suggests
 * another cluster. `source` is undefined for the default servers, of which it returns those from the first listed one on.
 */
export async function besideLocalFiles(
  context: Context,
  chosen: readonly Address[],
  source: string | undefined,
): Promise<readonly Address[]> {
  // Looking at links loads node:fs, which would delay each command for the default servers.
  if (source !== undefined) {
    const { isBrokenLink } = await import("./file-owner.ts");
    const broken = [localPath, localClientPath].find(isBrokenLink);
    if (broken !== undefined) throw unusableFileError(broken, "it is a link to a missing file");
  }
  const found = await ownConfigAt(context, localPath);
  if (found === undefined) return chosen;
  const { mayList, readAsServerConfig } = await import("./key-holder.ts");
  const config = await context
    .readFile(localPath, configBytesMax)
    .then((content) => content && readAsServerConfig(context, configText(content, localPath), localPath))
    .catch(ignoreKvraftError);
  // An open server's file may be complete only with that server's variables.
  if (config === undefined && found instanceof KvraftError) throw found;
  if (config === undefined) return chosen;
  const first = chosen.findIndex((address) => mayList(config, address));
  if (first < 0)
    throw unusableFileError(localPath, `it lists other servers than ${source ?? "the default ones"}`);
  if (first === 0 || source !== undefined) return chosen;
  const problem = (await import("./file-owner.ts")).problemOfOwner(localPath);
  if (problem !== undefined) throw unusableFileError(localPath, problem);
  return chosen.slice(first);
}

/** The error for a configuration that a command has found by itself. */
export function unusableFileError(path: string, problem: string): KvraftError {
  return new KvraftError(
    "USAGE",
    `Cannot choose the cluster by ${path.startsWith("/") ? path : `./${path}`}: ${problem}\n` +
      "Correct that, or say which cluster you mean: give -c FILE or -e HOST:PORT",
  );
}

/** Reads a configuration that nobody has named. Without `path`, it is that of the variables. */
async function ownConfigAt(
  context: Context,
  path: string | undefined,
): Promise<ServerConfig | "open" | KvraftError | undefined> {
  try {
    if (path === undefined) return await secureConfigIn(context, undefined, "the environment");
    const content = await context.readFile(path, configBytesMax).catch((error: unknown) => {
      // The system's file is closed to ordinary users, and `sudo -u` keeps a working directory that may be closed.
      if (path === localPath && !isClosedDirectory(".")) throw error;
      return ignoreKvraftError(error);
    });
    if (content === undefined) return undefined;
    const text = configText(content, path);
    // The manifest for Kubernetes has the same name.
    if (/^apiVersion:/m.test(text)) return undefined;
    const config = await secureConfigIn(context, text, path);
    if (config === undefined) return "open";
    const problem = (await import("./key-holder.ts")).problemOfServerFile(path, config);
    return problem === undefined ? config : unusableFileError(path, problem);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    return path === undefined ? error : unusableFileError(path, error.message);
  }
}

async function secureConfigIn(
  context: Context,
  text: string | undefined,
  path: string,
): Promise<ServerConfig | undefined> {
  if (!mayBeSecure(text ?? "", context.environment["KVRAFT_SECURE"])) return undefined;
  const config = (await import("./key-holder.ts")).serverConfigOf(context, text, path);
  return config?.secure ? config : undefined;
}

/** A key without the setting `secure` counts too, because the setting may be misspelt. */
function mayBeSecure(text: string, variable: string | undefined): boolean {
  const values = [...text.matchAll(/\bsecure["']?\s*:\s*(\w*)/gi)].map(([, value]) => value);
  if (variable !== undefined) values.push(variable);
  return values.length === 0 ? /\bclusterKey\b/.test(text) : values.some((value) => value !== "false");
}

async function serverOf(config: ServerConfig, source: string, isKeyOptional: boolean): Promise<SecureServer> {
  const { keyHolderOf } = await import("./key-holder.ts");
  return {
    servers: config.servers.map(({ host, port }) => ({ host, port })),
    source,
    backupKeyFile: config.backup?.keyFile,
    keyHolder() {
      try {
        return keyHolderOf(config);
      } catch (error) {
        if (!isKeyOptional) throw error;
        return ignoreKvraftError(error);
      }
    },
  };
}

function ignoreKvraftError(error: unknown): undefined {
  if (!(error instanceof KvraftError)) throw error;
}
