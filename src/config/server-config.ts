import { type Address, placeOf } from "../lib/address.ts";
import { assert } from "../lib/assert.ts";
import { defaultKeySeparators } from "../lib/key-separators.ts";
import { tcpUrlsOf } from "../lib/listen-url.ts";
import { isPeerless, isSocketUrl } from "../lib/member-url.ts";
import { readBackup } from "./backup-settings.ts";
import {
  defaultDataDir,
  defaultHistory,
  defaultLimits,
  defaultLogLevel,
  defaultSlowRequestMs,
  defaultTimings,
  type History,
  historyMax,
  type Limits,
  type ListedServer,
  type LogFormat,
  type LogLevel,
  peerAddressOf,
  type ServerConfig,
  shortTimings,
  type Timings,
} from "./config.ts";
import { readEtcd } from "./etcd-settings.ts";
import { GivenSettings } from "./given-settings.ts";
import { readHttp } from "./http-settings.ts";
import { readMetrics } from "./listen-settings.ts";
import { readMembership } from "./membership-settings.ts";
import { defaultLimitsFor } from "./memory-defaults.ts";
import { readOwnPlace } from "./own-place.ts";
import { putOverheadBytes } from "./reload.ts";
import { readForce, readRejoin, readScrub } from "./repair-settings.ts";
import {
  type NumberRange,
  parseListenAddress,
  readBoolean,
  readDuration,
  readItems,
  readListen,
  readMemberName,
  readName,
  readPath,
  readPunctuation,
  readSize,
  readWhole,
  readWord,
} from "./scalars.ts";
import { readSecurity } from "./security-settings.ts";
import { readServers } from "./server-list.ts";
import { readStandby } from "./standby-settings.ts";
import { readTracing } from "./tracing-settings.ts";
import { formatDuration, formatSize } from "./units.ts";
import { readUpgrade } from "./upgrade-settings.ts";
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
  const file = parseMapping(text, problems, "a mapping with the keys me and servers", given);
  file.allowOnly(serverKeys, { loglevel: "logLevel" });
  const areForPeers = readBoolean(file.mapping("etcd"), "nativeClients", false) === true;
  const { servers, count } = readServers(file, areForPeers ? readMemberName : readName);
  const me = readOwnPlace(file, { servers, count }, given.hostName);
  const security = readSecurity(file, servers, areForPeers);
  const listens = readListens(file, servers?.[me ?? -1], areForPeers, security.tls !== undefined);
  const dataDir = readPath(file, "dataDir", defaultDataDir(me ?? 0));
  const auditLog = readPath(file, "auditLog", "none");
  const backup = readBackup(file);
  const timings = readTimings(file.mapping("timings"));
  const limits = readLimits(file.mapping("limits"), listens.etcd?.requestBytes ?? 0, given.memoryBytes);
  const history = readHistory(file.mapping("history"));
  const logLevel = readWord<LogLevel>(file, "logLevel", ["error", "warn", "info", "debug"], defaultLogLevel, {
    warning: "warn",
  });
  const logging = readLogging(file);
  const tracing = readTracing(file, listens.etcd !== undefined || listens.http !== undefined);
  const levelMax = readWhole(file, "levelMax", { min: 1, max: highestLevel }, highestLevel);
  const upgrade = readUpgrade(file);
  if (areForPeers) checkNativeClients(file, servers, levelMax);
  const standby = readStandby(file, { ...ownAddresses(servers, me, listens), levelMax });
  const separators = readKeySeparators(file);
  const passwords = readBcryptCost(file);
  const repair = { ...readRejoin(file, servers, security), ...readForce(file), ...readScrub(file) };
  const membership = readMembership(file);
  if (servers !== undefined) checkPeerless(file, { servers, ...listens, ...membership });
  const ignored = unknownVariables(given, problems);
  problems.throwIfAny();
  const config = complete<ServerConfig>({ me, servers, dataDir, timings, limits, history, logLevel });
  if (auditLog !== "none") Object.assign(config, { auditLog });
  if (backup !== undefined) Object.assign(config, { backup });
  const held = levelMax !== undefined && levelMax < highestLevel && { levelMax };
  return {
    config: {
      ...config,
      ...listens,
      ...security,
      ...passwords,
      ...separators,
      ...logging,
      ...tracing,
      ...held,
      ...upgrade,
      ...repair,
      ...membership,
      ...(standby && { standby }),
    },
    warnings: [...ignored, ...problems.warnings, ...warningsOf(config, file)],
  };
}

