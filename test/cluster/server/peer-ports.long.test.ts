/** Goal: members with separate ports for members find each other, and clients hear only of ports for clients. */
import { expect, test } from "bun:test";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { ListedServer } from "../../../src/config/config.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { repetitions } from "../../support/repetitions.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

const at = (port: number, peerPort?: number): ListedServer => ({
  ...{ host: "sim", port },
  ...(peerPort !== undefined && { peerPort }),
});

function idOf(machine: Machine): string {
  return readIdentity(machine.disk, "data")!.nodeId;
}

/** Starts all machines that are down, each at its place in this list. */
async function startAt(world: World, servers: readonly ListedServer[]): Promise<void> {
  for (const machine of world.machines) if (!machine.isRunning) machine.start({ servers });
  await world.until(() => world.leader !== undefined, "a leader");
}

function clientOf(world: World, servers: readonly ListedServer[]): KVClient {
  return new KVClient(clientEndsOf(servers, world), { env: world, timeoutMs: 20_000 });
}

/** Checks that the cluster works, lists its members like this, and keeps working without any one of them. */
async function expectAt(world: World, servers: readonly ListedServer[]): Promise<void> {
  const client = clientOf(world, servers);
  const textOf = (id: string, port: string, peerPort: string | undefined) => `${id} ${port} ${peerPort}`;
  const wanted = world.machines.map((machine, place) => {
    const { port, peerPort } = servers[place]!;
    return textOf(idOf(machine), `sim:${port}`, peerPort === undefined ? undefined : `sim:${peerPort}`);
  });
  let found: string[] = [];
  for (let tries = 0; found.join() !== wanted.toSorted().join() && tries < 100; tries++) {
    await world.run(50);
    const { members } = await world.wait(client.members());
    found = members
      .map(({ nodeId, address, peerAddress }) => textOf(nodeId, address, peerAddress))
      .toSorted();
  }
  expect(found).toEqual(wanted.toSorted());
  await world.run(2500);
  for (const machine of world.machines) expect(machine.failure).toBeUndefined();
  for (const machine of world.machines) {
    machine.crash("kept");
    await world.wait(client.put("a", "1"));
    machine.start({ servers });
    await world.run(1500);
  }
  await world.wait(client.close());
}

test("a cluster forms on separate ports for members, and any one member may die", async () => {
  const world = new World(3);
  const servers = [at(7001, 8001), at(7002, 8002), at(7003, 8003)];
  await startAt(world, servers);
  await expectAt(world, servers);
  await world.stop();
});

test("members can get a separate port one after the other, and give it up again", async () => {
  const world = new World(3);
  const servers = [at(7001), at(7002), at(7003)];
  await startAt(world, servers);
  for (const peerPorts of [
    [8001, 8002, 8003],
    [undefined, undefined, undefined],
  ])
    for (const [place, machine] of world.machines.entries()) {
      await machine.stop();
      servers[place] = at(7001 + place, peerPorts[place]);
      // The other members have only their old lists.
      machine.start({ servers: [...servers] });
      await world.run(1500);
      const client = clientOf(world, servers);
      await world.wait(client.put("a", "1"));
      const { members } = await world.wait(client.members());
      expect(members.find(({ nodeId }) => nodeId === idOf(machine))?.peerAddress).toBe(
        peerPorts[place] === undefined ? undefined : `sim:${peerPorts[place]}`,
      );
      await world.wait(client.close());
    }
  await expectAt(world, servers);
  await world.stop();
});

test("members that all move at the same time find each other, also at former ports of other members", async () => {
  await eachSeedLater(repetitions(3, 6), async (prng, seed) => {
    const world = new World(3, seed);
    const ports = [7001, 7002, 7003, 8001, 8002, 8003, 9001];
    let servers = [at(7001, 8001), at(7002), at(7003, 8003)];
    await startAt(world, servers);
    for (let round = 0; round < 2; round++) {
      for (const machine of world.machines) machine.crash("kept");
      const left = [...ports];
      const draw = () => left.splice(prng.int(0, left.length - 1), 1)[0]!;
      servers = world.machines.map(() => at(draw(), prng.chance(2, 3) ? draw() : undefined));
      await startAt(world, servers);
      await expectAt(world, servers);
    }
    await world.stop();
  });
});

test("the only server of a cluster updates the list itself when it gets a name and a port for members", async () => {
  const world = new World(1);
  await startAt(world, [at(7001)]);
  await world.machines[0]!.stop();
  await startAt(world, [{ ...at(7001, 8001), name: "alpha" }]);
  await world.run(200);
  const client = clientOf(world, [at(7001)]);
  const { members } = await world.wait(client.members());
  expect(members[0]).toMatchObject({ address: "sim:7001", peerAddress: "sim:8001", name: "alpha" });
  await world.wait(client.close());
  await world.stop();
});

test("a server joins through the port for clients, and the port for members names that port in its refusal", async () => {
  const world = new World(1);
  await startAt(world, [at(7001, 8001)]);
  const fresh = world.add();
  const own = { me: 0, servers: [{ ...at(7002, 8002), name: "beta" }] };
  fresh.start(own, at(8001));
  await world.run(1500);
  expect(fresh.lines.join("\n")).toContain(
    "this port is for members of the cluster only; clients connect to sim:7001",
  );
  await fresh.stop();
  fresh.start(own, at(7001));
  const client = clientOf(world, [at(7001)]);
  await world.until(
    () => fresh.lines.join().includes("is a learner of cluster"),
    "the new server has joined",
  );
  await world.run(1000);
  const { members } = await world.wait(client.members());
  expect(members[1]).toMatchObject({ address: "sim:7002", peerAddress: "sim:8002", name: "beta", lag: 0 });
  await world.wait(client.changeMembers({ promote: [idOf(fresh)] }));
  await world.wait(client.transferLeadership(idOf(fresh)));
  expect((await world.wait(client.members())).leader).toBe("sim:7002");
  await world.wait(client.close());
  await world.stop();
});

test("a new server waits while an active member has its name or its port", async () => {
  const world = new World(1);
  await startAt(world, [{ ...at(7001, 8001), name: "alpha" }]);
  const fresh = world.add();
  const taken: [ListedServer, string][] = [
    [
      { ...at(7002), name: "alpha" },
      "has the name alpha and was active recently; give this server another name",
    ],
    [at(7002, 8001), "is at sim:8001 and was active recently; give this server another address"],
  ];
  for (const [own, text] of taken) {
    fresh.start({ me: 0, servers: [own] }, at(7001));
    await world.run(1500);
    expect(fresh.lines.join("\n")).toContain(text);
    fresh.crash("kept");
  }
  const client = clientOf(world, [at(7001)]);
  expect((await world.wait(client.members())).members.length).toBe(1);
  await world.wait(client.close());
  await world.stop();
});

test("a server whose list lacks the port for members logs which port that is, and no cluster forms", async () => {
  const world = new World(3);
  const servers = [at(7001, 8001), at(7002, 8002), at(7003, 8003)];
  for (const machine of world.machines.slice(0, 2)) machine.start({ servers });
  world.machines[2]!.start();
  await world.run(2000);
  expect(world.leader).toBeUndefined();
  expect(world.machines[2]!.lines.join("\n")).toContain(
    "this port is for clients only; members of the cluster connect to sim:8001",
  );
  await world.stop();
});
