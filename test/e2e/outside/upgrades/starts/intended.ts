import type { Situation } from "./situations.ts";

interface Difference {
  /** The first release that serves less. */
  readonly since: string;
  readonly reason: string;
  /** Words of that release's section in the changelog. */
  readonly changelog: string;
  readonly covers: (situation: Situation, loss: string) => boolean;
}

/** The situations in which a release serves less than an earlier one on purpose. */
export const intended: readonly Difference[] = [];

export function isIntended(earlier: string, situation: Situation, loss: string): boolean {
  return intended.some(
    ({ since, covers }) => Bun.semver.order(earlier, since) < 0 && covers(situation, loss),
  );
}
