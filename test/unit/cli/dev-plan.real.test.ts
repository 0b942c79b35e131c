import { expect, test } from "bun:test";
import {
  type DevPlan,
  type DevWorld,
  devConfigPath,
  devServerConfig,
  planDevCluster,
} from "../../../src/cli/dev/dev-plan.ts";
import { isListening, isPortFree } from "../../../src/cli/dev/port-reservation.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { World } from "./world.ts";

const portsOf = (plan: { servers: readonly { port: number }[] }) => plan.servers.map(({ port }) => port);

/** Makes a machine with these free ports, where the directories in `formed` belong to a cluster. */
const machine = (
  isFree: (port: number) => boolean = () => true,
  formed: readonly string[] = [],
): DevWorld => ({
  isFree,
  clusterOf: (directory) => (formed.includes(directory) ? "00000000000000c1" : undefined),
});

test("a new cluster has three servers from port 5001 upwards, and skips ports that are in use", async () => {
  const world = new World();
  const plan = await planDevCluster(world, "d", undefined, machine());
  expect([portsOf(plan), plan.notes]).toEqual([[5001, 5002, 5003], []]);
  const around = await planDevCluster(
    world,
    "d",
    3,
    machine((port) => port !== 5002 && port !== 5004),
  );
  expect(portsOf(around)).toEqual([5001, 5003, 5005]);
  expect(around.notes).toEqual([
    "port 5002 is taken: server2 listens on 5003",
    "port 5003 is taken: server3 listens on 5005",
  ]);
});

async function keep(world: World): Promise<DevPlan> {
  const plan = await planDevCluster(
    world,
    "d",
    5,
    machine((port) => port > 6000),
  );
  for (const me of plan.servers.keys())
    world.files.set(devConfigPath("d", me), toUtf8(devServerConfig(plan, me)));
  return plan;
}

test("the next run continues the cluster in the directory, with the same servers and ports", async () => {
  const world = new World();
  const plan = await keep(world);
  expect(portsOf(plan)).toEqual([6001, 6002, 6003, 6004, 6005]);
  for (const me of plan.servers.keys()) {
    const { config } = parseServerConfig(devServerConfig(plan, me), "x");
    expect([config.me, config.servers, config.dataDir]).toEqual([me, plan.servers, `d/server${me + 1}`]);
    expect(config.http?.listen).toEqual({ host: "127.0.0.1", port: plan.httpPorts[me]! });
  }
  const again = await planDevCluster(world, "d", undefined, machine(undefined, ["d/server2"]));
  expect([portsOf(again), again.notes, again.clusterId]).toEqual([portsOf(plan), [], "00000000000000c1"]);
  // Each of the files lists all servers, so one may be missing.
  world.files.delete("d/server1.yml");
  expect(portsOf(await planDevCluster(world, "d", undefined, machine()))).toEqual(portsOf(plan));
  expect(planDevCluster(world, "d", 3, machine())).rejects.toThrow(
    'Cannot run 3 nodes in "d": the directory holds a cluster of 5; leave out --nodes, or choose another --data-dir',
  );
});

test("a formed cluster keeps its ports; a cluster that is not formed yet may get other ports", async () => {
  const world = new World();
  await keep(world);
  const isFree = (port: number) => port !== 6002 && port !== 6004;
  for (const formed of [["d/server1"], ["d/server5"]])
    expect(planDevCluster(world, "d", undefined, machine(isFree, formed))).rejects.toThrow(
      'Cannot start the cluster in "d": another program listens on ports 6002, 6004, and the cluster cannot change its ports; ' +
        "stop that program (it may be another kvraft dev), or choose another --data-dir for a new cluster",
    );
  const unformed = await planDevCluster(world, "d", undefined, machine(isFree));
  expect(portsOf(unformed)).toEqual([6001, 6003, 6005, 6006, 6007]);
});

test("dev refuses a directory with a file like server2.yml that dev did not write", async () => {
  const world = new World();
  world.files.set("d/server2.yml", toUtf8("me: 1\nservers: []\n"));
  expect(planDevCluster(world, "d", undefined, machine())).rejects.toThrow(
    'Cannot use "d" for kvraft dev: it holds "d/server2.yml", which kvraft dev did not write and does not overwrite',
  );
});

test("a port is free when no program listens on it", async () => {
  const listener = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const { port } = listener;
  expect([isPortFree(port), await isListening(port)]).toEqual([false, true]);
  listener.stop(true);
  expect([isPortFree(port), await isListening(port)]).toEqual([true, false]);
});
