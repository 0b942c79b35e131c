/** The load generator of `kvraft bench`, for clusters that a benchmark has started. */
import { Load, type LoadResult } from "../../../src/cli/bench/load.ts";
import { Workload, type WorkloadOptions } from "../../../src/cli/bench/workload.ts";
import { clientEndsOf, type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import { BunClock } from "../../../src/env/bun-clock.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { totalCpuMs } from "./processes.ts";

export interface ClusterLoad extends Partial<WorkloadOptions> {
  readonly clients?: number;
  /** By default, each client has its own connection. */
  readonly connections?: number;
  readonly rate?: number;
}

export interface Measured extends LoadResult {
  /** The CPU time of all servers for each operation, in microseconds. */
  readonly serverCpuUs: number;
}

export const loadClients = 64;

/** Puts of 256 bytes to 100,000 keys of 16 bytes. */
const usual: WorkloadOptions = {
  prefix: "key:",
  keyCount: 100_000,
  distribution: "uniform",
  valueBytesMin: 256,
  valueBytesMax: 256,
  mix: { put: 1 },
  scanKeys: 100,
};
const clock = new BunClock();
const timeoutMs = 60_000;

export function pidsOf(cluster: Cluster): number[] {
  return cluster.servers.filter(({ isRunning }) => isRunning).map(({ pid }) => pid);
}

/** Writes all keys of a load, from the number `from` on. */
export async function fillKeys(cluster: Cluster, options: ClusterLoad = {}, from = 0): Promise<void> {
  const client = cluster.client({ timeoutMs });
  await new Workload({ ...usual, ...options }).fill(client, () => true, from);
  await client.close();
}

/** Runs a load on the leader for `until` seconds, or until the function `until` returns true. */
export async function loadLeader(
  cluster: Cluster,
  until: number | ((nowMs: number) => boolean),
  options: ClusterLoad = {},
): Promise<Measured> {
  const { clients = loadClients, connections: count = clients, rate } = options;
  const leader = cluster.address(await cluster.awaitLeader());
  const connections: KVClient[] = [];
  while (connections.length < Math.min(count, clients)) {
    connections.push(makeKVClient(clientEndsOf([leader]), { timeoutMs }));
    await connections.at(-1)!.get("");
  }
  const load = new Load({
    clock,
    workload: new Workload({ ...usual, ...options }),
    connections,
    clients,
    rate,
  });
  const check =
    typeof until === "number" ? undefined : setInterval(() => until(performance.now()) && load.stop(), 5);
  const pids = pidsOf(cluster);
  const cpuMs = totalCpuMs(pids);
  try {
    const result = await load.run(typeof until === "number" ? until : 3600);
    return { ...result, serverCpuUs: ((totalCpuMs(pids) - cpuMs) * 1000) / result.operations };
  } finally {
    clearInterval(check);
    await Promise.all(connections.map((client) => client.close()));
  }
}
