import type { MemberUpgradeStatus } from "../api/status.ts";
import { compareVersions } from "../api/upgrade.ts";
import { finalizeAfterMsOf, type ServerConfig } from "../config/config.ts";
import { layoutLevel } from "../directory/flat-move.ts";
import { isFlat } from "../directory/layout.ts";
import { featuresAbove, firstReleaseOf } from "../kv/feature-level.ts";
import type { Replica } from "../replica/replica.ts";

/** The settings that came after 0.8.0. A release refuses a file with a setting that it does not know. */
const laterSettings: readonly { name: string; since: string; isGiven(config: ServerConfig): boolean }[] = [
  { name: "backup.testEvery", since: "0.9.0", isGiven: ({ backup }) => backup?.testEveryMs !== undefined },
  { name: "backup.keyFile", since: "0.9.0", isGiven: ({ backup }) => backup?.keyFile !== undefined },
  { name: "backup.kmsKey", since: "0.9.0", isGiven: ({ backup }) => backup?.kmsKey !== undefined },
  { name: "standby", since: "0.9.0", isGiven: ({ standby }) => standby !== undefined },
  { name: "upgrade", since: "0.10.0", isGiven: ({ upgrade }) => upgrade !== undefined },
  {
    name: "membership.whenRemoved",
    since: "0.11.0",
    isGiven: ({ membership }) => membership?.whenRemoved !== undefined,
  },
  { name: "tracing", since: "0.11.0", isGiven: ({ tracing }) => tracing !== undefined },
];

/** What a member's status says about upgrades and rollbacks. */
export function upgradeReportOf({
  config,
  level,
  version,
  machine,
  levelRaiser,
}: Replica): MemberUpgradeStatus {
  const neededLevel = Math.max(machine.featureLevel, isFlat(config.dataDir) ? 1 : layoutLevel);
  const oldestVersion = firstReleaseOf(neededLevel) ?? version;
  const finalizeAfterMs = finalizeAfterMsOf(config);
  return {
    oldestVersion,
    pending: featuresAbove(machine.featureLevel, level),
    waitedMs: levelRaiser.waitedMs,
    ...(finalizeAfterMs < Infinity && { finalizeAfterMs }),
    ...(config.levelMax !== undefined && { levelMax: config.levelMax }),
    newSettings: laterSettings
      .filter(({ since, isGiven }) => isGiven(config) && compareVersions(since, oldestVersion) > 0)
      .map(({ name }) => name),
  };
}
