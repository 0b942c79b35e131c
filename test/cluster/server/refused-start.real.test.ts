import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { clientEndsOf, makeKVClient } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { startKVServer } from "../../../src/server/kv-server.ts";
import { RealCluster } from "../../unit/client/real-cluster.ts";

// Three real nodes run in this process, on real sockets and disks. So a lock that a refused start leaves would remain.

const cluster = new RealCluster();
const { addresses, directory } = cluster;

beforeAll(() => cluster.startAll());
afterAll(() => cluster.end());

test("a second server on the same directory or port is refused, and keeps no lock", async () => {
  await expect(startKVServer(cluster.configOf(0))).rejects.toThrow("is locked by another process");
  const other = { ...cluster.configOf(0), dataDir: join(directory, "other") };
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(startKVServer(other)).rejects.toThrow("the port is in use");
  await cluster.stop(0);
  await cluster.start(0);
  await cluster.leader();
});

test("a log that was set back to an earlier state is refused at each start, and no lock remains", async () => {
  const client = makeKVClient(clientEndsOf(addresses));
  const [log, older, kept] = ["log", "log-older", "log-kept"].map((name) =>
    join(cluster.configOf(1).dataDir, name),
  );
  await cluster.stop(1);
  cpSync(log!, older!, { recursive: true });
  await cluster.start(1);
  await client.put("more", "1");
  const wanted = Math.max(...(await client.status()).map((node) => node.applied ?? 0));
  while ((await client.status())[1]!.applied! < wanted) await Bun.sleep(5);
  await cluster.stop(1);
  renameSync(log!, kept!);
  renameSync(older!, log!);
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(startKVServer(cluster.configOf(1))).rejects.toThrow(
      /was reverted to an earlier state.*Nothing was changed/,
    );
  rmSync(log!, { recursive: true });
  renameSync(kept!, log!);
  await cluster.start(1);
  await client.put("more", "2");
  expect(await client.get("more")).toBe("2");
  await client.close();
}, 120_000);

test("a start that fails at any line of its log leaves nothing running", async () => {
  await cluster.stop(2);
  const real = realEnv();
  let timerCount = 0;
  const clock = Object.assign(new BunClock(), {
    after: (ms: number, run: () => void) => {
      timerCount++;
      return real.clock.after(ms, run);
    },
  });
  // A server that lists another server too logs a line in the middle of the start of its node.
  const config = {
    ...cluster.configOf(2),
    servers: [...cluster.configOf(2).servers, { host: "127.0.0.1", port: 1 }],
  };
  let failureCount = 0;
  for (; ; failureCount++) {
    let lineCount = 0;
    const log = () => {
      if (lineCount++ === failureCount) throw new Error("the log is broken");
    };
    const outcome = await startKVServer(config, { env: { ...real, clock }, log }).catch(String);
    lineCount = Number.POSITIVE_INFINITY;
    if (typeof outcome !== "string") {
      await outcome.stop();
      break;
    }
    expect(outcome).toContain("the log is broken");
    await Bun.sleep(100);
    const before = timerCount;
    await Bun.sleep(1200);
    expect(timerCount).toBe(before);
  }
  expect(failureCount).toBeGreaterThan(1);
  await cluster.start(2);
}, 60_000);
