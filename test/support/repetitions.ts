/** Whether the tests take as long as they like. `SLOW=1` asks for that. */
export const isThorough = process.env["SLOW"] === "1";

/** Whether `make test-landing` runs the tests, which has 30 minutes for all of them. */
export const isLanding = process.env["LANDING"] === "1" && !isThorough;

/** Whether tests may draw seeds that no run has had, as in `make test-release`. Such a test can fail on an old fault. */
export const hasFreshSeeds = process.env["FRESH"] === "1";

/** Chooses how often a test repeats one kind of check, such as the number of its random seeds. */
export function repetitions(usual: number, thorough: number, landing = usual): number {
  if (isLanding) return landing;
  return isThorough ? thorough : usual;
}

/** Returns the seed of a test that has one: `SEED`, else a fresh one if those are wanted, else `fixed`. */
export function chooseSeed(fixed: number): number {
  return Number(process.env["SEED"] ?? (hasFreshSeeds ? freshSeed() : fixed));
}

export function freshSeed(): number {
  return crypto.getRandomValues(new Uint32Array(1))[0];
}
