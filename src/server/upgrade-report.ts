import type { MemberUpgradeStatus } from "../api/status.ts";
import { finalizeAfterMsOf } from "../config/defaults.ts";
import { fieldOfSetting, type SettingRows } from "../config/setting.ts";
import { serverSettings } from "../config/settings.ts";
import { compareVersions } from "../lib/version.ts";
import type { Replica } from "../replica/replica.ts";
import { featuresAbove, firstReleaseOf } from "../wire/feature-level.ts";

/** What a member's status says about upgrades and rollbacks. */
export function upgradeReportOf({
  config,
  level,
  version,
  machine,
  levelRaiser,
}: Replica): MemberUpgradeStatus {
  const oldestVersion = firstReleaseOf(machine.featureLevel) ?? version;
  const finalizeAfterMs = finalizeAfterMsOf(config);
  return {
    oldestVersion,
    pending: featuresAbove(machine.featureLevel, level),
    waitedMs: levelRaiser.waitedMs,
    ...(finalizeAfterMs < Infinity && { finalizeAfterMs }),
    ...(config.levelMax !== undefined && { levelMax: config.levelMax }),
    // Before 0.17.0, a site cannot log in at the other with the cluster key, and so could not fence itself.
    ...(config.standby?.usesClusterKey &&
      compareVersions(oldestVersion, "0.17.0") < 0 && { missingSettings: ["standby.urlFile"] }),
    newSettings: settingsAfter(oldestVersion, serverSettings, config),
  };
}

/** Returns the given settings that `version` does not know, and therefore refuses. */
function settingsAfter(version: string, rows: SettingRows, values: object): string[] {
  return Object.entries(rows).flatMap(([key, row]) => {
    const value: unknown = Reflect.get(values, fieldOfSetting(key, row));
    if (value === undefined) return [];
    if (row.since !== undefined && compareVersions(row.since, version) > 0) return [key];
    return settingsAfter(version, row.keys ?? {}, Object(value)).map((name) => `${key}.${name}`);
  });
}
