import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { defaultHistory, defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { startKVServer } from "../../../src/server/kv-server.ts";
import { supportedLevel, testLevel } from "../../../src/wire/feature-level.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

// Goal: a server that is too old says so and ends with status 2. Method: the binary under test is the old build, and the
// test itself runs a server that supports one more level.

const tooHigh = `it has level ${testLevel}, and this build supports levels up to ${supportedLevel}; use a newer build`;

test("the binary does not join a newer cluster, and uses neither its data directory nor its state", async () => {
  const directory = temporaryDirectory();
  const dataDir = join(directory, "newer");
  const [port, otherPort] = freePorts(2) as [number, number];
  const rise = Promise.withResolvers<void>();
  const newer = await startKVServer(
    {
      ...{ me: 0, servers: [{ host: "127.0.0.1", port }], dataDir },
      ...{ timings: defaultTimings, limits: defaultLimits, history: defaultHistory, logLevel: "info" },
    },
    {
      level: testLevel,
      log: (_, line) => {
        if (line.startsWith(`The cluster has level ${testLevel} now`)) rise.resolve();
      },
    },
  );
  await rise.promise;
  const configOf = (name: string, port: number, dataDir: string) => {
    const path = join(directory, name);
    writeFileSync(path, JSON.stringify({ me: 0, servers: [{ ip: "127.0.0.1", port }], dataDir }));
    return path;
  };
  const late = configOf("late.yml", otherPort, join(directory, "late"));
  const joining = await kvraft(["server", late, "--join", `127.0.0.1:${port}`]);
  expect(joining.stderr).toContain(`Cannot join the cluster: the cluster has level ${testLevel}`);
  expect(joining.code).toBe(2);
  await newer.stop();

  const starting = await kvraft(["server", configOf("newer.yml", port, dataDir)]);
  expect(starting.stderr).toContain(`Cannot use the stored state: ${tooHigh}`);
  expect(starting.code).toBe(2);
  const saving = await kvraft(["snapshot", "save", join(directory, "backup"), "--data-dir", dataDir]);
  expect(saving.stderr).toContain(tooHigh);
  expect(saving.code).toBe(2);
});
