/**
 * Clients of etcd's API, each with a lease of 15 s, log in again after all three members of a secure cluster were killed
 * and started. Each round has a new cluster.
 *
 * @benchmark Many users log in after a restart, compared with a secure etcd (needs Go): USERS=100, CLIENTS=1000, ROUNDS=1
 */
import { goProgram } from "../e2e/outside/programs.ts";
import { binary } from "../support/processes/binary.ts";
import { cleanUp, track } from "../support/processes/processes.ts";
import { median } from "./store/report.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable } from "./support/markdown.ts";
import { numberOption } from "./support/options.ts";
import { startSecureEtcd, startSecureKvraft } from "./support/secure-stores.ts";

const crowd = await goProgram("crowd");
const systems = { etcd: startSecureEtcd, kvraft: () => startSecureKvraft(binary) };

async function measure(start): Promise<number[]> {
  const { urls, ca, user, password, restart } = await start();
  const sizes = { users: numberOption("USERS", 100), clients: numberOption("CLIENTS", 1000) };
  const flags = Object.entries({ endpoints: urls, cacert: ca, user, password, ...sizes });
  const child = track(
    Bun.spawn([crowd, ...flags.map(([name, value]) => `-${name}=${value}`)], { stdin: "pipe" }),
  );
  const lines = child.stdout.pipeThrough(new TextDecoderStream()).values();
  await lines.next();
  await restart();
  child.stdin.write("\n");
  await child.stdin.flush();
  const { value } = await lines.next();
  await cleanUp();
  return value.split(" ").map(Number);
}

await runBenchmark(async () => {
  const rounds = { etcd: [], kvraft: [] };
  for (let round = 0; round < numberOption("ROUNDS", 1); round++)
    for (const [name, start] of Object.entries(systems)) rounds[name].push(await measure(start));
  printTable(
    ["", "until the first write, ms", "until all clients watch, ms", "lost leases"],
    Object.entries(rounds).map(([name, all]) => [
      name,
      ...[0, 1, 2].map((at) => median(all.map((each) => each[at]))),
    ]),
  );
});
