import { readFileSync, rmSync } from "node:fs";
import type { LoadResult } from "../../../src/cli/bench/load.ts";
import { Cluster, type ClusterOptions } from "../../support/processes/cluster.ts";
import { type Puts, putMany } from "../../support/put-many.ts";
import { cpuMsOf } from "../support/processes.ts";

/** Starts a cluster of three with the default timings, runs `measure`, and removes the cluster with its files. */
export async function withCluster<Result>(
  options: ClusterOptions,
  measure: (cluster: Cluster) => Promise<Result>,
): Promise<Result> {
  const cluster = await Cluster.start(options);
  try {
    return await measure(cluster);
  } catch (error) {
    for (const server of cluster.servers) process.stderr.write(`${server.log.slice(-3000)}\n--\n`);
    process.stderr.write(`${JSON.stringify(await cluster.status(), null, 1)}\n`);
    throw error;
  } finally {
    await cluster[Symbol.asyncDispose]();
    rmSync(cluster.directory, { recursive: true, force: true });
  }
}

/** Puts keys through a few clients that follow the leader, as fast as possible. Returns the seconds that it took. */
export async function fill(cluster: Cluster, puts: Puts): Promise<number> {
  const clients = Array.from({ length: 4 }, () => cluster.client({ timeoutMs: 60_000 }));
  const startMs = performance.now();
  await putMany(clients, puts);
  await Promise.all(clients.map((client) => client.close()));
  return (performance.now() - startMs) / 1000;
}

/**
 * Begins to measure the CPU time of all processes. The returned function gives the share of each process since
 * then.
 */
export function watchProcessors(cluster: Cluster): () => string {
  const running = [...cluster.servers.entries()].filter(([, server]) => server.isRunning);
  const pids = new Map(running.map(([index, server]) => [`node ${index + 1}`, server.pid]));
  pids.set("load", process.pid);
  const startMs = performance.now();
  const before = [...pids.values()].map(cpuMsOf);
  return () => {
    const ms = performance.now() - startMs;
    const share = (pid: number, at: number) => (100 * (cpuMsOf(pid) - before[at]!)) / ms;
    return [...pids].map(([name, pid], at) => `${name} ${share(pid, at).toFixed(0)} %`).join(", ");
  };
}

/** Returns how many puts of a load have failed, for the margin of a table. Usually there are none. */
export function failuresOf(...results: readonly LoadResult[]): string {
  const failures = results.reduce((sum, each) => sum + each.failures, 0);
  return failures === 0 ? "" : `; ${failures} FAILED`;
}

/** Memory of a process in bytes. 0 when /proc does not tell it. */
interface Memory {
  readonly resident: number;
  /** The part of this memory that does not belong to a file. */
  readonly anonymous: number;
}

function memoryOf(pid: number): Memory {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    const bytes = (name: string) => Number(new RegExp(`${name}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) * 1024;
    return { resident: bytes("VmRSS"), anonymous: bytes("RssAnon") };
  } catch {
    return { resident: 0, anonymous: 0 };
  }
}

/** Samples the memory of a process. The returned function ends this and returns the largest sample. */
export function watchMemory(pid: number): () => Memory {
  let most = memoryOf(pid);
  const timer = setInterval(() => {
    const { resident, anonymous } = memoryOf(pid);
    most = {
      resident: Math.max(most.resident, resident),
      anonymous: Math.max(most.anonymous, anonymous),
    };
  }, 100);
  return () => {
    clearInterval(timer);
    return most;
  };
}
