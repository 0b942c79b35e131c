import type { MemberUpgradeStatus } from "../api/status.ts";
import { compareVersions } from "../api/upgrade.ts";
import { finalizeAfterMsOf } from "../config/defaults.ts";
import { fieldOfSetting, type SettingRows } from "../config/setting.ts";
import { serverSettings } from "../config/settings.ts";
import { featuresAbove, firstReleaseOf } from "../kv/feature-level.ts";
import { layoutLevel } from "../offline/flat-move.ts";
import { isFlat } from "../offline/layout.ts";
import type { Replica } from "../replica/replica.ts";

const shortFormsSince = "0.12.0";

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
    newSettings: settingsAfter(oldestVersion, serverSettings, config),
    ...(config.longForms &&
      compareVersions(shortFormsSince, oldestVersion) > 0 && { longForms: config.longForms }),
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
