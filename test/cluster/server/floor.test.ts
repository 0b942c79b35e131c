/**
 * The data of a release below the floor opens whole, and its cluster rises to `minClusterLevel` before it serves. Members
 * and clients of such a release are refused.
 */
import { expect, test } from "bun:test";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { judgeCluster } from "../../../src/api/cluster-health.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import type { Entry, NodeId } from "../../../src/raft/types.ts";
import { openDataDirectory } from "../../../src/replica/datadir/data-directory.ts";
import { encodeMembers, membersOf } from "../../../src/replica/members/members.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { makeHello, noId } from "../../../src/rpc/hello.ts";
import { method } from "../../../src/rpc/method.ts";
import { featureLevelCommand } from "../../../src/wire/command.ts";
import { minClusterLevel, minSupportedLevel, minSupportedRelease } from "../../../src/wire/feature-level.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { bytesOf, commandOf, grant, head, leaseId, put } from "../../support/state/timed-replica.ts";
import { RawClient } from "../service/raw-client.ts";

const clusterId = "c".repeat(16);
const idOf = ({ place }: Machine) => `${place + 1}`.repeat(16) as NodeId;
const plainPut = (key: string, value: string): Bytes =>
  bytesOf({ type: "put", ...head, key: toUtf8(key), value: toUtf8(value) });

/** Gives each machine the directory of a member that supports `level`, with commands that it has not applied yet. */
function writeOldData(world: World, level: number, commands: readonly Bytes[]): void {
  const list = world.machines.map((machine) => ({
    nodeId: idOf(machine),
    address: `sim:${machine.address.port}`,
    role: "voter" as const,
    level,
  }));
  const members = membersOf(list, []);
  const entries: Entry[] = [
    { kind: "config", term: 1, index: 1, data: encodeMembers(members) },
    ...commands.map((data, at): Entry => ({ kind: "command", term: 1, index: at + 2, data })),
  ];
  for (const machine of world.machines) {
    const { disk, config, place } = machine;
    const directory = openDataDirectory({ disk, random32: () => world.prng.u32() }, config, false, () => {});
    directory.store({ state: "formed", place, nodeId: idOf(machine), clusterId, members, origin: undefined });
    const hardState = { term: 1, vote: undefined, commit: 0 };
    directory.openLog(directory.identity).saveRaftState({ hardState, entries }, () => {});
    while (disk.pendingCount > 0) disk.run();
    // The process that wrote the directory is gone.
    machine.crash();
  }
}

/** Waits for a leader, which must have reached the lowest level at the moment at which it begins to serve. */
async function awaitLeader(world: World): Promise<void> {
  await world.until(() => world.leader !== undefined, "a leader");
  expect(world.leader!.server!.services.member!.db.featureLevel).toBe(minClusterLevel);
}

test("unapplied log entries that cross levels are each applied at their own level", async () => {
  const world = new World(1);
  const lease = leaseId(1);
  writeOldData(world, 4, [
    plainPut("a", "at level 1"),
    plainPut("a", "still at level 1"),
    featureLevelCommand(2),
    plainPut("a", "at level 2"),
    featureLevelCommand(3),
    commandOf([grant(lease, 60_000), put("held", { lease })]),
    featureLevelCommand(4),
  ]);
  for (const _ of ["from the log", "after a restart"]) {
    world.start();
    await awaitLeader(world);
    const client = world.client();
    expect(await world.wait(client.getRecord("a"))).toMatchObject({ created: 2, modified: 4, count: 3 });
    expect(await world.wait(client.getRecord("held"))).toMatchObject({ lease, modified: 5 });
    // Level 1 kept no history, so the history begins where the log rose to level 2.
    expect(await world.wait(client.get("a", { revision: 3 }))).toBe("still at level 1");
    expect(await world.rejectionOf(client.get("a", { revision: 2 }))).toMatchObject({ code: "ErrCompacted" });
    await world.wait(client.close());
    await world.stop();
  }
});

