import { type Address, isLoopbackAddress } from "../address/address.ts";
import { tcpUrlsOf } from "../address/listen-url.ts";
import { isPeerless, isSocketUrl } from "../address/member-url.ts";
import { hasScheme } from "../address/s3-address.ts";
import {
  authenticatesPeers,
  type BackupSettings,
  defaultDataDir,
  type Limits,
  type ListedServer,
  peerAddressOf,
  type SectionValues,
  type ServerConfig,
  type Timings,
} from "./config.ts";
import { defaultHistory, defaultLimits, defaultTimings } from "./defaults.ts";
import { refuseEmptySettings } from "./empty-settings.ts";
import { GivenSettings } from "./given-settings.ts";
import { type MainPortConfig, mainPortProtocolsOf, maySpeakHttp } from "./main-port.ts";
import { defaultLimitsFor } from "./memory-defaults.ts";
import { byHostName, readOwnPlace } from "./own-place.ts";
import { readPorts } from "./port-settings.ts";
import { putOverheadBytes } from "./reload.ts";
import { readBoolean, readMemberName, readName } from "./scalars.ts";
import { spellOutSections } from "./section-shapes.ts";
import { checkSecure, readSecurity } from "./security-settings.ts";
import { readServers } from "./server-list.ts";
import { checkSection, presetsOf, readSection, type Setting } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import { wantedBackupTarget } from "./special-readers.ts";
import { readStandby } from "./standby-settings.ts";
import { formatDuration, formatSize } from "./units.ts";
import { type Mapping, Problems, parseMapping } from "./yaml-mapping.ts";

/**
 * Builds a server's configuration from its YAML file, overridden by flags and environment variables. `text` is the file's
 * content, or undefined if there is no file.
 *
 * Throws one KvraftError (CONFIG) that lists all problems, each as `file:line: key: found …; wanted …`. Returns warnings in
 * the same form for settings that are valid but probably mistakes.
 */
export function parseServerConfig(
  text: string | undefined,
  fileName: string,
  given = new GivenSettings({}),
): { config: ServerConfig; warnings: string[] } {
  const problems = new Problems(fileName);
  const file = parseMapping(text, problems, "settings, such as servers: [localhost:5001]", given);
  checkSection(file, serverSettings);
  spellOutSections(file);
  const areForPeers = readBoolean(file.mapping("etcd"), "nativeClients", false) === true;
  const { servers, count } = readServers(file, areForPeers ? readMemberName : readName);
  const me = readOwnPlace(file, { servers, count }, given);
  const presets = { ...presetsOf(serverSettings), dataDir: defaultDataDir(me ?? 0) };
  const top = readSection(file, serverSettings, presets);
  const { listen, peerListen = [], rejoin, rejoinsPerDay, insecurePeers, ...values } = top;
  const security = readSecurity(file, servers, areForPeers, insecurePeers);
  const ports = readPorts(
    file,
    listen,
    peerListen,
    servers?.[me ?? -1],
    areForPeers,
    "tls" in security || values.secure === true,
    values.protocols?.includes("etcd") ?? values.secure === true,
  );
  checkSecure(file, values, areForPeers);
  const membership = readOptional(file, "membership");
  const timings = file.mapping("timings");
  const sections = {
    backup: readBackup(file.mapping("backup")),
    standby: readStandby(file, ownAddresses(servers, me, ports)),
    timings: readTimings(timings),
    hasGivenTimings: isTuned(timings) || undefined,
    limits: readLimits(file.mapping("limits"), ports.etcd?.requestBytes ?? 0, given.memoryBytes),
    history: { ...defaultHistory, ...readSection(file.mapping("history"), serverSettings.history.keys) },
    upgrade: readOptional(file, "upgrade"),
    rejoin: rejoin ? { perDay: rejoinsPerDay } : undefined,
    scrubEveryMs: readOptional(file, "scrub")?.everyMs,
    tracing: readOptional(file, "tracing"),
    membership,
  };
  if (areForPeers) checkNativeClients(file, servers);
  if (servers && membership) checkPeerless(file, { servers, ...ports, membership });
  if (rejoin && servers?.every(isLoopbackAddress) === false && !authenticatesPeers(security)) {
    const wanted =
      "false, or clusterKey or peerTls beside it: without them any machine could replace a member";
    file.refuse("rejoin", "true", wanted);
  }
  refuseEmptySettings(file);
  const mainPort = me !== undefined && servers?.[me] ? { servers, me, ...values, ...ports } : undefined;
  if (mainPort) checkProtocols(file, mainPort);
  const isMainPortTraced = mainPort !== undefined && mainPortProtocolsOf(mainPort).length > 0;
  checkTracing(
    file.mapping("tracing"),
    ports.etcd !== undefined || ports.http !== undefined || isMainPortTraced,
  );
  const ignored = [...unknownVariables(given, problems), ...otelWarnings(given)];
  problems.throwIfAny();
  for (const [name, value] of Object.entries(sections))
    if (value === undefined) Reflect.deleteProperty(sections, name);
  const byName = file.get("me")?.scalar === byHostName && { isMeByHostName: true };
  const config = { me, ...byName, servers, ...values, ...ports, ...security, ...sections } as ServerConfig;
  return { config, warnings: [...ignored, ...problems.warnings, ...warningsOf(config, file)] };
}

