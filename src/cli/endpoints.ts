import {
  type Address,
  defaultServerPort,
  formatAddress,
  parseAddress,
  splitServers,
} from "../address/address.ts";
import type { ClientUrl } from "../client/client-url.ts";
import {
  checkVariables,
  defaultServers,
  withoutHttpSchemes,
  withUrlTls,
} from "../client/connection-rules.ts";
import {
  type ClientConfig,
  type ClientTlsConfig,
  configBytesMax,
  defaultTimeoutMs,
} from "../config/config.ts";
import { GivenSettings, misspeltClientVariables } from "../config/given-settings.ts";
import { isClosedDirectory } from "../env/disk/read-given-file.ts";
import { KvraftError } from "../lib/error.ts";
import { configText } from "./config-text.ts";
import type { Context, Settings } from "./context.ts";
import type { KeyHolder } from "./key-holder.ts";
import {
  besideLocalFiles,
  localClientPath,
  localPath,
  namedSecureServer,
  ownSecureServer,
  unusableFileError,
} from "./secure-server.ts";
import { resolveTls } from "./tls-flags.ts";

/** The servers to ask and the time limit of a request. */
export interface Endpoints {
  readonly servers: readonly Address[];
  readonly timeoutMs: number;
  /** The id of the cluster that the servers must belong to. Undefined when the configuration gives no id. */
  readonly clusterId?: string | undefined;
  /** Where the servers were configured, for messages: `--endpoints`, `KVRAFT_ENDPOINTS`, a file, or `the default`. */
  readonly source: string;
  /** The TLS settings for connecting to the servers. Absent if TLS is off. */
  readonly tls?: ClientTlsConfig;
  /** The content of KVRAFT_URL, if that is used. */
  readonly url?: ClientUrl;
  /** Present if the command connects with the key of a secure server, in place of `tls`. */
  readonly keyHolder?: KeyHolder;
  /** The setting `backup.keyFile`, if a server's configuration is used. */
  readonly backupKeyFile?: string | undefined;
}

export const defaultSource = "the default";

export const startAdvice = [
  "To start a server:       kvraft server kvraft.yml",
  "To write that file:      kvraft init",
  "For a server elsewhere:  add -e HOST:PORT, or set KVRAFT_ENDPOINTS",
].join("\n");

/**
 * Finds the servers to ask. They come from the first of these sources that exists:
 *
 * 1. --endpoints
 * 2. the file of --config
 * 3. KVRAFT_URL or KVRAFT_ENDPOINTS
 * 4. ./kvraft.client.yml, which must not be another user's
 * 5. kvraft/client.yml below $XDG_CONFIG_HOME or ~/.config
 * 6. the configuration of a secure server on this machine (secure-server.ts)
 * 7. 127.0.0.1:5001 to 5003
 *
 * The timeout comes from --timeout, or from the configuration file that was read. The file of --config is read even when
 * --endpoints gives the servers, because it may set the timeout and the cluster id.
 *
 * Adds the settings of the file that was read to `record.used`, for `kvraft config show`.
 */
export async function resolveEndpoints(
  context: Context,
  settings: Settings,
  record = recordFor(context),
): Promise<Endpoints> {
  for (const { name, near } of misspeltClientVariables({ ...context.environment }))
    context.stderr.write(`kvraft: warning: ${name} is no variable of kvraft; did you mean ${near}?\n`);
  return findEndpoints(context, settings, record);
}

/** Like `resolveEndpoints`, but it reads no cluster key, so the result has no `keyHolder`. */
export function resolveWithoutKey(context: Context, settings: Settings): Promise<Endpoints> {
  return findEndpoints(context, settings, recordFor(context), false);
}

/** Returns `backup.keyFile` of the file that --config names. Unlike `resolveEndpoints`, it needs no cluster key. */
export async function namedBackupKeyFile(context: Context, settings: Settings): Promise<string | undefined> {
  if (settings.configPath === undefined) return undefined;
  const withFile = readingOnce(context, settings.configPath);
  const server = await namedSecureServer(withFile, settings.configPath);
  return (server ?? (await readConfigFile(withFile, settings, recordFor(context)))?.config)?.backupKeyFile;
}

/** The file may be a pipe, which can be read only once. */
function readingOnce(context: Context, path: string): Context {
  const content = context.readFile(path, configBytesMax);
  return { ...context, readFile: () => content };
}

