import { expect, test } from "bun:test";
import { World } from "../../support/simulated/world.ts";

test("a command that is too large for a message between members is refused, and the node continues", async () => {
  const world = new World(3, 1, { valueBytes: 32 * 1024 * 1024 });
  world.start();
  const client = world.client(15_000);
  await world.wait(client.put("small", "1"));
  const error = await world.rejectionOf(client.put("large", new Uint8Array(24 * 1024 * 1024 - 100)));
  expect(error).toMatchObject({ outcome: "refused", code: "ErrTooLarge" });
  expect(error.message).toContain("The command has");
  await world.wait(client.put("small", "2"));
  expect(await world.wait(client.get("small"))).toBe("2");
  await world.stop();
});
