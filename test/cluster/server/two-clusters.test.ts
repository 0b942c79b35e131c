/** Goal: the three defences for files that list only their own server, and that they cost a healthy cluster nothing. */
import { describe, expect, test } from "bun:test";
import { judgeCluster } from "../../../src/api/cluster-health.ts";
import { configLinesOf } from "../../../src/api/config-lines.ts";
import { parseServerConfig } from "../../../src/config/server-config.ts";
import { World } from "../../support/simulated/world.ts";
import { alone, clientOf, conditionOf, grown, isReady, split } from "./split-cluster.ts";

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
        configLinesOf([...listed, listed[1]], "db3:5001", { dataDir }).join("\n"),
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

describe("a cluster of one and a silent address", () => {
  async function besideSilence(options = {}, order = (machines) => machines) {
    const world = new World(2);
    for (const machine of world.machines) machine.start(alone(machine));
    await world.until(() => world.machines.every(isReady), "both serve");
    world.machines[1].mute(true);
    return { world, client: clientOf(world, order(world.machines), options) };
  }

  test("delay only the first call, by 300 ms", async () => {
    const { world, client } = await besideSilence();
    for (const [least, most] of [
      [300, 330],
      [0, 15],
    ]) {
      const beganMs = world.clock.monotonicMs();
      await world.wait(client.get("key"));
      expect(world.clock.monotonicMs() - beganMs).toBeWithin(least, most);
    }
  });

  const calls = [
    ["get", (client) => client.get("key")],
    ["put", (client) => client.put("key", "1")],
    ["getStale", (client) => client.getStale("key")],
    ["watch", (client) => client.watch().started],
    ["watch from a revision", (client) => client.watch({ from: 1 }).started],
  ];

  test.each(calls)("fail a %s with a shorter timeout, which names that address", async (_, call) => {
    const { world, client } = await besideSilence({ timeoutMs: 200 });
    expect(await world.rejectionOf(call(client))).toMatchObject({
      outcome: "not-done",
      message: expect.stringMatching(/^Cannot [^:]+: sim:7002 did not answer in time; .* clusterId$/),
    });
    await world.run(150);
    await world.wait(call(client));
  });

  test.each([
    [400, 300],
    [300, 150],
  ])("make a short command with a timeout of %d ms wait %d ms", async (timeoutMs, waitMs) => {
    const { world, client } = await besideSilence({ timeoutMs, endsSoon: true });
    const beganMs = world.clock.monotonicMs();
    await world.wait(client.put("key", "1"));
    expect(world.clock.monotonicMs() - beganMs).toBeWithin(waitMs, waitMs + 30);
  });

  test("serve a short command that has lost time at the silent address", async () => {
    const options = { timeoutMs: 400, endsSoon: true };
    const { world, client } = await besideSilence(options, (machines) => machines.toReversed());
    await world.wait(client.put("key", "1"));
    expect(await world.wait(client.get("key"))).toBe("1");
  });

  test.each(calls)("serve the %s of a short command with such a timeout", async (_, call) => {
    const { world, client } = await besideSilence({ timeoutMs: 100, endsSoon: true });
    await world.wait(call(client));
    expect(client.clusterId).toBe(world.machines[0].server.services.member.clusterId);
  });
});
