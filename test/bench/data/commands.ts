import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { count, type Row } from "../store/report.ts";
import {
  awaitQuiet,
  keyAt,
  keyBytes,
  medianOf,
  type PipedRun,
  runPiped,
  valueAt,
  valueBytes,
} from "./cluster.ts";

/** Fills the cluster by an import, and measures it. */
export async function measureImport(cluster: Cluster, keys: number): Promise<Row[]> {
  const path = join(cluster.directory, "import.jsonl");
  const file = Bun.file(path).writer();
  for (let key = 0; key < keys; key++) {
    file.write(`{"key":"${keyAt(key)}","value":"${valueAt(key, 0)}"}\n`);
    if (key % 10_000 === 0) await file.flush();
  }
  await file.end();
  const { seconds, cpuMs } = await runPiped([binary, "-e", cluster.endpoints, "import", path]);
  return [reported(`import of ${count(keys)} keys`, seconds, cpuMs)];
}

/** Measures `kvraft list` and `kvraft export`, which write all keys into a pipe. */
export async function measureList(cluster: Cluster, keys: number, rounds: number): Promise<Row[]> {
  await awaitQuiet(cluster);
  const lists: PipedRun[] = [];
  const exports: PipedRun[] = [];
  for (let round = 0; round < rounds; round++) {
    lists.push(await runPiped([binary, "-e", cluster.endpoints, "list"]));
    exports.push(await runPiped([binary, "-e", cluster.endpoints, "export"]));
  }
  for (const { bytes } of lists)
    if (bytes < keys * (keyBytes + valueBytes + 2)) throw new Error(`kvraft list wrote only ${bytes} bytes`);
  const seconds = medianOf(lists, (each) => each.seconds);
  const exported = medianOf(exports, (each) => each.seconds);
  return [
    {
      ...reported(
        `kvraft list, ${count(keys)} keys into a pipe`,
        seconds,
        medianOf(lists, (each) => each.cpuMs),
      ),
    },
    reported(
      `kvraft export, ${count(keys)} keys`,
      exported,
      medianOf(exports, (each) => each.cpuMs),
    ),
  ];
}

function reported(what: string, seconds: number, cpuMs: number): Row {
  return {
    what,
    value: seconds,
    unit: "s",
    beside: `CPU time of the command ${(cpuMs / 1000).toFixed(1)} s`,
  };
}

/** The size of the largest store among the servers, in bytes. */
export function storeBytes(cluster: Cluster): number {
  const sizes = cluster.ports.map((_, index) => {
    const directory = join(cluster.dataDir(index), "store");
    return readdirSync(directory).reduce(
      (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    );
  });
  return Math.max(...sizes);
}
