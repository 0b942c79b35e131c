import { expect, test } from "bun:test";
import { leaderOf } from "../../../src/api/cluster-health.ts";
import { historyLines } from "../../../src/cli/status/history-lines.ts";
import { statusTable } from "../../../src/cli/status/status.ts";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { World } from "../../support/simulated/world.ts";

test("a cluster forgets old revisions by itself, and says which one is the oldest", async () => {
  const world = new World(3);
  const history = { ...defaultHistory, revisions: 20, leastMs: 300 };
  for (const machine of world.machines) machine.start({ history });
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  const revisions: number[] = [];
  for (let count = 0; count < 200; count++) revisions.push(await world.wait(client.put("a", `${count}`)));
  const [first, last] = [revisions[0]!, revisions.at(-1)!];
  await world.run(1000);
  expect(await world.rejectionOf(client.getRecord("a", { revision: first }))).toMatchObject({
    code: "ErrCompacted",
    oldestRevision: last - 20,
  });
  const record = await world.wait(client.getRecord("a", { revision: last - 20 }));
  expect(record).toMatchObject({ modified: last - 20, created: first, count: 180 });
  await world.wait(client.close());
  await world.stop();
});

test.each([
  [{}, /^history: reaches back \d+s, to revision 1 \(nearest limit: history.age 1h\)$/],
  [{ revisions: 20 }, /^history: reaches back \d+s, to revision 31 \(nearest limit: history.revisions 20\)$/],
  [{ bytes: 65_536 }, /\(nearest limit: history.bytes 64KiB\)$/],
  [{ ageMs: 500 }, /^history: has no write to undo \(nearest limit: history.age 500ms\)$/],
  [{ automatic: false }, /to revision 1$/],
])("status says how far back the history reaches, and which limit ends it: %j", async (limits, line) => {
  const world = new World(1);
  world.machines[0].start({ history: { ...defaultHistory, ...limits, leastMs: 300 } });
  const client = world.client();
  for (let count = 0; count < 50; count++) await world.wait(client.put("a", "v".repeat(100)));
  await world.run(2000);
  const nodes = await world.wait(client.status());
  expect(historyLines(leaderOf(nodes)).join()).toMatch(line);
  // Scripts count the lines of a healthy cluster.
  expect([true, false].map((isTerminal) => statusTable(nodes, isTerminal).includes("history:"))).toEqual([
    true,
    false,
  ]);
  await world.wait(client.close());
  await world.stop();
});

test("with history.automatic false, only a client compacts", async () => {
  const world = new World(3);
  const history = { ...defaultHistory, revisions: 20, ageMs: 100, leastMs: 300, automatic: false };
  for (const machine of world.machines) machine.start({ history });
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  const revision = await world.wait(client.put("a", "first"));
  for (let count = 0; count < 200; count++) await world.wait(client.put("a", `${count}`));
  await world.run(10_000);
  expect(await world.wait(client.get("a", { revision }))).toBe("first");
  await world.wait(client.compact(revision + 1));
  expect(await world.rejectionOf(client.get("a", { revision }))).toMatchObject({ code: "ErrCompacted" });
  await world.wait(client.close());
  await world.stop();
});