/** The top-level keys of a server's configuration file. */
export const serverKeys = Object.keys(serverSettings);

/** Returns undefined if the section is not given, or has no values. */
function readOptional<Name extends keyof typeof serverSettings>(
  file: Mapping,
  name: Name,
): SectionValues<Name> | undefined {
  const { keys = {} }: Setting = serverSettings[name];
  const from = file.mapping(name);
  const values = readSection(from, keys) as SectionValues<Name>;
  const isGiven = checkSection(from, keys) || file.isInFile(name);
  return isGiven && Object.keys(values).length > 0 ? values : undefined;
}

function readBackup(from: Mapping): BackupSettings | undefined {
  const { keys } = serverSettings.backup;
  const { to, ...values } = readSection(from, keys);
  if (!from.has("to") && checkSection(from, keys)) from.refuse("to", "nothing", wantedBackupTarget);
  if (to === undefined) return undefined;
  for (const key of ["kmsKey", "endpoint", "region", "ca"])
    if (key in values && !hasScheme(to))
      from.refuse(key, "it with a directory as backup.to", "it only with an s3:// address");
  return { to, ...values };
}

function checkProtocols(file: Mapping, config: MainPortConfig): void {
  const { protocols = ["native"] } = config;
  if (!protocols.includes("native"))
    file.refuse("protocols", "a list without native", "native in it, because members and commands use that");
  for (const name of protocols)
    if (name !== "native" && !maySpeakHttp(config))
      file.refuse(
        "protocols",
        name,
        "it only with secure: true, or with a main port on loopback; " +
          `otherwise remove protocols, and use the setting ${name}`,
      );
}

function checkTracing(from: Mapping, hasTracedPort: boolean): void {
  if (!checkSection(from, serverSettings.tracing.keys)) return;
  const warn = (text: string): void => from.problems.warn(from.lineOf("endpoint"), text);
  if (!from.has("endpoint")) warn("tracing is off; set tracing.endpoint to turn it on");
  else if (!hasTracedPort)
    warn("tracing records nothing, because native requests have no spans; set etcd.listen or http.listen");
}

function ownAddresses(
  servers: readonly ListedServer[] = [],
  me = -1,
  { listen, http, etcd }: Pick<ServerConfig, "listen" | "http" | "etcd">,
): { addresses: Address[]; ownHost: string | undefined; listens: Address[] } {
  return {
    addresses: [...servers, ...servers.map(peerAddressOf)],
    ownHost: servers[me]?.host,
    listens: [listen ?? [], http?.listen ?? [], tcpUrlsOf(etcd?.listen), tcpUrlsOf(etcd?.httpListen)].flat(),
  };
}

/** Records the settings that contradict a Unix socket as the peer URL. */
function checkPeerless(
  file: Mapping,
  { membership, servers, etcd }: Pick<ServerConfig, "membership" | "servers" | "etcd">,
): void {
  if (membership === undefined || !isPeerless(membership)) return;
  const isAlone = servers.length === 1 && membership.reservedOnly && membership.peerUrls?.every(isSocketUrl);
  if (isAlone && etcd?.nativeClients && !file.has("peerListen")) return;
  const wanted =
    "it only with one server, etcd.nativeClients and reservedOnly, and without peerListen or other URLs";
  file.problems.add(file.lineOf("membership"), "membership.peerUrls", "a Unix socket", wanted);
}

/** Records the settings that contradict `etcd.nativeClients`. */
function checkNativeClients(file: Mapping, servers: readonly ListedServer[] = []): void {
  const refuse = (key: string, found: string, wanted: string): void =>
    file.refuse(key, found, `${wanted}, because of etcd.nativeClients`);
  if (file.has("listen")) refuse("listen", "it", "only etcd.listen and peerListen");
  if (servers.some(({ peerPort }) => peerPort))
    refuse("servers", "a peerPort", "the port for members as port");
  if (!file.mapping("membership").has("peerUrls")) refuse("membership", "no peerUrls", "them");
}

/**
 * Checks the KVRAFT_* environment variables. Adds errors to `problems`, and returns warnings.
 *
 * - A value that is not valid UTF-8 is an error.
 * - An unknown name that resembles a setting is an error, because it is probably a typo.
 * - Other unknown names only cause a warning: Kubernetes, for example, sets KVRAFT_PORT for a service named kvraft.
 */
function unknownVariables(given: GivenSettings, problems: Problems): string[] {
  for (const name of given.garbled) problems.addText(name, "found no UTF-8 text; wanted text");
  const ignored: string[] = [];
  for (const { name, near } of given.unknown())
    if (near === undefined) ignored.push(name);
    else problems.addText(name, `this environment variable is no setting; did you mean ${near}?`);
  if (ignored.length === 0) return [];
  return [`these environment variables are no settings and are ignored: ${ignored.join(", ")}`];
}

