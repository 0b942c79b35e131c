import { afterAll, expect, test } from "bun:test";
import { cpSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { awaitRecordedBatch } from "../log-files.ts";

// A part of a data directory is missing or was set back to an earlier state. The node has forgotten entries that it
// acknowledged, and this part alone does not show it. Goal: the node notices that without the others. The other node
// with these entries is down, and the third one lacks them.

afterAll(cleanUp);

const timings = { heartbeat: "20ms", electionMin: "150ms", electionMax: "300ms" };
const keys = Array.from({ length: 20 }, (_, at) => `key ${at}`);
const setBackText = /was reverted to an earlier state, or has lost its end.*Nothing was changed/;

/** Writes values that only nodes 0 and 1 acknowledge. Returns a copy of the directory of node 1 from before these writes. */
async function acknowledgedWithout2(cluster: Cluster, isMidway: boolean): Promise<string> {
  await cluster.awaitEqual();
  const copy = join(cluster.directory, "copy of 1");
  for (const index of [2, 1]) await cluster.stop(index);
  if (!isMidway) cpSync(cluster.dataDir(1), copy, { recursive: true });
  cluster.restart(1);
  const client = cluster.client({ timeoutMs: 20_000 });
  const putAll = (some: string[]) => Promise.all(some.map((key) => client.put(key, "acknowledged")));
  await putAll(keys.slice(0, 6));
  // This copy is made while the node runs, after some of the writes.
  if (isMidway) {
    await Bun.sleep(300);
    cpSync(cluster.dataDir(1), copy, { recursive: true });
  }
  await putAll(keys.slice(6));
  await awaitRecordedBatch(cluster.dataDir(1));
  return copy;
}

function swap(cluster: Cluster, part: string, from: string): void {
  const place = join(cluster.dataDir(1), part);
  renameSync(place, `${cluster.directory}/${part} aside`);
  cpSync(join(from, part), place, { recursive: true });
}

/** Node 1 must refuse every start. When `repair` has restored its directory, all writes must be there. */
async function expectRefused(cluster: Cluster, repair: () => void): Promise<void> {
  const doctor = await kvraft(["doctor", cluster.dataDir(1)]);
  expect(doctor.code).not.toBe(0);
  expect(doctor.stdout + doctor.stderr).toMatch(/admitted" says was written and synced/);
  cluster.restart(2);
  for (let attempt = 0; attempt < 2; attempt++) {
    cluster.restart(1);
    expect(await cluster.servers[1]!.ended()).not.toBe(0);
    expect(cluster.logOf(1)).toMatch(setBackText);
  }
  repair();
  cluster.restart(1);
  cluster.restart(0);
  const client = cluster.client({ timeoutMs: 20_000 });
  expect(await Promise.all(keys.map((key) => client.get(key)))).toEqual(keys.map(() => "acknowledged"));
}

test.each([
  ["before the last start", false],
  ["during the last start", true],
])(
  "a server refuses a log and a store from a copy that was made %s, and no write is lost",
  async (_, isMidway) => {
    await using cluster = await Cluster.start({ timings });
    const copy = await acknowledgedWithout2(cluster, isMidway);
    for (const index of [0, 1]) await cluster.kill9(index);
    for (const part of ["log", "store"]) swap(cluster, part, copy);
    await expectRefused(cluster, () => {
      for (const part of ["log", "store"]) {
        rmSync(join(cluster.dataDir(1), part), { recursive: true });
        renameSync(`${cluster.directory}/${part} aside`, join(cluster.dataDir(1), part));
      }
    });
  },
);

test("a server refuses a log without its newest segment, and no write is lost", async () => {
  await using cluster = await Cluster.start({ timings });
  await acknowledgedWithout2(cluster, false);
  for (const index of [0, 1]) await cluster.kill9(index);
  const directory = join(cluster.dataDir(1), "log");
  const newest = readdirSync(directory)
    .filter((name) => name.endsWith(".log"))
    .sort((a, b) => a.slice(21).localeCompare(b.slice(21)))
    .at(-1)!;
  renameSync(join(directory, newest), join(cluster.directory, newest));
  await expectRefused(cluster, () => renameSync(join(cluster.directory, newest), join(directory, newest)));
});

test("a server that stops in an orderly way remembers the end of its log", async () => {
  await using cluster = await Cluster.start({ timings });
  await cluster.awaitEqual();
  await cluster.stop(1);
  const copy = join(cluster.directory, "copy of 1");
  cpSync(cluster.dataDir(1), copy, { recursive: true });
  cluster.restart(1);
  await cluster.awaitCaughtUp(1);
  await cluster.stop(1);
  for (const part of ["log", "store"]) swap(cluster, part, copy);
  cluster.restart(1);
  expect(await cluster.servers[1]!.ended()).not.toBe(0);
  expect(cluster.logOf(1)).toMatch(setBackText);
});
