import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { type Canary, editedTexts } from "./canary.ts";

// Goal: the simulator finds each of these deliberate faults within a limited number of seeds, so a run without a
// failure means something. Method: each canary runs in a process of its own, which breaks the code while it loads the
// code. `UPDATE=1` writes the seeds that found the faults into canary-seeds.json, so that the next run is fast.

const names = readdirSync("test/sim/canaries")
  .filter((name) => name.endsWith(".ts"))
  .map((name) => name.slice(0, -".ts".length))
  .sort();

interface Found {
  readonly seeds: number;
  readonly found: string;
  readonly errors: string;
}

/** As many canaries run at the same time as there are processors. */
const results = new Map<string, PromiseWithResolvers<Found>>(
  names.map((name) => [name, Promise.withResolvers<Found>()]),
);

const foundSeeds = new Map<string, number>();

async function work(queue: string[]): Promise<void> {
  for (let name = queue.shift(); name !== undefined; name = queue.shift()) {
    // The process ends after a few seconds. The last tier of the compiler would cost it more time than it saves.
    const env = { ...process.env, BUN_JSC_useFTLJIT: "0" };
    const child = Bun.spawn([process.execPath, "test/sim/canary-main.ts", name], { env, stderr: "pipe" });
    const output = await new Response(child.stdout).text();
    const errors = await new Response(child.stderr).text();
    const { seeds, seed, found } = output === "" ? { seeds: 0, seed: 0, found: "" } : JSON.parse(output);
    if (seeds > 0) foundSeeds.set(name, seed);
    results.get(name)!.resolve({ seeds, found, errors });
  }
}

const queue = [...names];
for (let lane = 0; lane < Math.max(2, availableParallelism()); lane++) void work(queue);

afterAll(async () => {
  if (process.env["UPDATE"] !== "1") return;
  const seeds = Object.fromEntries(names.map((name) => [name, foundSeeds.get(name)]));
  await Bun.write("test/sim/canary-seeds.json", `${JSON.stringify(seeds, undefined, 2)}\n`);
});

const table = await Bun.file("test/sim/CANARIES.md").text();

for (const name of names) {
  test(`the simulator finds ${name}`, async () => {
    const { canary } = (await import(`./canaries/${name}.ts`)) as { readonly canary: Canary };
    expect(editedTexts(canary).size).toBeGreaterThan(0);
    const { seeds, found, errors } = await results.get(name)!.promise;
    expect({ isFound: seeds > 0, runsMax: canary.runsMax, found, errors }).toMatchObject({ isFound: true });
  }, 400_000);
}

test("the table of canaries names each canary with its fault", async () => {
  const rows = [...table.matchAll(/^\| `([a-z-]+)` \| (.+?) \|/gm)].map(
    ([, name, fault]) => [name!, fault!] as const,
  );
  expect(rows.map(([name]) => name)).toEqual(names);
  for (const [name, fault] of rows) {
    const { canary } = (await import(`./canaries/${name}.ts`)) as { readonly canary: Canary };
    expect(fault).toBe(canary.fault);
  }
});
