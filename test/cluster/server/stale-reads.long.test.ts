import { expect, test } from "bun:test";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { messageOf } from "../../../src/lib/error.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: a stale read never calls an old state new. Method: the servers of `world.ts`. A client reads all the time from
// one server that has much to catch up with. Each answer has to be the new value, or an error.

type Machine = World["machines"][number];

const limits = { memtableBytes: 65_536, segmentBytes: 65_536, logTailEntries: 0, logTailBytes: 0 };

/** Writes the key `a`, and then enough data that another server needs some time to get it. */
async function writeMuch(world: World): Promise<void> {
  const client = world.client();
  await world.wait(client.put("a", "new"));
  for (let n = 0; n < 100; n++) await world.wait(client.put(`k${n}`, "x".repeat(15_000)));
  await world.run(60_000);
}

/** Reads `a` from this server until it is found, and returns the wrong answers that came before. */
async function wrongAnswers(world: World, machine: Machine): Promise<string[]> {
  const client = new KVClient(clientEndsOf([machine.address], world), { env: world, timeoutMs: 5000 });
  const wrong: string[] = [];
  for (let n = 0; n < 3000; n++) {
    const read = client.getStale("a", { maxAgeMs: 5000 });
    const answer = await world.wait(read.catch((error: unknown) => ({ problem: messageOf(error) })));
    if ("problem" in answer) continue;
    const value = answer.value === undefined ? "none" : new TextDecoder().decode(answer.value.value);
    if (value === "new") return wrong;
    wrong.push(`${value}, ${answer.ageMs} ms old`);
  }
  throw new Error("the server has never answered with the new value");
}

async function startWorld(): Promise<World> {
  const world = new World(3, 1, limits);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(300);
  return world;
}

test("a server that has just started again does not call its old state new", async () => {
  const world = await startWorld();
  const follower = world.machines.find((machine) => machine !== world.leader)!;
  await world.wait(world.client().put("a", "old"));
  await world.run(500);
  await follower.stop();
  await writeMuch(world);
  follower.start();
  expect(await wrongAnswers(world, follower)).toEqual([]);
}, 60_000);

test("a new learner does not call its empty state new", async () => {
  const world = await startWorld();
  await writeMuch(world);
  const learner = world.add();
  learner.join(world.leader!);
  expect(await wrongAnswers(world, learner)).toEqual([]);
}, 60_000);
