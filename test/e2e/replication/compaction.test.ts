import { afterAll, expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { spareName } from "../../../src/raftlog/spare-segment.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { keyOf, putMany } from "../../support/put-many.ts";
import { repetitions } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { expectEqualStates } from "../node-states.ts";
import { smallLimits } from "../small-limits.ts";

// Goal: the size of a data directory depends on the content of the database, not on the number of writes.

afterAll(cleanUp);

const kibibyte = 1024;
/** The puts must write more than four times the size that a directory may have. */
const puts = { name: "few", count: repetitions(18_100, 30_000), keys: 100, valueBytes: 500 };

test("many puts to few keys leave small directories, and every node restarts from its directory", async () => {
  await using cluster = await Cluster.start({ limits: smallLimits });
  const all = [...cluster.ports.keys()];
  const clients = Array.from({ length: 4 }, () => cluster.client({ timeoutMs: 20_000 }));
  await putMany(clients, puts);
  // Otherwise the store keeps all old values of the last minute.
  expect(await cluster.cli(["compact"])).toMatchObject({ code: 0 });
  const before = await expectEqualStates(cluster, all);
  expect(before.revision).toBeGreaterThanOrEqual(puts.count);

  // The log keeps a tail, and the entries that are not in the store yet. The store also holds files that are being
  // merged.
  const logBytesMax = 700 * kibibyte;
  const storeBytesMax = 1500 * kibibyte;
  const written = puts.count * puts.valueBytes;
  expect(written).toBeGreaterThan(4 * (logBytesMax + storeBytesMax));
  for (const index of all) {
    // A server removes old log files from time to time, one by one.
    await sizeBelow(join(cluster.dataDir(index), "log"), logBytesMax);
    await sizeBelow(join(cluster.dataDir(index), "store"), storeBytesMax);
  }
  for (const { firstIndex, lastIndex, logBytes } of await cluster.status()) {
    expect(firstIndex).toBeGreaterThan(puts.count / 2);
    expect(lastIndex).toBeGreaterThan(puts.count);
    expect(logBytes).toBeLessThan(logBytesMax);
  }

  await Promise.all(all.map((index) => cluster.kill9(index)));
  for (const index of all) cluster.restart(index);
  await cluster.awaitLeader();
  const after = await expectEqualStates(cluster, all);
  expect(after.revision).toBe(before.revision);
  const client = cluster.client({ timeoutMs: 20_000 });
  for (let number = puts.count - puts.keys; number < puts.count; number++) {
    const record = await client.getRecord(keyOf(puts, number));
    expect(record?.count).toBe(puts.count / puts.keys);
  }

  await Promise.all(all.map((index) => cluster.kill9(index)));
  for (const index of all) {
    const doctor = await kvraft(["doctor", cluster.dataDir(index)]);
    expect(doctor.stderr).toBe("");
    expect(doctor).toMatchObject({ code: 0 });
  }
});

async function sizeBelow(directory: string, bytesMax: number): Promise<void> {
  const seen = () => `${sizeOf(directory)} in ${readdirSync(directory)}`;
  await until(
    `less than ${bytesMax} bytes in ${directory}`,
    () => sizeOf(directory) < bytesMax,
    20_000,
    seen,
  );
}

/** Returns the size of all files in a directory, in bytes. The spare segment is left out, because it never grows. */
function sizeOf(directory: string): number {
  const names = readdirSync(directory).filter((name) => name !== spareName);
  return names.reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}
