import { expect, test } from "bun:test";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { upgradeReportOf } from "../../../src/server/upgrade-report.ts";

function newSettingsAt(featureLevel: number, lines: string): readonly string[] {
  const { config } = parseServerConfig(
    `me: 0\nservers: ["a:1"]\ndataDir: /no/such/directory\n${lines}`,
    "a.yml",
  );
  const replica = { machine: { featureLevel }, levelRaiser: { waitedMs: 0 } };
  return upgradeReportOf({ config, level: 8, version: "0.11.0", ...replica }).newSettings;
}

test("a member names exactly the given settings that the oldest release of its level refuses", () => {
  const lines = `backup: {to: "s3://bucket", testEvery: 0, keyFile: key, kmsKey: alias/key}
standby: {of: "kvraft://b:1"}
upgrade: {finalizeAfter: 1d}`;
  expect(newSettingsAt(7, lines)).toEqual([
    "backup.testEvery",
    "backup.keyFile",
    "backup.kmsKey",
    "standby",
    "upgrade",
  ]);
  expect(newSettingsAt(8, lines)).toEqual(["upgrade"]);
  for (const section of ["{}", "{endpoint: http://b:4317}"])
    expect(newSettingsAt(8, `tracing: ${section}`)).toEqual(["tracing"]);
  expect(newSettingsAt(8, "membership: {whenRemoved: stop}")).toEqual(["membership.whenRemoved"]);
  expect(newSettingsAt(7, "backup: {to: backups}")).toEqual([]);
});
