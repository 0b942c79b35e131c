import { expect, test } from "bun:test";
import { SpaceWorld } from "./space-world.ts";

const mebibyte = 1024 * 1024;

test.each([
  ["an idle member on a nearly full disk frees keys whose deletion is still in its memtable", 9900000450],
  ["a voter catches up on a shared disk that the others have filled while it was down", 9900001322],
  ["the log is kept for a lagging voter whose disk looks smaller during a merge", 613969870762],
  ["reads go on when an entry fits only at the followers, and then nothing fits anywhere", 613969867922],
])("%s", (_, seed) => {
  const world = new SpaceWorld(seed, () => {});
  world.run();
  expect(world.counts.ownFills).toBeGreaterThan(0);
});

test("an idle member on a nearly full disk frees deleted values that are too few for the store's samples", () => {
  const world = new SpaceWorld(1, () => {}, { layout: "own disks", members: 1, diskBytes: 8 * mebibyte });
  const [volume] = world.machines[0].volumes;
  const largeBytes = 100_000;
  let freedBytes = 0;
  world.run(async (client) => {
    const keyOf = (at: number) => `key/${String(at).padStart(5, "0")}`;
    const large = [333, 777, 1111, 1555].map((at) => `${keyOf(at)}/large`);
    for (const key of large) await client.put(key, "v".repeat(largeBytes));
    for (let at = 0; at < 2000; at += 100)
      await Promise.all(
        Array.from({ length: 100 }, (_, more) => client.put(keyOf(at + more), "v".repeat(200))),
      );
    await new Promise((done) => world.machines[0].server.gateway.parts.quota.reclaim(done));
    await world.sleep(2000);
    volume.taken = { bytes: volume.space.freeBytes - 700_000 };
    await world.sleep(5000);
    // The disk is not full, or the member would free space for that reason.
    await client.put("small", "value");
    const { freeBytes } = volume.space;
    for (const key of large) await client.delete(key);
    await client.compact();
    await world.sleep(20_000);
    freedBytes = volume.space.freeBytes - freeBytes;
  });
  expect(freedBytes).toBeGreaterThan(3 * largeBytes);
});