function otelWarnings({ otelVariables }: GivenSettings): string[] {
  if (otelVariables.length === 0) return [];
  return [
    `OpenTelemetry's environment variables are ignored: ${otelVariables.join(", ")}; use the settings of tracing, ` +
      "such as KVRAFT_TRACING_ENDPOINT",
  ];
}

function isTuned(timings: Mapping): boolean {
  return ["heartbeat", "electionMin", "electionMax"].some((key) => timings.has(key));
}

function readTimings(from: Mapping): Timings {
  const { keys } = serverSettings.timings;
  const given: Partial<Timings> = readSection(from, keys, {});
  const halfMaxMs = Math.floor((given.electionMaxMs ?? Infinity) / 2);
  const minMs = given.electionMinMs ?? Math.min(defaultTimings.electionMinMs, halfMaxMs);
  const timings = readSection(from, keys, {
    ...defaultTimings,
    heartbeatMs: Math.min(defaultTimings.heartbeatMs, Math.floor(minMs / 5)),
    electionMinMs: minMs,
    electionMaxMs: 2 * minMs,
  });
  const { tickMs, heartbeatMs, electionMinMs, electionMaxMs } = timings;
  relate(from, "heartbeat", heartbeatMs, "at least", "tick", tickMs, 0);
  relate(from, "electionMin", electionMinMs, "more than", "heartbeat", heartbeatMs, 1);
  relate(from, "electionMax", electionMaxMs, "more than", "electionMin", electionMinMs, 1);
  return timings;
}

/**
 * Checks that the duration `value` (the setting `key`) is at least `bound` (the setting `boundKey`) plus `margin`. If not,
 * records an error for the line of `key`, or for the line of `boundKey` if `key` is not set.
 */
function relate(
  from: Mapping,
  key: string,
  value: number | undefined,
  relation: string,
  boundKey: string,
  bound: number | undefined,
  margin: number,
): void {
  if (value === undefined || bound === undefined || value >= bound + margin) return;
  const line = from.has(key) ? from.lineOf(key) : from.lineOf(boundKey);
  const found = formatDuration(value) + (from.has(key) ? "" : " (the default)");
  from.problems.add(line, from.pathOf(key), found, `${relation} ${boundKey} (${formatDuration(bound)})`);
}

/** Unless `valueBytes` is given, it grows with `requestBytes` of the etcd port, as far as the other limits hold a put. */
function readLimits(from: Mapping, requestBytes: number, memoryBytes: number): Limits | undefined {
  const { keys } = serverSettings.limits;
  // The defaults of some limits depend on the largest put.
  const put: Partial<Limits> = readSection(from, keys);
  const putBytes = (put.keyBytes ?? 0) + Math.max(put.valueBytes ?? 0, requestBytes) + putOverheadBytes;
  const limits = readSection(from, keys, defaultLimitsFor(memoryBytes, putBytes));
  if (Object.keys(defaultLimits).some((key) => !(key in limits))) return undefined;
  const holders = ["clientOutputBytes", "clientBytes", "segmentBytes", "uncommittedBytes"] as const;
  const room = Math.min(...holders.map((key) => limits[key])) - limits.keyBytes - putOverheadBytes;
  const valueBytes = Math.max(limits.valueBytes, from.has("valueBytes") ? 0 : Math.min(requestBytes, room));
  const least = limits.keyBytes + limits.valueBytes + putOverheadBytes;
  for (const key of holders) {
    if (limits[key] >= least) continue;
    const line = from.has(key) ? from.lineOf(key) : from.lineOf("valueBytes");
    const found = formatSize(limits[key]) + (from.has(key) ? "" : " (the default)");
    const wanted = `at least ${least}: keyBytes, valueBytes and ${formatSize(putOverheadBytes)} around them`;
    from.problems.add(line, from.pathOf(key), found, wanted);
  }
  // Require a quota of at least two segments of the Raft log. The newest segment is never deleted, so with a smaller quota
  // even an empty database could refuse all writes.
  const quotaBytesMin = 2 * limits.segmentBytes;
  if (limits.quotaBytes > 0 && limits.quotaBytes < quotaBytesMin) {
    // Shrink the default segment size to fit a small quota. A put that exceeds this size gets a file of its own.
    const segmentBytes = Math.max(keys.segmentBytes.is.min, Math.floor(limits.quotaBytes / 4));
    if (!from.has("segmentBytes")) return { ...limits, valueBytes, segmentBytes };
    const wanted = `at least ${formatSize(quotaBytesMin)} (twice segmentBytes), or 0 for no quota`;
    from.refuse("quotaBytes", formatSize(limits.quotaBytes), wanted);
  }
  return { ...limits, valueBytes };
}

function warningsOf(config: ServerConfig, file: Mapping): string[] {
  const count = config.servers.length;
  // Warn about an even number of servers, except for a joining server: its list only says which members to contact.
  if (count % 2 === 1 || file.mapping("membership").get("state")?.scalar === "existing") return [];
  return [
    `${file.problems.nameOf(file.lineOf("servers"))}: servers: found ${count}; wanted an odd number: ` +
      `${count} servers tolerate ${count === 2 ? "no failure" : `no more failures than ${count - 1}`}; use ${count + 1}`,
  ];
}
