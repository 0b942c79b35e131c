import { join } from "node:path";
import type { LoadResult } from "../../../src/cli/bench/load.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { track } from "../../support/processes/processes.ts";
import { watchMemory } from "../operations/cluster.ts";
import { count, type Row } from "../store/report.ts";
import { loadClients, loadLeader } from "../support/cluster-load.ts";
import { cpuMsOf } from "../support/processes.ts";
import { awaitQuiet, medianOf } from "./cluster.ts";
import type { ScanFigures } from "./scan-child.ts";

const mebibyte = 1024 * 1024;
/** The puts of other clients are measured for this time without a scan, and then beside scans. */
const loadMs = 4000;

/** A process that scans the cluster on request. */
class Scanner {
  readonly #child: ReturnType<typeof Bun.spawn>;
  #scanned: (figures: ScanFigures) => void = () => {};

  constructor(cluster: Cluster) {
    const addresses = cluster.ports.map((_, index) => cluster.address(index));
    const command = [process.execPath, join(import.meta.dir, "scan-child.ts"), ...addresses];
    this.#child = track(
      Bun.spawn(command, {
        stdout: "inherit",
        stderr: "inherit",
        ipc: (figures: ScanFigures) => this.#scanned(figures),
      }),
    );
  }

  scan(): Promise<ScanFigures> {
    return new Promise((resolve, reject) => {
      this.#scanned = resolve;
      void this.#child.exited.then((code) => reject(new Error(`The scanning process ended with ${code}`)));
      this.#child.send("scan");
    });
  }

  async close(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#child.exited;
  }
}

interface ScanRound {
  readonly perSecond: number;
  /** CPU time of a record, in the client and in the leader. */
  readonly clientUs: number;
  readonly serverUs: number;
  /** Memory of the leader, in MiB. */
  readonly grown: number;
  /** The puts of the other clients, without a scan and beside one. */
  readonly alone: LoadResult;
  readonly beside: LoadResult;
  readonly besidePerSecond: number;
}

/** Measures one client that scans all keys: its speed, the memory of the leader, and the delay of puts by others. */
export async function measureScan(cluster: Cluster, keys: number, rounds: number): Promise<Row[]> {
  const scanner = new Scanner(cluster);
  await scanner.scan();
  const found: ScanRound[] = [];
  for (let round = 0; round < rounds; round++) {
    await awaitQuiet(cluster);
    const leader = cluster.servers[await cluster.awaitLeader()]!.pid;
    const before = watchMemory(leader)().anonymous;
    const memory = watchMemory(leader);
    const leaderCpuMs = cpuMsOf(leader);
    const scan = await scanner.scan();
    const serverUs = ((cpuMsOf(leader) - leaderCpuMs) * 1000) / scan.records;
    const grown = memory().anonymous - before;
    if (scan.records < keys) throw new Error(`A scan found ${scan.records} keys, wanted ${keys}`);

    const startMs = performance.now();
    const alone = await loadLeader(cluster, (nowMs) => nowMs - startMs > loadMs);
    const beside = await loadBesideScans(cluster, scanner);
    found.push({
      perSecond: (scan.records * 1000) / scan.ms,
      clientUs: (scan.cpuMs * 1000) / scan.records,
      serverUs,
      grown: grown / mebibyte,
      alone,
      beside: beside.load,
      besidePerSecond: beside.perSecond,
    });
  }
  await scanner.close();
  const mid = (pick: (each: ScanRound) => number) => medianOf(found, pick);
  const perSecond = mid((each) => each.perSecond);
  const grown = mid((each) => each.grown);
  const delay = mid((each) => each.beside.p99Ms / each.alone.p99Ms);
  return [
    {
      what: `scan of ${count(keys)} keys, one client`,
      value: perSecond,
      unit: "/s",
      beside: `CPU time of a record: leader ${mid((each) => each.serverUs).toFixed(2)} us, client ${mid((each) => each.clientUs).toFixed(2)} us`,
    },
    {
      what: "  the leader's memory grows by",
      value: grown,
      unit: "MiB",
      beside: `largest ${Math.max(...found.map((each) => each.grown)).toFixed(1)}`,
    },
    {
      what: `  p99 of puts by ${loadClients} others`,
      value: mid((each) => each.beside.p99Ms),
      unit: "ms",
      ratio: delay,
      beside:
        `without a scan ${mid((each) => each.alone.p99Ms).toFixed(1)}; ` +
        `puts/s ${mid((each) => each.beside.perSecond).toFixed(0)}, without ${mid((each) => each.alone.perSecond).toFixed(0)}; ` +
        `records/s beside them ${count(Math.round(mid((each) => each.besidePerSecond)))}`,
    },
  ];
}

/** Scans again and again while the other clients write. */
async function loadBesideScans(
  cluster: Cluster,
  scanner: Scanner,
): Promise<{ load: LoadResult; perSecond: number }> {
  const startMs = performance.now();
  let isOver = false;
  const load = loadLeader(cluster, () => isOver);
  let records = 0;
  do records += (await scanner.scan()).records;
  while (performance.now() - startMs < loadMs);
  const perSecond = (records * 1000) / (performance.now() - startMs);
  isOver = true;
  return { load: await load, perSecond };
}
