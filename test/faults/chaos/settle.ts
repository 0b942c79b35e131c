import type { KVClient } from "../../../src/client/kv-client.ts";
import { until } from "../../support/wait.ts";
import { readRestored, restoreOneMember } from "./backup-faults.ts";
import { runOperation } from "./chaos-client.ts";
import { runCopiesBeside, setDirectoriesBack } from "./directory-faults.ts";
import type { Nodes } from "./nodes.ts";
import type { Recorder } from "./recorder.ts";
import type { VersionLedger } from "./version-ledger.ts";

/** The time limit until the cluster is healthy again after the last fault. */
const settleMsMax = 40_000;

/** The number of reads at the same time. */
const readLanes = 32;

/**
 * Checks the cluster after the faults. It kills all nodes and starts them again. Removed nodes must end, and the members
 * must reach the same state. Then it reads every key again, and adds these reads to the history. Returns the keys with a
 * wrong number of versions. Throws when another check fails.
 */
export async function settle(
  nodes: Nodes,
  recorder: Recorder,
  ledger: VersionLedger,
  rejoins: boolean,
): Promise<string[]> {
  const { cluster } = nodes;
  nodes.look();
  const all = nodes.present;
  await Promise.all(all.map((index) => nodes.kill(index)));
  for (const index of all) nodes.start(index);
  const client = cluster.client({ timeoutMs: settleMsMax });
  await cluster.awaitLeader(settleMsMax);
  await cluster.awaitEqual(settleMsMax, await membersOf(nodes, client));
  if (!rejoins) {
    nodes.setBack = await setDirectoriesBack(nodes, client);
    nodes.copiesBeside = await runCopiesBeside(nodes);
    nodes.restoredMembers = await restoreOneMember(nodes, client);
  }
  await readAll(client, recorder);
  nodes.restoredKeys = await readRestored(nodes, recorder);
  const problems = await countVersions(client, ledger);
  nodes.look();
  return problems;
}

/** Waits until the running nodes are exactly the members: removed nodes have ended, and new servers have joined. */
async function membersOf(nodes: Nodes, client: KVClient): Promise<number[]> {
  const { cluster } = nodes;
  let addresses: string[] = [];
  await until(
    "the members are those that are there",
    async () => {
      nodes.look();
      addresses = (await client.members()).members.map(({ address }) => address);
      return nodes.present.every((index) => addresses.includes(cluster.address(index)));
    },
    settleMsMax,
    () =>
      `members ${addresses.join(", ")}; there ${nodes.present.map((index) => cluster.address(index)).join(", ")}`,
  );
  return nodes.present;
}

async function readAll(client: KVClient, recorder: Recorder): Promise<void> {
  const keys = [...new Set(recorder.history.map(({ key }) => key))];
  await inLanes(keys, async (key, lane) => {
    const asked = { operation: "get", key, isOwn: false } as const;
    const done = await runOperation(client, `final.${lane + 1}`, asked);
    recorder.add(done);
    if (done.outcome !== "ok") throw new Error(`Cannot read "${key}" from the cluster after it was healed`);
  });
}

async function countVersions(client: KVClient, ledger: VersionLedger): Promise<string[]> {
  const problems: string[] = [];
  await inLanes(ledger.keys, async (key) => {
    const problem = ledger.problemOf(key, await client.getRecord(key));
    if (problem !== undefined) problems.push(problem);
  });
  return problems;
}

async function inLanes(
  keys: readonly string[],
  body: (key: string, lane: number) => Promise<void>,
): Promise<void> {
  const left = keys.values();
  const lane = async (number: number) => {
    for (const key of left) await body(key, number);
  };
  await Promise.all(Array.from({ length: readLanes }, (_, number) => lane(number)));
}
