import { cipherSuites, type TlsRules } from "../lib/tls-rules.ts";
import type { ClientTlsConfig, ListedServer, SecurityConfig, TlsConfig } from "./config.ts";
import { pathIn, readBoolean, readDuration, readItems, readPath, readWord } from "./scalars.ts";
import type { Mapping } from "./yaml-mapping.ts";

/**
 * The maximum number of cluster keys. Key rotation needs two. The limit is low, because the server must try every key (one
 * HMAC each) before it can refuse a connection with a wrong key.
 */
const clusterKeysMax = 4;
const sharedKeys = [
  "allowedNames",
  "allowedHosts",
  "minVersion",
  "maxVersion",
  "ciphers",
  "selfSigned",
  "crlCheck",
];
const selfSignedMsMax = 1000 * 366 * 86_400_000;

/** Reads `tls`, `peerTls` and `clusterKey`. Refuses unsafe combinations, such as client TLS with unauthenticated peers. */
export function readSecurity(
  file: Mapping,
  servers: readonly ListedServer[] = [],
  areForPeers = false,
): SecurityConfig {
  const tls = readTls(file);
  const peerTls = readPeerTls(file);
  const clusterKey = readClusterKey(file);
  const insecurePeers = readBoolean(file, "insecurePeers", false);
  if (peerTls !== undefined && !areForPeers && servers.some(({ peerPort }) => peerPort === undefined))
    refuse(file.mapping("peerTls"), "cert", "a server without a peerPort", "a peerPort for each of servers");
  const isExposed = !insecurePeers && clusterKey === undefined;
  if (isExposed && peerTls?.rules?.verify === "none")
    refuse(file.mapping("peerTls"), "verify", "none", "clusterKey or insecurePeers beside it");
  if (isExposed && tls !== undefined && peerTls === undefined && servers.length > 1) {
    const wanted = "one of them, because otherwise a stranger can connect as a member and read everything";
    refuse(file.mapping("tls"), "cert", "neither peerTls nor clusterKey", wanted);
  }
  return {
    ...(tls && { tls }),
    ...(peerTls && { peerTls }),
    ...(clusterKey && { clusterKey }),
    ...(insecurePeers && { insecurePeers }),
  };
}

/** Reads the `tls` section of a client's configuration. `tls: {}` turns TLS on and trusts the runtime's default CAs. */
export function readClientTls(file: Mapping): ClientTlsConfig | undefined {
  if (!file.has("tls")) return undefined;
  const from = file.mapping("tls");
  from.allowOnly(["ca", "cert", "key", "insecureSkipVerify"], { cacert: "ca" });
  const skip = from.get("insecureSkipVerify");
  if (skip !== undefined && typeof skip.scalar !== "boolean")
    refuse(from, "insecureSkipVerify", skip.shown, "true or false");
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => optionalPath(from, name));
  return { ca, cert, key, insecureSkipVerify: skip?.scalar === true };
}

function readTls(file: Mapping): TlsConfig | undefined {
  const from = sectionOf(
    file,
    "tls",
    ["cert", "key", "clientCa", "clientAuth", "crl", "certificateLogin", ...sharedKeys],
    { ca: "clientCa" },
  );
  if (from === undefined) return undefined;
  const [ca, crl] = [optionalPath(from, "clientCa"), optionalPath(from, "crl")];
  const words = ["none", "optional", "required"] as const;
  const clientAuth = readWord(from, "clientAuth", words, ca === undefined ? "none" : "required") ?? "none";
  if (!from.has("clientCa") && (clientAuth !== "none" || crl !== undefined))
    refuse(from, "clientCa", "nothing", "the CA of the clients, which clientAuth and crl need");
  const rules: TlsRules = readBoolean(from, "certificateLogin", true) ? {} : { certificateLogin: false };
  return { ...readShared(from, clientAuth, rules), ca, crl };
}

