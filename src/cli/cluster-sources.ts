/** The files that can name a command's cluster. Each is read once, and the parser is loaded only if one exists. */
import { type Address, placeOf } from "../address/address.ts";
import { defaultServers } from "../client/connection-rules.ts";
import { type ClientConfig, configBytesMax, type ServerConfig } from "../config/config.ts";
import { GivenSettings } from "../config/given-settings.ts";
import type { ServerOutline } from "../config/server-outline.ts";
import { isClosedDirectory } from "../env/disk/read-given-file.ts";
import { KvraftError } from "../lib/error.ts";
import { configText } from "./config-text.ts";
import type { Context } from "./context.ts";
import { defaultSource, type KeyHolder, type Target } from "./target.ts";

export interface Source
  extends Partial<Pick<ClientConfig, "timeoutMs" | "clusterId" | "tls">>,
    Pick<Target, "servers" | "backupKeyFile"> {
  readonly name: string;
  /** Only a secure server's configuration has this. */
  readonly readKey?: () => Promise<KeyHolder | undefined>;
}

/** A server's configuration, the reason why it cannot be read, or undefined if it is absent. */
type ServerFile = ServerOutline | KvraftError | undefined;

const localPath = "kvraft.yml";
const localClientPath = "kvraft.client.yml";
/** Where `init` and the packages put a server's configuration. */
export const usualPaths: readonly string[] = [localPath, "/etc/kvraft/kvraft.yml"];

const loadChecks = () => import("./file-checks.ts");
const loadServerReader = () => import("../config/server-outline.ts");