test("three members at level 4 rise to the lowest level and serve, although one never returns", async () => {
  const world = new World(3);
  writeOldData(world, 4, [featureLevelCommand(4), plainPut("old", "1")]);
  const [first, second, absent] = world.machines as [Machine, Machine, Machine];
  for (const machine of [first, second]) machine.start();
  await awaitLeader(world);
  const client = world.client();
  expect(await world.wait(client.get("old"))).toBe("1");
  // A lock needs level 5.
  await world.wait((await world.wait(client.lock("job"))).release());
  await world.wait(client.changeMembers({ remove: [idOf(absent)] }));
  expect((await world.wait(client.members())).members).toHaveLength(2);
  await world.wait(client.close());
  await world.stop();
});

/** Returns why `machine` refuses a connection with this hello. */
async function refusalOf(world: World, machine: Machine, fields: object) {
  const hello = makeHello({ clusterId: noId, nodeId: noId, role: "client", purpose: "client", ...fields });
  const end = new ClientEnd(world, machine.address, hello);
  const result = await world.wait(end.call(method.status, () => {}, 1000));
  await world.wait(end.close());
  return result;
}

test("a hello below the floor is refused, also while the stored level is as low", async () => {
  const world = new World(3);
  writeOldData(world, 4, [featureLevelCommand(4)]);
  const [first, second] = world.machines as [Machine, Machine];
  first.start();
  await world.run(100);
  const start = { boot: { id: "b".repeat(16), number: 1 }, term: 1, index: 1 };
  const peer = { clusterId, nodeId: idOf(second), role: "peer", purpose: "control", start };
  for (const fields of [{}, peer])
    expect(
      JSON.stringify(await refusalOf(world, first, { ...fields, level: minSupportedLevel - 1 })),
    ).toContain(`is too old; upgrade it to ${minSupportedRelease} or later`);
  await world.stop();
});

test("a server below the floor cannot join, although it supports the cluster's level", async () => {
  const world = new World(1);
  const [first] = world.machines as [Machine];
  first.start({ levelMax: minClusterLevel });
  await awaitLeader(world);
  const raw = new RawClient(world, first);
  const join = { nodeId: "2".repeat(16), address: "sim:7002", level: minClusterLevel };
  const reply = raw.call(method.join, 5000, (body) => adminCalls.join.request.write(body, join));
  await world.until(() => reply.status !== undefined, "a reply");
  expect([reply.status, reply.text]).toEqual([
    "ErrLevel",
    expect.stringContaining(`too old; upgrade it to ${minSupportedRelease} or later`),
  ]);
  await world.stop();
});

test("a client whose hello names no level is refused its requests for keys", async () => {
  const world = new World(1);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const reply = new RawClient(world, world.leader!, { level: undefined }).get("a");
  await world.until(() => reply.status !== undefined, "a reply");
  expect([reply.status, reply.text]).toEqual([
    "NoKeyValue",
    expect.stringContaining("the client is too old"),
  ]);
  await world.stop();
});

test("levelMax may be below the floor, but not below the lowest level", () => {
  const parse = (levelMax: number) => () =>
    parseServerConfig(`servers: ["a:1"]\ndataDir: data\nlevelMax: ${levelMax}`, "a.yml");
  expect(parse(minClusterLevel - 1)).toThrow(`levelMax: found ${minClusterLevel - 1}`);
  expect(parse(minClusterLevel)).not.toThrow();
});

test.each([
  ["0.15.0", ["VersionUnsupported"]],
  [undefined, ["VersionUnsupported"]],
  [minSupportedRelease, []],
])("a member whose status has the version %p has the conditions %p", (version, codes) => {
  const node = { address: "a:1", reachable: true, role: "leader", leader: "a:1", supportedLevel: 8, version };
  const { health, members } = judgeCluster([node]);
  expect(members[0]!.conditions.map(({ code }) => code)).toEqual(codes);
  expect(health).toBe(codes.length > 0 ? "degraded" : "healthy");
});
