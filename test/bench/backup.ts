/** @benchmark What an encrypted continuous backup costs, and how fast it is restored: ROUNDS=3, SECONDS=15 */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { awaitSaved } from "../e2e/backups/saved.ts";
import { binary } from "../support/processes/binary.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { temporaryDirectory } from "../support/processes/processes.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { pidsOf } from "./support/cluster-load.ts";
import { printTable, withSpread } from "./support/markdown.ts";
import { numberOption } from "./support/options.ts";
import { totalCpuMs } from "./support/processes.ts";

const rounds = numberOption("ROUNDS", 3);
const seconds = numberOption("SECONDS", 15);
const [writesPerSecond, keys] = [500, 5_000];
const values = Array.from({ length: 1_000 }, () => randomBytes(1024).toString("hex"));

await runBenchmark(async () => {
  const [to, keyFile] = [temporaryDirectory(), `${temporaryDirectory()}/key`];
  Bun.spawnSync([binary, "snapshot", "keygen", keyFile]);
  await using plain = await Cluster.start({ backup: { to: temporaryDirectory() } });
  await using continuous = await Cluster.start({ backup: { to, continuous: "5s", keyFile } });
  await awaitSaved(continuous.client(), 1);
  const pairs = [];
  while (pairs.length <= rounds) pairs.push([await load(plain), await load(continuous)]);
  const rows = Object.entries({ cpuMs: "CPU, ms a second", p50: "p50, ms", p99: "p99, ms" }).map(
    ([field, what]) => {
      // The first round only warms up.
      const figures = pairs.slice(1).map((pair) => pair.map((each) => each[field]));
      return [
        what,
        ...[([a]) => a, ([, b]) => b, ([a, b]) => (100 * b) / a].map((pick) => withSpread(figures.map(pick))),
      ];
    },
  );
  printTable(["", "full backups", "continuous", "continuous, %"], rows);

  const client = continuous.client();
  const changes = await client.put("last", "");
  await awaitSaved(client, changes);
  const beganMs = performance.now();
  const run = Bun.spawnSync([
    binary,
    "snapshot",
    "convert",
    to,
    `${temporaryDirectory()}/b`,
    "--to",
    "latest",
    "--backup-key",
    keyFile,
  ]);
  if (!run.success) throw new Error(`${run.stderr}`);
  const rates = [performance.now() - beganMs, Number(run.resourceUsage.cpuTime.total) / 1000].map(
    (ms) => (1000 * changes) / ms,
  );
  printTable(["changes folded", "a second", "a second of CPU time"], [[changes, ...rates]]);
});

/** Writes at a fixed rate. The CPU time includes the helper process. */
async function load(cluster) {
  const childrenOf = (pid) => readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? [];
  const pids = pidsOf(cluster).flatMap((pid) => [pid, ...childrenOf(pid).map(Number)]);
  await using client = cluster.client({ timeoutMs: 20_000 });
  const [cpuBeforeMs, beganMs, puts] = [totalCpuMs(pids), performance.now(), []];
  for (let at = 0; at < seconds * writesPerSecond; at++) {
    const waitMs = beganMs + (1000 * at) / writesPerSecond - performance.now();
    if (waitMs > 0) await Bun.sleep(waitMs);
    const sentMs = performance.now();
    puts.push(
      client
        .put(`key/${(at * 7919) % keys}`, values[at % values.length])
        .then(() => performance.now() - sentMs),
    );
  }
  const times = (await Promise.all(puts)).sort((a, b) => a - b);
  // The last increment counts, too.
  await Bun.sleep(5_500);
  const [p50, p99] = [0.5, 0.99].map((share) => times[Math.floor(share * times.length)]);
  return { cpuMs: (totalCpuMs(pids) - cpuBeforeMs) / seconds, p50, p99 };
}
