/** Goal: `health` and `status` tell members that cannot be reached from here from a cluster that has lost its quorum. */
import { describe, expect, test } from "bun:test";
import { verdictOn } from "../../../src/cli/status/health.ts";
import { statusTable } from "../../../src/cli/status/status.ts";
import { ClientCore } from "../../../src/client/client-core.ts";
import { statusThroughMember } from "../../../src/client/cluster/status-through-member.ts";
import { clientEndsOf, KVClient } from "../../../src/client/kv-client.ts";
import { World } from "../../support/simulated/world.ts";

const tunnel = { host: "localhost", port: 9000 };

/** Starts three members, and a client that reaches only one of them, at another address. */
async function tunnelled(role) {
  const world = new World(3);
  world.start();
  await world.until(() => world.machines.every(({ server }) => server.monitor.isWorking), "all members work");
  // A follower may know its leader before it has a connection to it.
  await world.run(1000);
  const target = world.machines.find((machine) => (machine === world.leader) === (role === "leader"));
  const connect = (host, port, ...handlers) =>
    world.net.connect(host, port === tunnel.port ? target.address.port : 1, ...handlers);
  const env = { clock: world.clock, net: { connect } };
  const client = new KVClient(clientEndsOf([tunnel], env), { env, timeoutMs: 5000 });
  const others = world.machines.filter((machine) => machine !== target);
  const throughMember = () =>
    world.wait(statusThroughMember(new ClientCore(clientEndsOf([tunnel], env), { env, timeoutMs: 5000 })));
  return { world, others, throughMember, status: () => world.wait(client.statusFromHere()) };
}

describe.each(["leader", "follower"])("through a tunnel to a %s", (role) => {
  test("a working cluster is degraded, and the members that cannot be reached are named", async () => {
    const { others, status } = await tunnelled(role);
    const nodes = await status();
    const { health, summary, problems } = verdictOn(nodes);
    expect(`${health}: ${summary}`).toBe(
      "degraded: the cluster has a quorum, but 2 of 3 members cannot be reached from here",
    );
    expect(problems).toEqual(others.map(({ address }) => expect.stringContaining(`sim:${address.port}`)));
    expect(statusTable(nodes, false)).toMatch(/cannot be reached from\s+here/);
    expect(statusTable(nodes, false)).not.toContain("member replace");
  });

  test("kvraft console shows each member once, as the reached member sees it", async () => {
    const { world, others, throughMember } = await tunnelled(role);
    const seen = async () => {
      const nodes = await throughMember();
      return [verdictOn(nodes).health, nodes.length, nodes.filter(({ reachable }) => reachable).length];
    };
    expect(await seen()).toEqual(["healthy", 3, 3]);
    others.find((machine) => machine !== world.leader).mute(true);
    await world.run(3000);
    expect(await seen()).toEqual(["degraded", 3, 2]);
    for (const machine of others) machine.crash();
    await world.run(3000);
    expect(await seen()).toEqual(["unavailable", 3, 1]);
  });

  test.each([
    ["crashed", (machine) => machine.crash()],
    ["fallen silent", (machine) => machine.mute(true)],
  ])("a cluster whose majority has just %s is unavailable", async (_, lose) => {
    const { world, others, status } = await tunnelled(role);
    await status();
    others.forEach(lose);
    const unavailable = { health: "unavailable", summary: expect.stringContaining("1 of 3") };
    expect(verdictOn(await status())).toMatchObject(unavailable);
    await world.run(2000);
    expect(verdictOn(await status())).toMatchObject(unavailable);
  });
});
