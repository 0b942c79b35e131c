// Goal: KvraftLevel answers as classic-level (Google's LevelDB) and memory-level do. STEPS makes the walks longer.
import { afterAll, expect, test } from "bun:test";
import { ClassicLevel } from "classic-level";
import { MemoryLevel } from "memory-level";
import { KvraftLevel } from "../../../../src/leveldb/embedded/kvraft-level.ts";
import { atEnd, cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { repetitions } from "../../../support/repetitions.ts";
import { eachSeedLater } from "../../../support/seed.ts";
import { directory, Machine } from "./machine.ts";
import {
  type Database,
  drawOperations,
  drawRead,
  drawWrite,
  encodings,
  expectSame,
  type Operation,
  readAll,
} from "./twin-walk.ts";

afterAll(cleanUp);

const steps = Number(process.env["STEPS"] ?? 1500);
const small = { ...encodings, writeBufferSize: 16_384, maxFileSize: 32_768, cacheSize: 16_384 };

function references(): Database[] {
  const classic = new ClassicLevel(temporaryDirectory(), encodings);
  // After a failed test, the garbage collection of an open classic-level would abort the process.
  atEnd(() => classic.close());
  return [classic, new MemoryLevel(encodings)] as unknown as Database[];
}

test("twins agree across flushes, compactions, and opens with other compression", () =>
  eachSeedLater(repetitions(1, 2), async (prng) => {
    const own = new KvraftLevel<Buffer, Buffer>(temporaryDirectory(), small);
    const others = references();
    const twins = () => [own, ...others].map((database: Database) => ({ database }));
    await own.close();
    for (let step = 0; step < steps;) {
      await own.open({ compression: prng.pick(["none", "prefixes", "zstd"] as const) });
      for (const other of others) await other.open();
      const open = twins();
      await expectSame(open, readAll);
      for (const end = step + prng.int(1, 800); step < end; step++) {
        await expectSame(open, prng.chance(1, 3) ? drawWrite(prng) : drawRead(prng));
        if (prng.chance(1, 300)) await own.compactRange(Buffer.of(1), Buffer.of(prng.int(1, 255)));
      }
      for (const { database } of open) await database.close();
    }
  }));

/** The references get a write only when it is known to have survived. The key "number" tells the last such write. */
test("twins agree across kills and power cuts of the simulated disk", () =>
  eachSeedLater(2, async (prng, seed) => {
    const machine = new Machine(seed);
    const others = references();
    const key = Buffer.from("number");
    const writes: Operation[][] = [];
    let [copied, safe, lost] = [0, 0, 0];
    for (let life = 0; life < steps / 50; life++) {
      const own = new KvraftLevel<Buffer, Buffer>(directory, { ...small, env: machine.env });
      const survived = Number((await own.get(key))?.toString() ?? 0);
      expect(survived).toBeGreaterThanOrEqual(safe);
      lost += writes.splice(survived).length;
      for (const other of others) await other.batch(writes.slice(copied).flat());
      copied = safe = survived;
      const twins = [own, ...others].map((database) => ({ database }));
      await expectSame(twins, readAll);
      for (let read = 0; read < 15; read++) await expectSame(twins, drawRead(prng));

      const crash = prng.pick(["kill", "lost", "torn"] as const);
      machine.dieAfter(prng.int(0, 80));
      try {
        while (machine.process.isAlive) {
          const sync = prng.chance(1, 8);
          writes.push([
            ...drawOperations(prng),
            { type: "put", key, value: Buffer.from(`${writes.length + 1}`) },
          ]);
          await machine.wait(own.batch(writes.at(-1)!, { sync }));
          if (sync || crash === "kill") safe = writes.length;
        }
      } catch (error) {
        if (machine.process.isAlive) throw error;
      }
      machine.crash(crash);
    }
    expect([copied > 100, lost > 10]).toEqual([true, true]);
    for (const other of others) await other.close();
  }));
