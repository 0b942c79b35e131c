import { readdirSync, readFileSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { track } from "../../support/processes/processes.ts";
import { median } from "../store/report.ts";
import { pidsOf } from "../support/cluster-load.ts";
import { awaitIdle, cpuMsOf } from "../support/processes.ts";

export const valueBytes = 256;
export const keyBytes = 16;

/** Returns the key with this number: 16 bytes. `make bench` uses the same keys. */
export function keyAt(number: number): string {
  return `key:${String(number).padStart(12, "0")}`;
}

const prng = new Prng(1);
const letters = Array.from({ length: 4096 }, () => prng.int(0, 35).toString(36)).join("");

/** Returns the text that a key has after it was changed `changes` times: 256 letters and digits. */
export function valueAt(number: number, changes: number): string {
  const from = (number * 31 + changes * 7) % (letters.length - valueBytes);
  const start = `${number}/${changes}/`;
  return start + letters.slice(from, from + valueBytes - start.length);
}

/** The CPU time that all servers have used, in ms. */
export function serverCpuMs(cluster: Cluster): number {
  return cluster.servers.reduce((sum, { pid }) => sum + cpuMsOf(pid), 0);
}

/** The part of it that the stores have used to write and merge files. They do this later, at times of their own. */
export function storeCpuMs(cluster: Cluster): number {
  return cluster.servers.reduce((sum, { pid }) => sum + threadCpuMs(pid, "Worker"), 0);
}

/** The CPU time of the threads with this name. 0 when /proc does not tell it. */
function threadCpuMs(pid: number, name: string): number {
  try {
    const tasks = readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}`);
    const named = tasks.filter((task) => readFileSync(`${task}/comm`, "utf8").trim() === name);
    return named.reduce((sum, task) => {
      const [runNs] = readFileSync(`${task}/schedstat`, "utf8").split(" ");
      return sum + Number(runNs) / 1e6;
    }, 0);
  } catch {
    return 0;
  }
}

/**
 * Waits until the servers have written and merged their files. Then they use less than a tenth of a core together.
 * Gives up after a minute.
 */
export function awaitQuiet(cluster: Cluster): Promise<void> {
  return awaitIdle(pidsOf(cluster), 800, 60_000);
}

export function medianOf<Item>(items: readonly Item[], pick: (item: Item) => number): number {
  return median(items.map(pick)) ?? Number.NaN;
}

export interface PipedRun {
  readonly seconds: number;
  /** Length of the output. */
  readonly bytes: number;
  /** CPU time of the command. */
  readonly cpuMs: number;
}

/** Runs a command, whose stdout goes into a pipe that this process reads. */
export async function runPiped(command: readonly string[]): Promise<PipedRun> {
  const startMs = performance.now();
  const child = track(Bun.spawn([...command], { stdin: "ignore", stdout: "pipe", stderr: "inherit" }));
  let bytes = 0;
  for await (const chunk of child.stdout) bytes += chunk.length;
  const code = await child.exited;
  if (code !== 0) throw new Error(`${command.join(" ")} ended with status ${code}`);
  const usage = child.resourceUsage()!;
  return { seconds: (performance.now() - startMs) / 1000, bytes, cpuMs: Number(usage.cpuTime.total) / 1000 };
}
