import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { LimitedCluster } from "./cgroups.ts";

// Goal: with the manual's minimum of memory, a server and its helper processes save a large deletion and test its restore,
// and the kernel kills none of them.
// Method: one member gets a cgroup of 256 MiB. Its keys have random names, so the deletion is one incremental backup that
// compression cannot shrink. The larger rows run with SLOW=1.

afterAll(cleanUp);

const timeoutMs = 300_000;
const nameBytes = 1_000;
const timings = { heartbeat: "100ms", electionMin: "500ms", electionMax: "1s" };

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // The process has just ended.
    return "";
  }
}

/** Samples the memory that the kernel cannot reclaim, in MiB: that of the largest helper, and that of all processes. */
function watchPeaks(cluster: LimitedCluster): Disposable & { helper: number; sum: number } {
  const mebibytesOf = (id: number | string): number =>
    Math.round(Number(/^RssAnon:\s*(\d+)/m.exec(textOf(`/proc/${id}/status`))?.[1] ?? 0) / 1024);
  const timer = setInterval(() => {
    const { pid } = cluster.servers[0]!;
    // Until it runs its program, a child shows the memory of the server.
    const children = textOf(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? [];
    const helpers = children
      .filter((id) => textOf(`/proc/${id}/cmdline`).includes("--backup-job"))
      .map(mebibytesOf);
    peaks.helper = Math.max(peaks.helper, ...helpers);
    peaks.sum = Math.max(
      peaks.sum,
      helpers.reduce((sum, each) => sum + each, mebibytesOf(pid)),
    );
  }, 20);
  const peaks = { helper: 0, sum: 0, [Symbol.dispose]: () => clearInterval(timer) };
  return peaks;
}

/** Fills the stopped member without backups and with much memory, which takes less time, and stops it again. */
async function fill(cluster: LimitedCluster, count: number): Promise<void> {
  cluster.restart(0);
  const client = cluster.client({ timeoutMs });
  const newKey = (at: number): Buffer =>
    Buffer.concat([Buffer.from(`k/${1e6 + at}`), randomBytes(nameBytes - 9)]);
  for (let from = 0; from < count; from += 500)
    await client.batch(
      Array.from({ length: 500 }, (_, at) => ({ type: "put", key: newKey(from + at), value: "v" })),
    );
  await cluster.stop(0);
}

async function deleteAndSave(cluster: LimitedCluster): Promise<void> {
  const revision = (await cluster.status())[0]!.revision! + 1;
  const body = JSON.stringify({ key: btoa("k/"), range_end: btoa("k0") });
  const response = await fetch(`${cluster.etcdUrls[0]}/v3/kv/deleterange`, { method: "POST", body });
  // etcd's limit of 7 s may end the call, but not the deletion.
  const { error = "etcdserver: request timed out" } = await response.json();
  expect(error).toBe("etcdserver: request timed out");
  await cluster.awaitStatus("the backup", ([node]) => node!.backup?.savedRevision === revision, timeoutMs);
}

for (const [count, isEncrypted, isSlow] of [
  [20_000, false, false],
  [130_000, false, true],
  [130_000, true, true],
] as const)
  test.skipIf(isSlow && !isThorough)(
    `in 256 MiB: ${isEncrypted ? "an encrypted" : "a"} backup of a deletion of ${count} names of ${nameBytes} bytes`,
    async () => {
      const directory = temporaryDirectory();
      const [to, keyFile] = [`${directory}/backups`, `${directory}/key`];
      const backup = { to, every: "1h", continuous: "1s", testEvery: "0s", ...(isEncrypted && { keyFile }) };
      await using cluster = new LimitedCluster([2048]);
      if (isEncrypted) expect(await cluster.cli(["snapshot", "keygen", keyFile])).toMatchObject({ code: 0 });
      await fill(cluster, count);
      cluster.setLimit(0, 256);
      const startWith = (more: object): void => {
        cluster.configure(0, undefined, { timings, etcd: {}, backup: { ...backup, ...more } });
        cluster.restart(0);
      };
      using peaks = watchPeaks(cluster);
      const work = async (): Promise<void> => {
        startWith({});
        await cluster.awaitStatus("a full backup", ([node]) => node?.backup?.last !== undefined, timeoutMs);
        await deleteAndSave(cluster);
        // The next shift reads the last file of the chain, makes a full backup, and tests both chains.
        await cluster.stop(0);
        startWith({ every: "4s", testEvery: "1h" });
        await until(
          "a restore test",
          () => /the restore test (passed|failed|was skipped)/.test(cluster.logOf(0)),
          timeoutMs,
        );
      };
      let isDone = false;
      await Promise.race([
        work().finally(() => (isDone = true)),
        until("the end, or a kill", () => isDone || cluster.kills.some(Boolean), 2 * timeoutMs),
      ]);
      console.log(`${count} names: peak ${peaks.sum} MiB, of the largest helper ${peaks.helper} MiB`);
      expect(cluster.kills).toEqual([0]);
      expect(cluster.logOf(0)).toContain("the restore test passed");
      expect(cluster.logOf(0)).not.toContain("the backup failed");
      // A helper that holds the file of the deletion takes more than this, also if the kernel has spared it.
      expect(peaks.helper).toBeWithin(5, 40);
    },
  );