/** Whether the command logs in with a URL or a client certificate. False if its configuration can no longer be read. */
export function hasOwnLogin(context: Context, settings: Settings): Promise<boolean> {
  return findEndpoints(context, settings, recordFor(context)).then(
    ({ tls, url }) => (tls?.cert ?? url?.login) !== undefined,
    () => false,
  );
}

async function findEndpoints(
  context: Context,
  settings: Settings,
  record: GivenSettings,
  readsKey = true,
): Promise<Endpoints> {
  const { configPath } = settings;
  const url = checkVariables(context.environment, {
    URL: configPath,
    ENDPOINTS: configPath ?? settings.endpoints,
    USER: settings.user,
    CACERT: settings.tls?.ca,
    CERT: settings.tls?.cert,
    KEY_FILE: settings.tls?.key,
  });
  const listed = listedEndpoints(context, settings);
  const withFile = configPath === undefined ? context : readingOnce(context, configPath);
  const named = configPath === undefined ? undefined : await namedSecureServer(withFile, configPath);
  const readsFile = configPath === undefined ? (listed ?? url) === undefined : named === undefined;
  const file = readsFile ? await readConfigFile(withFile, settings, record) : undefined;
  const given = resolveTls(settings.tls, context.environment, file?.config.tls).tls;
  const tls: ClientTlsConfig | undefined = url === undefined ? given : withUrlTls(url, given);
  const common = {
    timeoutMs: settings.timeoutMs ?? file?.config.timeoutMs ?? defaultTimeoutMs,
    clusterId: file?.config.clusterId,
    ...(tls && { tls }),
  };
  const secure =
    named ?? ((url ?? file) === undefined ? await ownSecureServer(context, listed?.servers) : undefined);
  // Whoever gives a certificate, or a CA and a user, does not mean the key.
  const hasLogin = tls !== undefined && (tls.cert ?? givenUser(context, settings)) !== undefined;
  const keyHolder = hasLogin || !readsKey ? undefined : secure?.keyHolder();
  if (keyHolder !== undefined && givenUser(context, settings) === undefined) refuseHalfLogin(context, tls);
  if (readsKey && listed?.needsTls && (tls ?? keyHolder) === undefined)
    throw new KvraftError(
      "USAGE",
      `Cannot use ${listed.source}: https needs TLS; name the servers' CA with --cacert FILE`,
    );
  const { servers: found, source } = listed ??
    secure ??
    (url && { servers: url.servers, source: "KVRAFT_URL" }) ?? {
      servers: file?.config.servers ?? defaultServers,
      source: file?.path ?? defaultSource,
    };
  const isNamed =
    (configPath ?? listed ?? url) !== undefined || Boolean(context.environment["KVRAFT_SERVERS"]);
  const servers =
    isNamed || source === localPath || source === localClientPath
      ? found
      : await besideLocalFiles(context, found, source === defaultSource ? undefined : source);
  const backupKeyFile = (secure ?? file?.config)?.backupKeyFile;
  return { servers, source, backupKeyFile, ...common, ...(url && { url }), ...(keyHolder && { keyHolder }) };
}

/** Throws a KvraftError (USAGE) for a secret whose owner is not named. The cluster key would take its place. */
function refuseHalfLogin({ environment }: Context, tls: ClientTlsConfig | undefined): void {
  const refusal = (why: string) => new KvraftError("USAGE", `Cannot choose the login: ${why}`);
  const name = (["KVRAFT_PASSWORD", "KVRAFT_PASSWORD_FILE"] as const).find((each) => environment[each]);
  if (name !== undefined)
    throw refusal(
      `${name} is set, but no user; give --user or KVRAFT_USER, or unset it to use the cluster key`,
    );
  if (tls?.key !== undefined)
    throw refusal(
      "a private key is given, but no certificate; give --cert or KVRAFT_CERT, or leave it out to use the cluster key",
    );
}

export function givenUser({ environment }: Context, settings: Settings): string | undefined {
  return settings.user ?? (environment.KVRAFT_USER || undefined);
}

/**
 * Call this before a password is sent. Throws a KvraftError (USAGE) if TLS is off only because --endpoints or
 * KVRAFT_ENDPOINTS has replaced a default configuration file. The owner of that file probably still counts on TLS, and a
 * mistyped address would get the password as plain text.
 */
