import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseClientConfig } from "../../../src/config/client-config.ts";
import { defaultHistory, defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { GivenSettings } from "../../../src/config/given-settings.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const directory = join(import.meta.dir, "../../../config");
const read = (name: string) => readFileSync(join(directory, name), "utf8");

const local = [5001, 5002, 5003].map((port) => ({ host: "127.0.0.1", port }));

test("the files of the three servers differ only in me", () => {
  for (const me of [0, 1, 2]) {
    const { config, warnings } = parseServerConfig(read(`server${me + 1}.yml`), `server${me + 1}.yml`);
    expect(warnings).toEqual([]);
    expect(config).toEqual({
      me,
      servers: local,
      dataDir: `data/server${me + 1}`,
      timings: defaultTimings,
      limits: defaultLimits,
      history: defaultHistory,
      logLevel: "info",
    });
  }
});

test("the file of the client names the same servers", () => {
  expect(parseClientConfig(read("client.yml"), "client.yml")).toEqual({
    servers: local,
    clusterId: undefined,
    timeoutMs: 5000,
  });
});

test("the file of every option shows each key at its default", () => {
  const text = read("every-option.yml");
  const defaults = new GivenSettings({});
  const asShipped = parseServerConfig(text, "every-option.yml", defaults).config;
  // These settings are off unless they are given.
  const usual = text.replaceAll(/^# (http|etcd|tls|peerTls|backup|standby|clusterKey):\n(#.*\n)*/gm, "");
  const uncommented = usual.replaceAll(/^# ( *[a-zA-Z]+:( |$))/gm, "$1");
  const given = new GivenSettings({});
  const { config } = parseServerConfig(uncommented, "every-option.yml", given);
  // A setting that an earlier release refuses stays in the configuration, even with its default.
  expect(config).toMatchObject(asShipped);
  const valuesOf = ({ used }) => used.map(({ setting, value }) => `${setting}: ${value || null}`).sort();
  expect(valuesOf(given)).toEqual(valuesOf(defaults));

  const keys = ["me", "servers", "dataDir", "timings", "limits", "logLevel", "levelMax"];
  keys.push("history", "revisions", "age", "bytes");
  keys.push(
    ...Object.keys(defaultTimings).map((key) => key.replace(/Ms$/, "")),
    ...Object.keys(defaultLimits),
  );
  for (const key of keys) expect(uncommented).toMatch(new RegExp(`^[ -]*${key}:`, "m"));
});
