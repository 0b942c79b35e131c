import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../support/processes/cluster.ts";
import { batchHeaderBytes, readSegments } from "./log-files.ts";

/**
 * Puts a key and kills the only node of `cluster`. Leaves the directory as if the node died before the sync of this put
 * returned, so a test can tear the last batch of the log. `value` must be new.
 *
 * A kill alone is not enough. Before the signal arrives, the node may write more batches, and may record in `admitted`
 * that the batch was synced. A torn batch would then be lost data, and the node would rightly refuse to start.
 */
export async function killDuringPut(cluster: Cluster, key: string, value: string): Promise<void> {
  const admittedPath = join(cluster.dataDir(0), "admitted");
  const admittedBefore = readFileSync(admittedPath);
  await cluster.client().put(key, value);
  // The pause gives the node time for these writes, so fast and slow machines behave alike.
  await Bun.sleep(300);
  await cluster.kill9(0);
  writeFileSync(admittedPath, admittedBefore);
  const { path, batches } = readSegments(cluster.dataDir(0)).at(-1)!;
  const content = readFileSync(path);
  const batch = batches.findLast(({ offset }) => offset < content.indexOf(value))!;
  writeFileSync(path, content.fill(0, batch.offset + batchHeaderBytes + batch.payloadBytes));
}
