import { Prng } from "../../src/env/prng.ts";

/** `SEED` repeats one run. Without it the seeds are fixed, so that a failure repeats. */
export function seeds(count: number): number[] {
  const { SEED: asked } = process.env;
  if (asked !== undefined) return [Number(asked)];
  return Array.from({ length: count }, (_, at) => 1000 + at);
}

/** Runs `body` once for each seed, with a generator of random numbers. Names the seed when `body` throws. */
export function eachSeed(count: number, body: (prng: Prng, seed: number) => void): void {
  for (const seed of seeds(count)) {
    try {
      body(new Prng(seed), seed);
    } catch (error) {
      if (error instanceof Error) error.message = `SEED=${seed}: ${error.message}`;
      throw error;
    }
  }
}

/** Does the same for an asynchronous `body`. */
export async function eachSeedLater(
  count: number,
  body: (prng: Prng, seed: number) => Promise<void>,
): Promise<void> {
  for (const seed of seeds(count)) {
    try {
      await body(new Prng(seed), seed);
    } catch (error) {
      if (error instanceof Error) error.message = `SEED=${seed}: ${error.message}`;
      throw error;
    }
  }
}
