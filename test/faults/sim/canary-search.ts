/** Import this file after the code was broken: it loads the simulator and the code under test. */
import type { Canary } from "./canary.ts";
import rememberedSeeds from "./canary-seeds.json";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";
import { stories } from "./stories/all.ts";
import { runStory } from "./story.ts";

export interface Finding {
  readonly name: string;
  /** The number of seeds until the fault was found, or 0. */
  readonly seeds: number;
  readonly seed?: number;
  /** The failure of that seed. */
  readonly found: string;
}

/**
 * Runs worlds until one fails. Without `from`, the search begins with the seed that canary-seeds.json remembers. This only
 * saves time: the search tries the same seeds in another order.
 */
export async function search(
  name: string,
  canary: Canary,
  from?: number,
  runsMax = canary.runsMax,
): Promise<Finding> {
  const first = from ?? canary.firstSeed ?? 1;
  const remembered = from === undefined ? (rememberedSeeds as Record<string, number>)[name] : undefined;
  const seeds = Array.from({ length: runsMax }, (_, at) => first + at);
  seeds.sort((a, b) => Number(b === remembered) - Number(a === remembered));
  for (const [at, seed] of seeds.entries()) {
    const { reason } = await (canary.story
      ? runStory(stories[canary.story], seed)
      : runPlan(drawPlan(seed, canary)));
    if (reason !== undefined) return { name, seeds: at + 1, seed, found: reason.split("\n")[0]! };
  }
  return { name, seeds: 0, found: "" };
}
