import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { runPath } from "../../../src/leveldb/directory-names.ts";
import { filesOf, readManifest } from "../../../src/leveldb/manifest.ts";
import { mayLackLocks } from "../../../src/lib/advice.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { killDuringPut } from "../interrupted-put.ts";
import { readSegments } from "../log-files.ts";

// `kvraft doctor` on the directory of a real server: while the server runs, after it stopped, after kill -9, and with
// corruption.

let cluster: Cluster;
/** The directory of a server that stopped in an orderly way, with several runs. Each test uses a copy. */
let stopped: string;
let killed: string;

beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1, limits: { memtableBytes: "64KiB" } });
  const client = cluster.client();
  for (let at = 0; at < 60; at++) await client.put(`key ${at}`, "v".repeat(4000));
  // A thread writes the runs in the background.
  const store = join(cluster.dataDir(0), "store");
  await until("several runs", () => filesOf(readManifest(new BunDisk(), store)).length > 1);
  await killDuringPut(cluster, "last", "the last value");
  killed = join(temporaryDirectory(), "killed");
  cpSync(cluster.dataDir(0), killed, { recursive: true });
  cluster.restart(0);
  await cluster.awaitLeader();
  expect(await cluster.stop(0)).toBe(0);
  stopped = join(temporaryDirectory(), "stopped");
  cpSync(cluster.dataDir(0), stopped, { recursive: true });
});

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

function copyOf(directory: string): string {
  const copy = join(temporaryDirectory(), "data");
  cpSync(directory, copy, { recursive: true });
  return copy;
}

function flip(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset] = bytes[offset]! ^ 0x10;
  writeFileSync(path, bytes);
}

/** Returns the content of all files by their names, without the lock files. */
function contentOf(directory: string): Map<string, string> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter(
    (item) => item.isFile() && !item.name.startsWith("LOCK"),
  );
  const paths = files.map(({ parentPath, name }) => join(parentPath, name)).sort();
  return new Map(paths.map((path) => [path, Bun.hash(readFileSync(path)).toString(16)]));
}

test("the directory of a stopped or killed server is whole, and doctor does not change it", async () => {
  for (const directory of [copyOf(stopped), copyOf(killed)]) {
    const before = contentOf(directory);
    const { code, stdout, stderr } = await kvraft(["doctor", directory]);
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toMatch(
      /^identity: node [0-9a-f]{16} of cluster [0-9a-f]{16}, formed, place 0 of 1\nlog: entries 1 to /,
    );
    expect(stdout).toEndWith(`"${directory}" is whole\n`);
    expect(contentOf(directory)).toEqual(before);
    const json = await kvraft(["doctor", "-o", "json", directory]);
    expect(JSON.parse(json.stdout)).toMatchObject({ ok: true, findings: [], identity: { state: "formed" } });
    expect(JSON.parse(json.stdout).store.files).toBeGreaterThan(1);
  }
});

test("a torn end of the log is only a note, and the next start cuts it off", async () => {
  const directory = copyOf(killed);
  const segment = readSegments(directory).at(-1)!;
  truncateSync(join(directory, "log", segment.name), segment.batches.at(-1)!.offset + 10);
  const { code, stdout } = await kvraft(["doctor", directory]);
  expect(code).toBe(0);
  expect(stdout).toMatch(
    /\nnote: ".*\.log" has a torn tail of \d+ bytes at byte \d+: the next start cuts it off/,
  );
});

test("doctor reports corruption in the log, in a run and in MANIFEST for each file, with status 1", async () => {
  const directory = copyOf(stopped);
  const [segment] = readSegments(directory);
  const batch = segment!.batches[2]!;
  const log = join(directory, "log", segment!.name);
  flip(log, batch.offset + 40);
  const store = join(directory, "store");
  const runs = filesOf(readManifest(new BunDisk(), store)).map(({ number }) => runPath(store, number));
  // The last occurrence is used, because the first one may be in a part of the file that SQLite does not use.
  const placeIn = (path: string) => readFileSync(path).lastIndexOf("v".repeat(200));
  const first = runs.find((path) => placeIn(path) > 0)!;
  const second = runs.find((path) => path !== first)!;
  flip(first, placeIn(first));
  rmSync(second);
  const { code, stdout, stderr } = await kvraft(["doctor", directory]);
  expect({ code, stderr }).toEqual({ code: 1, stderr: "" });
  expect(stdout).toContain(
    `wrong: "${log}" at byte ${batch.offset}; found: a batch whose checksum is wrong; wanted: batch `,
  );
  expect(stdout).toMatch(
    new RegExp(`wrong: "${first}" block \\d+; found: the checksum does not match; wanted: `),
  );
  expect(stdout).toContain(
    `wrong: "${second}"; found: no such file; wanted: the file that MANIFEST names; if the cluster has other members, replace this node`,
  );
  expect(stdout).toEndWith(`3 findings in "${directory}"; nothing was changed\n`);
  const manifest = join(directory, "store/MANIFEST");
  flip(manifest, 30);
  const without = await kvraft(["doctor", directory]);
  expect(without.code).toBe(1);
  expect(without.stdout).toContain(
    `wrong: "${manifest}"; found: its checksum does not match; wanted: an intact MANIFEST`,
  );
});

test("doctor refuses a directory that a server uses, with status 2", async () => {
  cluster.restart(0);
  await cluster.awaitLeader();
  const directory = cluster.dataDir(0);
  const { code, stdout, stderr } = await kvraft(["doctor", directory]);
  expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
  expect(stderr).toBe(
    `kvraft: Cannot check "${directory}": another process uses it; stop the server that has it as its dataDir, and try again. ${mayLackLocks}\n`,
  );
  expect(await cluster.stop(0)).toBe(0);
  expect((await kvraft(["doctor", directory])).code).toBe(0);
  const parent = await kvraft(["doctor", cluster.directory]);
  expect(parent.code).toBe(2);
  expect(parent.stderr).toContain("it is not a data directory");
});
