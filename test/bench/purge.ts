/**
 * A purge on three nodes, after each key was overwritten once, so that every table is rewritten. One client puts meanwhile.
 *
 * @benchmark How long a purge takes, and how it delays puts: KEYS=100000,1000000, ROUNDS=3
 */

import { Cluster } from "../support/processes/cluster.ts";
import { numberOption, numbersOption } from "./support/options.ts";

const batchKeys = 1000;
const medianOf = (values: number[]): number =>
  Math.round(values.toSorted((a, b) => a - b)[values.length >> 1]!);

for (const keys of numbersOption("KEYS", [100_000, 1_000_000])) {
  await using cluster = await Cluster.start();
  const client = cluster.client({ timeoutMs: 60_000 });
  const fill = async (): Promise<void> => {
    for (let first = 0; first < keys; first += batchKeys)
      await client.batch(
        Array.from({ length: batchKeys }, (_, at) => ({
          type: "put",
          key: `k/${first + at}`,
          value: "v".repeat(256),
        })),
      );
  };
  const ways = {
    library: () => client.purge(),
    async command(): Promise<void> {
      const { code, stderr } = await cluster.cli(["compact", "--purge"], { timeoutMs: 600_000 });
      if (code !== 0) throw new Error(stderr);
    },
  };
  const results = Object.entries(ways).map(([way, purge]) => ({ way, purge, tookMs: [], slowestMs: [] }));
  await fill();
  for (let round = 0; round < numberOption("ROUNDS", 3); round++)
    for (const { purge, tookMs, slowestMs } of results) {
      await fill();
      let [isDone, slowest] = [false, 0];
      const beganMs = performance.now();
      const purging = purge().finally(() => (isDone = true));
      for (; !isDone; await Bun.sleep(2)) {
        const putMs = performance.now();
        await client.put("probe", "1");
        slowest = Math.max(slowest, performance.now() - putMs);
      }
      await purging;
      tookMs.push(performance.now() - beganMs);
      slowestMs.push(slowest);
    }
  for (const { way, tookMs, slowestMs } of results)
    console.log(
      `${keys} keys, ${way}: ${medianOf(tookMs)} ms; the slowest put took ${medianOf(slowestMs)} ms`,
    );
}
