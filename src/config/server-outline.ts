/** What a command reads from a server's configuration. It lacks the server's flags, and perhaps its variables. */
import { isMap, parseAllDocuments } from "yaml";
import type { ServerConfig } from "./config.ts";
import { GivenSettings } from "./given-settings.ts";
import { parseBoolean, readBoolean, readMemberName, readName } from "./scalars.ts";
import { spellOutSections } from "./section-shapes.ts";
import { parseServerConfig, serverKeys } from "./server-config.ts";
import { readServers } from "./server-list.ts";
import { readSection, type Setting } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import { type Mapping, Problems, parseMapping } from "./yaml-mapping.ts";
import { hasTooManyParts } from "./yaml-size.ts";

/** The settings that tell which cluster a server belongs to, and how commands use that cluster. */
export interface ServerOutline extends Partial<Pick<ServerConfig, "servers" | "listen">> {
  readonly backupKeyFile: string | undefined;
  /** The whole configuration, if the server is secure. */
  readonly secure?: ServerConfig;
}

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Returns undefined unless this is the configuration of a secure server. That must be complete and valid, or a KvraftError
 * (CONFIG) is thrown. `text` is undefined if variables give all of it.
 */
export function parseSecureServer(
  text: string | undefined,
  fileName: string,
  variables: Variables,
  homeDir: string,
): ServerOutline | undefined {
  const file = parseMapping(text, new Problems(fileName), "a mapping with the key servers");
  const values = [
    file.isInFile("secure") ? file.scalarInFile("secure") : false,
    variables["KVRAFT_SECURE"] ?? false,
  ];
  // The server's reader judges each value other than false, because an empty or misspelt one may stand for true.
  if (values.every((value) => parseBoolean(value) === false)) return undefined;
  if (text !== undefined && !hasServerKeys(file)) return undefined;
  const { config } = parseServerConfig(text, fileName, givenOf(variables, homeDir));
  const { servers, listen, backup } = config;
  return config.secure
    ? { servers, ...(listen && { listen }), backupKeyFile: backup?.keyFile, secure: config }
    : undefined;
}

/**
 * Throws a KvraftError (CONFIG) for invalid YAML, an unknown key or an invalid value. Settings may be missing, and are not
 * checked against each other, because the server's variables may complete the file.
 */
export function parseOpenServer(
  text: string,
  fileName: string,
  variables: Variables,
  homeDir: string,
): ServerOutline {
  const problems = new Problems(fileName);
  const file = parseMapping(
    text,
    problems,
    "settings, such as servers: [localhost:5001]",
    givenOf(variables, homeDir),
  );
  spellOutSections(file);
  const { listen } = readSection(file, serverSettings);
  for (const [name, { keys }] of Object.entries<Setting>(serverSettings))
    if (keys) readSection(file.mapping(name), keys);
  const nameOf = readBoolean(file.mapping("etcd"), "nativeClients", false) ? readMemberName : readName;
  const servers = file.has("servers") ? readServers(file, nameOf).servers : undefined;
  const { keyFile } = readSection(file.mapping("backup"), serverSettings.backup.keys);
  problems.throwIfAny();
  return { ...(servers && { servers }), ...(listen && { listen }), backupKeyFile: keyFile };
}

/** The manifest for Kubernetes is also named kvraft.yml. */
export function isKubernetesManifest(text: string): boolean {
  if (hasTooManyParts(text)) return false;
  return parseAllDocuments(text).some(({ contents }) => isMap(contents) && contents.has("apiVersion"));
}

/** Whether a configuration file has a setting that only a server takes. */
export function hasServerKeys(file: Mapping): boolean {
  return serverKeys.some((key) => key !== "servers" && key !== "tls" && file.has(key));
}

/** No setting that a command uses depends on `me`, and the file may be that of another machine. */
function givenOf(variables: Variables, homeDir: string): GivenSettings {
  return new GivenSettings(variables, new Map([["me", "0"]]), "", homeDir);
}
