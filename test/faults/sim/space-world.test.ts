import { expect, test } from "bun:test";
import { SpaceWorld } from "./space-world.ts";

test.each([
  ["keys whose deletion is still in its memtable", 9900000450],
  ["large values, which are too few for the store's samples", 9900000834],
])("an idle member on a nearly full disk frees the space of deleted %s", (_, seed) => {
  const world = new SpaceWorld(seed, () => {});
  world.run();
  expect(world.counts.ownFills).toBeGreaterThan(0);
});
