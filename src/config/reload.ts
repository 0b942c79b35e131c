import { defaultKeySeparators } from "../lib/key-separators.ts";
import { fullTlsRules } from "../lib/tls-rules.ts";
import type { History, Limits, SecurityConfig, ServerConfig } from "./config.ts";
import { defaultHistory, defaultScrubEveryMs } from "./defaults.ts";
import { defaultsOf, fieldOfSetting, presetsOf, type Setting, type SettingRows } from "./setting.ts";
import { serverSettings } from "./settings.ts";
import { formatDuration, formatSize } from "./units.ts";

/** The limits that a reload applies at once. Data in memory or on disk already depends on the others. */
export const liveLimits = Object.entries<Setting>(serverSettings.limits.keys).flatMap(([key, row]) =>
  row.isLive ? (fieldOfSetting(key, row) as keyof Limits) : [],
);

export interface Reload {
  /** The configuration that the server uses from now on. */
  readonly config: ServerConfig;
  /** The changes that take effect now, such as `logLevel: info → debug`. */
  readonly changed: readonly string[];
  /** The names of the changed settings that take effect only at the next start. */
  readonly restart: readonly string[];
}

/** Merges a reloaded configuration (`file`) into the `running` one, and reports the changes. */
export function reloadConfig(running: ServerConfig, file: ServerConfig): Reload {
  const changed: string[] = [];
  const restart: string[] = [];
  const limits: { -readonly [Key in keyof Limits]: number } = { ...running.limits };
  for (const key of Object.keys({ ...limits, ...file.limits }) as (keyof Limits)[]) {
    const [from, to] = [limitOf(running, key), limitOf(file, key)];
    if (from === to) continue;
    if (!liveLimits.includes(key)) restart.push(`limits.${key}`);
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
  const differs = (field: string): boolean => effectOf(running, field) !== effectOf(file, field);
  for (const [key, row] of Object.entries<Setting>(serverSettings))
    if (!row.isLive && key !== "limits" && (row.fields ?? [fieldOfSetting(key, row)]).some(differs))
      restart.push(key);
  const security: SecurityConfig = {};
  for (const key of ["tls", "peerTls", "clusterKey"] as const) {
    if (!differs(key)) continue;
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

/** What applies for the settings whose rows have no default. */
const whenUnset: Partial<ServerConfig> = {
  scrubEveryMs: defaultScrubEveryMs,
  logTo: [serverSettings.logTo.unset],
  keySeparators: defaultKeySeparators,
};

/** Returns a field as text with its defaults, so that spelling out a default is no change. */
function effectOf(config: ServerConfig, field: string): string {
  const value: unknown = Reflect.get({ ...defaultsOf(serverSettings), ...whenUnset, ...config }, field);
  const { keys } = (serverSettings as SettingRows)[field] ?? {};
  if (keys === undefined) return JSON.stringify(value);
  if (field === "tls" || field === "peerTls")
    return JSON.stringify([{ ...config[field], rules: undefined }, fullTlsRules(config[field]?.rules)]);
  // Only a given tokenTtl also applies to kvraft's own tokens.
  return JSON.stringify({ ...presetsOf(keys), ...defaultsOf(keys), tokenTtlMs: undefined, ...Object(value) });
}

function limitOf({ limits }: ServerConfig, key: keyof Limits): number {
  return limits[key] ?? Number((serverSettings.limits.keys as SettingRows)[key]?.default);
}

function modeOf({ peerTls }: SecurityConfig): string {
  return `${fullTlsRules(peerTls?.rules).verify} ${peerTls?.dialling === undefined} ${peerTls?.selfSignedMs}`;
}

/** Returns the setting `history` in YAML, without its defaults. Empty if it has only those. */
export function changedHistoryText(history: History): string {
  const defaults = historyText(defaultHistory).slice(1, -1).split(", ");
  const changed = historyText(history)
    .slice(1, -1)
    .split(", ")
    .filter((field) => !defaults.includes(field));
  return changed.length === 0 ? "" : `{${changed.join(", ")}}`;
}

function historyText({ revisions, ageMs, bytes, automatic }: History): string {
  if (automatic === false) return "{automatic: false}";
  return `{revisions: ${revisions}, age: ${formatDuration(ageMs)}, bytes: ${formatSize(bytes)}}`;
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