/** The top-level keys of a server's configuration file. */
export const serverKeys = [
  "me",
  "servers",
  "listen",
  "peerListen",
  "http",
  "etcd",
  "tls",
  "peerTls",
  "clusterKey",
  "dataDir",
  "auditLog",
  "backup",
  "standby",
  "timings",
  "limits",
  "history",
  "logLevel",
  "logFormat",
  "slowRequest",
  "levelMax",
  "upgrade",
  "rejoin",
  "rejoinsPerDay",
  "forceNewCluster",
  "scrub",
  "membership",
  "metrics",
  "tracing",
  "insecurePeers",
  "bcryptCost",
  "logTo",
  "notifyWhen",
  "keySeparators",
] as const;

/** Reads what the server tells, and where. A setting that has its default value is omitted from the result. */
function readLogging(
  file: Mapping,
): Pick<ServerConfig, "logFormat" | "slowRequestMs" | "logTo" | "notifyWhen"> {
  const logTo = readItems(file, "logTo", "stderr, stdout, or paths of files", (text) => text || undefined);
  const notifyWhen = readWord(file, "notifyWhen", ["listening", "ready"], "listening");
  const logFormat = readWord<LogFormat>(file, "logFormat", ["text", "json"], "text");
  const slowRequestMs = readDuration(
    file,
    "slowRequest",
    { min: 0, max: 60 * minuteMs },
    defaultSlowRequestMs,
  );
  return {
    ...(logTo && logTo.join() !== "stderr" && { logTo }),
    ...(notifyWhen === "ready" && { notifyWhen }),
    ...(logFormat !== "text" && { logFormat }),
    ...(slowRequestMs !== defaultSlowRequestMs && { slowRequestMs }),
  };
}

function isElsewhere(listen: Address | undefined, own: Address): listen is Address {
  return listen !== undefined && placeOf(listen) !== placeOf(own);
}

