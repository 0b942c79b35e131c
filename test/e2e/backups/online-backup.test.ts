import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";

// `kvraft snapshot save` makes a backup of a running cluster.

let cluster: Cluster;

beforeAll(async () => {
  cluster = await Cluster.start({ limits: { memtableBytes: "256KiB" } });
}, 300_000);

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

test("a backup holds one moment of the database, with every write that was acknowledged before", async () => {
  const client = cluster.client({ timeoutMs: 20_000 });
  const keys = Array.from({ length: 300 }, (_, at) => `key ${at}`);
  await Promise.all(keys.map((key) => client.put(key, "v".repeat(2000))));
  // Each round writes its number to the first key, and then to the second one. So the second number is never higher.
  let isOver = false;
  let rounds = 0;
  const writing = (async () => {
    for (; !isOver; rounds++) {
      await client.put("pair 1", `${rounds}`);
      await client.put("pair 2", `${rounds}`);
    }
  })();
  await until("writes are under way", () => rounds > 5);
  const directory = temporaryDirectory();
  const path = join(directory, "file");
  const saved = await cluster.cli(["snapshot", "save", path, "-o", "json"], { timeoutMs: 60_000 });
  isOver = true;
  await writing;
  expect(saved).toMatchObject({ code: 0, stderr: "" });
  expect(JSON.parse(saved.stdout).keys).toBeGreaterThanOrEqual(300);
  expect(readdirSync(directory)).toEqual(["file"]);

  await using next = new Cluster({ nodes: 1 });
  expect((await kvraft(["snapshot", "restore", path, next.servers[0]!.configPath])).code).toBe(0);
  next.servers[0]!.start();
  await next.awaitLeader();
  const restored = next.client();
  const recordsOf = (from: KVClient) => Promise.all(keys.map((key) => from.getRecord(key)));
  expect(await recordsOf(restored)).toEqual(await recordsOf(client));
  const [first = "-1", second = "-1"] = [await restored.get("pair 1"), await restored.get("pair 2")];
  expect(Number(second)).toBeGreaterThanOrEqual(5);
  expect(Number(first)).toBeLessThan(rounds);
  expect(Number(first) - Number(second) === 0 || Number(first) - Number(second) === 1).toBe(true);
}, 120_000);

test("a backup of each server has the same content", async () => {
  await cluster.awaitEqual();
  const checksums: string[] = [];
  for (const index of [0, 1, 2]) {
    const path = join(temporaryDirectory(), "file");
    const saved = await cluster.cli(["snapshot", "save", path, "--server", cluster.address(index)]);
    expect(saved).toMatchObject({ code: 0, stderr: "" });
    const { keys, bytes, revision } = JSON.parse(
      (await kvraft(["snapshot", "inspect", path, "-o", "json"])).stdout,
    );
    checksums.push(`${keys} ${bytes} ${revision}`);
  }
  expect(new Set(checksums).size).toBe(1);
}, 300_000);

test("a backup of an unreachable server ends with status 3, and leaves no file", async () => {
  const path = join(temporaryDirectory(), "file");
  const failed = await cluster.cli([
    "snapshot",
    "save",
    path,
    "--server",
    "127.0.0.1:9",
    "--timeout",
    "500ms",
  ]);
  expect(failed.code).toBe(3);
  expect(existsSync(path) || existsSync(`${path}.part`)).toBe(false);
}, 30_000);
