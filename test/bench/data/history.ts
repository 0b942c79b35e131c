import type { Cluster } from "../../support/processes/cluster.ts";
import { withCluster } from "../operations/cluster.ts";
import { count, type Row } from "../store/report.ts";
import { keyBytes, medianOf, valueBytes } from "./cluster.ts";
import { storeBytes } from "./commands.ts";
import { put, Writers } from "./writes.ts";

const noHistory = { revisions: 0, age: 0, bytes: 0 };
/** The default history keeps old values of this many bytes. */
const historyBytes = 256 * 1024 * 1024;
const rowBytes = keyBytes + valueBytes;
/** The last minute is always kept. After it, the store needs some time for its merges. */
const restMsMax = 240_000;
const spaceMax = 1.3;

/** Compares a cluster with the default history and one without: the cost of a put, and the space at rest. */
export function measureHistory(keys: number, rounds: number): Promise<Row[]> {
  return withCluster({}, (kept) =>
    withCluster({ history: noHistory }, async (none) => {
      const [withHistory, without] = [new Writers(kept, keys), new Writers(none, keys)];
      const puts = Math.min(keys, 50_000);
      // First each key gets a value.
      for (const writers of [withHistory, without]) await writers.measure(put, keys);
      const found: { kept: number; none: number }[] = [];
      for (let round = 0; round < rounds; round++)
        found.push({
          kept: await withHistory.measureAll(put, puts),
          none: await without.measureAll(put, puts),
        });
      for (const writers of [withHistory, without]) await writers.close();
      const ratio = medianOf(found, (each) => each.kept / each.none);
      const noneUs = medianOf(found, (each) => each.none);
      const old = Math.min(historyBytes, rounds * puts * rowBytes);
      return [
        {
          what: "put with the default history",
          value: medianOf(found, (each) => each.kept),
          unit: "us",
          ratio,
          beside: `without history ${noneUs.toFixed(0)}, all servers together, with the merges`,
        },
        await spaceRow("space at rest, without history", none, keys, 0),
        await spaceRow("space at rest, with the history", kept, keys, old),
      ];
    }),
  );
}

/** Waits until the store is small enough, or until it has had enough time. `old` are the bytes of the kept old values. */
async function spaceRow(what: string, cluster: Cluster, keys: number, old: number): Promise<Row> {
  const live = keys * rowBytes;
  const startMs = performance.now();
  const most = spaceMax + old / live;
  const share = () => storeBytes(cluster) / live;
  while (share() > most && performance.now() - startMs < restMsMax) await Bun.sleep(1000);
  const value = share();
  const beside = `live data ${count(live)} bytes, old values ${count(old)}`;
  return { what, value, unit: "x live", beside };
}
