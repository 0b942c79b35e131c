/**
 * Measures what the operation of a cluster costs its clients. Three nodes of the built binary run
 * with the default timings. The parts are: a transfer of the state, compaction of the log, a leader that is killed or
 * stopped, a restart, the size of the data directory, and a follower that comes back. Each figure is printed with its limit,
 * and with a figure for comparison from the same run.
 *
 * Options in the environment: ONLY, some of transfer, compaction, kills, replay, stops, directory, catch-up [all]; BYTES of
 * the state that is transferred [1 GB], ROUNDS of compaction [5], KILLS [20], STOPS [10], ENTRIES to replay [1000000],
 * PUTS over KEYS for the directory [5000000, 10000], MISSED puts of a follower [1000000]; TMPDIR for the data.
 *
 * @benchmark What transfers, compaction, a lost leader and restarts cost:
 * ONLY=transfer,compaction,kills,replay,stops,directory,catch-up, BYTES=1000000000 (to transfer), ROUNDS=5, KILLS=20,
 * STOPS=10, ENTRIES=1000000 (to replay), PUTS=5000000, KEYS=10000, MISSED=1000000 (puts that a follower misses)
 */
import { cleanUp } from "../../support/processes/processes.ts";
import { printRows, type Row } from "../store/report.ts";
import { measureCompaction } from "./compaction.ts";
import { measureDirectory } from "./directory.ts";
import { measureKills, measureStops } from "./failover.ts";
import { measureReplay } from "./replay.ts";
import { measureCatchUp, measureTransfer } from "./transfer.ts";

const measurements: Readonly<Record<string, () => Promise<Row[]>>> = {
  compaction: () => measureCompaction(numberOf("ROUNDS", 5)),
  kills: () => measureKills(numberOf("KILLS", 20)),
  stops: () => measureStops(numberOf("STOPS", 10)),
  replay: () => measureReplay(numberOf("ENTRIES", 1_000_000)),
  transfer: () => measureTransfer(numberOf("BYTES", 1e9)),
  "catch-up": () => measureCatchUp(numberOf("MISSED", 1_000_000)),
  directory: () => measureDirectory(numberOf("PUTS", 5_000_000), numberOf("KEYS", 10_000)),
};

const wanted = (process.env["ONLY"] ?? Object.keys(measurements).join(",")).split(",");
const rows: Row[] = [];
try {
  for (const name of wanted) {
    const measure = measurements[name];
    if (measure === undefined) throw new Error(`Cannot measure "${name}": found in ONLY`);
    process.stderr.write(`${name} ...\n`);
    rows.push(...(await measure()));
  }
} finally {
  if (rows.length > 0) printRows(rows);
  await cleanUp();
}
process.exit();

function numberOf(name: string, otherwise: number): number {
  const number = Number(process.env[name] ?? otherwise);
  if (number > 0) return number;
  throw new Error(`Cannot read ${name}: found "${process.env[name]}"; wanted a number above 0`);
}
