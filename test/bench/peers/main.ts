/**
 * Measures kvraft and other stores in turns.
 * test/bench/README.md describes the method.
 * The tables go to stdout, and each single measurement goes to stderr.
 *
 * @benchmark kvraft interleaved with other stores (needs Go 1.27 and redis-server; a missing store is skipped):
 * ONLY=kvraft,dragonboat,etcd,nats,redis,redis-alone, KINDS=put,get, ROUNDS=5, KEYS=100000, CLIENTS=64,1,8,1000 (gets
 * run with the first number and with 1), SECONDS=3 (for a store's first run in a round; the others take a third or a
 * sixth), WARM_UP=6, CONNECTIONS=1 (clients that the callers of kvraft, etcd and NATS share), PEERS=../kvraft-peers (for
 * the built stores), TMPDIR=/tmp (for the data; it must be on a real disk)
 */
import { temporaryDirectory } from "../../support/processes/processes.ts";
import { checked, runBenchmark } from "../support/benchmark.ts";
import { roundTripMs, syncedWriteMs } from "../support/machine.ts";
import { rounded } from "../support/markdown.ts";
import { namesOption, numberOption, numbersOption } from "../support/options.ts";
import { awaitIdle, totalMegabytes } from "../support/processes.ts";
import { type PeerName, peers } from "./commands.ts";
import { mainClients, Report } from "./report.ts";
import { type Run, type System, startKvraft, startPeer } from "./systems.ts";

const names = namesOption("ONLY", ["kvraft", ...(Object.keys(peers) as PeerName[])]);
const kinds = namesOption("KINDS", ["put", "get"]);
const rounds = numberOption("ROUNDS", 5);
const seconds = numberOption("SECONDS", 3);
const warmUpSeconds = numberOption("WARM_UP", 6);
const clientCounts = numbersOption("CLIENTS", [mainClients, 1, 8, 1000]);
const connections = numberOption("CONNECTIONS", 1);
const keyCount = numberOption("KEYS", 100_000);
/** About the size of a put in the log. */
const entryBytes = 360;

/** The puts of the first number of clients run for SECONDS. All other runs are shorter. */
const runs = clientCounts.flatMap((clients, at) =>
  kinds.flatMap((kind): Run[] => {
    const share = at === 0 || clients > mainClients ? 1 / 3 : 1 / 6;
    if (kind === "get" && at > 0 && clients > 1) return [];
    return [
      { kind, clients, connections, seconds: at === 0 && kind === kinds[0] ? seconds : seconds * share },
    ];
  }),
);

await runBenchmark(async () => {
  const systems: System[] = [];
  for (const name of names) {
    console.error(`Starting ${name}`);
    const system = await (name === "kvraft" ? startKvraft(keyCount) : startPeer(name, keyCount));
    if (system === undefined) continue;
    systems.push(system);
    for (const kind of kinds)
      await system.load({
        kind,
        clients: mainClients,
        connections,
        seconds: warmUpSeconds / (kind === "put" ? 1 : 3),
      });
  }
  const report = new Report(systems);
  const directory = temporaryDirectory();
  for (let round = 1; round <= rounds; round++) {
    if (clientCounts.includes(1))
      report.floorsMs.push(
        (await syncedWriteMs(directory, entryBytes)) + (await roundTripMs(entryBytes, 32, directory)),
      );
    for (const system of systems) await measure(system, round, report);
  }
  const sharing = `kvraft, etcd and NATS with ${connections} shared clients`;
  console.log(
    `\nMedians of ${rounds} rounds in turns; ${rounded(keyCount)} keys, values of 256 bytes, sync on, ${sharing}.\n`,
  );
  report.print(runs);
});

async function measure(system: System, round: number, report: Report): Promise<void> {
  for (const run of runs) {
    const what = `round ${round}, ${system.name}, ${run.kind}s of ${run.clients}`;
    const figures = { ...checked(what, await system.load(run)), megabytes: totalMegabytes(system.pids) };
    report.samples.push({ ...run, ...figures, name: system.name });
    const { perSecond, p99Ms, worstMs, megabytes } = figures;
    console.error(
      `${what}: ${rounded(perSecond)}/s, p99 ${rounded(p99Ms)} ms, worst ${rounded(worstMs)} ms, ${rounded(megabytes)} MB`,
    );
  }
  // Work that a system has put off must not slow down the next system.
  await awaitIdle(system.pids, 200, 3000);
}
