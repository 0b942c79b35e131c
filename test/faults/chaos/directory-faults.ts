import { cpSync, existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { KVClient } from "../../../src/client/kv-client.ts";
import { until } from "../../support/wait.ts";
import { anyOne } from "./choices.ts";
import { type Fault, namesOf } from "./fault.ts";
import type { Nodes } from "./nodes.ts";

const refusedWithinMs = 30_000;
/** The test watches a waiting copy for this time, in ms. */
const besideMs = 1_500;

const copyOf = (nodes: Nodes, index: number) => `${nodes.cluster.dataDir(index)}-copy`;

/** Kills a node, copies its directory, and starts the node again. The copy lacks all later votes and acknowledgements. */
const copyDirectory: Fault = {
  name: "copy a directory",
  weight: 4,
  begin: async (stage, prng) => {
    const { nodes } = stage;
    const victims = await anyOne(stage, prng);
    const [victim] = victims;
    // A server that has not joined yet has not acknowledged anything, so its directory is not useful.
    const isMember = victim !== undefined && existsSync(join(nodes.cluster.dataDir(victim), "identity"));
    if (!isMember || !nodes.take(victims)) return undefined;
    await killAndCopy(nodes, victim);
    const heal = () => {
      nodes.start(victim);
      nodes.giveBack(victims);
    };
    return { target: namesOf(victims), holdMs: 0, heal };
  },
};

async function killAndCopy(nodes: Nodes, index: number): Promise<void> {
  await nodes.kill(index);
  rmSync(copyOf(nodes, index), { recursive: true, force: true });
  cpSync(nodes.cluster.dataDir(index), copyOf(nodes, index), { recursive: true });
}

export const directoryFaults: readonly Fault[] = [copyDirectory];

/**
 * Sets each copied directory back to its copy. The cluster must refuse the node with the copy, and accept it again with its
 * real directory. This happens after all faults, because only running members can recognise an old copy. Returns the number
 * of refused copies. Throws when a copy was not refused.
 */
export async function setDirectoriesBack(nodes: Nodes, client: KVClient): Promise<number> {
  // All servers with a copied directory may have been replaced meanwhile.
  const [first] = nodes.members;
  await killAndCopy(nodes, first!);
  nodes.start(first!);
  await nodes.cluster.awaitEqual(refusedWithinMs, nodes.members);
  await client.put("what the copy does not know", "1");
  await nodes.cluster.awaitEqual(refusedWithinMs, nodes.members);
  let refused = 0;
  for (const index of nodes.members) {
    const directory = nodes.cluster.dataDir(index);
    if (!existsSync(copyOf(nodes, index))) continue;
    await nodes.kill(index);
    renameSync(directory, `${directory}-aside`);
    renameSync(copyOf(nodes, index), directory);
    if (!(await nodes.isRefused(index, refusedWithinMs)))
      throw new Error(
        `Node ${index + 1} was set back to a copy of its directory, and was not refused:\n${nodes.logOf(index).slice(-3000)}`,
      );
    refused++;
    rmSync(directory, { recursive: true });
    renameSync(`${directory}-aside`, directory);
    nodes.start(index);
    await nodes.cluster.awaitEqual(refusedWithinMs, nodes.members);
  }
  return refused;
}

/**
 * Starts servers on copies of the directories of two members, one of them the leader, while the originals run. This happens
 * when somebody clones a machine. There are no writes meanwhile, so the copies are complete. They must wait or be
 * refused, and the originals must keep working. Returns the number of copies.
 */
export async function runCopiesBeside(nodes: Nodes): Promise<number> {
  const leader = await nodes.cluster.leader();
  const others = nodes.members.filter((index) => index !== leader);
  const originals = [...(leader === undefined ? [] : [leader]), ...others].slice(0, 2);
  for (const index of originals) {
    const directory = copyOf(nodes, index);
    // The node is paused, so that the copy shows one moment, like a snapshot of a disk.
    const goOn = nodes.pause(index);
    cpSync(nodes.cluster.dataDir(index), directory, { recursive: true });
    goOn();
    rmSync(join(directory, "LOCK"), { force: true });
    await runBeside(nodes, index, directory);
    rmSync(directory, { recursive: true });
    await nodes.cluster.awaitEqual(refusedWithinMs, nodes.members);
  }
  return originals.length;
}

async function runBeside(nodes: Nodes, index: number, directory: string): Promise<void> {
  const { server, flags } = nodes.copyOf(index, directory);
  server.start(flags);
  try {
    await until(
      `the copy of the directory of node ${index + 1} waits, or is refused`,
      () => !server.isRunning || /this process waits|refuses this process/.test(server.log),
      refusedWithinMs,
      () => server.log.slice(-3000),
    );
    await Bun.sleep(besideMs);
    if (!server.isRunning && server.status !== 2)
      throw new Error(
        `A copy of the directory of node ${index + 1} ended with ${server.status}:\n${server.log}`,
      );
    nodes.look();
  } finally {
    await server.kill9();
  }
}
