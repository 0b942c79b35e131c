/** Short names for the defaults of settings.ts. They are apart from config.ts, which a client loads without the table. */
import type { History, Limits, MembershipSettings, ServerConfig, Timings } from "./config.ts";
import { defaultsOf, presetsOf } from "./setting.ts";
import { serverSettings } from "./settings.ts";

const { timings, limits, history, etcd, backup, scrub, upgrade, logLevel, slowRequest } = serverSettings;

/** The heartbeat and the election timeouts are those of etcd. They outlast the pauses of a busy machine. */
export const defaultTimings: Timings = presetsOf(timings.keys);
export const defaultLimits: Limits = presetsOf(limits.keys);
export const defaultHistory: History = { ...presetsOf(history.keys), leastMs: 60_000 };
export const defaultEtcd = presetsOf(etcd.keys);
export const defaultTokenTtlMs = etcd.keys.tokenTtl.default;
export const defaultTestEveryMs = backup.keys.testEvery.default;
export const defaultScrubEveryMs = scrub.keys.every.default;
export const defaultFinalizeAfterMs = upgrade.keys.finalizeAfter.preset;
export const defaultLogLevel = presetsOf({ logLevel }).logLevel;
export const defaultSlowRequestMs = slowRequest.default;
export const { logFormat: defaultLogFormat, notifyWhen: defaultNotifyWhen } = defaultsOf(serverSettings);
export const {
  tokenRenewal: defaultTokenRenewal,
  gateway: defaultGateway,
  snapshotFormat: defaultSnapshotFormat,
} = defaultsOf(etcd.keys);
const defaultMembership = defaultsOf(serverSettings.membership.keys);

/** Returns the section `membership` with its defaults. */
export function membershipSettingsOf({
  membership,
}: Pick<ServerConfig, "membership">): MembershipSettings & typeof defaultMembership {
  return { ...defaultMembership, ...membership };
}

const earlyElection = { timeoutMs: 400, staggerMs: 50, lateMs: 300, waryMs: 3_600_000 };

/** Returns the times of raft/early-election.ts. They suit only the default timings, and given timings are obeyed. */
export function earlyElectionOf({
  timings,
  hasGivenTimings,
}: Pick<ServerConfig, "timings" | "hasGivenTimings">): typeof earlyElection | undefined {
  const names = ["tickMs", "heartbeatMs", "electionMinMs", "electionMaxMs"] as const;
  return !hasGivenTimings && names.every((name) => timings[name] === defaultTimings[name])
    ? earlyElection
    : undefined;
}

/** Returns the setting `upgrade.finalizeAfter` in ms, or Infinity for `never`. */
export function finalizeAfterMsOf({ upgrade }: Pick<ServerConfig, "upgrade">): number {
  const { finalizeAfterMs = defaultFinalizeAfterMs } = upgrade ?? {};
  return finalizeAfterMs === "never" ? Infinity : finalizeAfterMs;
}
