import { expect, test } from "bun:test";
import { SpaceWorld } from "./space-world.ts";

const mebibyte = 1024 * 1024;

test("an idle member on a nearly full disk frees a few large values whose deletion is still in its memtable", () => {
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
    await new Promise((done) => world.machines[0].server.services.requireMember().quota.reclaim(done));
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
