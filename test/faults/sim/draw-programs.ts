import type { Prng } from "../../../src/env/prng.ts";
import type { Plan, ProgramPlan } from "./plan.ts";

/** Adds programs that work on many keys at once: with transactions, counters, and reads of ranges. The history is short. */
export function withPrograms(plan: Plan, prng: Prng): Plan {
  const operations = prng.int(20, 50);
  const programs = Array.from({ length: prng.int(1, 3) }, (): ProgramPlan => {
    const timeoutMs = prng.pick([400, 2000, 5000]);
    return { operations, timeoutMs, thinkMsMax: Math.round((1.7 * plan.faultsMs) / operations) };
  });
  const history = {
    revisions: prng.pick([5, 40, 1_000_000]),
    ageMs: prng.pick([1000, 3_600_000]),
    bytes: prng.pick([1000, 1 << 28]),
    leastMs: prng.pick([100, 1000]),
  };
  return { ...plan, programs, history };
}
