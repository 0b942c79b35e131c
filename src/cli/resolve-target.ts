import {
  type Address,
  defaultServerPort,
  formatAddress,
  parseAddress,
  splitServers,
} from "../address/address.ts";
import { checkVariables, withoutHttpSchemes, withUrlTls } from "../client/connection-rules.ts";
import { type ClientTlsConfig, defaultTimeoutMs } from "../config/config.ts";
import { type GivenSettings, misspeltClientVariables } from "../config/given-settings.ts";
import { KvraftError } from "../lib/error.ts";
import {
  clientFileSource,
  namedSource,
  ownSecureSource,
  type Source,
  unnamedSource,
} from "./cluster-sources.ts";
import type { Context, Settings } from "./context.ts";
import { givenUser, loginOptions } from "./login-options.ts";
import type { KeyHolder, Target } from "./target.ts";
import { resolveTls } from "./tls-flags.ts";

/**
 * Finds the cluster. The servers come from the first of these sources that exists:
 *
 * 1. --endpoints
 * 2. the file of --config, which also gives the other settings beside --endpoints
 * 3. KVRAFT_URL or KVRAFT_ENDPOINTS
 * 4. the files of this machine, or the default servers (cluster-sources.ts)
 *
 * Adds the settings of a client's file to `record.used`, for `kvraft config show`.
 */
export async function resolveTarget(
  context: Context,
  settings: Settings,
  record?: GivenSettings,
): Promise<Target> {
  return (await findTarget(context, settings, record)).withKey();
}

/** The first step of `resolveTarget`. The second one, `withKey`, reads the cluster key. */
export async function findTarget(
  context: Context,
  settings: Settings,
  record?: GivenSettings,
): Promise<Pick<Target, "servers" | "timeoutMs" | "tls"> & { withKey(): Promise<Target> }> {
  for (const { name, near } of misspeltClientVariables({ ...context.environment }))
    context.stderr.write(`kvraft: warning: ${name} is no variable of kvraft; did you mean ${near}?\n`);
  const { configPath } = settings;
  const url = checkVariables(context.environment, {
    URL: configPath,
    ENDPOINTS: configPath ?? settings.endpoints,
    USER: settings.user,
    CACERT: settings.tls?.ca,
    CERT: settings.tls?.cert,
    KEY_FILE: settings.tls?.key,
  });
  const listed = listedSource(context, settings);
  let source: Source;
  if (configPath !== undefined) source = await namedSource(context, configPath, record);
  else if (url !== undefined) source = { name: "KVRAFT_URL", servers: url.servers };
  else if (listed !== undefined) source = (await ownSecureSource(context, listed.servers)) ?? listed;
  else source = await unnamedSource(context, record);

  const { servers, name } = listed ?? source;
  const timeoutMs = settings.timeoutMs ?? source.timeoutMs ?? defaultTimeoutMs;
  const given = resolveTls(settings.tls, context.environment, source.tls).tls;
  const tls: ClientTlsConfig | undefined = url === undefined ? given : withUrlTls(url, given);
  const withKey = async (): Promise<Target> => {
    const keyHolder = await keyHolderFor(context, givenUser(context, settings), tls, source);
    const isPlain = (tls ?? keyHolder) === undefined;
    if (isPlain && listed?.needsTls)
      throw new KvraftError(
        "USAGE",
        `Cannot use ${name}: https needs TLS; name the servers' CA with --cacert FILE`,
      );
    const checkTlsForPassword = once(async () => {
      if (isPlain && listed !== undefined && configPath === undefined) await refuseIgnoredTls(context, name);
    });
    const login = once(async () => {
      const options = { ...url?.login, ...(await loginOptions(context, settings)) };
      if (options.password !== undefined && url === undefined) await checkTlsForPassword();
      return options;
    });
    const { clusterId, backupKeyFile } = source;
    return {
      servers,
      source: name,
      timeoutMs,
      clusterId,
      tls,
      url,
      keyHolder,
      login,
      checkTlsForPassword,
      backupKeyFile,
    };
  };
  return { servers, timeoutMs, tls, withKey };
}

function once<Result>(run: () => Promise<Result>): () => Promise<Result> {
  let result: Promise<Result> | undefined;
  return () => {
    result ??= run();
    return result;
  };
}

/** Throws a KvraftError (USAGE) for a secret whose owner is not named, because the cluster key would take its place. */
async function keyHolderFor(
  { environment }: Context,
  user: string | undefined,
  tls: ClientTlsConfig | undefined,
  source: Source,
): Promise<KeyHolder | undefined> {
  // Whoever gives a certificate, or a CA and a user, does not mean the key.
  if (tls !== undefined && (tls.cert ?? user) !== undefined) return undefined;
  const keyHolder = await source.readKey?.();
  if (keyHolder === undefined || user !== undefined) return keyHolder;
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
  return keyHolder;
}

/**
 * The owner of a client's file that asks for TLS probably counts on it, also if `source` names other servers. A mistyped
 * address would then get the password as plain text.
 */
async function refuseIgnoredTls(context: Context, source: string): Promise<void> {
  const file = await clientFileSource(context).catch((error: unknown) => {
    // The command does not need the file, so a file that cannot be read must not stop it.
    if (!(error instanceof KvraftError)) throw error;
  });
  if (file?.tls === undefined) return;
  const problem = `${JSON.stringify(file.name)} asks for TLS, but ${source} replaces that file`;
  const advice =
    "give --cacert, or give -c with that file; for servers without TLS, give -c with a file that has no tls";
  throw new KvraftError("USAGE", `Cannot send a password without TLS: ${problem}; ${advice}`);
}

function listedSource(context: Context, settings: Settings): (Source & { needsTls: boolean }) | undefined {
  const variable = settings.configPath === undefined ? context.environment.KVRAFT_ENDPOINTS : undefined;
  const [text, name] =
    settings.endpoints !== undefined ? [settings.endpoints, "--endpoints"] : [variable, "KVRAFT_ENDPOINTS"];
  if (!text) return undefined;
  const { addresses, needsTls } = withoutHttpSchemes(text);
  return { name, servers: parseEndpointList(addresses, name), needsTls };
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
