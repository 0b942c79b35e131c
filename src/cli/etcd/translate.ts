import { stringify } from "yaml";
import type { NumberRange } from "../../config/scalars.ts";
import { serverSettings } from "../../config/settings.ts";
import { formatDuration, formatSize } from "../../config/units.ts";
import { KvraftError } from "../../lib/error.ts";
import { clusterSettings, listenersOf, listenTexts, memberNameOf } from "./cluster-flags.ts";
import { etcdFlags } from "./flag-table.ts";
import type { EtcdFlagName, GivenFlags } from "./given-flags.ts";
import { tlsSettings, tokenRules } from "./security-flags.ts";
import { tracingOfFlags } from "./tracing-flags.ts";

type Warn = (line: string) => void;

const logLevels = {
  debug: "debug",
  info: "info",
  warn: "warn",
  warning: "warn",
  error: "error",
  panic: "error",
  fatal: "error",
};

export function dataDirOfFlags(flags: GivenFlags): string {
  return flags.text("data-dir") ?? `${memberNameOf(flags)}.etcd`;
}

/** Returns the configuration of a server as YAML. Throws a KvraftError (CONFIG) for a flag that is wrong or refused. */
export function translateFlags(flags: GivenFlags, hasData: boolean, warn: Warn): string {
  checkFates(flags, hasData, warn);
  const dataDir = dataDirOfFlags(flags);
  const listeners = listenersOf(flags);
  const quotaBytes = Math.max(0, flags.whole("quota-backend-bytes", Number.NEGATIVE_INFINITY) ?? 0);
  const listen = listenTexts(listeners.clients);
  const httpListen = listenTexts(listeners.http).filter((url) => !listen.includes(url));
  const settings = {
    dataDir,
    ...clusterSettings(flags, listeners, hasData),
    etcd: {
      listen,
      httpListen: httpListen.length === 0 ? undefined : httpListen,
      ...portSettings(flags, warn),
    },
    metrics: listeners.metrics.length === 0 ? undefined : { listen: listenTexts(listeners.metrics) },
    ...tlsSettings(flags, listeners, dataDir, warn),
    forceNewCluster: flags.boolean("force-new-cluster") || undefined,
    bcryptCost: bcryptCostOf(flags),
    timings: timingsOf(flags),
    limits: {
      quotaBytes: quotaBytes && formatSize(quotaBytes),
      logTailEntries: flags.whole("snapshot-catchup-entries"),
    },
    history: historyOf(flags),
    logLevel: flags.word("log-level", logLevels),
    logFormat: flags.word("log-format", { json: "json", console: "text" }),
    logTo: flags
      .list("log-outputs")
      ?.map((to) => (to === "default" || to === "systemd/journal" ? "stderr" : to)),
    slowRequest: durationText(flags.durationMs("warning-unary-request-duration")),
    tracing: tracingOfFlags(flags, warn),
    notifyWhen: "ready",
  };
  return stringify(settings, { lineWidth: 0 });
}

