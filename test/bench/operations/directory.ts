import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { count, type Row } from "../store/report.ts";
import { fill, withCluster } from "./cluster.ts";

const valueBytes = 256;
/** Bytes of a put in the log and in a table besides its key and value, rounded up. */
const overheadBytes = 64;
const keyBytes = 12;
const mebibyte = 1024 * 1024;

/** The size of a data directory after many puts over few keys. */
export async function measureDirectory(puts: number, keys: number): Promise<Row[]> {
  return withCluster({}, async (cluster) => {
    const seconds = await fill(cluster, { name: "few", count: puts, keys, valueBytes });
    await cluster.awaitEqual(60_000);
    // The node looks for files to remove only at regular times.
    await Bun.sleep(3_000);
    const sizes = cluster.ports.map((_, index) => {
      const directory = cluster.dataDir(index);
      return { log: sizeOf(join(directory, "log")), store: sizeOf(join(directory, "store")) };
    });
    const entryBytes = keyBytes + valueBytes + overheadBytes;
    const worst = Math.max(...sizes.map(({ log, store }) => log + store));
    const described = sizes.map(({ log, store }) => `${mib(log)} + ${mib(store)}`).join(", ");
    return [
      {
        what: `directory, ${count(puts)} puts, ${count(keys)} keys`,
        value: worst / mebibyte,
        unit: "MiB",
        beside: `log + store of each node: ${described}; ${mib(puts * entryBytes)} MiB were written, in ${seconds.toFixed(0)} s`,
      },
    ];
  });
}

function sizeOf(directory: string): number {
  const names = readdirSync(directory);
  return names.reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

function mib(bytes: number): string {
  return (bytes / mebibyte).toFixed(0);
}
