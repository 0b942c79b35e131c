/** Goal: a majority of empty servers forms one cluster, never beside data that it has heard of, and the rest joins. */
import { expect, test } from "bun:test";
import { formatAddress } from "../../../src/address/address.ts";
import { readIdentity, writeIdentity } from "../../../src/replica/datadir/identity.ts";
import { whileAnswering } from "../../../src/server/start/preparing-ports.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { World } from "../../support/simulated/world.ts";

/** Longer than any majority waits for the rest. */
const patienceMs = 7000;
const identityOf = (machine) => readIdentity(machine.disk, "data");
const stateOf = (machine) => identityOf(machine).state;
const waitingLineOf = ({ lines }) => lines.findLast((line) => line.startsWith("waiting for"));
const start = (machine, membership = {}, more = {}) =>
  machine.start({ membership: { formation: "majority", ...membership }, ...more });
const membersOf = (world) => world.leader?.server.services.member.membership.list ?? [];
const voters = (world, count) =>
  world.until(
    () => membersOf(world).filter(({ role }) => role === "voter").length === count,
    `${count} vote`,
    20_000,
  );

function wipe(machine) {
  machine.crash();
  machine.disk = new CrashDisk();
}

function started(places, membership = {}, count = 3) {
  const world = new World(count);
  for (const place of places) start(world.machines[place], membership);
  return [world, ...world.machines];
}

test.each([0, 2])(
  "two of three serve, and the server at place %d claims its member when it comes",
  async (place) => {
    const [world] = started([0, 1, 2].filter((other) => other !== place));
    await voters(world, 2);
    await world.wait(world.client().put("a", "1"));
    const { nodeId } = membersOf(world).find(({ isUnclaimed }) => isUnclaimed);
    const late = world.machines[place];
    late.start();
    await voters(world, 3);
    expect(identityOf(late).nodeId).toBe(nodeId);
    await world.wait(world.client().put("b", "2"));
    world.leader.crash();
    expect(await world.wait(world.client().get("a"))).toBe("1");
  },
);

test("a server that comes within seconds is a founder, and half of the list forms nothing", async () => {
  const [world, a, b, c, d] = started([0, 1], {}, 4);
  await world.run(patienceMs);
  start(c);
  await world.run(3000);
  start(d);
  await voters(world, 4);
  expect([a, b, c, d].map(stateOf)).toEqual(Array(4).fill("formed"));
});

test("neither a founder nor a late server gets its id again after it was wiped", async () => {
  const [world, a, , , d] = started([0, 1, 2], {}, 5);
  await voters(world, 3);
  start(d);
  await voters(world, 4);
  for (const machine of [a, d]) {
    wipe(machine);
    start(machine);
    await world.until(() => machine.failure !== undefined, "it stops");
    expect(machine.failure.message).toContain("must not vote again");
  }
});

test("a proposal whose voter has died is withdrawn, and that voter joins later", async () => {
  const [world, a, b, c] = started([0, 1, 2]);
  await world.until(() => stateOf(a) === "forming", "it proposes");
  c.crash();
  await world.until(() => stateOf(b) === "forming", "it holds the proposal");
  const { clusterId } = identityOf(b);
  const client = world.client(15_000);
  await world.wait(client.put("a", "1"));
  expect(client.clusterId).not.toBe(clusterId);
  start(c);
  await voters(world, 3);
});

test("a proposer that comes back after the others have formed a cluster joins it", async () => {
  const [world, a] = started([0, 1, 2]);
  await world.until(() => stateOf(a) === "forming", "it proposes");
  a.crash();
  await voters(world, 2);
  start(a);
  await voters(world, 3);
  expect(identityOf(a)).toMatchObject({ state: "joined", members: { list: [] } });
});

test("a proposal whose first entries are in the log is not withdrawn", async () => {
  const [world, a, b] = started([0, 1]);
  await world.until(() => stateOf(a) === "formed", "it is formed");
  for (const machine of [a, b]) machine.crash();
  writeIdentity(a.disk, "data", { ...identityOf(a), state: "forming" });
  start(a);
  await world.run(patienceMs);
  start(b);
  await voters(world, 2);
});

test("a proposer that was wiped frees nobody, because its cluster may have been formed", async () => {
  const [world, a, b, c] = started([0, 1, 2]);
  await world.until(() => stateOf(b) === "forming", "it holds the proposal");
  c.crash();
  wipe(a);
  start(a);
  await world.run(patienceMs);
  expect([a, b].map(stateOf)).toEqual(["alone", "forming"]);
  expect(waitingLineOf(b)).toContain("must tell the outcome");
});