/** Reads the file that --config names, which is a client's or a server's. */
export async function namedSource(context: Context, path: string, record?: GivenSettings): Promise<Source> {
  const text = await textOf(context, path);
  if (text === undefined)
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot read the configuration ${JSON.stringify(path)}: there is no such file`,
    );
  const { parseSecureServer } = await loadServerReader();
  const secure = parseSecureServer(text, path, { ...context.environment }, context.homeDir)?.secure;
  return secure === undefined ? clientSourceOf(context, text, path, record) : secureSourceOf(secure, path);
}

/** Returns a client's file, or else a secure server on this machine, or else the default servers. */
export async function unnamedSource(context: Context, record?: GivenSettings): Promise<Source> {
  const client = await clientFileSource(context, record);
  const isNamed = Boolean(context.environment["KVRAFT_SERVERS"]);
  if (client !== undefined && (isNamed || client.name === localClientPath)) return client;
  const local = await readServerFile(context, localPath);
  const chosen = client ??
    (await firstSecureSource(context, local)) ?? { name: defaultSource, servers: defaultServers };
  return isNamed || chosen.name === localPath ? chosen : besideLocalFile(chosen, local);
}

/** Returns a secure server on this machine that lists all of the `wanted` servers. */
export async function ownSecureSource(
  context: Context,
  wanted: readonly Address[],
): Promise<Source | undefined> {
  return firstSecureSource(context, await readServerFile(context, localPath), wanted);
}

/** Returns ./kvraft.client.yml, or else kvraft/client.yml below $XDG_CONFIG_HOME or ~/.config. */
export async function clientFileSource(
  context: Context,
  record?: GivenSettings,
): Promise<Source | undefined> {
  const userDirectory = context.environment.XDG_CONFIG_HOME || `${context.homeDir}/.config`;
  // The runtime has put U+FFFD into a path that is not valid UTF-8, so the file would seem to be absent.
  if (userDirectory.includes("\ufffd"))
    throw new KvraftError(
      "USAGE",
      `Cannot look for a configuration below ${JSON.stringify(userDirectory)}: XDG_CONFIG_HOME or HOME is not valid UTF-8 ` +
        "text; correct the variable, or name the servers with --endpoints",
    );
  for (const [directory, path] of [
    [".", localClientPath],
    [context.environment.XDG_CONFIG_HOME || context.homeDir, `${userDirectory}/kvraft/client.yml`],
  ] as const) {
    // `sudo -u` keeps the caller's working directory, and perhaps HOME. A closed one is not this user's.
    const text = await textOf(context, path, () => isClosedDirectory(directory));
    if (text === undefined) continue;
    if (path === localClientPath) refuseIf(path, (await loadChecks()).problemOfOwner(path));
    return clientSourceOf(context, text, path, record);
  }
  return undefined;
}

/**
 * Looks at the usual files of a server, and then at its variables. A configuration that cannot be used throws, because the
 * next one could be another cluster's. It is passed over only if `wanted` or KVRAFT_SERVERS names the servers.
 */
async function firstSecureSource(
  context: Context,
  local: ServerFile,
  wanted?: readonly Address[],
): Promise<Source | undefined> {
  const variable = context.environment["KVRAFT_SERVERS"];
  const isNamed = wanted !== undefined || Boolean(variable);
  let unusable: KvraftError | undefined;
  for (const path of [...usualPaths, ...(variable === undefined ? [] : [undefined])]) {
    const found = await usableSecureOf(
      path,
      path === localPath ? local : await readServerFile(context, path),
    );
    if (found === undefined) continue;
    if (found instanceof KvraftError) {
      unusable ??= found;
      if (isNamed) continue;
      break;
    }
    const name = path ?? "KVRAFT_SERVERS";
    // An open server is no member of a secure cluster, even if their addresses look alike.
    if (!isNamed && path !== localPath && local !== undefined)
      throw unusableError(localPath, `it is not that of a secure server, and ${name} is`);
    const places = found.servers.map(placeOf);
    if (wanted?.every((address) => places.includes(placeOf(address))) !== false)
      return secureSourceOf(found, name, path !== undefined && wanted !== undefined);
  }
  if (unusable !== undefined && wanted === undefined) throw unusable;
  return undefined;
}

async function usableSecureOf(
  path: string | undefined,
  file: ServerFile,
): Promise<ServerConfig | KvraftError | undefined> {
  if (file instanceof KvraftError) return file;
  if (file?.secure === undefined || path === undefined) return file?.secure;
  const { problemOfOwner, problemOfMachine } = await loadChecks();
  const problem = problemOfOwner(path) ?? problemOfMachine(file.secure.servers);
  return problem === undefined ? file.secure : unusableError(path, problem);
}

/**
 * Throws a KvraftError (USAGE) if the working directory suggests another cluster than `chosen`, which nobody has named.
 * Otherwise adds the backup key of ./kvraft.yml, and drops the default servers before the first one that it lists.
 */
async function besideLocalFile(chosen: Source, local: ServerFile): Promise<Source> {
  const isDefault = chosen.name === defaultSource;
  // The checks load node:fs, which would delay each command for the default servers.
  if (isDefault && local === undefined) return chosen;
  const { isBrokenLink, mayList, problemOfOwner } = await loadChecks();
  const link = isDefault ? undefined : [localPath, localClientPath].find(isBrokenLink);
  if (link !== undefined) throw unusableError(link, "it is a link to a missing file");
  if (local === undefined) return chosen;
  if (local instanceof KvraftError) throw local;
  const { servers, listen } = local;
  const first =
    servers === undefined ? 0 : chosen.servers.findIndex((address) => mayList(servers, listen, address));
  if (first < 0)
    throw unusableError(
      localPath,
      `it lists other servers than ${isDefault ? "the default ones" : chosen.name}`,
    );
  const checkOwner = (): void => refuseIf(localPath, problemOfOwner(localPath));
  if (isDefault && first > 0) checkOwner();
  const localKeyFile = (): string | undefined => {
    if (local.backupKeyFile !== undefined) checkOwner();
    return local.backupKeyFile;
  };
  return {
    ...chosen,
    servers: chosen.servers.slice(isDefault ? first : 0),
    backupKeyFile: () => chosen.backupKeyFile?.() ?? localKeyFile(),
  };
}

/** Without `path`, it reads the variables. */
async function readServerFile(context: Context, path: string | undefined): Promise<ServerFile> {
  const { environment, homeDir } = context;
  try {
    if (path === undefined)
      return (await loadServerReader()).parseSecureServer(
        undefined,
        "the environment",
        { ...environment },
        homeDir,
      );
    // The system's file is closed to ordinary users.
    const text = await textOf(context, path, () => path !== localPath || isClosedDirectory("."));
    if (text === undefined) return undefined;
    const { isKubernetesManifest, parseOpenServer, parseSecureServer } = await loadServerReader();
    if (isKubernetesManifest(text)) return undefined;
    const given = [text, path, { ...environment }, homeDir] as const;
    return parseSecureServer(...given) ?? parseOpenServer(...given);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    return path === undefined ? error : unusableError(path, error.message);
  }
}

/** Returns undefined if the file is missing, or if it cannot be read and `isClosed` holds. */
async function textOf(context: Context, path: string, isClosed = () => false): Promise<string | undefined> {
  const content = await context.readFile(path, configBytesMax).catch((error: unknown) => {
    if (!(error instanceof KvraftError && isClosed())) throw error;
  });
  return content === undefined ? undefined : configText(content, path);
}

async function clientSourceOf(
  { homeDir }: Context,
  text: string,
  name: string,
  record = new GivenSettings({}, new Map(), "", homeDir),
): Promise<Source> {
  const { parseClientConfig } = await import("../config/client-config.ts");
  const { backupKeyFile, ...config } = parseClientConfig(text, name, record);
  return { ...config, name, backupKeyFile: () => backupKeyFile };
}

function secureSourceOf(config: ServerConfig, name: string, isKeyOptional = false): Source {
  return {
    name,
    servers: config.servers.map(({ host, port }) => ({ host, port })),
    backupKeyFile: () => config.backup?.keyFile,
    async readKey() {
      try {
        return (await import("./key-holder.ts")).keyHolderOf(config);
      } catch (error) {
        if (!(error instanceof KvraftError && isKeyOptional)) throw error;
        return undefined;
      }
    },
  };
}

function refuseIf(path: string, problem: string | undefined): void {
  if (problem !== undefined) throw unusableError(path, problem);
}

/** The error for a configuration that a command has found by itself. */
function unusableError(path: string, problem: string): KvraftError {
  return new KvraftError(
    "USAGE",
    `Cannot choose the cluster by ${path.startsWith("/") ? path : `./${path}`}: ${problem}\n` +
      "Correct that, or say which cluster you mean: give -c FILE or -e HOST:PORT",
  );
}
