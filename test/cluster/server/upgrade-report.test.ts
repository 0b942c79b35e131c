import { expect, test } from "bun:test";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { serverSettings } from "../../../src/config/settings.ts";
import { upgradeReportOf } from "../../../src/server/upgrade-report.ts";
import { minClusterLevel, minSupportedRelease } from "../../../src/wire/feature-level.ts";

const newSettingsOf = (lines: string) => reportOf(lines).newSettings;

function reportOf(lines: string) {
  const { config } = parseServerConfig(`servers: ["a:1"]\ndataDir: /no/such/directory\n${lines}`, "a.yml");
  const replica = { machine: { featureLevel: minClusterLevel }, levelRaiser: { waitedMs: 0 } };
  return upgradeReportOf({ config, level: minClusterLevel, version: "99.0.0", ...replica });
}

/** Lets a setting count as one that `version` has added. */
function since(row: object, version: string): Disposable {
  const before = Reflect.get(row, "since");
  Object.assign(row, { since: version });
  return {
    [Symbol.dispose]: () =>
      before ? Reflect.set(row, "since", before) : Reflect.deleteProperty(row, "since"),
  };
}

test("a member names exactly the given settings that the oldest release of its level refuses", () => {
  using _section = since(serverSettings.tracing, "99.0.0");
  using _key = since(serverSettings.backup.keys.testEvery, "99.0.0");
  using _known = since(serverSettings.upgrade, minSupportedRelease);
  expect(newSettingsOf("backup: {to: backups, testEvery: 0}\nupgrade: {finalizeAfter: 1d}")).toEqual([
    "backup.testEvery",
  ]);
  for (const section of ["{}", "{endpoint: http://b:4317}"])
    expect(newSettingsOf(`tracing: ${section}`)).toEqual(["tracing"]);
  expect(newSettingsOf("backup: {to: backups}")).toEqual([]);
});

test("an open server names protocols if its main port speaks one that has no port of its own", () => {
  using _known = since(serverSettings.protocols, minSupportedRelease);
  expect(newSettingsOf("listen: 127.0.0.1:5001\nprotocols: [native, http]")).toEqual(["protocols"]);
  expect(newSettingsOf("listen: 127.0.0.1:5001\nprotocols: [native, http]\nhttp: 8001")).toEqual([]);
});

test("a site that logs in with the cluster key needs a URL before a rollback", () => {
  const site = (more: string) => `secure: true\nclusterKey: k\nstandby: {of: 'kvraft://other:1'${more}}`;
  expect(reportOf(site("")).missingSettings).toEqual(["standby.urlFile"]);
  expect(reportOf(site(", urlFile: u")).missingSettings).toBeUndefined();
});

test("a section etcd that only sets up the main port needs a port before a rollback", () => {
  const server = (more: string) => `secure: true\nclusterKey: k\netcd: {tokenTtl: 5m${more}}`;
  expect(reportOf(server("")).missingSettings).toEqual(["etcd.listen"]);
  expect(reportOf(server(", listen: 127.0.0.1:2379")).missingSettings).toBeUndefined();
  expect(reportOf("secure: true\nclusterKey: k").missingSettings).toBeUndefined();
});
