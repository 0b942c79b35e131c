import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { readIdentity } from "../../../src/replica/datadir/identity.ts";
import { seeds } from "../../support/seed.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

function identityOf(machine: Machine) {
  return readIdentity(machine.disk, "data");
}

function stateOf(machine: Machine): string {
  return identityOf(machine)?.state ?? "none";
}

function clusterIds(world: World): Set<string> {
  return new Set(world.machines.map((machine) => identityOf(machine)!.clusterId));
}

test("a server that waits for long logs why it cannot reach the missing one, once in a minute", async () => {
  const world = new World(2);
  const reasons = () => world.machines[0]!.lines.filter((line) => line.includes("Cannot reach sim:7002: "));
  world.machines[0]!.start();
  for (const [waitMs, count] of [
    [3000, 0],
    [20_000, 1],
    [60_000, 2],
  ] as const) {
    await world.run(waitMs);
    expect(reasons()).toHaveLength(count);
  }
  await world.stop();
});

test("a cluster forms when all servers are there, and not before", async () => {
  const world = new World(3);
  world.machines[0]!.start();
  world.machines[1]!.start();
  await world.run(3000);
  expect(world.machines.slice(0, 2).map(stateOf)).toEqual(["alone", "alone"]);
  expect(world.machines[0]!.lines).toContain(
    'waiting for sim:7003; to begin with a majority, set membership.formation to "majority"',
  );
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  expect(world.machines.map(stateOf)).toEqual(["formed", "formed", "formed"]);
  expect(clusterIds(world).size).toBe(1);
  const client = world.client();
  await world.wait(client.put("a", "1"));
  expect(await world.wait(client.get("a"))).toBe("1");
  await world.wait(client.close());
  await world.stop();
});

test("one server forms a cluster, and belongs to the same cluster after a restart", async () => {
  const world = new World(1);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const before = identityOf(world.machines[0]!);
  world.machines[0]!.crash();
  world.start();
  await world.until(() => world.leader !== undefined, "a leader again");
  expect(identityOf(world.machines[0]!)).toEqual(before!);
  await world.stop();
});

test("later starts need only a majority of the servers", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  for (const machine of world.machines) machine.crash("kept");
  world.machines[1]!.start();
  await world.run(2000);
  expect(world.leader).toBeUndefined();
  world.machines[2]!.start();
  await world.until(() => world.leader !== undefined, "a leader of two");
  await world.stop();
});

test("servers with different lists form no cluster, and each server logs the difference", async () => {
  const world = new World(3);
  world.machines[0]!.start();
  world.machines[1]!.start();
  const [first, second, third] = world.addresses;
  world.machines[2]!.start({ servers: [second!, first!, third!] });
  await world.run(2000);
  expect(world.machines.map(stateOf)).toEqual(["alone", "alone", "alone"]);
  // The text names each server with its list, so it is clear in the log of either server.
  const lists = [
    "sim:7001 has sim:7001 sim:7002 sim:7003",
    'the server with "me" 2 has sim:7002 sim:7001 sim:7003',
  ];
  for (const list of lists) expect(world.machines[2]!.lines.join("\n")).toContain(list);
  for (const machine of world.machines)
    expect(machine.lines.at(-1)).toContain("The server lists differ: sim:700");
  await world.machines[2]!.stop();
  world.machines[2]!.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.stop();
});

test("two servers with the same place form no cluster", async () => {
  const world = new World(3);
  world.machines[0]!.start();
  world.machines[1]!.start();
  // The server answers at the address of the third one, and says that it is the second one.
  const [first, second, third] = world.addresses;
  world.net.listen = aliased(world, second!.port, third!.port);
  world.machines[2]!.start({ me: 1, servers: [first!, second!, third!] });
  await world.run(2500);
  expect(world.machines.map(stateOf)).toEqual(["alone", "alone", "alone"]);
  expect(world.machines[0]!.lines.join("\n")).toContain("sim:7003 says that its index is 1");
  await world.stop();
});

/** Redirects all dials to one port to another port. */
function aliased(world: World, asked: number, given: number): World["net"]["listen"] {
  const { net } = world;
  const listen = net.listen.bind(net);
  return (host, port, accept) => listen(host, port === asked ? given : port, accept);
}

test("a server with an empty directory that meets its formed cluster never votes, and stops with advice", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const wiped = world.machines[2]!;
  wiped.crash();
  wiped.disk = new World(1).machines[0]!.disk;
  wiped.start();
  await world.until(() => wiped.failure !== undefined, "the wiped server stops");
  expect(wiped.failure).toMatchObject({ code: "IDENTITY" });
  expect(wiped.failure!.message).toContain("must not vote again");
  expect(stateOf(wiped)).toBe("alone");
  const client = world.client();
  await world.wait(client.put("a", "1"));
  await world.wait(client.close());
  await world.stop();
});

