import type { History, Limits, SecurityConfig, ServerConfig } from "./config.ts";
import { formatDuration, formatSize } from "./units.ts";

/**
 * The limits that a configuration reload applies at once. A limit not listed here needs a restart, because data in memory or
 * on disk already depends on its value.
 */
export const liveLimits = [
  "connections",
  "requestsInFlight",
  "logTailEntries",
  "logTailBytes",
  "uncommittedBytes",
  "quotaBytes",
  "transferBytesPerSecond",
] as const satisfies readonly (keyof Limits)[];

export interface Reload {
  /** The configuration that the server uses from now on. */
  readonly config: ServerConfig;
  /** The changes that take effect now, such as `logLevel: info → debug`. */
  readonly changed: readonly string[];
  /** The names of the changed settings that take effect only at the next start. */
  readonly restart: readonly string[];
}

/**
 * Merges a reloaded configuration (`file`) into the `running` one, and reports the changes. These settings can change
 * without a restart:
 *
 * - `logLevel`, `history`, and the limits listed in `liveLimits`.
 * - `tls`, `peerTls` and `clusterKey`, except for turning them on or off.
 */
export function reloadConfig(running: ServerConfig, file: ServerConfig): Reload {
  const changed: string[] = [];
  const restart: string[] = [];
  const limits: { -readonly [Key in keyof Limits]: number } = { ...running.limits };
  for (const key of Object.keys(limits) as (keyof Limits)[]) {
    const [from, to] = [running.limits[key], file.limits[key]];
    if (from === to) continue;
    if (!isLive(key)) restart.push(`limits.${key}`);
    else if (!holdsPut(key, to, running.limits)) restart.push(`limits.${key} (a put must fit into it)`);
    else if (key === "quotaBytes" && to > 0 && to < 2 * running.limits.segmentBytes)
      restart.push("limits.quotaBytes (two segments must fit into it)");
    else {
      limits[key] = to;
      changed.push(`limits.${key}: ${textOf(key, from)} → ${textOf(key, to)}`);
    }
  }
  const [before, after] = [historyText(running.history), historyText(file.history)];
  if (before !== after) changed.push(`history: ${before} → ${after}`);
  if (running.logLevel !== file.logLevel) changed.push(`logLevel: ${running.logLevel} → ${file.logLevel}`);
  for (const key of [
    "me",
    "servers",
    "listen",
    "peerListen",
    "http",
    "etcd",
    "dataDir",
    "auditLog",
    "backup",
    "standby",
    "timings",
    "levelMax",
    "upgrade",
    "rejoin",
    "forceNewCluster",
    "membership",
    "metrics",
    "tracing",
    "insecurePeers",
    "bcryptCost",
    "keySeparators",
    "logTo",
    "notifyWhen",
  ] as const)
    if (JSON.stringify(running[key]) !== JSON.stringify(file[key])) restart.push(key);
  if (
    JSON.stringify(running.morePeerListen) !== JSON.stringify(file.morePeerListen) &&
    !restart.includes("peerListen")
  )
    restart.push("peerListen");
  if (running.logFormat !== file.logFormat) restart.push("logFormat");
  if (running.scrubEveryMs !== file.scrubEveryMs) restart.push("scrub");
  if (running.slowRequestMs !== file.slowRequestMs) restart.push("slowRequest");
  const security: SecurityConfig = {};
  for (const key of ["tls", "peerTls", "clusterKey"] as const) {
    if (JSON.stringify(running[key]) === JSON.stringify(file[key])) continue;
    // Turning TLS or the cluster key on or off needs a restart. Other changes, such as new paths, take effect at once.
    const isSwitched =
      running[key] === undefined ||
      file[key] === undefined ||
      (key === "peerTls" && modeOf(running) !== modeOf(file));
    (isSwitched ? restart : changed).push(key);
    if (!isSwitched) Object.assign(security, { [key]: file[key] });
  }
  const { logLevel, history } = file;
  return { config: { ...running, ...security, logLevel, history, limits }, changed, restart };
}

function modeOf({ peerTls }: SecurityConfig): string {
  return `${peerTls?.rules?.verify} ${peerTls?.dialling === undefined} ${peerTls?.selfSignedMs}`;
}

function historyText({ revisions, ageMs, bytes, automatic }: History): string {
  if (automatic === false) return "{automatic: false}";
  return `{revisions: ${revisions}, age: ${formatDuration(ageMs)}, bytes: ${formatSize(bytes)}}`;
}

function isLive(key: keyof Limits): boolean {
  return (liveLimits as readonly string[]).includes(key);
}

/**
 * Returns whether `bytes` is an acceptable new value for the limit `key`. Only `uncommittedBytes` has a rule: it must be
 * large enough for a put with the largest allowed key and value.
 */
function holdsPut(key: keyof Limits, bytes: number, { keyBytes, valueBytes }: Limits): boolean {
  return key !== "uncommittedBytes" || bytes >= keyBytes + valueBytes + putOverheadBytes;
}

function textOf(key: keyof Limits, value: number): string {
  return key.endsWith("Bytes") ? formatSize(value) : String(value);
}

/** The bytes reserved for the headers of a put in a request, log entry or reply. The key and the value are not included. */
export const putOverheadBytes = 4096;