/** Reads where the server listens. `own` is its entry in `servers`, or undefined if `servers` or `me` is invalid. */
function readListens(
  file: Mapping,
  own: ListedServer | undefined,
  areForPeers: boolean,
  hasTls: boolean,
): Pick<ServerConfig, "listen" | "peerListen" | "morePeerListen" | "http" | "etcd" | "metrics"> {
  const listen = readListen(file, "listen");
  const [peerListen, ...more] =
    readItems(file, "peerListen", 'HOST:PORT, such as 0.0.0.0:5001 or "[::]:5001"', parseListenAddress) ?? [];
  const peerAddress = own && (areForPeers || own.peerPort !== undefined) ? peerAddressOf(own) : undefined;
  if (peerListen !== undefined && own !== undefined && peerAddress === undefined) {
    const wanted = "a peerPort of this server in servers, where the others find it, or no peerListen";
    file.problems.add(file.lineOf("peerListen"), "peerListen", "it without a peerPort", wanted);
  }
  const taken = [areForPeers ? [] : (listen ?? own ?? []), peerListen ?? peerAddress ?? [], more].flat();
  const http = readHttp(file, taken);
  if (http !== undefined) taken.push(http.listen);
  const etcd = readEtcd(file, taken, hasTls);
  const metrics = readMetrics(
    file,
    [...taken, ...tcpUrlsOf(etcd?.listen), ...tcpUrlsOf(etcd?.httpListen)],
    hasTls,
  );
  return {
    ...(http && { http }),
    ...(etcd && { etcd }),
    ...(metrics && { metrics }),
    ...(own && isElsewhere(listen, own) && { listen }),
    ...(peerAddress && isElsewhere(peerListen, peerAddress) && { peerListen }),
    ...(more.length > 0 && { morePeerListen: more }),
  };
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
function checkNativeClients(
  file: Mapping,
  servers: readonly ListedServer[] = [],
  levelMax = highestLevel,
): void {
  const refuse = (key: string, found: string, wanted: string): void =>
    file.problems.add(file.lineOf(key), key, found, `${wanted}, because of etcd.nativeClients`);
  if (file.has("listen")) refuse("listen", "it", "only etcd.listen and peerListen");
  if (servers.some(({ peerPort }) => peerPort))
    refuse("servers", "a peerPort", "the port for members as port");
  if (!file.mapping("membership").has("peerUrls")) refuse("membership", "no peerUrls", "them");
  if (levelMax < 6) refuse("levelMax", String(levelMax), "at least 6");
}

function readKeySeparators(file: Mapping): Pick<ServerConfig, "keySeparators"> {
  const keySeparators = readPunctuation(file, "keySeparators");
  return keySeparators === undefined || keySeparators === defaultKeySeparators ? {} : { keySeparators };
}

function readBcryptCost(file: Mapping): Pick<ServerConfig, "bcryptCost"> {
  const bcryptCost = file.has("bcryptCost") ? readWhole(file, "bcryptCost", { min: 4, max: 14 }) : undefined;
  return bcryptCost === undefined ? {} : { bcryptCost };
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

const minuteMs = 60_000;
/** The highest allowed value of the setting `levelMax`, because a cluster's feature level is stored in 16 bits. */
const highestLevel = 65_535;
const mebibyte = 1024 * 1024;

const timingRanges: Record<string, NumberRange> = {
  tick: { min: 1, max: 1_000 },
  heartbeat: { min: 1, max: minuteMs },
  electionMin: { min: 1, max: 10 * minuteMs },
  electionMax: { min: 1, max: 10 * minuteMs },
  diskStall: { min: 10, max: 60 * minuteMs },
};

const sizeRanges: Record<string, NumberRange> = {
  keyBytes: { min: 1, max: mebibyte },
  valueBytes: { min: 1, max: 16 * mebibyte },
  clientOutputBytes: { min: 4096, max: 1024 * mebibyte },
  clientBytes: { min: 4096, max: 64 * 1024 * mebibyte },
  memtableBytes: { min: 4096, max: 1024 * mebibyte },
  segmentBytes: { min: 4096, max: 1024 * mebibyte },
  logTailBytes: { min: 0, max: 1024 * 1024 * mebibyte },
  // At a lower rate, the request after the largest value would time out.
  transferBytesPerSecond: { min: 8 * mebibyte, max: 64 * 1024 * mebibyte },
  quotaBytes: { min: 0, max: 1024 * 1024 * 1024 * mebibyte },
  uncommittedBytes: { min: 4096, max: 1024 * mebibyte },
};

function readTimings(from: Mapping): Timings | undefined {
  const keys = Object.keys(timingRanges);
  from.allowOnly(keys);
  const read = (key: string, otherwise: number) => readDuration(from, key, timingRanges[key]!, otherwise);
  const isTuned = ["heartbeat", "electionMin", "electionMax"].some((key) => from.has(key));
  const defaults = isTuned ? shortTimings : defaultTimings;
  const timings = {
    tickMs: read("tick", defaults.tickMs),
    heartbeatMs: read("heartbeat", defaults.heartbeatMs),
    electionMinMs: read("electionMin", defaults.electionMinMs),
    electionMaxMs: read("electionMax", defaults.electionMaxMs),
    diskStallMs: read("diskStall", defaults.diskStallMs),
  };
  const { tickMs, heartbeatMs, electionMinMs, electionMaxMs } = timings;
  relate(from, "heartbeat", heartbeatMs, "at least", "tick", tickMs, 0);
  relate(from, "electionMin", electionMinMs, "more than", "heartbeat", heartbeatMs, 1);
  relate(from, "electionMax", electionMaxMs, "more than", "electionMin", electionMinMs, 1);
  return isComplete<Timings>(timings) ? timings : undefined;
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

function readHistory(from: Mapping): History | undefined {
  from.allowOnly(["revisions", "age", "bytes", "automatic"]);
  const history = {
    revisions: readWhole(from, "revisions", { min: 0, max: historyMax.revisions }, defaultHistory.revisions),
    ageMs: readDuration(from, "age", { min: 0, max: historyMax.ageMs }, defaultHistory.ageMs),
    bytes: readSize(from, "bytes", { min: 0, max: historyMax.bytes }, defaultHistory.bytes),
    leastMs: defaultHistory.leastMs,
  };
  if (!isComplete<History>(history)) return undefined;
  return readBoolean(from, "automatic", true) === false ? { ...history, automatic: false } : history;
}

/** Unless `valueBytes` is given, it grows with `requestBytes` of the etcd port, as far as the other limits hold a put. */
function readLimits(from: Mapping, requestBytes: number, memoryBytes: number): Limits | undefined {
  from.allowOnly(Object.keys(defaultLimits));
  const sizeOr = (defaults: Limits, key: keyof Limits) =>
    readSize(from, key, sizeRanges[key]!, defaults[key]);
  const put = {
    keyBytes: sizeOr(defaultLimits, "keyBytes"),
    valueBytes: sizeOr(defaultLimits, "valueBytes"),
  };
  const putBytes = (put.keyBytes ?? 0) + Math.max(put.valueBytes ?? 0, requestBytes) + putOverheadBytes;
  const defaults = defaultLimitsFor(memoryBytes, putBytes);
  const size = (key: keyof Limits) => sizeOr(defaults, key);
  const limits = {
    ...put,
    connections: readWhole(from, "connections", { min: 1, max: 1_000_000 }, defaultLimits.connections),
    requestsInFlight: readWhole(
      from,
      "requestsInFlight",
      { min: 1, max: 1_000_000 },
      defaults.requestsInFlight,
    ),
    clientOutputBytes: size("clientOutputBytes"),
    clientBytes: size("clientBytes"),
    memtableBytes: size("memtableBytes"),
    segmentBytes: size("segmentBytes"),
    logTailEntries: readWhole(
      from,
      "logTailEntries",
      { min: 0, max: 1_000_000_000 },
      defaultLimits.logTailEntries,
    ),
    logTailBytes: size("logTailBytes"),
    agreementEntries: readWhole(
      from,
      "agreementEntries",
      { min: 0, max: 1_000_000_000 },
      defaultLimits.agreementEntries,
    ),
    uncommittedBytes: size("uncommittedBytes"),
    quotaBytes: size("quotaBytes"),
    transferBytesPerSecond: size("transferBytesPerSecond"),
  };
  if (!isComplete<Limits>(limits)) return undefined;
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
    const segmentBytes = Math.max(sizeRanges["segmentBytes"]!.min, Math.floor(limits.quotaBytes / 4));
    if (!from.has("segmentBytes")) return { ...limits, valueBytes, segmentBytes };
    const wanted = `at least ${formatSize(quotaBytesMin)} (twice segmentBytes), or 0 for no quota`;
    from.problems.add(
      from.lineOf("quotaBytes"),
      from.pathOf("quotaBytes"),
      formatSize(limits.quotaBytes),
      wanted,
    );
  }
  return { ...limits, valueBytes };
}

function warningsOf(config: ServerConfig, file: Mapping): string[] {
  const count = config.servers.length;
  // Warn about an even number of servers, except for a joining server: its list only says which members to contact.
  if (count % 2 === 1 || file.mapping("membership").get("state")?.scalar === "existing") return [];
  const survived = (count - 1) >> 1;
  return [
    `${file.problems.nameOf(file.lineOf("servers"))}: servers: found ${count}; wanted an odd number: ` +
      `${count} servers survive the failure of ${survived}, no more than ${count - 1} ${count === 2 ? "does" : "do"}`,
  ];
}

function isComplete<T>(
  parts: { [Key in keyof T]: T[Key] | undefined },
): parts is { [Key in keyof T]: T[Key] } & T {
  return Object.values(parts).every((part) => part !== undefined);
}

/** Asserts that no value in `parts` is undefined, and narrows its type. Call only after validation has passed. */
function complete<T>(parts: { [Key in keyof T]: T[Key] | undefined }): T {
  assert(isComplete<T>(parts), "a configuration without problems lacks nothing");
  return parts;
}
