/**
 * Runs the simulator on deliberately broken code: `bun test/sim/canary-main.ts <canary> [first seed] [runs]`. Prints
 * one line of JSON with the number of seeds until the fault was found (or 0), with this seed, and with the failure.
 *
 * Without a first seed, the search begins with the seed that canary-seeds.json remembers. This only saves time: the
 * search tries the same seeds in another order.
 */
import { breakCode, type Canary } from "./canary.ts";
import rememberedSeeds from "./canary-seeds.json";

const [name, from, runs] = process.argv.slice(2);
const { canary } = (await import(`./canaries/${name}.ts`)) as { readonly canary: Canary };
breakCode(canary);

// These imports load the broken code, so they must come after `breakCode`.
const { drawPlan } = await import("./draw-plan.ts");
const { runPlan } = await import("./run-plan.ts");

const { kinds, isStatic = false, hasPrograms, hasLeases, hasWatchers, hasLocks, hasUsers } = canary;
const first = Number(from ?? canary.firstSeed ?? 1);
const runsMax = Number(runs ?? canary.runsMax);
const remembered = from === undefined ? (rememberedSeeds as Record<string, number>)[name!] : undefined;
const seeds = Array.from({ length: runsMax }, (_, at) => first + at);
seeds.sort((a, b) => Number(b === remembered) - Number(a === remembered));
for (const [at, seed] of seeds.entries()) {
  const { reason } = await runPlan(
    drawPlan(seed, { kinds, isStatic, hasPrograms, hasLeases, hasWatchers, hasLocks, hasUsers }),
  );
  if (reason === undefined) continue;
  console.log(JSON.stringify({ seeds: at + 1, seed, found: reason.split("\n")[0] }));
  process.exit(0);
}
console.log(JSON.stringify({ seeds: 0, found: "" }));
process.exit(1);
