/**
 * Measures scans, transactions, the history, and the commands that list, export and import keys. Three
 * nodes of the built binary have 1,000,000 keys of 16 bytes with values of 256 bytes. Each figure is printed
 * with a figure for comparison from the same run. Figures are medians of the rounds.
 *
 * Options in the environment: KEYS [1000000], ROUNDS [5], ONLY, some of transactions, scan, list, history [all]; TMPDIR for
 * the data. `make bench NAME=data KEYS=20000 ROUNDS=1` takes less than a minute.
 *
 * @benchmark Scans, transactions, the history, list, export and import: KEYS=1000000, ROUNDS=5, ONLY=scan,list
 */
import type { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { withCluster } from "../operations/cluster.ts";
import { printRows, type Row } from "../store/report.ts";
import { measureImport, measureList } from "./commands.ts";
import { measureHistory } from "./history.ts";
import { measureScan } from "./scan.ts";
import { measureTransactions } from "./writes.ts";

const keys = Number(process.env["KEYS"] ?? 1_000_000);
const rounds = Number(process.env["ROUNDS"] ?? 5);
const wanted = (process.env["ONLY"] ?? "transactions,scan,list,history").split(",");
/** Both clusters of this part are filled by single puts, which takes long. */
const historyKeysMax = 200_000;
const rows: Row[] = [];

async function add(name: string, measure: () => Promise<Row[]>): Promise<void> {
  process.stderr.write(`${name} ...\n`);
  rows.push(...(await measure()));
}

/** The parts that use one cluster with all keys. */
const parts: Readonly<Record<string, (cluster: Cluster) => Promise<Row[]>>> = {
  transactions: (cluster) => measureTransactions(cluster, keys, rounds),
  scan: (cluster) => measureScan(cluster, keys, rounds),
  list: (cluster) => measureList(cluster, keys, rounds),
};

try {
  const chosen = Object.entries(parts).filter(([name]) => wanted.includes(name));
  if (chosen.length > 0)
    await withCluster({}, async (cluster) => {
      await add("import", () => measureImport(cluster, keys));
      for (const [name, measure] of chosen) await add(name, () => measure(cluster));
    });
  if (wanted.includes("history"))
    await add("history", () => measureHistory(Math.min(keys, historyKeysMax), rounds));
} finally {
  if (rows.length > 0) printRows(rows);
  await cleanUp();
}
process.exit();
