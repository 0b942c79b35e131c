/**
 * Goal: after a kill the store has all writes that it called durable, and of the later writes only the first ones,
 * without a gap. Method: kill a process that writes numbered pairs (kill-writer.ts) at random moments, again and again
 * in the same directory, on a real disk and with a real worker.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Prng } from "../../../src/env/prng.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { options, writeOf } from "./kill-writer.ts";
import { describeIterator, describeState, StoreModel } from "./store-model.ts";

const directory = mkdtempSync(join(tmpdir(), "kvraft-kill-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const rounds = 6;
/** A writer that prints too few lines is killed after this time. On a busy machine, its start alone can take seconds. */
const roundMsMax = 10_000;

test("after a kill at any moment the store has its first writes, and at least all that were durable", async () => {
  await eachSeedLater(1, async (prng, seed) => {
    console.log(`SEED=${seed}`);
    const path = join(directory, String(seed));
    const model = new StoreModel();
    let flushes = 0;
    for (let round = 1; round <= rounds; round++) {
      const lines = await writeAndKill(path, prng);
      const numbersOf = (what: string) =>
        lines.filter((line) => line.startsWith(`${what} `)).map((line) => Number(line.slice(what.length)));
      const durable = numbersOf("durable");
      const installed = numbersOf("installed");
      flushes += durable.length;
      const where = `round ${round}`;
      expect(
        lines.filter((line) => !/^(open|durable \d+|installed \d+)$/.test(line)),
        where,
      ).toEqual([]);
      const store = Store.open(realEnv(), path, options);
      // Writes that an earlier writer called durable must also stay.
      const before = model.length;
      const known = Math.max(before, durable.at(-1) ?? 0, installed.at(-1) ?? 0);
      expect(store.sequence, where).toBeGreaterThanOrEqual(known);
      expect(store.logStart.index, where).toBeGreaterThanOrEqual(installed.at(-1) ?? 0);
      expect(store.logStart.index, where).toBeLessThanOrEqual(store.sequence);
      expect(store.applied.index, where).toBe(store.sequence);
      for (let number = before + 1; number <= store.sequence; number++) {
        const { key, value } = writeOf(number);
        model.add(key, number, value);
      }
      expectSame(store, model, where);
      // In half of the rounds the next writer finds merges that this one has begun.
      if (prng.chance(1, 2)) store.compactRange();
      else store.tolerateGarbage("low");
      expectSame(store, model, where);
      store.close();
    }
    expect(flushes).toBeGreaterThan(0);
  });
});

function expectSame(store: Store, model: StoreModel, where: string): void {
  expect(describeIterator(store.newIterator()), where).toBe(describeState(model));
  for (const [key, record] of model.state()) expect(store.getRecord(key), where).toEqual(record);
}

/** Starts a writer and kills it. Returns the lines that it printed. */
async function writeAndKill(path: string, prng: Prng): Promise<string[]> {
  const program = join(import.meta.dir, "kill-writer.ts");
  const command = [process.execPath, program, path, String(prng.int(1, 1_000_000))];
  // Kills the writer sometimes during its start, and usually some time after a number of lines.
  const linesBefore = prng.chance(1, 4) ? 0 : prng.int(1, 25);
  const delayMs = prng.int(0, linesBefore === 0 ? 200 : 30);
  const writer = Bun.spawn(command, { stdout: "pipe", stderr: "inherit" });
  const tooLong = setTimeout(() => writer.kill("SIGKILL"), roundMsMax);
  const reader = writer.stdout.getReader();
  let output = "";
  while (output.split("\n").length <= linesBefore) {
    const { done, value } = await reader.read();
    if (done) break;
    output += Buffer.from(value).toString();
  }
  await Bun.sleep(delayMs);
  writer.kill("SIGKILL");
  await writer.exited;
  clearTimeout(tooLong);
  for (let next = await reader.read(); !next.done; next = await reader.read())
    output += Buffer.from(next.value).toString();
  expect(writer.signalCode).toBe("SIGKILL");
  return output.split("\n").filter(Boolean);
}
