import type { Prng } from "../../../src/env/prng.ts";
import type { Plan } from "./plan.ts";

/** Adds programs that compete for one lock. A program with a slow clock trusts its lock after the lock has ended. */
export function withLockHolders(plan: Plan, prng: Prng): Plan {
  const lockHolders = Array.from({ length: prng.int(2, 4) }, () => ({
    ttlMs: prng.pick([400, 800, 2000]),
    clockRate: prng.pick([1, 1, 1, 0.25, 2]),
    skewMs: prng.pick([0, -86_400_000, 86_400_000]),
  }));
  return { ...plan, lockHolders };
}