test("if one server is formed, a first server with a lost directory is not told to empty the directories of the others", async () => {
  const world = new World(3);
  world.start();
  // Stop when the states differ: one server is formed, and another is still forming.
  await world.until(() => world.machines.some((machine) => stateOf(machine) === "formed"), "one is formed");
  expect(world.machines.map(stateOf)).toContain("forming");
  for (const machine of world.machines) machine.crash("kept");
  const [first, second, third] = world.machines;
  const states = [second, third].map((machine) => stateOf(machine!));
  if (!states.includes("formed")) {
    // Let the third server hear of the formed one, while the second is away.
    first!.start();
    third!.start();
    await world.until(() => stateOf(third!) === "formed", "the third is formed");
    first!.crash("kept");
    third!.crash("kept");
  }
  first!.disk = new World(1).machines[0]!.disk;
  world.start();
  await world.until(() => first!.failure !== undefined, "the wiped server stops");
  expect(first!.failure!.message).toContain("belongs to the formed cluster");
  expect(first!.failure!.message).not.toContain("no data was written");
  await world.stop();
});

test("if a server loses its directory during formation, no cluster forms without it", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => stateOf(world.machines[1]!) === "forming", "the second is forming");
  expect(stateOf(world.machines[0]!)).toBe("forming");
  for (const machine of world.machines) machine.crash("kept");
  const [first, second] = world.machines;
  second!.disk = new World(1).machines[0]!.disk;
  world.start();
  await world.run(2000);
  expect(stateOf(first!)).toBe("forming");
  expect(first!.lines.join("\n")).toContain("Its directory was emptied while the cluster was formed");
  await world.stop();
});

test("copies of one data directory are recognized, and form no cluster", async () => {
  const world = new World(3);
  world.machines[0]!.start();
  world.machines[1]!.start();
  await world.run(50);
  await world.stop();
  // The file names the place. A plain copy would be refused for that, so the copy gets another place.
  const { writeIdentity } = await import("../../../src/replica/datadir/identity.ts");
  const other = world.machines[2]!;
  writeIdentity(other.disk, "data", { ...identityOf(world.machines[1]!)!, place: 2 });
  world.start();
  await world.until(() => world.machines[0]!.failure !== undefined, "the first stops");
  expect(world.machines[0]!.failure!.message).toContain("two servers have the same node id");
  expect(world.machines.map(stateOf)).toEqual(["alone", "alone", "alone"]);
  await world.stop();
});

test("a directory of another place is refused and not changed, and a directory with another list uses the stored members", async () => {
  const world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.stop();
  const machine = world.machines[1]!;
  const before = machine.disk.snapshot();
  expect(() => machine.start({ me: 0 })).toThrow(
    'it belongs to the server at index 1 of the list; "me" is 0',
  );
  expect(machine.disk.snapshot()).toEqual(before);
  machine.start({ servers: world.addresses.slice(0, 2) });
  expect(machine.lines.filter((line) => line.includes("this server uses the members"))).toEqual([
    "The configuration lists sim:7001 sim:7002, and the members of the cluster are sim:7001 sim:7002 sim:7003: this server uses the members",
  ]);
  await machine.stop();
  machine.disk.remove("data/identity");
  expect(() => machine.start()).toThrow("holds data, but the file identity is missing");
});

test("a disk that fails while the identity is stored ends only this server, with the error", async () => {
  const world = new World(3);
  world.start();
  const victim = world.machines[1]!;
  const { KvraftError } = await import("../../../src/lib/error.ts");
  await world.run(5);
  victim.disk.failure = (action, path) =>
    action === "rename" && path.includes("identity")
      ? new KvraftError("NO_SPACE", "the disk is full")
      : undefined;
  await world.until(() => victim.failure !== undefined, "the victim stops");
  expect(victim.failure).toMatchObject({ code: "NO_SPACE" });
  victim.disk.failure = undefined;
  victim.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.stop();
});

test("after crashes of any servers at any moment, formation goes on and forms one cluster", async () => {
  for (const seed of seeds(12)) {
    const world = new World(3, seed);
    const prng = new Prng(seed);
    try {
      world.start();
      for (let crashes = prng.int(1, 6); crashes > 0; crashes--) {
        await world.run(prng.int(0, 120));
        const machine = prng.pick(world.machines);
        if (machine.isRunning) machine.crash(prng.pick(["lost", "kept", "torn"]));
        if (prng.chance(1, 2)) await world.run(prng.int(0, 300));
        world.start();
      }
      await world.until(() => world.leader !== undefined, "a leader");
      await world.until(
        () => world.machines.every((machine) => stateOf(machine) === "formed"),
        "all are formed",
      );
      expect(clusterIds(world).size).toBe(1);
      expect(world.machines.map((machine) => machine.failure)).toEqual([undefined, undefined, undefined]);
      await world.stop();
    } catch (error) {
      if (error instanceof Error) error.message = `SEED=${seed}: ${error.message}`;
      throw error;
    }
  }
});
