/** A cluster that has grown from one server, and whose files still list only their own server. */
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { World } from "../../support/simulated/world.ts";

export const alone = (machine, more = {}) => ({ me: 0, servers: [machine.address], ...more });
export const conditionOf = (machine, wanted) =>
  machine.server.monitor.conditions().find(({ code }) => code === wanted);
export const isReady = (machine) => machine.server.monitor.checks("ready").every(({ isOk }) => isOk);
export const clientOf = (world, machines, options = {}) =>
  new KVClient(
    clientEndsOf(
      machines.map(({ address }) => address),
      world,
    ),
    { env: world, timeoutMs: 5000, ...options },
  );

export async function grown(settings = {}, seed = 1) {
  const world = new World(3, seed);
  const [first, ...others] = world.machines;
  first.start(alone(first, settings));
  const client = clientOf(world, [first]);
  await world.wait(client.put("kept", "yes"));
  for (const machine of others) {
    machine.start(alone(machine, settings), first.address);
    await world.until(() => isReady(machine), "the learner has caught up");
    await world.wait(client.changeMembers({ promote: [machine.server.services.member.nodeId] }));
  }
  await world.wait(client.close());
  const loseDisk = (more = {}) => {
    first.crash();
    first.disk = new CrashDisk();
    first.start(alone(first, { ...settings, ...more }));
  };
  return { world, first, others, loseDisk };
}

/** The first server has lost its disk, and has taken a write as a cluster of one. */
export async function split(seed = 1) {
  const { world, first, others, loseDisk } = await grown({}, seed);
  for (const machine of others) await machine.stop();
  loseDisk();
  await world.wait(clientOf(world, [first]).put("stray", "1"));
  for (const machine of others) machine.start(alone(machine));
  await world.until(() => others.every(isReady) && conditionOf(first, "TwoClusters"), "both clusters serve");
  return { world, first, others };
}
