/** Goal: the three defences for files that list only their own server, and that they cost a healthy cluster nothing. */
import { describe, expect, test } from "bun:test";
import { judgeCluster } from "../../../src/api/cluster-health.ts";
import { configLinesOf } from "../../../src/api/config-lines.ts";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { CrashDisk } from "../../unit/raftlog/crash-disk.ts";
import { World } from "./world.ts";

const alone = (machine, more = {}) => ({ me: 0, servers: [machine.address], ...more });
const conditionOf = (machine, wanted) =>
  machine.server.monitor.conditions().find(({ code }) => code === wanted);
const isReady = (machine) => machine.server.monitor.checks("ready").every(({ isOk }) => isOk);
const clientOf = (world, machines, options = {}) =>
  new KVClient(
    clientEndsOf(
      machines.map(({ address }) => address),
      world,
    ),
    { env: world, timeoutMs: 5000, ...options },
  );

async function grown(settings = {}) {
  const world = new World(3);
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

test("a member that lists no other has a warning with its lines, until it reloads them", async () => {
  const { world, first, others } = await grown();
  expect(conditionOf(first, "ServersOutdated")).toMatchObject({
    severity: "warning",
    remedy: expect.stringContaining('`servers: [sim:7001, sim:7002, sim:7003]`, `me: 0`, `dataDir: "data"`'),
  });
  // This server still runs with --join, which does not keep a restore from splitting the cluster.
  expect(conditionOf(others[0], "ServersOutdated").remedy).toContain("`me: 1`");
  await others[0].stop();
  others[0].start(alone(others[0]));
  expect(conditionOf(others[0], "ServersOutdated").remedy).toContain("`me: 1`");
  await others[0].stop();
  others[0].start(alone(others[0], { membership: { whenRemoved: "wait" } }));
  expect(conditionOf(others[0], "ServersOutdated")).toBeUndefined();
  first.server.reload({ ...first.config, servers: world.addresses });
  expect(conditionOf(first, "ServersOutdated")).toBeUndefined();
});

test.each(["data/a", "no", "1.10", "a b: #c", "/var/lib/kvraft"])(
  "the lines are a configuration, with dataDir %j",
  (dataDir) => {
    const members = [
      { address: "[::1]:5001", peerAddress: "[::1]:5101", name: "true" },
      { address: "10.0.0.2:5001", peerAddress: "10.0.0.2:5101" },
      { address: "db3:5001", peerAddress: "db3:5101" },
    ];
    for (const listed of [members, members.map(({ address }) => ({ address }))]) {
      const { config } = parseServerConfig(
        configLinesOf([...listed, listed[1]], "db3:5001", dataDir).join("\n"),
        "f",
      );
      expect(config).toMatchObject({
        me: 2,
        dataDir,
        servers: [{ host: "10.0.0.2" }, { host: "::1" }, { host: "db3" }],
      });
    }
  },
);

describe("an empty cluster of one", () => {
  test("yields to the cluster that dials it, and serves again when that has stopped", async () => {
    const { world, first, others, loseDisk } = await grown();
    loseDisk();
    await world.until(() => conditionOf(first, "TwoClusters") !== undefined, "it yields");
    expect(conditionOf(first, "TwoClusters")).toMatchObject({
      severity: "error",
      remedy: expect.stringMatching(/--join sim:700[23]/),
    });
    await world.run(7000);
    expect(isReady(first)).toBe(false);
    expect(await world.rejectionOf(clientOf(world, [first]).put("lost", "1"))).toMatchObject({
      outcome: "not-done",
      message: expect.stringContaining("dials this server as its member"),
    });
    expect(await world.wait(clientOf(world, world.machines).get("kept"))).toBe("yes");
    for (const machine of others) machine.crash();
    await world.until(() => isReady(first), "it serves again");
    expect(await world.wait(clientOf(world, [first]).get("kept"))).toBeUndefined();
  });

  test("is not formed with rejoin: the server joins the cluster that dials it", async () => {
    const { world, first, loseDisk } = await grown();
    const old = first.server.services.member;
    loseDisk({ rejoin: { perDay: 3 } });
    const isReplaced = () =>
      first.server.services.member.membership.list.every(({ nodeId }) => nodeId !== old.nodeId);
    await world.until(() => isReady(first) && isReplaced(), "it has replaced its old member", 30_000);
    expect(first.server.services.member.clusterId).toBe(old.clusterId);
  });
});

describe("a cluster of one that has taken a write", () => {
  async function split() {
    const { world, first, others, loseDisk } = await grown();
    for (const machine of others) await machine.stop();
    loseDisk();
    await world.wait(clientOf(world, [first]).put("stray", "1"));
    for (const machine of others) machine.start(alone(machine));
    await world.until(
      () => others.every(isReady) && conditionOf(first, "TwoClusters"),
      "both clusters serve",
    );
    return { world, first, others };
  }

  test("only warns, and status calls no server unreachable", async () => {
    const { world, first } = await split();
    expect(conditionOf(first, "TwoClusters").severity).toBe("warning");
    expect(isReady(first)).toBe(true);
    const { health, members } = judgeCluster(await world.wait(clientOf(world, world.machines).status()));
    const foreign = members.filter(({ node }) => node.isForeign).flatMap(({ conditions }) => conditions);
    expect(health).not.toBe("healthy");
    expect([...new Set(foreign.map(({ code }) => code))]).toEqual(["TwoClusters"]);
  });

  test.each([
    ["get", (client) => client.get("kept")],
    ["put", (client) => client.put("kept", "no")],
    ["getStale", (client) => client.getStale("kept")],
    ["watch", (client) => client.watch({ prefix: "" }).started],
  ])("fails the %s of a client that lists both, until only one is left", async (_, call) => {
    const { world, first } = await split();
    const client = clientOf(world, world.machines);
    for (const _ of [1, 2])
      expect(await world.rejectionOf(call(client))).toMatchObject({
        code: "TwoClusters",
        outcome: "not-done",
        message: expect.stringMatching(
          /sim:7001 is the only member of \w{16}, and sim:700[23] belongs to \w{16}/,
        ),
      });
    first.crash();
    expect(await world.wait(client.get("kept"))).toBe("yes");
  });

  test("serves a client that names it by its id, or whose addresses are guesses", async () => {
    const { world, first } = await split();
    for (const options of [{ clusterId: first.server.services.member.clusterId }, { guessesServers: true }])
      expect(await world.wait(clientOf(world, world.machines, options).get("stray"))).toBe("1");
  });
});

test("a silent address delays only the first call to a cluster of one, by 300 ms", async () => {
  const world = new World(2);
  const [first, silent] = world.machines;
  for (const machine of world.machines) machine.start(alone(machine));
  await world.until(() => world.machines.every(isReady), "both serve");
  silent.mute(true);
  const client = clientOf(world, [first, silent]);
  for (const [least, most] of [
    [300, 330],
    [0, 15],
  ]) {
    const beganMs = world.clock.monotonicMs();
    await world.wait(client.get("key"));
    expect(world.clock.monotonicMs() - beganMs).toBeWithin(least, most);
  }
});
