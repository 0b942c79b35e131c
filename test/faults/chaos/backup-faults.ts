import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { endAfter, runOperation } from "./chaos-client.ts";
import { type Fault, namesOf } from "./fault.ts";
import type { Nodes } from "./nodes.ts";
import type { Recorder } from "./recorder.ts";

/** A complete backup. It holds the state at one moment between `start` and `end`, in ms. */
export interface Backup {
  readonly path: string;
  readonly start: number;
  readonly end: number;
}

/** The time limit for a backup of a few megabytes. */
const saveTimeout = "6s";
/** The time limit until a restored cluster has a leader. */
const formMsMax = 30_000;
/** The test watches a restored server for this time, unless the server ends earlier. */
const watchedMs = 2_000;
/** Statuses that other faults can cause, for example when there is no leader, or when the server was killed. */
const excusedStatuses = [1, 3, 4, 5];

/** Saves a backup during the other faults. The last complete backup is restored after the run. */
const saveBackup: Fault = {
  name: "save a backup",
  weight: 6,
  begin: async ({ nodes }) => {
    const path = join(nodes.cluster.directory, `backup${nodes.backupCount++}.kvraft`);
    const start = performance.now();
    const command = ["--timeout", saveTimeout, "snapshot", "save", path];
    const { code, stderr, stdout } = await nodes.cluster.cli(command);
    const end = endAfter(start);
    if (code === 0) nodes.backup = { path, start, end };
    else if (!excusedStatuses.includes(code))
      throw new Error(`kvraft snapshot save ended with ${code}: ${stdout}${stderr}`);
    return {
      target: `${namesOf(nodes.members)}: ${code}`,
      holdMs: 0,
      heal: () => {},
      met: () => code === 0,
    };
  },
};

export const backupFaults: readonly Fault[] = [saveBackup];

/**
 * Restores the last backup into the place of one member of the living cluster, as a mistaken operator would. The server must
 * be refused, or stay outside of the cluster. Then the member gets its true directory back. Returns the number of such
 * restores.
 */
export async function restoreOneMember(nodes: Nodes, client: KVClient): Promise<number> {
  const { backup, cluster } = nodes;
  if (backup === undefined) return 0;
  const index = nodes.members[0]!;
  const [directory, server] = [cluster.dataDir(index), cluster.servers[index]!];
  await nodes.kill(index);
  renameSync(directory, `${directory}-aside`);
  const { code, stderr } = await kvraft(["snapshot", "restore", backup.path, server.configPath]);
  if (code !== 0) throw new Error(`kvraft snapshot restore ended with ${code}: ${stderr}`);
  server.start();
  await client.put("what the restored directory does not know", "1");
  for (const untilMs = performance.now() + watchedMs; server.isRunning && performance.now() < untilMs;)
    if ((await cluster.status())[index]!.clusterId === client.clusterId)
      throw new Error(
        `Node ${index + 1} is in the cluster with a restored directory:\n${server.log.slice(-3000)}`,
      );
    else await Bun.sleep(100);
  if (server.isRunning) await server.kill9();
  else if (server.status !== 2)
    throw new Error(`A restored server ended with ${server.status}:\n${server.log.slice(-3000)}`);
  rmSync(directory, { recursive: true });
  renameSync(`${directory}-aside`, directory);
  nodes.start(index);
  await cluster.awaitEqual(formMsMax, nodes.members);
  return 1;
}

/**
 * Restores the last backup to a new cluster, and reads every key from it. The history gets these reads with the time of
 * the backup. So the check finds a write that is missing in the backup, and a write that came later. Returns the number
 * of keys. Throws when the new cluster does not work.
 */
export async function readRestored(nodes: Nodes, recorder: Recorder): Promise<number> {
  const { backup } = nodes;
  if (backup === undefined) return 0;
  const { key, tls } = nodes.cluster;
  await using restored = new Cluster(key ? { key } : { tls });
  for (const { configPath } of restored.servers) {
    const { code, stdout, stderr } = await kvraft(["snapshot", "restore", backup.path, configPath]);
    if (code !== 0) throw new Error(`kvraft snapshot restore ended with ${code}: ${stdout}${stderr}`);
  }
  for (const server of restored.servers) server.start();
  await restored.awaitLeader(formMsMax);
  const client = restored.client({ timeoutMs: formMsMax });
  const keys = [...new Set(recorder.history.map(({ key }) => key))];
  for (const key of keys) {
    const read = await runOperation(client, "backup", { operation: "get", key, isOwn: false });
    if (read.outcome !== "ok") throw new Error(`Cannot read "${key}" from the restored cluster`);
    recorder.add({ ...read, start: backup.start, end: backup.end });
  }
  return keys.length;
}
