import { expect, test } from "bun:test";
import type { AbstractLevel } from "abstract-level";
import { MemoryLevel } from "memory-level";
import { KvraftClusterLevel } from "../../../../src/client/level/cluster-level.ts";
import { Prng } from "../../../../src/env/prng.ts";
import { eachSeedLater } from "../../../support/seed.ts";
import { World } from "../../../support/simulated/world.ts";

// The official suite uses few keys. These walks have ranges that need several scans, and keys with the bytes 00 and ff.

/** Makes random calls, and returns all results. */
async function walk(db: AbstractLevel<Uint8Array | string>, prng: Prng): Promise<unknown[]> {
  const key = () =>
    Array.from({ length: prng.int(0, 5) }, () => prng.pick(["00", "01", "fe", "ff"])).join("");
  const results: unknown[] = [];
  await db.open();
  const snapshots = [db.snapshot()];
  const range = () => ({
    ...Object.fromEntries(
      ["gt", "gte", "lt", "lte"].filter(() => prng.chance(1, 4)).map((name) => [name, key()]),
    ),
    reverse: prng.chance(1, 2),
    limit: prng.pick([-1, -1, 1, 32, 33, 70]),
    snapshot: prng.chance(1, 3) ? prng.pick(snapshots) : undefined,
  });
  for (let step = 0; step < 40; step++) {
    const iterator = db.iterator(range());
    await db.batch(Array.from({ length: 100 }, () => ({ type: "put", key: key(), value: `${step}` })));
    snapshots.push(db.snapshot());
    if (prng.chance(1, 3)) await db.clear(range());
    for (let seeks = prng.int(0, 2); seeks > 0; seeks--) {
      for (let count = prng.int(0, 40); count > 0; count--) results.push(await iterator.next());
      iterator.seek(key());
    }
    results.push(
      await iterator.all(),
      await db.has(key(), range()),
      await db.getMany([key(), key()], range()),
    );
  }
  await db.clear();
  return results;
}

test("random calls give the same results as memory-level, and touch no key outside of the prefix", () =>
  eachSeedLater(5, async (_, seed) => {
    const world = new World(1, seed);
    world.start();
    const client = world.client();
    for (const neighbour of [[1], [2]]) await world.wait(client.put(Uint8Array.from(neighbour), "outside"));
    const db = new KvraftClusterLevel(client, { env: world, prefix: Buffer.of(1, 0xff), keyEncoding: "hex" });
    const wanted = await walk(new MemoryLevel({ keyEncoding: "hex" }), new Prng(seed));
    expect(await world.wait(walk(db, new Prng(seed)))).toEqual(wanted);
    expect(await world.wait(client.count())).toBe(2);
  }));
