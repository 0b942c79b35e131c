import { expect, test } from "bun:test";
import { chooseSeed, repetitions } from "../../../support/repetitions.ts";
import { canaries } from "./canaries.ts";
import { transferOnHotKeys } from "./hot-keys.ts";
import { TransactWorld } from "./transact-world.ts";

// Goal: `transact` is strictly serializable under faults, the checker notices when it is not, and hot keys starve nobody.
// `RUNS=1000 bun test/faults/sim/transact/main.ts` tries more seeds.

const firstSeed = chooseSeed(1);

test(`the histories of random transactions are strictly serializable (from SEED=${firstSeed})`, () => {
  const count = process.env["SEED"] ? 1 : repetitions(10, 100, 6);
  const sums = {};
  for (let seed = firstSeed; seed < firstSeed + count; seed++)
    try {
      for (const [name, more] of Object.entries(new TransactWorld(seed).run().counts))
        sums[name] = (sums[name] ?? 0) + more;
    } catch (error) {
      throw new Error(`SEED=${seed}: ${error.message}`);
    }
  if (count > 1) expect(Object.keys(sums).filter((name) => sums[name] === 0)).toEqual([]);
}, 900_000);

test("a read that meets a compaction after the deadline does not hide the error Deadline", () => {
  expect(() => new TransactWorld(276024087, false).run()).not.toThrow();
});

test("the checker finds each deliberate fault", async () => {
  const child = Bun.spawn([process.execPath, `${import.meta.dir}/main.ts`], {
    env: { ...process.env, CANARIES: "1", SEED: "", FROM: "1", RUNS: "20" },
    stderr: "inherit",
  });
  const findings = await new Response(child.stdout).json();
  for (const [name, { finding }] of Object.entries(canaries))
    expect(findings[name]?.message ?? "nothing was found", name).toMatch(finding);
}, 600_000);

test.each([
  { clients: 1, diskMs: 10 },
  { clients: 4, diskMs: 10 },
  { clients: 4, diskMs: 25 },
])("32 callers in $clients clients on two keys stay within 5 s, with disks of $diskMs ms", (shape) => {
  const seen = transferOnHotKeys(1, { ...shape, callers: 32, latencyMs: 0.1, runMs: 7000 });
  expect(seen.errors).toEqual([]);
  expect(seen.balances).toEqual([-seen.commits, seen.commits]);
  expect(seen.attempts).toBeLessThan(4 * seen.commits);
});
