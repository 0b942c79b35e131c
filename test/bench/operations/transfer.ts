import type { LoadResult } from "../../../src/cli/bench/load.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { count, median, type Row } from "../store/report.ts";
import { loadClients, loadLeader } from "../support/cluster-load.ts";
import { failuresOf, fill, watchMemory, watchProcessors, withCluster } from "./cluster.ts";

/** With values of this size a gigabyte is written in less than a minute. */
const valueBytes = 4096;
const turnSeconds = 3;
const transferSecondsMax = 600;
/**
 * The load runs for this many seconds before the transfer, so that memtables were filled and flushed. The memory that it
 * has used by then is the memory of the load itself.
 */
const warmUpSeconds = 40;
const mebibyte = 1024 * 1024;

/**
 * Measures the puts per second during a transfer of the whole state to a follower, as a share of the puts per second
 * without a transfer. Both are measured in turns, in one run. Between two turns SIGSTOP stops the follower, and so the
 * transfer. The follower is never needed for a majority.
 */
export async function measureTransfer(bytes: number): Promise<Row[]> {
  return withCluster({}, async (cluster) => {
    const leader = await cluster.awaitLeader();
    const away = (leader + 1) % 3;
    await cluster.stop(away);
    const puts = Math.ceil(bytes / valueBytes);
    const fillSeconds = await fill(cluster, { name: "state", count: puts, keys: puts, valueBytes });
    const leaderPid = cluster.servers[leader]!.pid;
    const memoryBefore = watchMemory(leaderPid);
    await loadLeader(cluster, warmUpSeconds);
    const before = memoryBefore();

    const memoryDuring = watchMemory(leaderPid);
    cluster.restart(away);
    await until("a transfer", () => cluster.logOf(away).includes("Fetching the state"), 30_000);
    const { withIt, without, seconds, processors } = await inTurns(cluster, away);
    const during = memoryDuring();
    await until("a level follower", async () => (await lagOf(cluster, away)) < 1000, 120_000);
    const after = await loadLeader(cluster, turnSeconds);
    const [rate, otherRate] = [withIt, without].map((turns) => median(turns.map((each) => each.perSecond))!);
    const ratio = rate! / otherRate!;
    const grownBytes = during.resident - before.resident;
    return [
      {
        what: `puts of ${loadClients} clients in a transfer`,
        value: ratio,
        unit: "times",
        beside:
          `${rate!.toFixed(0)} a second, ${otherRate!.toFixed(0)} without: medians of ${withIt.length} turns; ` +
          `${after.perSecond.toFixed(0)} afterwards${failuresOf(...withIt, ...without, after)}`,
      },
      { what: "  of a core", value: undefined, unit: "", beside: processors },
      {
        what: "  the transfer took",
        value: seconds,
        unit: "s",
        beside:
          `${count(puts)} values of ${valueBytes} bytes, put in ${fillSeconds.toFixed(0)} s; ` +
          `${(bytes / mebibyte / seconds).toFixed(0)} MiB/s`,
      },
      {
        what: "  the leader's memory grew by",
        value: grownBytes / mebibyte,
        unit: "MiB",
        beside: `${(before.resident / mebibyte).toFixed(0)} MiB at most before, under the same load`,
      },
    ];
  });
}

interface Turns {
  readonly withIt: readonly LoadResult[];
  readonly without: readonly LoadResult[];
  /** Seconds in which the follower was receiving the state. */
  readonly seconds: number;
  /** The CPU time of each process in the last complete turns. */
  readonly processors: string;
}

/** Continues and stops the transfer to `away` in turns, until it is done. */
async function inTurns(cluster: Cluster, away: number): Promise<Turns> {
  const [withIt, without] = [[], []] as [LoadResult[], LoadResult[]];
  const isFetched = fetchOf(cluster, away);
  let [seconds, processors] = [0, ""];
  while (!isFetched()) {
    if (seconds > transferSecondsMax) throw new Error(`No end after ${transferSecondsMax} s of transfer`);
    const usedWith = watchProcessors(cluster);
    const startMs = performance.now();
    let turn = 0;
    const result = await loadLeader(cluster, (nowMs) => {
      turn = (nowMs - startMs) / 1000;
      return turn >= turnSeconds || isFetched();
    });
    seconds += turn;
    if (turn < turnSeconds / 2 && withIt.length > 0) break;
    withIt.push(result);
    const used = usedWith();
    cluster.pause(away);
    const usedWithout = watchProcessors(cluster);
    without.push(await loadLeader(cluster, turnSeconds));
    processors = `${used}; without: ${usedWithout()}`;
    cluster.resume(away);
  }
  return { withIt, without, seconds, processors };
}

/**
 * Stops a follower, writes this many puts, and starts it under load. Measures the time until it has got the state and the
 * later entries.
 */
export async function measureCatchUp(puts: number): Promise<Row[]> {
  return withCluster({}, async (cluster) => {
    const away = ((await cluster.awaitLeader()) + 1) % 3;
    await cluster.stop(away);
    const fillSeconds = await fill(cluster, { name: "missed", count: puts, keys: puts, valueBytes: 256 });
    cluster.restart(away);
    const startMs = performance.now();
    let isLevel = false;
    const level = until("a level follower", async () => (await lagOf(cluster, away)) < 1000, 300_000).finally(
      () => {
        isLevel = true;
      },
    );
    const load = await loadLeader(cluster, () => isLevel);
    await level;
    const seconds = (performance.now() - startMs) / 1000;
    const way = fetchOf(cluster, away)() ? "by snapshot" : "by the log";
    return [
      {
        what: `level after ${count(puts)} missed puts`,
        value: seconds,
        unit: "s",
        beside: `${way}, under ${load.perSecond.toFixed(0)} puts/s; the puts took ${fillSeconds.toFixed(0)} s${failuresOf(load)}`,
      },
    ];
  });
}

/**
 * Returns whether a node has fetched a state. It is called at every reply, so it reads the log of the node only at some
 * calls.
 */
function fetchOf(cluster: Cluster, place: number): () => boolean {
  let [isDone, lookAtMs] = [false, 0];
  return () => {
    const nowMs = performance.now();
    if (isDone || nowMs < lookAtMs) return isDone;
    isDone = /Installed the state after entry \d+/.test(cluster.logOf(place));
    lookAtMs = nowMs + 50;
    return isDone;
  };
}

/** Returns how many entries of the leader the node may lack. Infinity while the node gets the state. */
async function lagOf(cluster: Cluster, place: number): Promise<number> {
  const nodes = await cluster.status();
  const followers = nodes.find(({ role }) => role === "leader")?.followers ?? [];
  const follower = followers.find(({ address }) => address === cluster.address(place));
  return follower?.state === "replicate" ? (follower.lag ?? 0) : Number.POSITIVE_INFINITY;
}
