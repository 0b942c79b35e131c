import { expect, test } from "bun:test";
import { counterTable } from "../../../src/cli/status/counter-table.ts";
import { World } from "../../support/simulated/world.ts";

test("the status counts turns, log writes, appends and socket writes", async () => {
  const world = new World(3);
  world.start();
  const client = world.client();
  await world.wait(client.put("first", "1"));
  const counters = async () =>
    (await world.wait(client.status())).find(({ role }) => role === "leader")!.counters!;
  const before = await counters();
  for (let count = 0; count < 10; count++) await world.wait(client.put("k", "v".repeat(1000)));
  const after = await counters();
  const rise = (name: keyof typeof after) => after[name]! - before[name]!;
  expect([rise("logWrites"), rise("logEntries")]).toEqual([10, 10]);
  expect(rise("appends")).toBeGreaterThanOrEqual(10);
  expect(rise("turns")).toBeGreaterThanOrEqual(20);
  expect(rise("socketWrites") - rise("peerSocketWrites")).toBeGreaterThanOrEqual(11);
  expect(rise("socketBytes")).toBeWithin(20_000, 30_000);
  await world.wait(client.close());
  await world.stop();
});

test("status --debug shows the counters as ratios", () => {
  const counters = { turns: 9, logWrites: 4, logEntries: 10, appends: 8, socketWrites: 2, socketBytes: 99 };
  const table = counterTable([
    { address: "a:1", reachable: true, counters },
    { address: "b:1", reachable: false },
  ]);
  expect(table.replaceAll(/ +/g, " ")).toContain("a:1 9 4 2.5 2.0 2 49.5\nb:1 - - - - - -\n");
});
