import { expect, test } from "bun:test";
import { SpaceWorld } from "./space-world.ts";

test("an idle member on a nearly full disk frees the space of deleted keys that are still in its memtable", () => {
  const world = new SpaceWorld(9900000450, () => {});
  world.run();
  expect(world.counts.ownFills).toBeGreaterThan(0);
});
