import { expect, test } from "bun:test";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

const parsed = (tracing) => parseServerConfig(`me: 0\nservers: ["a:1"]\ntracing: {${tracing}}`, "a.yml");

test.each([
  "endpoint: collector:4317",
  "endpoint: http://collector:4318/v1/traces",
  "endpoint: unix:///run/otlp",
  "sampleRate: 100",
  "sampleRate: -0.1",
  "sampleRate: .nan",
  "serviceName: [a]",
])("%s is refused", (line) => {
  expect(() => parsed(line)).toThrow(`tracing.${line.split(":")[0]}: found`);
});

test("settings that cannot give a span cause a warning", () => {
  expect(parsed("sampleRate: 1").warnings.join()).toContain("set tracing.endpoint");
  expect(parsed("endpoint: http://b:4317").warnings.join()).toContain("set etcd.listen or http.listen");
});

test("a change needs a restart", () => {
  const [before, after] = [0, 1].map((rate) => parsed(`endpoint: http://b:4317, sampleRate: ${rate}`).config);
  expect(reloadConfig(before, after)).toEqual({ config: before, changed: [], restart: ["tracing"] });
});
