import { expect, test } from "bun:test";
import type { ServerConfig } from "../../../src/config/config.ts";
import { reloadConfig } from "../../../src/config/reload.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";

function config(lines: string): ServerConfig {
  return parseServerConfig(`me: 0\nservers: [{ip: a, port: 1}]\n${lines}\n`, "n.yml").config;
}

test("a reload changes the log level and the limits that can change, and names the changes", () => {
  const running = config("");
  const file = config(
    "logLevel: debug\nlimits: {connections: 7, requestsInFlight: 8, logTailEntries: 9, logTailBytes: 1MiB, uncommittedBytes: 32MiB}\nhistory: {age: 1m}",
  );
  expect(reloadConfig(running, file)).toEqual({
    config: file,
    changed: [
      "limits.connections: 1000000 → 7",
      "limits.requestsInFlight: 65536 → 8",
      "limits.logTailEntries: 100000 → 9",
      "limits.logTailBytes: 64MiB → 1MiB",
      "limits.uncommittedBytes: 64MiB → 32MiB",
      "history: {revisions: 1000000, age: 1h, bytes: 256MiB} → {revisions: 1000000, age: 1m, bytes: 256MiB}",
      "logLevel: info → debug",
    ],
    restart: [],
  });
  expect(reloadConfig(file, file)).toEqual({ config: file, changed: [], restart: [] });
});

test("settings that cannot change while the server runs stay as they are, and are named", () => {
  const running = config("");
  const file = parseServerConfig(
    "me: 1\nservers: [{ip: a, port: 1}, {ip: b, port: 2}, {ip: c, port: 3}]\ndataDir: d\n" +
      "timings: {electionMax: 700ms}\nlimits: {memtableBytes: 1MiB, clientOutputBytes: 64MiB}\n",
    "n.yml",
  ).config;
  expect(reloadConfig(running, file)).toEqual({
    config: running,
    changed: [],
    restart: ["limits.clientOutputBytes", "limits.memtableBytes", "me", "servers", "dataDir", "timings"],
  });
});

test("a reload does not take over a limit that is too small for the largest put", () => {
  const running = config("");
  const file = config("limits: {valueBytes: 1KiB, uncommittedBytes: 1MiB}");
  const { config: after, changed, restart } = reloadConfig(running, file);
  expect(changed).toEqual([]);
  expect(restart).toEqual(["limits.valueBytes", "limits.uncommittedBytes (a put must fit into it)"]);
  expect(after.limits).toEqual(running.limits);
});