export async function checkTlsForPassword(context: Context, settings: Settings): Promise<void> {
  const source = listedEndpoints(context, settings)?.source;
  if (source === undefined || settings.configPath !== undefined) return;
  const { tls, keyHolder } = await findEndpoints(context, settings, recordFor(context));
  if ((tls ?? keyHolder) !== undefined) return;
  const file = await readConfigFile(context, settings, recordFor(context)).catch((error: unknown) => {
    // The command does not need the file, so a file that cannot be read must not stop it.
    if (!(error instanceof KvraftError)) throw error;
  });
  if (file?.config.tls === undefined) return;
  const problem = `${JSON.stringify(file.path)} asks for TLS, but ${source} replaces that file`;
  const advice =
    "give --cacert, or give -c with that file; for servers without TLS, give -c with a file that has no tls";
  throw new KvraftError("USAGE", `Cannot send a password without TLS: ${problem}; ${advice}`);
}

/**
 * Parses `host:port,host`, with an optional `kvraft://` prefix, and drops duplicates. Throws a KvraftError (USAGE)
 * for an invalid address. `source` names the flag or variable in that error.
 */
export function parseEndpointList(text: string, source: string): Address[] {
  const byText = new Map<string, Address>();
  if (text.includes("@"))
    throw new KvraftError(
      "USAGE",
      `Cannot use ${source}: an address takes no user; use --user and KVRAFT_PASSWORD, or put the URL into KVRAFT_URL`,
    );
  for (const part of splitServers(text)) {
    const address = parseAddress(part) ?? parseAddress(`${part}:${defaultServerPort}`);
    if (address === undefined)
      throw new KvraftError(
        "USAGE",
        `Cannot use ${source} ${JSON.stringify(text)}: ${JSON.stringify(part)} is not a host:port; ` +
          "write it like 127.0.0.1:5001,127.0.0.1:5002 (IPv6 in brackets: [::1]:5001)",
      );
    byText.set(formatAddress(address), address);
  }
  return [...byText.values()];
}

/** Returns the object that records a client's settings. It has no variables, because none overrides a client's file. */
export function recordFor({ homeDir }: Context): GivenSettings {
  return new GivenSettings({}, new Map(), "", homeDir);
}

function listedEndpoints(
  context: Context,
  settings: Settings,
): { servers: Address[]; source: string; needsTls: boolean } | undefined {
  const variable = settings.configPath === undefined ? context.environment.KVRAFT_ENDPOINTS : undefined;
  const [text, source] =
    settings.endpoints !== undefined ? [settings.endpoints, "--endpoints"] : [variable, "KVRAFT_ENDPOINTS"];
  if (!text) return undefined;
  const { addresses, needsTls } = withoutHttpSchemes(text);
  return { servers: parseEndpointList(addresses, source), source, needsTls };
}

async function readConfigFile(
  context: Context,
  settings: Settings,
  record: GivenSettings,
): Promise<{ path: string; config: ClientConfig } | undefined> {
  if (settings.configPath !== undefined) {
    const config = await readOne(context, settings.configPath, record);
    if (config !== undefined) return { path: settings.configPath, config };
    throw new KvraftError(
      "NOT_FOUND",
      `Cannot read the configuration ${JSON.stringify(settings.configPath)}: there is no such file`,
    );
  }
  const userDirectory = context.environment.XDG_CONFIG_HOME || `${context.homeDir}/.config`;
  // Refuse a configuration directory whose path is not valid UTF-8 (the runtime has put U+FFFD into it). Otherwise kvraft
  // would miss the configuration file, and silently use the default servers.
  if (userDirectory.includes("\ufffd"))
    throw new KvraftError(
      "USAGE",
      `Cannot look for a configuration below ${JSON.stringify(userDirectory)}: XDG_CONFIG_HOME or HOME is not valid UTF-8 ` +
        "text; correct the variable, or name the servers with --endpoints",
    );
  for (const [owner, path] of [
    [".", localClientPath],
    [context.environment.XDG_CONFIG_HOME || context.homeDir, `${userDirectory}/kvraft/client.yml`],
  ] as const) {
    const config = await readOne(context, path, record).catch((error: unknown) => {
      // `sudo -u` keeps the caller's working directory, and perhaps HOME. A closed one is not this user's.
      if (!isClosedDirectory(owner)) throw error;
      return undefined;
    });
    if (config === undefined) continue;
    const problem = owner === "." ? (await import("./file-owner.ts")).problemOfOwner(path) : undefined;
    if (problem !== undefined) throw unusableFileError(path, problem);
    return { path, config };
  }
  return undefined;
}

async function readOne(
  context: Context,
  path: string,
  record: GivenSettings,
): Promise<ClientConfig | undefined> {
  const content = await context.readFile(path, configBytesMax);
  if (content === undefined) return undefined;
  const { parseClientConfig } = await import("../config/client-config.ts");
  return parseClientConfig(configText(content, path), path, record);
}