function readPeerTls(file: Mapping): TlsConfig | undefined {
  const from = sectionOf(
    file,
    "peerTls",
    ["cert", "key", "ca", "crl", "verify", "clientCert", "clientKey", ...sharedKeys],
    { clientCa: "ca" },
  );
  if (from === undefined) return undefined;
  const verify = readWord(from, "verify", ["name", "address", "ca", "none"], "name") ?? "name";
  const hasSecond = ["clientCert", "clientKey"].filter((key) => from.has(key)).length > 0;
  if (verify === "none" && from.has("crl"))
    refuse(from, "verify", "none", "another word, because crl is given");
  return {
    ...readShared(from, verify === "none" ? "none" : "required", verify === "name" ? {} : { verify }),
    ca: verify === "none" ? optionalPath(from, "ca") : requiredPath(from, "ca"),
    crl: optionalPath(from, "crl"),
    ...(hasSecond && {
      dialling: { cert: requiredPath(from, "clientCert"), key: requiredPath(from, "clientKey") },
    }),
  };
}

/** Reads the keys that `tls` and `peerTls` have in common. */
function readShared(from: Mapping, clientAuth: TlsConfig["clientAuth"], own: TlsRules): TlsConfig {
  const [cert, key] = [requiredPath(from, "cert"), requiredPath(from, "key")];
  const [allowedNames, allowedHosts] = ["allowedNames", "allowedHosts"].map((name) => {
    if (from.has(name) && clientAuth !== "required")
      refuse(from, name, "it", "it only where a certificate is required");
    return readItems(from, name, "a list of names", (text) => text || undefined);
  });
  const minVersion = readWord(from, "minVersion", ["1.2", "1.3"], "1.2");
  const maxVersion = readWord(from, "maxVersion", ["1.2", "1.3"], "1.3");
  if (minVersion === "1.3" && maxVersion === "1.2") refuse(from, "maxVersion", "1.2", "at least minVersion");
  const wanted = `some of ${[...cipherSuites.keys()].join(", ")}`;
  const ciphers = readItems(from, "ciphers", wanted, (text) => (cipherSuites.has(text) ? text : undefined));
  const crlCheck = readWord(from, "crlCheck", ["strict", "entries"], "strict");
  if (from.has("crlCheck") && !from.has("crl")) refuse(from, "crlCheck", "it", "it only with crl");
  const selfSignedMs = readDuration(from, "selfSigned", { min: 0, max: selfSignedMsMax }, 0);
  const rules: TlsRules = {
    ...own,
    ...(crlCheck === "entries" && { crlCheck }),
    ...(allowedNames && { allowedNames }),
    ...(allowedHosts && { allowedHosts }),
    ...(minVersion === "1.3" && { minVersion }),
    ...(maxVersion === "1.2" && { maxVersion }),
    ...(ciphers && { ciphers }),
  };
  return {
    cert,
    key,
    clientAuth,
    ...(Object.keys(rules).length > 0 && { rules }),
    ...(selfSignedMs ? { selfSignedMs } : {}),
  };
}

function readClusterKey(file: Mapping): string[] | undefined {
  const found = file.get("clusterKey");
  if (found === undefined) return undefined;
  if (typeof found.scalar === "string" && !found.scalar.startsWith("["))
    return [requiredPath(file, "clusterKey")];
  const wanted = `the path of a file, or a list of 1 to ${clusterKeysMax} paths`;
  const items = file.list("clusterKey", wanted);
  if (items === undefined) return [];
  const paths = items.flatMap((item) => pathIn(file, item) ?? []);
  if (paths.length !== items.length || paths.length === 0 || paths.length > clusterKeysMax)
    refuse(file, "clusterKey", "another list", wanted);
  return paths;
}

/**
 * Returns the configuration section `name`, and reports any key in it that is not in `keys`. Returns undefined if neither
 * the configuration file nor an environment variable sets the section.
 */
function sectionOf(
  file: Mapping,
  name: string,
  keys: readonly string[],
  otherNames: Record<string, string>,
): Mapping | undefined {
  const from = file.mapping(name);
  from.allowOnly(keys, otherNames);
  return keys.filter((key) => from.has(key)).length > 0 || file.has(name) ? from : undefined;
}

function optionalPath(from: Mapping, key: string): string | undefined {
  return readPath(from, key, "") || undefined;
}

function requiredPath(from: Mapping, key: string): string {
  if (!from.has(key)) refuse(from, key, "nothing", "the path of a PEM file");
  return optionalPath(from, key) ?? "";
}

function refuse(from: Mapping, key: string, found: string, wanted: string): void {
  from.problems.add(from.lineOf(key), from.pathOf(key), found, wanted);
}
