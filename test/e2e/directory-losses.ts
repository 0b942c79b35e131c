import { closeSync, openSync, readdirSync, readSync, rmSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../support/processes/cluster.ts";

/** Waits until each server is a voter without a problem, and there is no other member. Returns their node ids. */
export async function awaitRepaired(cluster: Cluster, timeoutMs = 60_000): Promise<string[]> {
  const count = cluster.ports.length;
  const nodes = await cluster.awaitStatus(
    "all servers are healthy voters",
    (all) =>
      all.length === count &&
      all.some(({ role }) => role === "leader") &&
      all.every((node) => node.memberCount === count && node.behind === undefined && !hasProblem(node)),
    timeoutMs,
  );
  return nodes.map(({ nodeId }) => nodeId!);
}

/** No repair ends an exceeded quota. */
const hasProblem = ({ problems = [] }) => problems.some((problem) => !problem.includes("its quota is"));

export function wipe(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
}

/** Changes a byte in the first block of each table file, in place. Returns how many files it has hit. */
export function damageTables(directory: string): number {
  const store = join(directory, "store");
  const paths = readdirSync(store).flatMap((name) => (name.endsWith(".run") ? join(store, name) : []));
  // The last page of a small file, or the third of a larger one, ends with the bytes of a block.
  return paths.filter((path) => flip(path, (size) => Math.min(size, 3 * 4096) - 10)).length;
}

/** Changes a byte in the header of the oldest segment. */
export function damageLog(directory: string): void {
  const [oldest] = readdirSync(join(directory, "log"))
    .filter((name) => name.endsWith(".log"))
    .sort();
  flip(join(directory, "log", oldest), () => 20);
}

export function damageManifest(directory: string): void {
  flip(join(directory, "store", "MANIFEST"), (size) => size >> 1);
}

function flip(path: string, offsetIn: (size: number) => number): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return false;
  const [descriptor, byte, offset] = [openSync(path, "r+"), new Uint8Array(1), offsetIn(size)];
  readSync(descriptor, byte, 0, 1, offset);
  writeSync(descriptor, Uint8Array.of(byte[0] ^ 16), 0, 1, offset);
  closeSync(descriptor);
  return true;
}
