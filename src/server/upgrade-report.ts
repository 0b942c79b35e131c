import type { MemberUpgradeStatus } from "../api/status.ts";
import type { ServerConfig } from "../config/config.ts";
import { finalizeAfterMsOf } from "../config/defaults.ts";
import { mainPortProtocolsOf } from "../config/main-port.ts";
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
  const missingSettings = compareVersions(oldestVersion, "0.17.0") < 0 ? neededByPreviousRelease(config) : [];
  return {
    oldestVersion,
    pending: featuresAbove(machine.featureLevel, level),
    waitedMs: levelRaiser.waitedMs,
    ...(finalizeAfterMs < Infinity && { finalizeAfterMs }),
    ...(config.levelMax !== undefined && { levelMax: config.levelMax }),
    ...(missingSettings.length > 0 && { missingSettings }),
    newSettings: [
      ...new Set([
        ...settingsAfter(oldestVersion, serverSettings, config),
        ...(compareVersions(oldestVersion, "0.18.0") < 0 && hasProtocolWithoutPort(config)
          ? ["protocols"]
          : []),
      ]),
    ],
  };
}

/** Returns the settings that this server can do without, and that 0.16.0 needs. */
function neededByPreviousRelease({ standby, etcd }: ServerConfig): string[] {
  return [
    // That release cannot log in at the other site with the cluster key, and so could not fence itself.
    ...(standby?.usesClusterKey ? ["standby.urlFile"] : []),
    ...(etcd?.listen.length === 0 ? ["etcd.listen"] : []),
  ];
}

/** 0.17.0 lets the main port of an open server speak only the protocols that have their own port on loopback. */
function hasProtocolWithoutPort(config: ServerConfig): boolean {
  const { protocols: _, ...unset } = config;
  return mainPortProtocolsOf(config).some((name) => !mainPortProtocolsOf(unset).includes(name));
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
