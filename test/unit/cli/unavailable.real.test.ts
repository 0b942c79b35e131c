import { expect, test } from "bun:test";
import { formatAddress } from "../../../src/address/address.ts";
import { clientEndsOf, KVClient, type KVRecord } from "../../../src/client/kv-client.ts";
import { World as Cluster } from "../../support/simulated/world.ts";
import { World as Shell } from "./world.ts";

// Goal: commands say what is wrong with a cluster that does not work. Real servers and clients run in virtual time.

function stage() {
  const cluster = new Cluster(3);
  const env = { clock: cluster.clock, net: cluster.net };
  const newClient = () => new KVClient(clientEndsOf(cluster.addresses, env), { env, failFast: true });
  const shell = new Shell();
  shell.openClient = async () => newClient();
  const run = (line: string) => cluster.wait(shell.run(...line.split(" ")));
  return { cluster, newClient, run, names: cluster.addresses.map(formatAddress) };
}

test.each([
  ...[
    "get a",
    "get --stale a",
    "put a 1",
    "list",
    "delete --prefix a",
    "watch a",
    "watch a --from 1",
    "export",
  ],
  ...["lease grant 5s", "lock a -- true", "elect --observe a", "member list", "leader transfer", "compact"],
])("%s fails at once when every port refuses, and names all of them", async (line) => {
  const { cluster, run, names } = stage();
  const startMs = cluster.clock.monotonicMs();
  const { status, err } = await run(line);
  expect(err).toContain(`0 of 3 answered: Cannot reach ${names.join(", ")}`);
  expect(status).toBe(3);
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
});

test("a client that has failed at once tries all ports again, and later outlasts a restart of all servers", async () => {
  const { cluster, newClient } = stage();
  const client = newClient();
  expect(await cluster.wait(client.put("lost", "1").catch(({ code }) => code))).toBe("Unreachable");
  cluster.start();
  await cluster.wait(client.put("a", "1"));
  for (const place of [0, 1, 2]) cluster.machines[place]!.crash();
  cluster.clock.after(1000, () => cluster.start());
  expect(await cluster.wait(Promise.all([client.get("a"), client.get("lost")]))).toEqual(["1", undefined]);
});

test("two clients on the same ends both work, and one outlives the other", async () => {
  const { cluster } = stage();
  cluster.start();
  const env = { clock: cluster.clock, net: cluster.net };
  const ends = clientEndsOf(cluster.addresses, env);
  const [first, second] = [new KVClient(ends, { env }), new KVClient(ends, { env })];
  await cluster.wait(Promise.all([first.put("a", "1"), second.put("b", "2")]));
  await cluster.wait(first.close());
  const record: KVRecord | undefined = await cluster.wait(second.getRecord("a"));
  expect(record?.count).toBe(1);
});

test("a duplicate of a client works after the first client is closed", async () => {
  const { cluster, newClient } = stage();
  cluster.start();
  const client = newClient();
  await cluster.wait(client.put("a", "1"));
  const second = client.duplicate();
  expect(second.clusterId).toBe(client.clusterId!);
  await cluster.wait(client.close());
  expect(await cluster.wait(second.get("a"))).toBe("1");
});

test("health and errors follow a cluster that loses one server after the other", async () => {
  const { cluster, run, names } = stage();
  const health = async () => {
    await cluster.run(3000);
    const { status, out } = await run("health");
    return `${status} ${out}`;
  };
  cluster.start();
  expect(await health()).toMatch(/^0 healthy: 3 of 3 members answer, \S+ leads\n$/);
  cluster.machines[0]!.crash();
  expect(await health()).toMatch(new RegExp(`^1 degraded: 2 of 3 .*\n  Cannot reach ${names[0]}`));
  cluster.machines[2]!.crash();
  expect(await health()).toStartWith("1 unavailable: 1 of 3 servers answer, and none of them leads\n");
  for (const line of ["get a", "put a 1"]) {
    const { status, err } = await run(line);
    expect(err).toMatch(
      new RegExp(`no majority: 1 of 3 answered: Cannot reach ${names[0]}, ${names[2]}.*; ${names[1]}: `),
    );
    expect(status).toBe(3);
  }
  cluster.machines[1]!.crash();
  expect(await health()).toStartWith("3 unreachable: 0 of 3 servers answer\n");
});

test("health is degraded until a restarted member has caught up, so that an upgrade keeps its majority", async () => {
  const { cluster, run } = stage();
  cluster.start();
  await cluster.run(3000);
  const follower = cluster.machines.find((machine) => machine !== cluster.leader)!;
  await follower.stop();
  for (let count = 0; count < 8; count++) await run(`put missed ${"x".repeat(1_000_000)}`);
  const { monitor } = follower.start();
  const knowsLeader = () => monitor.checks("ready").some(({ name, isOk }) => name === "leader" && isOk);
  await cluster.until(knowsLeader, "the member knows the leader");
  follower.isDiskHung = true;
  await cluster.run(300);
  const { status, out } = await run("health");
  expect(`${status} ${out}`).toMatch(/^1 degraded: 3 of 3 .*\n {2}\S+: This node has not caught up/);
  follower.isDiskHung = false;
  await cluster.run(1000);
  expect((await run("health")).out).toStartWith("healthy");
});