function checkFates(flags: GivenFlags, hasData: boolean, warn: Warn): void {
  const idle: string[] = [];
  for (const [name, { text, from, isOfFile }] of flags.values) {
    const flag = etcdFlags.get(name);
    if (flag === undefined || flag.fate === "translated") continue;
    if (flag.fate === "without effect" || (hasData && name.startsWith("discovery")))
      idle.push(isOfFile ? name : from);
    else if (flag.isBoolean ? flags.boolean(name as EtcdFlagName) : text !== "off")
      throw new KvraftError("CONFIG", `${from}: kvraft cannot do this; ${flag.note.replaceAll("`", '"')}`);
  }
  if (idle.length > 0) warn(`These flags of etcd have no effect in kvraft: ${idle.join(", ")}`);
}

function portSettings(flags: GivenFlags, warn: Warn): object {
  /** Clamps a flag's value to kvraft's range, so that a generous limit does not stop the server. 0 selects the default. */
  const within = (
    name: EtcdFlagName,
    value: number | undefined,
    { min, max }: NumberRange,
    format: (value: number) => string | number,
  ) => {
    if (!value) return undefined;
    const used = Math.min(max, Math.max(min, value));
    if (used !== value)
      warn(`${flags.nameOf(name)}: ${format(value)} is beyond kvraft's limit, so ${format(used)} is used`);
    return format(used);
  };
  const { ttlMs, isFixed } = tokenRules(flags, warn);
  const hosts = flags.list("host-whitelist");
  const progress = "watch-progress-notify-interval";
  return {
    nativeClients: true,
    snapshotFormat: "etcd",
    importDataDir: true,
    keepRevision: true,
    keepHistory: true,
    dialect: true,
    walDir: flags.text("wal-dir"),
    hosts: hosts?.includes("*") ? undefined : hosts,
    gateway: flags.boolean("enable-grpc-gateway"),
    requestBytes: within(
      "max-request-bytes",
      flags.whole("max-request-bytes"),
      serverSettings.etcd.keys.requestBytes.is,
      formatSize,
    ),
    transactionOperations: within(
      "max-txn-ops",
      flags.whole("max-txn-ops"),
      serverSettings.etcd.keys.transactionOperations.is,
      Number,
    ),
    progressInterval: within(
      progress,
      flags.durationMs(progress),
      serverSettings.etcd.keys.progressInterval.is,
      formatDuration,
    ),
    tokenTtl: within(
      isFixed ? "auth-token" : "auth-token-ttl",
      ttlMs,
      serverSettings.etcd.keys.tokenTtl.is,
      formatDuration,
    ),
    tokenRenewal: isFixed ? false : undefined,
  };
}

function bcryptCostOf(flags: GivenFlags): number {
  const cost = flags.whole("bcrypt-cost") || 10;
  if (cost < 4 || cost > 14) throw flags.wrong("bcrypt-cost", "4 to 14");
  return cost;
}

/** etcd draws each timeout between the given one and its double. */
function timingsOf(flags: GivenFlags): object | undefined {
  const given = [flags.whole("heartbeat-interval", 1), flags.whole("election-timeout", 1)];
  if (given.every((ms) => ms === undefined)) return undefined;
  const [heartbeatMs = 100, electionMs = 1000] = given;
  if (electionMs < 5 * heartbeatMs || electionMs > 50_000)
    throw flags.wrong("election-timeout", `${5 * heartbeatMs} (five heartbeats) to 50000 milliseconds`);
  return {
    tick: heartbeatMs < 10 ? formatDuration(heartbeatMs) : undefined,
    heartbeat: formatDuration(heartbeatMs),
    electionMin: formatDuration(electionMs),
    electionMax: formatDuration(2 * electionMs),
  };
}

function historyOf(flags: GivenFlags): object {
  const name = "auto-compaction-retention";
  const isByRevision = flags.word("auto-compaction-mode", { periodic: false, revision: true }) === true;
  const text = flags.text(name) ?? "0";
  // A bare number means hours, or revisions in that mode. In revision mode, etcd reads a duration as its nanoseconds.
  const kept = /^\d+$/.test(text)
    ? Number(text) * (isByRevision ? 1 : 3_600_000)
    : flags.durationMs(name)! * (isByRevision ? 1e6 : 1);
  if (kept === 0) return { automatic: false };
  return {
    revisions: isByRevision
      ? Math.min(kept, serverSettings.history.keys.revisions.is.max)
      : serverSettings.history.keys.revisions.is.max,
    age: formatDuration(
      isByRevision
        ? serverSettings.history.keys.age.is.max
        : Math.min(kept, serverSettings.history.keys.age.is.max),
    ),
    bytes: formatSize(serverSettings.history.keys.bytes.is.max),
  };
}

function durationText(ms: number | undefined): string | undefined {
  return ms ? formatDuration(ms) : undefined;
}
