import { hostname } from "node:os";
import { configBytesMax, type ServerConfig } from "../../config/config.ts";
import { GivenSettings, type UsedSetting } from "../../config/given-settings.ts";
import { parseServerConfig } from "../../config/server-config.ts";
import { memoryLimit } from "../../env/memory-limit.ts";
import { ownIps } from "../../env/net/own-ips.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellPath, shellWord } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import { configText } from "../config-text.ts";
import type { Call, Command, Context } from "../context.ts";

/** The file that `kvraft init` writes by default. */
export const initFileName = "kvraft.yml";

/** The sources of a server's configuration, apart from environment variables: the file and the command-line flags. */
export interface ServerSource {
  /** The path of the configuration file. Undefined when environment variables give the whole configuration. */
  readonly path: string | undefined;
  /** Makes the text that takes the place of the file. `path` is only its name then. */
  readonly generate?: (warn: (text: string) => void) => Promise<string>;
  /** The flags that give a setting, such as --me. They override environment variables, which override the file. */
  readonly flags?: ReadonlyMap<string, string>;
}

/**
 * Throws a UsageError unless a file argument or KVRAFT_SERVERS configures the server.
 *
 * Also throws if the user gives --config but no file argument. Only clients read --config. The server would ignore that
 * file, and might start with the wrong data directory.
 */
export function checkSource(
  context: Context,
  call: Call,
  { path }: ServerSource,
  command: Command,
  advice = "",
): void {
  if (path !== undefined) return;
  const { configPath } = call.settings;
  if (configPath !== undefined)
    throw usageError(
      "-c and --config name the configuration of a client; " +
        `give ${JSON.stringify(configPath)} as the last argument, without the flag`,
      command,
    );
  if (new GivenSettings({ ...context.environment }).hasServers) return;
  throw usageError(
    `${command.name} takes a configuration: a file, or KVRAFT_SERVERS and KVRAFT_ME in the environment; found none${advice}`,
    command,
  );
}

/** Throws a KvraftError (USAGE) with the complete command if only the file of `init` could configure the server. */
export async function checkForgottenFile(context: Context, { flags, settings }: Call): Promise<void> {
  if (settings.configPath !== undefined || new GivenSettings({ ...context.environment }).hasServers) return;
  if ((await context.readFile(initFileName, configBytesMax).catch(() => undefined)) === undefined) return;
  // Without --join or --check-config, the command would do something else.
  const words = [...flags].map(
    ([name, value]) => ` --${name}${value === true ? "" : ` ${shellWord(value)}`}`,
  );
  throw new KvraftError(
    "USAGE",
    `server needs the name of its file; for the one here, run: kvraft server ${initFileName}${words.join("")}`,
  );
}

/**
 * Reads the configuration of a server, and passes its warnings to `warn`. Throws a KvraftError: NOT_FOUND when the file
 * does not exist, CONFIG when the configuration has problems.
 */
export async function readServerConfig(
  context: Context,
  source: ServerSource,
  warn?: (text: string) => void,
): Promise<ServerConfig> {
  return (await readSource(context, source, warn)).config;
}

/**
 * Returns the log format (text or JSON) in which to report errors of the configuration itself. Finds `logFormat` in the file
 * with a regular expression, because the file may not be valid YAML. Throws like `readServerConfig` if the file cannot be
 * read.
 */
export async function earlyLogFormat(
  context: Context,
  { path, flags, generate }: ServerSource,
): Promise<"text" | "json"> {
  const given = new GivenSettings({ ...context.environment }, flags).find("logFormat")?.text;
  if (given !== undefined || path === undefined || generate !== undefined)
    return given?.toLowerCase() === "json" ? "json" : "text";
  return /^[^#\n]*\blogFormat["']?\s*:\s*["']?json\b/im.test(await readServerFile(context, path))
    ? "json"
    : "text";
}

/** Like `readServerConfig`, but returns each setting with the source of its value. */
export async function readServerSettings(context: Context, source: ServerSource): Promise<UsedSetting[]> {
  return (await readSource(context, source)).given.used;
}

async function readSource(
  context: Context,
  { path, flags, generate }: ServerSource,
  warn: (text: string) => void = (text) => context.stderr.write(`kvraft: warning: ${text}\n`),
): Promise<{ config: ServerConfig; given: GivenSettings }> {
  const text = path === undefined ? undefined : await (generate?.(warn) ?? readServerFile(context, path));
  const given = new GivenSettings(
    { ...context.environment },
    flags,
    hostname(),
    context.homeDir,
    memoryLimit(),
    ownIps,
  );
  const { config, warnings } = parseServerConfig(text, path ?? "the environment", given);
  for (const warning of warnings) warn(warning);
  return { config, given };
}

export async function readServerFile(context: Context, path: string): Promise<string> {
  const content = await context.readFile(path, configBytesMax);
  if (content !== undefined) return configText(content, path);
  throw new KvraftError(
    "NOT_FOUND",
    `Cannot read the configuration ${JSON.stringify(path)}: there is no such file; ` +
      `to write one, run: kvraft init ${shellPath(path)}`,
  );
}
