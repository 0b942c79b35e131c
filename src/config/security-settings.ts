import { fullTlsRules } from "../lib/tls-rules.ts";
import type {
  ClientTlsConfig,
  ListedServer,
  SectionValues,
  SecurityConfig,
  ServerConfig,
  TlsConfig,
} from "./config.ts";
import { parseBoolean, pathIn, readPath } from "./scalars.ts";
import { checkSection, readSection } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import { type Mapping, show } from "./yaml-mapping.ts";

/**
 * The maximum number of cluster keys. Key rotation needs two. The limit is low, because the server must try every key (one
 * HMAC each) before it can refuse a connection with a wrong key.
 */
const clusterKeysMax = 4;
/** Reads `tls`, `peerTls` and `clusterKey`. Refuses unsafe combinations, such as client TLS with unauthenticated peers. */
export function readSecurity(
  file: Mapping,
  servers: readonly ListedServer[] = [],
  areForPeers = false,
  insecurePeers = false,
): SecurityConfig {
  const tls = readTls(file);
  const peerTls = readPeerTls(file);
  const clusterKey = readClusterKey(file);
  if (peerTls !== undefined && !areForPeers && servers.some(({ peerPort }) => peerPort === undefined))
    file.mapping("peerTls").refuse("cert", "a server without a peerPort", "a peerPort for each of servers");
  const isExposed = !insecurePeers && clusterKey === undefined;
  if (isExposed && peerTls?.rules?.verify === "none")
    file.mapping("peerTls").refuse("verify", "none", "clusterKey or insecurePeers beside it");
  if (isExposed && tls !== undefined && peerTls === undefined && servers.length > 1) {
    const wanted = "one of them, because otherwise anybody can connect as a member and read everything";
    file.mapping("tls").refuse("cert", "neither peerTls nor clusterKey", wanted);
  }
  return {
    ...(tls && { tls }),
    ...(peerTls && { peerTls }),
    ...(clusterKey && { clusterKey }),
    ...(insecurePeers && { insecurePeers }),
  };
}

/** Records the settings that contradict `secure`. */
export function checkSecure(
  file: Mapping,
  { secure, certificateHosts }: Pick<ServerConfig, "secure" | "certificateHosts">,
  hasNativeClients: boolean,
): void {
  // The variable of an upgrade is easily forgotten, and would open the cluster that the file has secured since. It also
  // hides a misspelt value from the reader of the setting.
  if (secure === false && parseBoolean(file.scalarInFile("secure") ?? false) !== false)
    file.refuse(
      "secure",
      `false, although the file has secure: ${show(file.scalarInFile("secure"))}`,
      "only one of them; unset the variable",
    );
  if (secure !== true || file.has("tls")) {
    if (certificateHosts !== undefined)
      file.refuse(
        "certificateHosts",
        "it",
        "it only with secure: true and without tls, which has its own names",
      );
  }
  if (secure !== true) return;
  if (!file.has("clusterKey"))
    file.refuse(
      "secure",
      "true without clusterKey",
      'clusterKey beside it: a file that "kvraft cert key" has made',
    );
  if (parseBoolean(file.get("insecurePeers")?.scalar))
    file.refuse("insecurePeers", "true", "it only without secure: true");
  const peerTls = file.mapping("peerTls");
  if (peerTls.has("cert") && !peerTls.has("ca"))
    peerTls.refuse(
      "ca",
      "nothing",
      "it with secure: true, whose members verify each other; or remove peerTls",
    );
  if (hasNativeClients)
    file.refuse("secure", "true", "it only without etcd.nativeClients; use tls and peerTls there");
}

/** Reads the `tls` section of a client's configuration. `tls: {}` turns TLS on and trusts the runtime's default CAs. */
export function readClientTls(file: Mapping): ClientTlsConfig | undefined {
  if (!file.has("tls")) return undefined;
  const from = file.mapping("tls");
  from.allowOnly(["ca", "cert", "key", "insecureSkipVerify"], { cacert: "ca" });
  const skip = from.get("insecureSkipVerify");
  if (skip !== undefined && typeof skip.scalar !== "boolean")
    from.refuse("insecureSkipVerify", skip.shown, "true or false");
  from.refuseEmpty("ca", "the public CAs");
  from.refuseEmpty("cert", "no certificate");
  from.refuseEmpty("key", "no key");
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => readPath(from, name, "") || undefined);
  return { ca, cert, key, insecureSkipVerify: skip?.scalar === true };
}

function readTls(file: Mapping): TlsConfig | undefined {
  const [from, { keys }] = [file.mapping("tls"), serverSettings.tls];
  if (!checkSection(from, keys) && !file.has("tls")) return undefined;
  const presets = { clientAuth: from.has("clientCa") ? "required" : "none" };
  const { clientCa: ca, clientAuth = "none", ...values } = readSection(from, keys, presets);
  if (!from.has("clientCa") && (clientAuth !== "none" || values.crl !== undefined))
    from.refuse("clientCa", "nothing", "the CA of the clients, which clientAuth and crl need");
  return { ...tlsOf(from, clientAuth, values), ca };
}

function readPeerTls(file: Mapping): TlsConfig | undefined {
  const [from, { keys }] = [file.mapping("peerTls"), serverSettings.peerTls];
  if (!checkSection(from, keys) && !file.has("peerTls")) return undefined;
  const { ca, clientCert: cert = "", clientKey: key = "", ...values } = readSection(from, keys);
  const tls = { ...tlsOf(from, values.verify === "none" ? "none" : "required", values), ca };
  if (values.verify !== "none") requireFiles(from, "ca");
  else if (from.has("crl")) from.refuse("verify", "none", "another word, because crl is given");
  if (!from.has("clientCert") && !from.has("clientKey")) return tls;
  requireFiles(from, "clientCert", "clientKey");
  return { ...tls, dialling: { cert, key } };
}

function tlsOf(
  from: Mapping,
  clientAuth: TlsConfig["clientAuth"],
  values: SectionValues<"tls"> & SectionValues<"peerTls">,
): TlsConfig {
  const { cert = "", key = "", crl, selfSignedMs, ...rules } = values;
  requireFiles(from, "cert", "key");
  for (const name of ["allowedNames", "allowedHosts"])
    if (from.has(name) && clientAuth !== "required")
      from.refuse(name, "it", "it only where a certificate is required");
  const { minVersion, maxVersion } = fullTlsRules(rules);
  if (minVersion > maxVersion) from.refuse("maxVersion", maxVersion, "at least minVersion");
  if (from.has("crlCheck") && !from.has("crl")) from.refuse("crlCheck", "it", "it only with crl");
  const given = Object.keys(rules).length > 0 && { rules };
  return { cert, key, crl, clientAuth, ...given, ...(selfSignedMs && { selfSignedMs }) };
}

function requireFiles(from: Mapping, ...keys: string[]): void {
  for (const key of keys) if (!from.has(key)) from.refuse(key, "nothing", "the path of a PEM file");
}

function readClusterKey(file: Mapping): string[] | undefined {
  const found = file.get("clusterKey");
  if (found === undefined) return undefined;
  if (typeof found.scalar === "string" && !found.scalar.startsWith("["))
    return [readPath(file, "clusterKey", "") ?? ""];
  const wanted = `the path of a file, or a list of 1 to ${clusterKeysMax} paths`;
  const items = file.list("clusterKey", wanted);
  if (items === undefined) return [];
  const paths = items.flatMap((item) => pathIn(file, item) ?? []);
  if (paths.length !== items.length || paths.length === 0 || paths.length > clusterKeysMax)
    file.refuse("clusterKey", "another list", wanted);
  return paths;
}