test.each([
  ["the default", { formation: "all" }, {}],
  ["the state existing", { state: "existing" }, {}],
  ["rejoin", {}, { rejoin: { perDay: 5 } }],
])("one server with %s keeps a majority from forming", async (_, membership, more) => {
  const [world, a, , , d] = started([0, 1, 2], {}, 5);
  start(d, membership, more);
  await world.run(patienceMs);
  expect(stateOf(a)).toBe("alone");
  expect(waitingLineOf(a)).toContain("a majority is not enough, because sim:7004");
});

test("a server that has heard of a cluster forms no other one when that falls silent", async () => {
  const [world, a, b, c] = started([0, 1]);
  await voters(world, 2);
  wipe(b);
  await world.run(1000);
  start(c);
  await world.run(1000);
  a.crash();
  start(b);
  await world.run(10_000 + patienceMs);
  expect([b, c].map(stateOf)).toEqual(["alone", "alone"]);
  expect(waitingLineOf(c)).toContain("sim:7001 had data");
});

test("servers that are set up anew one after another, with a new token, wait for the last one", async () => {
  const [world, ...machines] = started([0, 1, 2], { token: "old" });
  await voters(world, 3);
  for (const machine of machines) {
    wipe(machine);
    start(machine, { token: "new" });
    if (machine === machines[2]) break;
    await world.run(patienceMs);
    expect([machine.failure, stateOf(machine)]).toEqual([undefined, "alone"]);
    expect(waitingLineOf(machine)).toContain('sim:7003 has the cluster token "old", not "new"');
  }
  await voters(world, 3);
});

test("a new server with a wrong token stays outside until it is corrected", async () => {
  const [world, a] = started([1, 2], { token: "right" });
  start(a, { token: "wrong" });
  await voters(world, 2);
  await world.run(2000);
  expect([a.failure, stateOf(a)]).toEqual([undefined, "alone"]);
  await a.stop();
  start(a, { token: "right" });
  await voters(world, 3);
});

test("a majority forms nothing beside a server that is preparing its data, nor when that one restarts", async () => {
  const [world, a, b, c] = started([0, 1]);
  const work = Promise.withResolvers();
  const preparing = whileAnswering({ env: world, config: c.config, log() {} }, () => work.promise);
  await world.run(patienceMs);
  expect(waitingLineOf(a)).toContain("sim:7003 has data, and is still preparing it");
  work.resolve();
  await world.wait(preparing);
  await world.run(patienceMs);
  expect([a, b].map(stateOf)).toEqual(["alone", "alone"]);
});

test("a founder's directory from before the formation does not get its vote", async () => {
  const [world, , , c] = started([0, 1, 2]);
  const before = identityOf(c);
  await voters(world, 3);
  wipe(c);
  writeIdentity(c.disk, "data", before);
  start(c);
  await world.until(() => c.failure !== undefined, "it stops");
  expect([c.failure.code, stateOf(c)]).toEqual(["IDENTITY", "alone"]);
});

test("when one of two founders dies before the third comes, status and log of the others say why, and the way out", async () => {
  const [world, a, b, c] = started([0, 1]);
  await voters(world, 2);
  await world.wait(world.client().put("a", "1"));
  b.crash();
  start(c);
  await world.run(10_000);
  const [first, second, third] = world.machines.map(({ config }) => formatAddress(config.servers[config.me]));
  const why = new RegExp(
    `only 1 of its 2 voters .* ${third} has no vote.*Start ${second} .*--force-new-cluster`,
  );
  // The third server searches for its cluster anew every 10 s.
  for (let looks = 0; looks < 60; looks++) {
    const statuses = await world.wait(world.client().status());
    for (const address of [first, third])
      expect(statuses.find((status) => status.address === address).problems).toEqual([
        expect.stringMatching(why),
      ]);
    await world.run(200);
  }
  for (const { lines } of [a, c]) expect(lines.filter((line) => why.test(line))).toHaveLength(1);
  start(b);
  await voters(world, 3);
  await world.run(1000);
  expect((await world.wait(world.client().status())).flatMap(({ problems = [] }) => problems)).toEqual([]);
  expect(await world.wait(world.client().get("a"))).toBe("1");
});
